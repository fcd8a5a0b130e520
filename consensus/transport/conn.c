/* A connection's life:
 *
 *                 NEW
 *       dialled /     \ accepted
 *       CONNECTING -> GREETING ---------------.     (through SECURING with
 *           |         |  |  |                 |      secrets, or CHECKING)
 *           |         |  |  '-> PARKED        | dialled: the acceptor's
 *           |         |  |        v           | hello came
 *           |         |  '---> CONFIRMING     |
 *           |         |           |           |
 *           |         v           v           v
 *           |      DRAINING <--------------- UP
 *           v         v
 *          CLOSED <---------- (from every state)
 */
#include "consensus/transport/conn.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/limits.h"
#include "consensus/transport/address.h"
#include "consensus/transport/conn_internal.h"

/* Buffers above this are given back when they are empty: a burst must not stay
 * in memory for every peer. Above PART_BYTES_MAX, so that the usual large
 * packets keep theirs. */
#define KEEP_BYTES_MAX ((size_t)2 << 20)
#define LEAN_KEEP_BYTES_MAX ((size_t)16 << 10)

#define TO(s) (1u << CONN_##s)
static const unsigned may_become[] = {
    [CONN_NEW] = TO(CONNECTING) | TO(CHECKING) | TO(SECURING) | TO(GREETING) |
                 TO(CLOSED),
    [CONN_CONNECTING] = TO(CHECKING) | TO(SECURING) | TO(GREETING) | TO(CLOSED),
    [CONN_CHECKING] = TO(GREETING) | TO(CLOSED),
    [CONN_SECURING] = TO(GREETING) | TO(CLOSED),
    [CONN_GREETING] =
        TO(PARKED) | TO(CONFIRMING) | TO(UP) | TO(DRAINING) | TO(CLOSED),
    [CONN_PARKED] = TO(CONFIRMING) | TO(CLOSED),
    [CONN_CONFIRMING] = TO(UP) | TO(DRAINING) | TO(CLOSED),
    [CONN_UP] = TO(DRAINING) | TO(CLOSED),
    [CONN_DRAINING] = TO(CLOSED),
    [CONN_CLOSED] = 0,
};

static void on_timer(uv_timer_t *timer);
static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *out);
static void on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *unused);
static void on_handle_closed(uv_handle_t *handle);

void conn_arm(struct conn *conn, uint64_t ms)
{
    conn->due_ms = uv_now(conn->set->loop) + ms;
    uv_timer_start(&conn->timer, on_timer, ms, 0);
}

/* Once; libuv knows if it was done. */
static void start_reading(struct conn *conn)
{
    uv_tcp_nodelay(&conn->tcp, 1);
    /* Fails only for a socket that is not connected (any more); the deadline
     * ends that. */
    uv_read_start((uv_stream_t *)&conn->tcp, on_alloc, on_read);
}

static void enter_up(struct conn *conn)
{
    conn->heard_ms = uv_now(conn->set->loop);
    conn_arm(conn, conn->set->timing.dead_ms);
}

static void enter_closed(struct conn *conn)
{
    list_remove(&conn->unsent);
    uv_close((uv_handle_t *)&conn->tcp, on_handle_closed);
    uv_close((uv_handle_t *)&conn->timer, on_handle_closed);
}

/* The only place where state changes. */
void conn_become(struct conn *conn, enum conn_state next)
{
    assert(may_become[conn->state] & (1u << next));
    conn->state = next;
    switch (next) {
    case CONN_SECURING:
        conn->secured = true;
        start_reading(conn);
        break;
    case CONN_CHECKING:
    case CONN_GREETING:
        start_reading(conn);
        break;
    case CONN_UP:
        enter_up(conn);
        break;
    case CONN_CLOSED:
        enter_closed(conn);
        break;
    case CONN_NEW:
    case CONN_CONNECTING:
    case CONN_PARKED:
    case CONN_CONFIRMING:
    case CONN_DRAINING:
        break;
    }
}

void conn_begin_greeting(struct conn *conn)
{
    uint64_t now = uv_now(conn->set->loop);

    conn_become(conn, CONN_GREETING);
    if (conn->dialled) {
        conn_arm(conn, conn->due_ms > now ? conn->due_ms - now : 0);
        conn->set->events->connected(conn);
    }
}

