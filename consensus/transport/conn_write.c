/* Writing: packets collect in `out` and leave in one write per turn of the
 * loop. What the socket does not take at once goes to `sending`, and `out`
 * collects the next ones meanwhile: a packet is copied once.
 *
 * What is encrypted goes from `out` to `sealed` first, all of a turn at once.
 *
 * Flushing belongs to a prepare handle, right before the loop polls. If a
 * packet is queued after that (by another prepare callback), the loop would
 * sleep on it: an idle handle is active while something is unsent, which makes
 * libuv poll without waiting. */
#include <assert.h>
#include <stdio.h>

#include "base/err.h"
#include "base/failpoint.h"
#include "consensus/transport/conn_internal.h"

static void on_shutdown(uv_shutdown_t *req, int status)
{
    struct conn *conn = req->data;

    /* On success the peer's end of file, or the deadline, closes it: closing
     * now could take the last bytes away from the peer, because a socket that
     * is closed with unread input resets the connection. */
    if (status != 0) {
        conn_close(conn);
    }
}

static void finish_drain(struct conn *conn)
{
    if (conn->state != CONN_DRAINING || conn->writing || conn->out.len > 0 ||
        conn->sealed.len > 0) {
        return;
    }
    if (uv_shutdown(&conn->shutdown, (uv_stream_t *)&conn->tcp, on_shutdown)) {
        conn_close(conn);
    }
}

static void on_written(uv_write_t *req, int status)
{
    struct conn *conn = req->data;

    conn->writing = false;
    if (conn->state == CONN_CLOSED) {
        return;
    }
    if (status != 0) {
        conn_fail(conn, status, uv_strerror(status));
        return;
    }
    conn_empty(conn, &conn->sending);
    conn->out.max = PEER_QUEUE_BYTES_MAX;
    if (conn->state == CONN_DRAINING) {
        conn_flush(conn);
        finish_drain(conn);
    } else if (conn->out.len > 0) {
        conn_queued(conn);
    }
}

/* The socket took `written` bytes of `from` and is full now. */
static void send_rest(struct conn *conn, struct buf *from, size_t written)
{
    struct buf spare = conn->sending;
    uv_buf_t rest;
    int rc;

    conn->sending = *from;
    *from = spare;
    from->max = SEALED_BYTES_MAX;
    conn->out.max = conn->sending.len < PEER_QUEUE_BYTES_MAX
                        ? PEER_QUEUE_BYTES_MAX - conn->sending.len
                        : 0;
    rest = uv_buf_init((char *)conn->sending.data + written,
                       (unsigned)(conn->sending.len - written));
    conn->writing = true;
    rc =
        uv_write(&conn->write, (uv_stream_t *)&conn->tcp, &rest, 1, on_written);
    if (rc != 0) {
        conn->writing = false;
        conn_fail(conn, rc, uv_strerror(rc));
    }
}

/* What the socket is to get now: `out`, or what becomes of it. */
static struct buf *ready_to_go(struct conn *conn)
{
    int rc;

    if (conn->secure == NULL) {
        return &conn->out;
    }
    if (conn->out.len > 0) {
        rc = secure_send(conn->secure, conn->out.data, conn->out.len,
                         &conn->sealed);
        conn_empty(conn, &conn->out);
        if (rc != 0) {
            conn_fail(conn, rc, err_str(rc));
            return NULL;
        }
    }
    return &conn->sealed;
}

void conn_flush(struct conn *conn)
{
    struct buf *from;
    uv_buf_t all;
    int n;

    if (conn->out.err != 0) {
        conn_fail(conn, conn->out.err,
                  conn->out.err == ERR_TOO_BIG ? "too much is queued for it"
                                               : err_str(conn->out.err));
        return;
    }
    if (conn->writing || conn->state == CONN_CLOSED) {
        return;
    }
    from = ready_to_go(conn);
    if (from == NULL || from->len == 0) {
        return;
    }
    all = uv_buf_init((char *)from->data, (unsigned)from->len);
    conn->sent_bytes += from->len;
    n = uv_try_write((uv_stream_t *)&conn->tcp, &all, 1);
    FAILPOINT("raft.sent");
    if (n < 0 && n != UV_EAGAIN) {
        conn_fail(conn, n, uv_strerror(n));
    } else if (n >= 0 && (size_t)n == from->len) {
        conn_empty(conn, from);
    } else {
        send_rest(conn, from, n < 0 ? 0 : (size_t)n);
    }
}

static void on_awake(uv_idle_t *unused)
{
    (void)unused;
}

void conn_queued(struct conn *conn)
{
    assert(conn->state >= CONN_GREETING && conn->state <= CONN_UP);
    if (list_empty(&conn->unsent)) {
        list_push(&conn->set->unsent, &conn->unsent);
        uv_idle_start(&conn->set->awake, on_awake);
    }
}

void conn_send(struct conn *conn, uint8_t kind, uint32_t group,
               const void *payload, size_t len)
{
    packet_write(&conn->out, kind, group, payload, len);
    conn_queued(conn);
}

void conn_set_flush(struct conn_set *set)
{
    struct list *link;
    struct list now;

    uv_idle_stop(&set->awake); /* also for a connection that has closed since */
    /* What events queue meanwhile belongs to the next turn. */
    list_init(&now);
    while ((link = list_pop(&set->unsent)) != NULL) {
        list_push(&now, link);
    }
    while ((link = list_pop(&now)) != NULL) {
        conn_flush(LIST_ENTRY(link, struct conn, unsent));
    }
}

void conn_drain(struct conn *conn, unsigned ms)
{
    list_remove(&conn->unsent);
    conn_become(conn, CONN_DRAINING);
    conn_arm(conn, ms);
    conn_flush(conn);
    finish_drain(conn);
}
