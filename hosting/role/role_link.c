#include "hosting/role/role_link.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/file_io.h"
#include "base/limits.h"
#include "vfs/client/guest_client.h"
#include "vfs/client/guest_socket.h"
#include "vfs/shared/rights.h"

#define MARKER_BYTES (PATH_MAX + 16)
#define TURN_WAIT_MS 100
#define TURN_WAITS 20

void role_link_init(struct role_link *l, const char *path)
{
    *l = (struct role_link){.path = path, .fd = -1};
    buf_init(&l->in, 8 * (size_t)TEXT_MAX + 8192);
}

static void disconnect(struct role_link *l)
{
    close_if_open(l->fd);
    l->fd = -1;
    l->asked = l->has_news = false;
    buf_reset(&l->in);
}

void role_link_close(struct role_link *l)
{
    disconnect(l);
    buf_close(&l->in);
}

static int broken(struct role_link *l)
{
    disconnect(l);
    snprintf(
        l->why, sizeof l->why,
        "the node closed the connection. It is restarting, or has closed the "
        "database");
    return ERR_CLOSED;
}

static int connect_to_node(struct role_link *l)
{
    char marker[MARKER_BYTES];
    struct peer node;
    int rv;

    snprintf(marker, sizeof marker, "%s-marmot", l->path);
    rv = guest_socket_connect(marker, &l->fd);
    if (rv != 0) {
        snprintf(l->why, sizeof l->why, "cannot connect to a node at %s: %s",
                 marker, err_str(rv));
        return ERR_NOT_FOUND;
    }
    if (peer_of(l->fd, &node) != 0 || !rights_trust(l->fd, &node, l->path)) {
        disconnect(l);
        snprintf(l->why, sizeof l->why,
                 "the user that listens at %s may not write the database",
                 marker);
        return ERR_FOREIGN;
    }
    return 0;
}

static int encode(const struct session_singleton *request,
                  const struct singleton_details *details, struct buf *out)
{
    struct session_message m = {.kind = SESSION_SUPERVISOR,
                                .singleton = *request};
    struct buf text;
    int rv;

    buf_init(&text, TEXT_MAX);
    (void)buf_append(&text, request->why, request->why_len);
    rv = singleton_details_encode(details, &text);
    m.singleton.why = (const char *)text.data;
    m.singleton.why_len = text.len;
    rv = rv == 0 ? session_encode(&m, out) : rv;
    buf_close(&text);
    return rv;
}

int role_link_ask(struct role_link *l, const struct session_singleton *request,
                  const struct singleton_details *details)
{
    int rv = l->fd < 0 ? connect_to_node(l) : 0;
    struct iovec iov;
    struct buf out;
    size_t left;

    if (rv != 0) {
        return rv;
    }
    buf_init(&out, TEXT_MAX);
    rv = encode(request, details, &out);
    iov = (struct iovec){out.data, out.len};
    rv = rv == 0 ? guest_socket_send(l->fd, &iov, 1, 0, &left) : rv;
    buf_close(&out);
    l->asked = true;
    return rv == 0 ? 0 : broken(l);
}

/* Returns as role_link_receive(), or ERR_CLOSED for an unexpected message. */
static int take_answer(struct role_link *l, const struct session_message *m,
                       struct session_singleton *answer,
                       struct singleton_details *details)
{
    l->asked = false;
    if (m->kind == SESSION_REFUSED) {
        snprintf(l->why, sizeof l->why, "%.*s", (int)m->refused.len,
                 m->refused.text);
        return m->refused.reason == REASON_READONLY ? ERR_READONLY : ERR_BUSY;
    }
    if (m->kind != SESSION_SUPERVISOR_STATE) {
        return ERR_CLOSED;
    }
    *answer = m->singleton;
    snprintf(l->why, sizeof l->why, "%.*s", (int)answer->why_len, answer->why);
    (void)singleton_details_decode(answer->why, answer->why_len, details);
    answer->why = l->why;
    answer->why_len = strlen(l->why);
    return 0;
}

int role_link_receive(struct role_link *l, struct session_singleton *answer,
                      struct singleton_details *details)
{
    int rv = guest_socket_receive(l->fd, &l->in, 0, NULL), result = ERR_SHORT;
    struct session_message m;
    size_t used;

    while (rv == 0 && result != ERR_CLOSED &&
           (rv = session_decode(l->in.data, l->in.len, &m, &used)) == 0) {
        l->has_news = m.kind == SESSION_ROLE_CHANGED;
        if (!l->has_news) {
            result = take_answer(l, &m, answer, details);
        }
        buf_consume(&l->in, used);
    }
    return rv == -ETIMEDOUT || rv == ERR_SHORT ? result : broken(l);
}

static int wait_for_lock(struct guest_client *c, const struct stat *st)
{
    struct session_hello hello = {.dev = st->st_dev,
                                  .inode = st->st_ino,
                                  .pid = (uint32_t)getpid(),
                                  .empty = st->st_size == 0,
                                  .method = METHOD_NO_PROGRAM};
    struct position position;
    int rv = guest_client_lock(c, &hello, &position);

    for (int i = 0; i < TURN_WAITS && rv == ERR_BUSY && c->parked; i++) {
        struct pollfd turn = {.fd = c->fd, .events = POLLIN};

        (void)poll(&turn, 1, TURN_WAIT_MS);
        rv = guest_client_lock(c, &hello, &position);
    }
    return rv;
}

int role_link_pass_lock(struct role_link *l)
{
    char marker[MARKER_BYTES];
    struct guest_client client;
    struct stat st = {0};
    int rv = stat(l->path, &st) == 0 ? 0 : -errno;

    if (rv != 0) {
        snprintf(l->why, sizeof l->why, "cannot examine %s: %s", l->path,
                 err_str(rv));
        return rv;
    }
    snprintf(marker, sizeof marker, "%s-marmot", l->path);
    guest_client_init(&client, marker);
    rv = wait_for_lock(&client, &st);
    if (rv == 0) {
        guest_client_unlock(&client, UNLOCK_NOTHING, NULL, false);
    } else {
        snprintf(l->why, sizeof l->why, "cannot take the write lock: %s",
                 client.text);
    }
    guest_client_close(&client);
    return rv;
}
