/* What a session asks for, and whether it may: by the rights that its program's
 * user has to the database file at that moment. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/err.h"
#include "base/log.h"
#include "base/version.h"
#include "node/copy/changed.h"
#include "node/copy/truncation.h"
#include "node/copy/writeback.h"
#include "node/hosting/files_barrier.h"
#include "node/hosting/mirror_watch.h"
#include "node/hosting/singleton.h"
#include "node/sessions/program.h"
#include "node/sessions/program_list.h"
#include "node/sessions/server_internal.h"
#include "replication/commit/proposals.h"
#include "replication/commit/resume.h"
#include "replication/commit/slot.h"
#include "replication/commit/slot_kept.h"
#include "replication/lease/lease.h"
#include "vfs/file/restricted.h"

static void send_text(struct session *s, bool ok, const char *text)
{
    struct session_message m = {.kind = SESSION_TEXT};

    m.text.ok = ok;
    m.text.text = text;
    m.text.len = strlen(text);
    server_send(NULL, s, &m);
}

static void refuse_user(struct session *s, const char *what)
{
    struct conn *c = conn_of(s);
    char why[256];

    snprintf(why, sizeof why,
             "user %u may not %s this database. Check the owner, group and "
             "mode of its file",
             (unsigned)c->peer.uid, what);
    if (conn_complains(c, NO_RIGHT)) {
        log_warn("no_right", "db=%s path=%s pid=%d why=\"%s\"", s->db->name,
                 s->db->path, (int)c->peer.pid, why);
    }
    singleton_write_denied(s);
    session_refuse(s, REASON_READONLY, why);
}

bool request_may_stay(struct session *s)
{
    if (conn_may(conn_of(s)) == MAY_NOTHING) {
        refuse_user(s, "read");
        return false;
    }
    return true;
}

static void on_hello(struct session *s, const struct session_hello *h)
{
    struct database *db = s->db;
    struct session_message m = {.kind = SESSION_WELCOME};

    health_used(db);
    s->dev = h->dev;
    s->inode = h->inode;
    s->pid = h->pid;
    s->seen_pid = program_behind(conn_of(s)->peer.pid, h->pid);
    if (!changed_has_file(s, false)) {
        if (changed_is_moved(s) && conn_complains(conn_of(s), FILE_MOVED)) {
            log_warn("file_moved",
                     "db=%s path=%s pid=%u why=\"the program has a file open "
                     "that was replaced or removed. It reads old data and "
                     "cannot write until it reopens the database\"",
                     db->name, db->path, h->pid);
        }
        changed_refuse(s, session_refuse);
        return;
    }
    if (!request_may_stay(s)) {
        return;
    }
    server_share(db);
    slot_set_clocks(db->slot);
    s->welcomed = true;
    conn_of(s)->owes_release =
        !slot_session_lives(db->slot_fd, (uint32_t)s->id);
    m.welcome.node = db->env->node_id;
    m.welcome.page_size = db->copy.page_size;
    m.welcome.session = (uint32_t)s->id;
    m.welcome.start = db->env->start;
    m.welcome.offer_ms = (uint32_t)(db->env->times.offer_us / 1000);
    m.welcome.replica = db->env->replica;
    server_send(NULL, s, &m);
}

static const char *write_refusal(const struct session *s)
{
    const struct db_env *env = s->db->env;

    return env->write_refusal != NULL ? env->write_refusal() : NULL;
}

/* Returns true if the library is known to be too old. Release 1.3.0 sends
 * RELEASE only if it could lock its byte of the slot file, so silence counts
 * only if that byte was free at the WELCOME, and is locked now. */
static bool has_old_library(struct session *s)
{
    return release_is_too_old(conn_of(s)->release) ||
           (conn_of(s)->owes_release &&
            slot_session_lives(s->db->slot_fd, (uint32_t)s->id));
}

static void refuse_library(struct session *s)
{
    static const char why[] =
        "the program has Marmot's library of version " VERSION_TOO_OLD
        ", and the node needs " VERSION_OLDEST_PEER
        " or later. Upgrade the library, and restart the program";

    if (conn_complains(conn_of(s), OLD_LIBRARY)) {
        log_warn("library_too_old", "db=%s pid=%u why=\"%s\"", s->db->name,
                 s->pid, why);
    }
    session_refuse(s, REASON_VERSION, why);
}