void conn_empty(const struct conn *conn, struct buf *b)
{
    if (b->cap > (conn->set->is_lean ? LEAN_KEEP_BYTES_MAX : KEEP_BYTES_MAX)) {
        buf_close(b);
    } else {
        buf_reset(b);
    }
}

/* ---- life ---------------------------------------------------------------- */

static int conn_new(struct conn_set *set, struct conn **out)
{
    struct conn *conn = calloc(1, sizeof *conn);
    int rc;

    if (conn == NULL) {
        return -ENOMEM;
    }
    rc = uv_tcp_init(set->loop, &conn->tcp);
    if (rc != 0) {
        free(conn);
        return rc;
    }
    uv_timer_init(set->loop, &conn->timer);
    conn->handles = 2;
    conn->tcp.data = conn->timer.data = conn;
    conn->connect.data = conn->write.data = conn->shutdown.data = conn;
    conn->set = set;
    buf_init(&conn->out, PEER_QUEUE_BYTES_MAX);
    buf_init(&conn->sending, SEALED_BYTES_MAX);
    buf_init(&conn->sealed, SEALED_BYTES_MAX);
    buf_init(&conn->in,
             PACKET_BYTES_MAX + PACKET_HEADER_BYTES + 2 * CONN_READ_BYTES);
    list_init(&conn->unsent);
    list_push(&set->all, &conn->link);
    set->count++;
    *out = conn;
    return 0;
}

static void on_handle_closed(uv_handle_t *handle)
{
    struct conn *conn = handle->data;
    struct conn_set *set = conn->set;

    if (--conn->handles > 0) {
        return;
    }
    list_remove(&conn->link);
    buf_close(&conn->out);
    buf_close(&conn->sending);
    buf_close(&conn->sealed);
    buf_close(&conn->in);
    secure_free(conn->secure);
    free(conn);
    set->count--;
    set->gone(set);
}

static void take_secured(struct conn *conn, const uint8_t *bytes, size_t len);

static bool checks_users(const struct conn_set *set)
{
    return set->secrets == NULL && !set->insecure;
}

static void on_connect(uv_connect_t *req, int status)
{
    struct conn *conn = req->data;

    if (conn->state != CONN_CONNECTING) {
        return;
    }
    if (status != 0) {
        conn_fail(conn, status, uv_strerror(status));
        return;
    }
    conn->established = true;
    if (conn->secure != NULL) {
        conn_become(conn, CONN_SECURING);
        take_secured(conn, NULL, 0);
    } else if (checks_users(conn->set)) {
        conn_become(conn, CONN_CHECKING);
        conn_poll_user(conn);
    } else {
        conn_begin_greeting(conn);
    }
}

int conn_dial(struct conn_set *set, const struct sockaddr_storage *to,
              unsigned greet_ms, bool plain, struct conn **out)
{
    struct conn *conn;
    int rc = conn_new(set, &conn);

    if (rc != 0) {
        return rc;
    }
    conn->dialled = true;
    if (set->secrets != NULL && !plain) {
        conn->secure = secure_new(set->secrets, true);
        if (conn->secure == NULL) {
            conn_close(conn);
            return UV_ENOMEM;
        }
    }
    address_text(to, conn->remote, sizeof conn->remote);
    rc = uv_tcp_connect(&conn->connect, &conn->tcp, (const struct sockaddr *)to,
                        on_connect);
    if (rc != 0) {
        conn_close(conn);
        return rc;
    }
    conn_become(conn, CONN_CONNECTING);
    conn_arm(conn, greet_ms);
    *out = conn;
    return 0;
}

int conn_accept(struct conn_set *set, uv_stream_t *listener, struct conn **out)
{
    struct sockaddr_storage from = {0};
    int len = sizeof from;
    struct conn *conn;
    int rc = conn_new(set, &conn);

    if (rc != 0) {
        return rc;
    }
    rc = uv_accept(listener, (uv_stream_t *)&conn->tcp);
    if (rc != 0) {
        conn_close(conn);
        return rc;
    }
    uv_tcp_getpeername(&conn->tcp, (struct sockaddr *)&from, &len);
    address_text(&from, conn->remote, sizeof conn->remote);
    if (set->secrets != NULL) {
        conn_become(conn, CONN_SECURING);
    } else {
        conn_become(conn, checks_users(set) ? CONN_CHECKING : CONN_GREETING);
    }
    conn_arm(conn, set->timing.greet_ms);
    *out = conn;
    return 0;
}

