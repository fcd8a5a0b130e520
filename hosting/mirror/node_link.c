#include "hosting/mirror/node_link.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/sidecar.h"
#include "vfs/client/guest_socket.h"

void node_link_close(struct node_link *l)
{
    if (l->fd >= 0) {
        close(l->fd);
    }
    *l = (struct node_link){.fd = -1};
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
        l->sent.wait_ms = wait_ms;
        send_state(l);
    }
}

uint64_t node_link_receive(struct node_link *l)
{
    ssize_t len = recv(l->fd, l->in + l->received, sizeof l->in - l->received,
                       MSG_DONTWAIT);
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

void node_link_answer(struct node_link *l, const uint64_t stored[FILES_LANES])
{
    if (l->fd >= 0 &&
        memcmp(l->sent.stored, stored, sizeof l->sent.stored) != 0) {
        memcpy(l->sent.stored, stored, sizeof l->sent.stored);
        send_state(l);
    }
}