/* A file that was replaced after the hello must not be written either. */
static void on_lock(struct session *s, void (*lock)(struct session *s))
{
    const char *refusal = write_refusal(s);

    if (conn_of(s)->server->wal_wake_due) {
        slot_file_wake_wal(conn_of(s)->server);
    }
    if (has_old_library(s)) {
        refuse_library(s);
    } else if (!changed_has_file(s, true)) {
        changed_refuse(s, session_refuse);
    } else if (conn_may(conn_of(s)) != MAY_WRITE) {
        refuse_user(s, "write");
    } else if (session_is_deposed(s)) {
        session_refuse(s, REASON_READONLY, SESSION_DEPOSED_TEXT);
    } else if (refusal != NULL) {
        session_refuse(s, REASON_BUSY, refusal);
    } else if (s->db->copy.blocked == BLOCKED_PERMISSION &&
               restricted_is_accessible(s->db->path)) {
        session_refuse(s, REASON_BUSY,
                       "the node has just been given access to the file, and "
                       "opens it within a second");
    } else {
        lock(s);
    }
}

/* A session that had kept the slot did not ask: the file is checked now. */
static void on_propose(struct session *s, const struct session_propose *p)
{
    const struct chain_direct *direct = &s->db->chain.direct;
    const char *refusal = write_refusal(s);

    slot_look(s->db);
    if (s->turn == TURN_OWNED &&
        !(direct->receiving && direct->has_checked_file) &&
        changed_refuses_commit(s)) {
        return;
    }
    s->db->chain.direct.has_checked_file = true;
    if (s->turn == TURN_OWNED && session_is_deposed(s)) {
        proposal_refuse(s, REASON_READONLY, SESSION_DEPOSED_TEXT);
        return;
    }
    if (s->turn == TURN_OWNED && refusal != NULL) {
        proposal_refuse(s, REASON_BUSY, refusal);
        return;
    }
    proposal_part(s, p);
}

/* The session may have taken its turn without asking. */
void server_propose(struct session *s, const struct session_propose *m)
{
    if (conn_may(conn_of(s)) != MAY_WRITE) {
        proposal_refuse(s, REASON_READONLY,
                        "this user may no longer write the database. Check the "
                        "owner, group and mode of its file");
    } else {
        on_propose(s, m);
    }
}

static void on_queue(struct session *s, bool lacks_buffer)
{
    bool may_write = !has_old_library(s) && changed_has_file(s, true) &&
                     conn_may(conn_of(s)) == MAY_WRITE &&
                     !session_is_deposed(s) && write_refusal(s) == NULL;

    s->lacks_buffer = lacks_buffer;
    slot_queue(s, may_write);
}

/* The answer may take a transaction of the node's own. */
static void on_resume(struct session *s, const struct session_message *asked)
{
    struct session_message m = {.kind = SESSION_UNKNOWN};

    if (conn_may(conn_of(s)) != MAY_WRITE) {
        server_send(NULL, s, &m);
    } else if (asked->kind == SESSION_OUTCOME) {
        resume_chained(s, &asked->link);
    } else {
        resume_begin(s, &asked->resume);
    }
}

static void on_status(struct session *s)
{
    char text[TEXT_MAX];

    slot_look(s->db);
    database_status(s->db, text, sizeof text);
    send_text(s, true, text);
}

/* In a write transaction: what that builds upon. */
static void on_position(struct session *s)
{
    const struct position *at =
        session_is_chained(s) ? &s->base : &s->db->copy.at.position;
    char text[64];

    slot_look(s->db);
    slot_set_clocks(s->db->slot);
    snprintf(text, sizeof text, "%" PRIu64 ":%016" PRIx64, at->txid, at->hash);
    send_text(s, true, text);
}

static void on_wait(struct session *s, const struct session_wait *w)
{
    struct database *db = s->db;

    s->wait_txid = w->txid;
    s->wait_from_us = lease_clock_us(db->env);
    s->wait_until_us =
        db->env->now_us(db->env->data) + (uint64_t)w->timeout_ms * 1000 + 1;
    db->env->wake_after(db->env->data, db, (uint64_t)w->timeout_ms * 1000 + 1);
    server_step(db);
}

static void on_checkpoint(struct session *s, bool keeps_wal)
{
    if (!changed_has_file(s, true)) {
        changed_refuse(s, session_refuse);
    } else if (request_may_stay(s)) {
        conn_of(s)->awaits_checkpoint = true;
        conn_of(s)->checkpoint = writeback_request(s->db, keeps_wal);
    }
}

bool request_answer_checkpoint(struct session *s)
{
    struct conn *c = conn_of(s);
    bool complete, delayed;

    if (!c->awaits_checkpoint ||
        !writeback_is_served(s->db, c->checkpoint, &complete)) {
        return false;
    }
    c->awaits_checkpoint = false;
    /* SQLite promises a complete file only when no other program has it open.
     */
    delayed = !complete && s->db->sessions.next == s->db->sessions.prev &&
              writeback_is_delayed(s->db);
    send_text(s, complete, delayed ? SESSION_CHECKPOINT_DELAYED : "");
    return true;
}

static void on_checkpoint_lock(struct session *s)
{
    if (!changed_has_file(s, true)) {
        changed_refuse(s, session_refuse);
    } else if (conn_may(conn_of(s)) != MAY_WRITE) {
        refuse_user(s, "write");
    } else {
        slot_lock_locally(s);
    }
}

