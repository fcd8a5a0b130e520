/* Sessions: one Unix socket per database, one connection per open handle.
 *
 * Whoever may read the database may connect, so a connection costs the node
 * little until it has said who it is, and what it may: its bytes are read into
 * a place that all share, and kept only while a message is not complete. Only
 * the one session that has the write slot sends long ones (request_is_heard).
 */
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/file_system.h"
#include "base/log.h"
#include "base/sidecar.h"
#include "node/copy/socket_path.h"
#include "node/hosting/singleton.h"
#include "node/sessions/admission.h"
#include "node/sessions/freshness.h"
#include "node/sessions/program.h"
#include "node/sessions/server_internal.h"
#include "replication/commit/proposals.h"
#include "replication/commit/slot.h"
#include "replication/commit/slot_kept.h"

#define READ_BYTES 65536u
/* A session asks one thing at a time. */
#define ANSWERS_BYTES_MAX ((size_t)4 * TEXT_MAX)

struct write_rest {
    uv_write_t req;
    uint8_t bytes[];
};

static struct list visitors = {&visitors, &visitors};

static void on_conn_closed(uv_handle_t *h)
{
    struct conn *c = h->data;

    program_close(&c->session);
    if (c->mirror_watch >= 0) {
        close(c->mirror_watch);
    }
    buf_close(&c->in);
    free(c);
}

static struct node *node_of(const struct conn *c)
{
    return c->session.db->env->data;
}

bool conn_complains(struct conn *c, enum complaint what)
{
    const struct db_env *env = c->session.db->env;

    return complaint_is_new(&c->visitor->complaints, &c->server->complaints,
                            what, env->now_us(env->data));
}

enum may conn_may(struct conn *c)
{
    uv_os_fd_t fd;

    if (uv_fileno((uv_handle_t *)&c->pipe, &fd) != 0) {
        return MAY_NOTHING;
    }
    return rights_of_peer(fd, &c->peer, c->session.db->path);
}

static void conn_close(struct conn *c)
{
    if (c->closing) {
        return;
    }
    c->closing = true;
    node_of(c)->n_sessions--;
    c->server->connections--;
    visitor_leave(c->visitor);
    program_list_add(&c->session);
    slot_gone(&c->session);
    list_remove(&c->session.link);
    db_wake(c->session.db); /* It may rest now. */
    uv_close((uv_handle_t *)&c->pipe, on_conn_closed);
}

/* ---- output -------------------------------------------------------------- */

static void on_written(uv_write_t *req, int status)
{
    (void)status; /* a broken socket is also seen by the reader */
    free(req->data);
}

static void write_later(struct conn *c, const uint8_t *bytes, size_t len)
{
    size_t waiting = uv_stream_get_write_queue_size((uv_stream_t *)&c->pipe);
    struct write_rest *w = NULL;
    uv_buf_t b;

    /* Nobody asks for so much without reading the answers. */
    if (waiting <= ANSWERS_BYTES_MAX) {
        w = malloc(sizeof *w + len);
    }
    if (w == NULL) {
        conn_close(c);
        return;
    }
    memcpy(w->bytes, bytes, len);
    w->req.data = w;
    b = uv_buf_init((char *)w->bytes, (unsigned)len);
    if (uv_write(&w->req, (uv_stream_t *)&c->pipe, &b, 1, on_written) != 0) {
        free(w);
    }
}

void conn_write(struct conn *c, uint8_t *bytes, size_t len)
{
    uv_buf_t b = uv_buf_init((char *)bytes, (unsigned)len);
    int n = uv_try_write((uv_stream_t *)&c->pipe, &b, 1);
    size_t sent = n < 0 ? 0 : (size_t)n;

    if (sent < len) {
        write_later(c, bytes + sent, len - sent);
    }
}

/* For "kill-in-commit" of marmot dev: if $MARMOT_DEV_CRASH names an existing
 * file, the node deletes the file and crashes. */
static void crash_if_requested(void)
{
    static const char *path;

    if (path == NULL) {
        const char *value = getenv("MARMOT_DEV_CRASH");

        path = value != NULL ? value : "";
    }
    if (path[0] != '\0' && unlink(path) == 0) {
        raise(SIGKILL);
    }
}

