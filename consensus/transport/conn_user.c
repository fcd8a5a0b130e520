/* The user check, which authenticates a connection if the node has neither a
 * secret nor -insecure. The other end must be a socket on this host that
 * belongs to the node's user or to root. Until the kernel has confirmed that,
 * the connection is in CONN_CHECKING, and no packet is sent or delivered.
 *
 * - The acceptor checks when the first bytes arrive. It answers a refused peer
 *   with PACKET_REFUSED, so that the peer can show the reason.
 * - The dialler checks before it sends anything. The other end has no owner
 *   until the listening program accepts it, and no event reports that, so the
 *   dialler polls until the deadline of the greeting.
 *
 * An unknown owner is refused. A peer that has closed the connection, or is too
 * busy to accept it, causes an ordinary failure instead of a refusal. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/err.h"
#include "base/listing.h"
#include "base/peer_user.h"
#include "consensus/transport/conn_internal.h"

#define POLL_MS_MIN 1u
#define POLL_MS_MAX 100u

/* The kernel reports this id for every user that a namespace does not map. */
#define OVERFLOW_UID 65534

#define REMEDY                                                               \
    "Run `(umask 077; marmot secret > FILE)`, copy FILE for each node, and " \
    "add -secret-file FILE"

static bool maps_all_users(void)
{
    return file_has_line_with("/proc/self/uid_map", " 4294967295");
}

/* Returns what peer_user() does, or -EOVERFLOW for an ambiguous id. */
static int find_user(const struct conn *conn, uid_t *user)
{
    uv_os_fd_t fd;
    int rv = uv_fileno((const uv_handle_t *)&conn->tcp, &fd);

    if (rv == 0) {
        rv = peer_user(fd, user);
    }
    if (rv == 0 && *user == OVERFLOW_UID && !maps_all_users()) {
        return -EOVERFLOW;
    }
    return rv;
}

/* Both nodes may log the text, so it does not say "this node". */
static void refuse(struct conn *conn, int found, uid_t user)
{
    char peer[96], why[256];

    if (found == 0) {
        snprintf(peer, sizeof peer, "belongs to user %u", user);
    } else if (found == -EREMOTE) {
        snprintf(peer, sizeof peer, "is on another host");
    } else {
        snprintf(
            peer, sizeof peer, "has an unknown user (%s)",
            found == -EOVERFLOW ? "outside the namespace" : err_str(found));
    }
    snprintf(why, sizeof why,
             "a node of user %u needs a secret for a peer that %s. " REMEDY,
             geteuid(), peer);
    if (!conn->dialled) {
        packet_write(&conn->out, PACKET_REFUSED, 0, why, strlen(why));
        conn_flush(conn);
    }
    conn_fail(conn, ERR_MISMATCH, why);
}

/* Returns false if the other end has no owner, and the state is unchanged. */
static bool decide(struct conn *conn)
{
    uid_t user = 0;
    int rv = find_user(conn, &user);

    if (rv == ERR_NOT_FOUND || rv == -ENOTCONN) {
        return false;
    }
    if (rv != 0 || (user != geteuid() && user != 0)) {
        refuse(conn, rv, user);
    } else {
        conn_begin_greeting(conn);
    }
    return true;
}

static void on_poll(uv_timer_t *timer)
{
    conn_poll_user(timer->data);
}

void conn_poll_user(struct conn *conn)
{
    uint64_t now = uv_now(conn->set->loop);

    if (decide(conn)) {
        return;
    }
    if (now >= conn->due_ms) {
        conn_fail(conn, UV_ETIMEDOUT,
                  "the connection was not accepted in time");
        return;
    }
    uv_timer_start(&conn->timer, on_poll,
                   backoff_next(&conn->poll_ms, POLL_MS_MIN, POLL_MS_MAX), 0);
}

void conn_check_user(struct conn *conn)
{
    if (!decide(conn)) {
        conn_fail(conn, UV_EOF, "closed by the other side");
    }
}