void request_waited(struct session *s, bool reached)
{
    s->wait_until_us = 0;
    send_text(s, reached, reached ? "ok" : "timeout");
}

/* A supervisor that loses its permissions may still hand the role over. */
static void on_singleton(struct session *s, const struct session_message *m)
{
    struct conn *c = conn_of(s);

    if (m->kind == SESSION_GENERATION) {
        s->singleton.db = m->singleton.db;
        s->singleton.generation = m->singleton.generation;
        s->is_helper = m->singleton.ready;
    } else if (!c->supervises && conn_may(c) != MAY_WRITE) {
        refuse_user(s, "write");
    } else if (m->kind == SESSION_MIRROR) {
        c->supervises = true;
        if (!s->takes_tickets) {
            mirror_watch_offer(s);
        }
        files_barrier_request(s, &m->mirror);
    } else if (!c->supervises && !db_env_may_write(s->db->env) &&
               !singleton_is_companion(m)) {
        session_refuse(s, REASON_READONLY,
                       "this node is a read-only replica. Run the program on "
                       "the hosts of voters");
    } else {
        c->supervises = true;
        singleton_request(s, m);
    }
}

static int on_file_call(struct session *s, const struct session_file *m)
{
    const struct node *n = s->db->env->data;
    struct conn *c = conn_of(s);
    uv_os_fd_t fd;

    if (s->welcomed || c->has_called ||
        uv_fileno((uv_handle_t *)&c->pipe, &fd) != 0) {
        return ERR_CORRUPT;
    }
    c->has_called = true;
    n->file_call(s, fd, m);
    return 0;
}

/* Handles HELLO, and the messages that must follow it. */
static int session_request(struct session *s, const struct session_message *m)
{
    switch (m->kind) {
    case SESSION_HELLO:
        on_hello(s, &m->hello);
        return 0;
    case SESSION_METHOD:
        program_list_note_method(s, m->method);
        return 0;
    case SESSION_RELEASE:
        conn_of(s)->release = m->release;
        conn_of(s)->owes_release = false;
        return 0;
    case SESSION_LOCK:
        on_lock(s, slot_lock);
        return 0;
    case SESSION_LOCK_OR_CHAIN:
        on_lock(s, slot_lock_or_chain);
        return 0;
    case SESSION_RESERVE:
        on_lock(s, slot_reserve);
        return 0;
    case SESSION_QUEUE:
    case SESSION_QUEUE_DIRECT:
        on_queue(s, m->kind == SESSION_QUEUE);
        return 0;
    case SESSION_PASSED: /* The server has received the records. */
        return 0;
    case SESSION_PARK:
        slot_park(s);
        return 0;
    case SESSION_PROPOSE:
        on_propose(s, &m->propose);
        return 0;
    case SESSION_UNLOCK:
        slot_unlock(s, &m->unlock);
        return 0;
    case SESSION_CONFIRM:
        slot_confirm(s);
        return 0;
    case SESSION_RESUME:
    case SESSION_OUTCOME:
        on_resume(s, m);
        return 0;
    case SESSION_CHECKPOINT:
    case SESSION_BACKFILL:
        on_checkpoint(s, m->kind == SESSION_BACKFILL);
        return 0;
    case SESSION_CHECKPOINT_LOCK:
        on_checkpoint_lock(s);
        return 0;
    case SESSION_STATUS:
        on_status(s);
        return 0;
    case SESSION_POSITION:
        on_position(s);
        return 0;
    case SESSION_WAIT:
        on_wait(s, &m->wait);
        return 0;
    default:
        return ERR_CORRUPT;
    }
}

int request(struct session *s, const struct session_message *m)
{
    if (m->kind == SESSION_SUPERVISOR || m->kind == SESSION_GENERATION ||
        m->kind == SESSION_MIRROR) {
        on_singleton(s, m);
        return 0;
    }
    if (m->kind == SESSION_REPORT) {
        refusal_log_add(&conn_of(s)->server->refusals, s->db->path,
                        m->text.text, m->text.len);
        return 0;
    }
    if (m->kind == SESSION_FILE) {
        return on_file_call(s, &m->file);
    }
    if (!s->welcomed && m->kind != SESSION_HELLO) {
        return ERR_CORRUPT;
    }
    if (m->kind == SESSION_EXTEND) {
        s->extended_us =
            s->db->env->now_us(s->db->env->data) + SESSION_EXTEND_US;
        return 0;
    }
    if (m->kind == SESSION_TRUNCATED) {
        if (conn_may(conn_of(s)) == MAY_WRITE) {
            truncation_announce(s->db);
        }
        return 0;
    }
    return session_request(s, m);
}

bool request_is_heard(struct session *s)
{
    slot_look(s->db);
    return s->turn == TURN_OWNED || s->turn == TURN_PROPOSING;
}