void server_send(void *data, struct session *s, const struct session_message *m)
{
    struct conn *c = conn_of(s);
    struct buf out;

    (void)data;
    if (c->closing) {
        return;
    }
    if ((m->kind == SESSION_REFUSED || m->kind == SESSION_FAILED) &&
        m->refused.reason == REASON_MOVED) {
        singleton_file_moved(s);
    }
    if (m->kind == SESSION_COMMITTED) {
        crash_if_requested();
    }
    buf_init(&out, SESSION_BYTES_MAX);
    if (session_encode(m, &out) == 0) {
        size_t sent = m->kind == SESSION_TURN ? chain_memory_send(c, &out) : 0;

        if (sent < out.len) {
            conn_write(c, out.data + sent, out.len - sent);
        }
    }
    buf_close(&out);
}

void server_drop(struct session *s, const char *why)
{
    if (conn_complains(conn_of(s), GARBLED)) {
        log_warn("session_dropped", "db=%s pid=%u why=\"%s\"", s->db->name,
                 s->pid, why);
    }
    conn_close(conn_of(s));
}

static void resume_reading(struct session *s);

void server_step(struct database *db)
{
    struct server *server = db->server;
    uint64_t t = db->env->now_us(db->env->data);
    bool waits = false;

    if (server != NULL && server->shared.apply != db->apply) {
        server_share(db);
    }
    if (server != NULL && server->wal_wake_due) {
        slot_file_wake_wal(server);
    }
    if (db->slot != NULL && slot_take_too_large(db->slot)) {
        log_warn("transaction_too_large",
                 "db=%s why=\"a program's transaction changed more than 1 GiB "
                 "of pages, which is the limit, and has failed. Split it into "
                 "smaller transactions\"",
                 db->name);
    }
    for (struct list *l = db->sessions.next, *next; l != &db->sessions;
         l = next) {
        struct session *s = LIST_ENTRY(l, struct session, link);
        bool reached;
        next = l->next; /* a broken socket takes the session out */
        resume_reading(s);
        if (request_answer_checkpoint(s)) {
            continue;
        }
        freshness_find_txid(db, s);
        reached = db->copy.at.position.txid >= s->wait_txid;
        if (s->wait_until_us != 0 && (reached || t >= s->wait_until_us)) {
            request_waited(s, reached);
        } else if (s->wait_until_us != 0) {
            db->env->wake_after(db->env->data, db, s->wait_until_us - t);
            waits = true;
        }
    }
    if (waits) {
        slot_claim(db); /* so that a commit made here is told at once */
    }
}

/* ---- input --------------------------------------------------------------- */

/* A message has begun at `bytes`, and is not complete. Returns 0, or
 * ERR_CORRUPT when it comes too early. */
static int look_ahead(struct conn *c, const uint8_t *bytes, size_t len)
{
    if (len < SESSION_HEADER_BYTES || bytes[5] != SESSION_PROPOSE) {
        return 0;
    }
    if (!c->session.welcomed) {
        return ERR_CORRUPT;
    }
    if (!request_is_heard(&c->session)) {
        c->skip = session_length(bytes);
    }
    return 0;
}

/* Returns how many of the bytes belong to a message that nobody hears. */
static size_t skip(struct conn *c, size_t len)
{
    size_t n = c->skip < len ? c->skip : len;

    c->skip -= n;
    return n;
}

/* Act on the messages that are complete; *used bytes are over. */
static int parse(struct conn *c, const uint8_t *bytes, size_t len, size_t *used)
{
    struct session_message m;
    size_t n;
    int rv = 0;

    *used = skip(c, len);
    while (rv == 0 && !c->closing) {
        rv = session_decode(bytes + *used, len - *used, &m, &n);
        if (rv == 0) {
            *used += n;
            c->has_spoken = true;
            rv = request(&c->session, &m);
        }
    }
    if (rv == ERR_SHORT) {
        rv = look_ahead(c, bytes + *used, len - *used);
        *used += skip(c, len - *used);
    }
    return rv;
}

/* The parts of a transaction follow one another. */
static bool sends_parts(const struct session *s)
{
    const struct proposal *p = proposal_of(s);

    return s->turn == TURN_PROPOSING && p != NULL && !p->complete;
}

/* Nothing of a connection is kept between its messages. The loop reads and
 * calls back at once, so one place does for all. */