void conn_close(struct conn *conn)
{
    if (conn->state != CONN_CLOSED) {
        conn_become(conn, CONN_CLOSED);
    }
}

void conn_fail(struct conn *conn, int code, const char *why)
{
    bool report = conn->state != CONN_CLOSED && conn->state != CONN_DRAINING;

    conn_close(conn);
    if (report) {
        conn->set->events->lost(conn, code, why);
    }
}

void conn_allow_quiet(struct conn *conn, unsigned ms)
{
    if (ms < conn->quiet_ms) {
        conn_arm(conn, conn->set->timing.dead_ms);
    }
    conn->quiet_ms = ms;
}

static void check_silence(struct conn *conn)
{
    uint64_t dead_ms = conn->set->timing.dead_ms;
    uint64_t now = uv_now(conn->set->loop);
    uint64_t silent = now - conn->heard_ms;

    if (silent < dead_ms + conn->quiet_ms) {
        conn_arm(conn, dead_ms + conn->quiet_ms - silent);
    } else if (now - conn->due_ms > dead_ms / 4) {
        /* The timer itself is late: this process was stopped or busy, and what
         * the peer sent meanwhile is not read yet. */
        conn_arm(conn, dead_ms / 4);
    } else {
        conn_fail(conn, UV_ETIMEDOUT, "no data received for too long");
    }
}

static void on_timer(uv_timer_t *timer)
{
    struct conn *conn = timer->data;

    switch (conn->state) {
    case CONN_UP:
        check_silence(conn);
        break;
    case CONN_DRAINING:
        conn_close(conn);
        break;
    case CONN_CONNECTING:
        conn_fail(conn, UV_ETIMEDOUT, "the connection timed out");
        break;
    case CONN_SECURING:
        conn_fail(conn, UV_ETIMEDOUT, "authentication timed out");
        break;
    default:
        conn_fail(conn, UV_ETIMEDOUT, "no hello in time");
        break;
    }
}

/* ---- reading ------------------------------------------------------------- */

static bool reads_plainly(const struct conn *conn)
{
    return conn->secure == NULL && conn->state != CONN_SECURING;
}

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *out)
{
    struct conn *conn = handle->data;
    struct buf *in = reads_plainly(conn) ? &conn->in : &conn->set->raw;
    uint8_t *room = buf_room(in, CONN_READ_BYTES);
    size_t end = in->cap < in->max ? in->cap : in->max;

    (void)suggested;
    /* Without room libuv reports UV_ENOBUFS to on_read. */
    *out =
        uv_buf_init((char *)room, room != NULL ? (unsigned)(end - in->len) : 0);
}

/* A hello is small: do not wait, and hold memory, for one that claims not to
 * be. The first bytes of an incomplete packet are at the start of conn->in. */
static int check_greeting(const struct conn *conn)
{
    if ((conn->state == CONN_UP && !conn->set->is_lean) ||
        conn->in.len < PACKET_HEADER_BYTES ||
        get_le32(conn->in.data) <= CONN_READ_BYTES - PACKET_HEADER_BYTES) {
        return 0;
    }
    return ERR_TOO_BIG;
}

static bool listens(const struct conn *conn)
{
    return conn->state >= CONN_GREETING && conn->state <= CONN_UP;
}

/* NULL: it is what it should be, as far as that. */
static const char *wants_secret(const struct conn *conn)
{
    return conn->state == CONN_GREETING && conn->secure == NULL
               ? secure_is_wanted(conn->in.data, conn->in.len)
               : NULL;
}

static void take_packets(struct conn *conn)
{
    struct buf *in = &conn->in;
    struct packet packet;
    size_t at = 0, used = 0;
    int rc = 0;

    while (listens(conn)) {
        rc = packet_read(in->data + at, in->len - at, &packet, &used);
        if (rc != 0) {
            break;
        }
        at += used;
        conn->set->events->packet(conn, &packet);
    }
    if (!listens(conn)) {
        buf_reset(in);
        return;
    }
    if (at == in->len) {
        conn_empty(conn, in);
    } else if (at > 0) {
        buf_consume(in, at);
    }
    if (rc == ERR_SHORT) {
        rc = check_greeting(conn);
    }
    if (rc != 0) {
        char why[64];
        if (wants_secret(conn) != NULL) {
            conn_fail(conn, ERR_MISMATCH, wants_secret(conn));
            return;
        }
        snprintf(why, sizeof why, "bad packet: %s", err_str(rc));
        conn_fail(conn, rc, why);
    }
}

