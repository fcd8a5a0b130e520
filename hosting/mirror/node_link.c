#include "hosting/mirror/node_link.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/fd_passing.h"
#include "base/file_io.h"
#include "base/limits.h"
#include "base/sidecar.h"
#include "vfs/client/guest_socket.h"

void node_link_close(struct node_link *l)
{
    const int fds[] = {l->exempt_mark, l->mark, l->watch, l->fd};

    for (size_t i = 0; i < sizeof fds / sizeof *fds; i++) {
        close_if_open(fds[i]);
    }
    *l = (struct node_link)NODE_LINK_CLOSED;
}

static void send_state(struct node_link *l)
{
    struct session_message m = {.kind = SESSION_MIRROR, .mirror = l->sent};
    struct buf out;

    buf_init(&out, TEXT_MAX);
    if (session_encode(&m, &out) != 0 ||
        send(l->fd, out.data, out.len, MSG_DONTWAIT | MSG_NOSIGNAL) !=
            (ssize_t)out.len) {
        node_link_close(l);
    }
    buf_close(&out);
}

void node_link_open(struct node_link *l, const char *database, uint32_t wait_ms)
{
    char resolved[PATH_MAX], marker[PATH_MAX + 16];

    sidecar_path(marker, sizeof marker,
                 realpath(database, resolved) != NULL ? resolved : database,
                 SIDECAR_SOCKET);
    if (guest_socket_connect(marker, &l->fd) == 0) {
        l->mark = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
        l->sent.wait_ms = wait_ms;
        send_state(l);
    }
}

uint64_t node_link_receive(struct node_link *l)
{
    ssize_t len =
        fd_receive(l->fd, l->in + l->received, sizeof l->in - l->received,
                   MSG_DONTWAIT, l->watch < 0 ? &l->watch : NULL);
    struct session_message m;
    size_t used;

    l->received += len > 0 ? (size_t)len : 0;
    if (len < 0 ? errno == EAGAIN : len > 0 && l->received < sizeof l->in) {
        return 0;
    }
    l->received = 0;
    if (len <= 0 || session_decode(l->in, sizeof l->in, &m, &used) != 0 ||
        m.kind != SESSION_TICKET) {
        node_link_close(l);
        return 0;
    }
    return m.ticket;
}

static bool add_to_watch(const struct node_link *l, int fd, uint64_t mark)
{
    struct epoll_event event = {.events = EPOLLIN, .data.u64 = mark};

    return epoll_ctl(l->watch, EPOLL_CTL_ADD, fd, &event) == 0 ||
           errno == EEXIST;
}

bool node_link_begin_idle(const struct node_link *l,
                          const struct pollfd *events, unsigned count)
{
    bool watched = l->watch >= 0 && add_to_watch(l, l->mark, FILES_IDLE_MARK);

    for (unsigned i = 0; watched && i < count; i++) {
        watched = add_to_watch(l, events[i].fd, 0);
    }
    return watched && eventfd_write(l->mark, 1) == 0;
}

void node_link_end_idle(const struct node_link *l)
{
    eventfd_t value;

    (void)eventfd_read(l->mark, &value);
}

/* Closing the descriptor takes it out of the watch. */
void node_link_show_exempt(struct node_link *l, bool lacks_file)
{
    if (lacks_file && l->exempt_mark < 0 && l->watch >= 0) {
        l->exempt_mark = eventfd(1, EFD_CLOEXEC);
        lacks_file = add_to_watch(l, l->exempt_mark, FILES_EXEMPT_MARK);
    }
    if (!lacks_file && l->exempt_mark >= 0) {
        close(l->exempt_mark);
        l->exempt_mark = -1;
    }
}

void node_link_answer(struct node_link *l, const uint64_t stored[FILES_LANES])
{
    if (l->fd >= 0 &&
        memcmp(l->sent.stored, stored, sizeof l->sent.stored) != 0) {
        memcpy(l->sent.stored, stored, sizeof l->sent.stored);
        send_state(l);
    }
}