static uint8_t arrived[READ_BYTES];

static void on_alloc(uv_handle_t *h, size_t suggested, uv_buf_t *out)
{
    struct conn *c = h->data;
    size_t room = READ_BYTES, all;
    uint8_t *at = arrived;

    (void)suggested;
    program_before_read(&c->session);
    if (c->in.len > 0) {
        all = c->in.len < SESSION_HEADER_BYTES ? 0 : session_length(c->in.data);
        room = all > c->in.len + READ_BYTES ? all - c->in.len : READ_BYTES;
        at = buf_room(&c->in, room);
    }
    *out = uv_buf_init((char *)at, at == NULL ? 0 : (unsigned)room);
}

static int take(struct conn *c, const uint8_t *bytes, size_t len)
{
    size_t used;
    int rv;

    if (bytes == arrived) {
        rv = parse(c, bytes, len, &used);
        return rv == 0 ? buf_append(&c->in, bytes + used, len - used) : rv;
    }
    buf_added(&c->in, len);
    rv = parse(c, c->in.data, c->in.len, &used);
    buf_consume(&c->in, used);
    if (c->in.len == 0 && !sends_parts(&c->session)) {
        buf_close(&c->in);
    }
    return rv;
}

static void on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *b)
{
    struct conn *c = stream->data;
    int rv;

    server_check_slot_file(c->session.db);
    if (c->closing) {
        return;
    }
    chain_receive(c->session.db); /* Its records precede its messages. */
    if (n < 0) {
        conn_close(c);
        return;
    }
    rv = take(c, (const uint8_t *)b->base, (size_t)n);
    if (rv != 0) {
        if (conn_complains(c, GARBLED)) {
            log_warn("session_dropped", "db=%s pid=%u why=\"%s\"",
                     c->session.db->name, c->session.pid, err_str(rv));
        }
        if (rv == ERR_VERSION) {
            session_refuse(&c->session, REASON_VERSION,
                           "library and node are of different versions");
        }
        conn_close(c);
    } else if (!c->closing && proposal_is_backlogged(&c->session)) {
        c->is_paused = true;
        (void)uv_read_stop(stream);
    }
}

static void resume_reading(struct session *s)
{
    if (conn_of(s)->is_paused && !proposal_is_backlogged(s)) {
        conn_of(s)->is_paused = false;
        (void)uv_read_start((uv_stream_t *)&conn_of(s)->pipe, on_alloc,
                            on_read);
    }
}

/* ---- who comes ----------------------------------------------------------- */

static bool has_room(struct conn *c, int fd)
{
    struct admission a = {.fd = fd,
                          .all = node_of(c)->n_sessions,
                          .of_database = c->server->connections,
                          .of_user = c->visitor->connections};
    const struct database *db = c->session.db;
    char why[TEXT_MAX / 4];

    if (!admission_refuses(&a, why, sizeof why)) {
        return true;
    }
    if (conn_complains(c, NO_ROOM)) {
        log_error("connection_refused",
                  "db=%s connections=%u user=%u why=\"%s\"", db->name,
                  a.all - 1, (unsigned)c->peer.uid, why);
    }
    session_refuse(&c->session, REASON_BUSY, why);
    return false;
}

static struct conn *conn_new(struct server *server)
{
    struct database *db = server->db;
    struct conn *c = calloc(1, sizeof *c);

    if (c != NULL) {
        c->server = server;
        c->statistics = c->mirror_watch = -1;
        c->session.db = db;
        c->session.id = (uint32_t)++db->next_session;
        c->pipe.data = c;
        list_init(&c->session.wait);
        buf_init(&c->in, SESSION_BYTES_MAX + 2 * READ_BYTES);
        uv_pipe_init(server->pipe.loop, &c->pipe, 0);
    }
    return c;
}