/* ---- with secrets -------------------------------------------------------- */

/* Accepted, and plain ones are taken as well: the first bytes tell. Returns
 * false as long as it is not TLS. */
static bool find_out(struct conn *conn, const uint8_t *bytes, size_t len)
{
    struct buf *in = &conn->in;

    if (!secrets_take_plain(conn->set->secrets)) {
        return true;
    }
    buf_append(in, bytes, len);
    if (in->len < 3 || in->err != 0 || secure_begins(in->data)) {
        return in->len >= 3;
    }
    conn_become(conn, CONN_GREETING);
    take_packets(conn);
    return false;
}

static int begin_secure(struct conn *conn, const uint8_t *bytes, size_t len,
                        char *why, size_t size)
{
    struct buf first = conn->in;
    int rv;

    conn->secure = secure_new(conn->set->secrets, false);
    if (conn->secure == NULL) {
        snprintf(why, size, "out of memory");
        return -ENOMEM;
    }
    if (first.len == 0) {
        return secure_receive(conn->secure, bytes, len, &conn->in,
                              &conn->sealed, why, size);
    }
    buf_init(&conn->in, first.max);
    rv = secure_receive(conn->secure, first.data, first.len, &conn->in,
                        &conn->sealed, why, size);
    buf_close(&first);
    return rv;
}

static void take_secured(struct conn *conn, const uint8_t *bytes, size_t len)
{
    char why[256];
    int rv;

    if (conn->secure != NULL) {
        rv = secure_receive(conn->secure, bytes, len, &conn->in, &conn->sealed,
                            why, sizeof why);
    } else if (find_out(conn, bytes, len)) {
        rv = begin_secure(conn, bytes, len, why, sizeof why);
    } else {
        return;
    }
    /* TLS's own answers leave at once. Packets wait for the end of the turn. */
    if (conn->state != CONN_UP || conn->sealed.len > 0) {
        conn_flush(conn);
    }
    if (rv != 0) {
        conn_fail(conn, rv, why);
        return;
    }
    if (conn->state == CONN_SECURING && secure_is_up(conn->secure)) {
        conn_begin_greeting(conn);
    }
    if (listens(conn)) {
        take_packets(conn);
    }
}

static void fail_at_end(struct conn *conn, int n)
{
    if (wants_secret(conn) != NULL) {
        conn_fail(conn, ERR_MISMATCH, wants_secret(conn));
    } else if (conn->state == CONN_SECURING && n == UV_EOF) {
        conn_fail(conn, n,
                  "closed before it authenticated; it may have no secret");
    } else {
        conn_fail(conn, n,
                  n == UV_EOF ? "closed by the other side" : uv_strerror(n));
    }
}

static void on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *unused)
{
    struct conn *conn = stream->data;

    (void)unused;
    if (n < 0) {
        fail_at_end(conn, (int)n);
        return;
    }
    if (n == 0) {
        return;
    }
    conn->heard_ms = uv_now(conn->set->loop);
    conn->received_bytes += (uint64_t)n;
    if (!reads_plainly(conn)) {
        if (conn->state >= CONN_SECURING && conn->state <= CONN_UP) {
            take_secured(conn, conn->set->raw.data, (size_t)n);
        }
        return;
    }
    if (conn->state == CONN_CHECKING) {
        conn_check_user(conn);
    }
    if (!listens(conn)) {
        return;
    }
    buf_added(&conn->in, (size_t)n);
    take_packets(conn);
}

void conn_poll(struct conn *conn)
{
    uv_os_fd_t fd;
    uv_buf_t room;
    ssize_t n;

    on_alloc((uv_handle_t *)&conn->tcp, 0, &room);
    if (room.len == 0 || uv_fileno((uv_handle_t *)&conn->tcp, &fd) != 0) {
        return;
    }
    n = read(fd, room.base, room.len);
    if (n > 0) {
        on_read((uv_stream_t *)&conn->tcp, n, &room);
    }
}