static void on_connection(uv_stream_t *stream, int status)
{
    struct server *server = stream->data;
    struct database *db = server->db;
    struct conn *c = status == 0 ? conn_new(server) : NULL;
    uv_os_fd_t fd;

    if (c == NULL) {
        return;
    }
    if (uv_accept(stream, (uv_stream_t *)&c->pipe) != 0 ||
        uv_fileno((uv_handle_t *)&c->pipe, &fd) != 0 ||
        peer_of(fd, &c->peer) != 0 ||
        (c->visitor = visitor_enter(&visitors, c->peer.uid,
                                    db->env->now_us(db->env->data))) == NULL) {
        c->closing = true;
        uv_close((uv_handle_t *)&c->pipe, on_conn_closed);
        return;
    }
    server_check_slot_file(db);
    list_push(&db->sessions, &c->session.link);
    node_of(c)->n_sessions++;
    server->connections++;
    if (!has_room(c, fd) || !request_may_stay(&c->session) ||
        !slot_file_wake(c) ||
        uv_read_start((uv_stream_t *)&c->pipe, on_alloc, on_read) != 0) {
        conn_close(c);
    }
}

/* ---- start and stop ------------------------------------------------------ */

static int explain(struct database *db, int rv, char *why, size_t size)
{
    if (rv == -EADDRINUSE) {
        snprintf(why, size,
                 "another marmot node manages %s (its socket %s-marmot is "
                 "answered): stop that node or use another -db-path",
                 db->path, db->path);
    } else if (rv == -ENOENT) {
        snprintf(why, size,
                 "cannot listen at %s-marmot: %s. Mount its disk, or create "
                 "the directory",
                 db->path, err_str(rv));
    } else if (rv == -EACCES) {
        snprintf(why, size,
                 "cannot listen at %s-marmot: %s. If its disk is not mounted, "
                 "mount it. Otherwise let the node (uid %u, gid %u) own the "
                 "directory, or share it (chgrp %u, chmod g+rwxs, umask 002)",
                 db->path, err_str(rv), geteuid(), getegid(), getegid());
    } else {
        snprintf(why, size, "cannot listen at %s-marmot: %s", db->path,
                 err_str(rv));
        file_system_blame(db->path, why, size);
    }
    return rv;
}

int server_start(struct node *n, struct database *db, char *why, size_t size)
{
    char path[PATH_MAX + 16];
    struct server *server;
    int fd, rv;

    sidecar_path(path, sizeof path, db->path, SIDECAR_SOCKET);
    fd = socket_listen(path, SOCK_STREAM, db->path);
    if (fd < 0) {
        return explain(db, fd, why, size);
    }
    server = calloc(1, sizeof *server);
    if (server == NULL) {
        return explain(db, -ENOMEM, why, size);
    }
    server->db = db;
    server->pipe.data = server;
    uv_pipe_init(n->loop, &server->pipe, 0);
    rv = uv_pipe_open(&server->pipe, fd);
    if (rv == 0) {
        rv = uv_listen((uv_stream_t *)&server->pipe, 128, on_connection);
    }
    db->server = server;
    rv = rv == 0 ? slot_file_create(db, why, size) : explain(db, rv, why, size);
    if (rv == 0 && n->options->group_commit) {
        slot_allow_chains(db->slot, db->env->start);
    }
    server_rest(db);
    return rv;
}

void server_share(struct database *db)
{
    struct server *server = db->server;
    struct stat st;

    if (server == NULL || stat(db->path, &st) != 0 ||
        (server->shared.apply == db->apply && server->shared.uid == st.st_uid &&
         server->shared.gid == st.st_gid &&
         server->shared.mode == st.st_mode)) {
        return;
    }
    server->shared.apply = db->apply;
    server->shared.uid = st.st_uid;
    server->shared.gid = st.st_gid;
    server->shared.mode = st.st_mode;
    socket_share(db->path);
}

void server_close_sessions(struct database *db)
{
    while (!list_empty(&db->sessions)) {
        conn_close(conn_of(
            LIST_ENTRY(list_first(&db->sessions), struct session, link)));
    }
    direct_close(db);
}

void server_drop_sessions(struct database *db)
{
    for (struct list *l = db->sessions.next; l != &db->sessions; l = l->next) {
        singleton_file_moved(LIST_ENTRY(l, struct session, link));
    }
    server_close_sessions(db);
}

static void on_server_closed(uv_handle_t *h)
{
    free(h->data);
}

void server_stop(struct database *db)
{
    struct server *server = db->server;

    if (server == NULL) {
        return;
    }
    db->server = NULL;
    server_close_sessions(db);
    program_list_close(&server->programs);
    uv_close((uv_handle_t *)&server->pipe, on_server_closed);
}
