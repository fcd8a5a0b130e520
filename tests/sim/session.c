/* The socket between a session and its node, and the node's end of it (in place
 * of node/sessions/server.c). Messages arrive in order, a little later; an end
 * that is closed is read behind all that was sent. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/out_of_memory.h"
#include "node/copy/changed.h"
#include "node/copy/socket_path.h"
#include "node/copy/truncation.h"
#include "node/copy/writeback.h"
#include "node/sessions/server.h"
#include "replication/commit/proposals.h"
#include "replication/commit/resume.h"
#include "replication/commit/slot.h"
#include "replication/commit/slot_kept.h"
#include "tests/sim/chain_memory.h"
#include "tests/sim/check_reads.h"
#include "tests/sim/guest.h"
#include "tests/sim/process.h"
#include "tests/sim/singleton.h"
#include "tests/sim/syscalls.h"
#include "vfs/file/apply.h"

static void conn_drop(struct conn *c)
{
    if (--c->references == 0) {
        free(c);
    }
}

static uint64_t next_in_line(struct sim *s, uint64_t *last)
{
    uint64_t at = s->now_us + draw_between(s, 10, 300);

    at = at > *last ? at : *last + 1;
    *last = at;
    return at - s->now_us;
}

static void on_node_letter(struct sim *s, void *data);
static void on_guest_letter(struct sim *s, void *data);

struct letter *post_to_node(struct guest *g, uint8_t kind)
{
    struct conn *c = g->conn;
    struct letter *l =
        sim_after(g->node->sim, next_in_line(g->node->sim, &c->last_out),
                  on_node_letter, sizeof *l);

    c->references++;
    l->conn = c;
    l->life = g->node->life;
    l->kind = kind;
    return l;
}

void server_send(void *data, struct session *session,
                 const struct session_message *m)
{
    struct conn *c = LIST_ENTRY(session, struct conn, session);
    struct sim_node *n = sim_node_of(data);
    struct letter *l;

    if (m->kind == SESSION_TICKET) {
        sim_mirror_take_ticket(c->supervisor, m->ticket);
        return;
    }
    if (c->supervisor != NULL && !n->mute) {
        supervisor_told(c->supervisor, m);
    }
    if (!c->node_side || n->mute) {
        return;
    }
    l = sim_after(n->sim, next_in_line(n->sim, &c->last_in), on_guest_letter,
                  sizeof *l);
    c->references++;
    l->conn = c;
    l->kind = m->kind;
    if (c->guest != NULL) {
        guest_check_code(c->guest, m);
        c->guest->moved |=
            (m->kind == SESSION_REFUSED || m->kind == SESSION_FAILED) &&
            m->refused.reason == REASON_MOVED;
        l->counter = pages_counter(program_sees(&c->guest->program));
    }
    if (n->sim->plan.mutant == MUTANT_SAY_FAILED &&
        m->kind == SESSION_UNKNOWN) {
        l->kind = SESSION_CONFLICT;
    }
    faults_moment(n);
    if (m->kind == SESSION_GRANT || m->kind == SESSION_COMMITTED) {
        l->position = m->position;
        l->content = check_content(n->sim, session->db);
    }
    if (m->kind == SESSION_COMMITTED) {
        reads_committed(n, session->db, m->position.txid);
    }
    if (m->kind == SESSION_TURN) {
        l->chain.ticket = m->ticket;
        l->content = check_content(n->sim, session->db);
        l->buffer = chain_memory_hold(session->db->chain.direct.buffer);
    }
}

/* The node's end goes: by its death, or because it read the end. */
static void node_side_close(struct conn *c)
{
    if (!c->node_side) {
        return;
    }
    c->node_side = false;
    list_remove(&c->session.wait);
    list_remove(&c->session.link);
    conn_drop(c);
}

static void on_node_eof(struct sim *s, void *data)
{
    struct letter *l = data;
    struct conn *c = l->conn;

    (void)s;
    if (c->node_side && c->node->life == l->life && !c->node->dying) {
        chain_receive(c->session.db);
        list_remove(&c->session.link);
        slot_gone(&c->session);
        node_side_close(c);
        node_turn_soon(c->node);
    }
    conn_drop(c);
}

void hang_up(struct guest *g)
{
    struct conn *c = g->conn;
    struct letter *l;

    if (c == NULL) {
        return;
    }
    g->conn = NULL;
    c->guest = NULL;
    l = sim_after(g->node->sim, next_in_line(g->node->sim, &c->last_out),
                  on_node_eof, sizeof *l);
    l->conn = c; /* the guest's reference */
    l->life = g->node->life;
}

bool can_dial(const struct guest *g)
{
    const struct database *db = node_db(g->node, g->db);

    return node_listens(g->node) && db != NULL && !copy_is_leaving(db);
}

/* As slot_file_wake_wal: the node must share the WRITE slot with a session. */
static void wake_wal(struct database *db)
{
    if (!gate_is_exclusive(&db->copy.gate) && db->apply != NULL) {
        apply_set_alone(db->apply, false);
    }
}

bool dial(struct guest *g)
{
    struct database *db = node_db(g->node, g->db);
    struct conn *c = must_alloc(sizeof *c);
    struct location at = {g->node, &g->node->data, ""};
    struct stat st;

    syscall_stat(&at, program_inode(&g->program), &st);
    c->session.dev = st.st_dev;
    c->session.inode =
        g->resumed || program_has_sidecars(&g->program) ? st.st_ino : 0;
    c->references = 2; /* the guest's and the node's */
    c->node = g->node;
    c->guest = g;
    c->node_side = true;
    list_init(&c->session.wait);
    list_init(&c->session.link);
    c->session.db = db;
    c->session.id = (uint32_t)++db->next_session;
    c->session.welcomed = true;
    c->session.singleton = g->instance;
    list_push(&db->sessions, &c->session.link);
    g->conn = c;
    wake_wal(db);
    if (!changed_has_file(&c->session, false)) {
        g->moved = true;
        hang_up(g);
    }
    return g->conn != NULL;
}

/* In place of the lock on a byte of the slot's file (linked with --wrap). */
bool session_lives(int fd,
                   uint32_t session) __asm__("__wrap_slot_session_lives");

bool session_lives(int fd, uint32_t session)
{
    struct sim_node *n = &sim_now->nodes[(unsigned)fd / SIM_DBS];

    for (unsigned i = 0; i < guests_count(n->sim); i++) {
        const struct guest *g = n->guests[i];
        if (g != NULL && g->db == (unsigned)fd % SIM_DBS && g->lives &&
            g->session == session) {
            return true;
        }
    }
    return false;
}

/* ---- on the node's side -------------------------------------------------- */

/* As on_propose in node/sessions/requests.c. */
void server_propose(struct session *s, const struct session_propose *m)
{
    struct chain_direct *direct = &s->db->chain.direct;

    slot_look(s->db);
    if (s->turn == TURN_OWNED &&
        !(direct->receiving && direct->has_checked_file) &&
        changed_refuses_commit(s)) {
        return;
    }
    direct->has_checked_file = true;
    if (s->turn == TURN_OWNED && session_is_deposed(s)) {
        proposal_refuse(s, REASON_READONLY, SESSION_DEPOSED_TEXT);
        return;
    }
    proposal_part(s, m);
}

/* Simulated sessions keep to the protocol. */
void server_drop(struct session *s, const char *why)
{
    violation(sim_now, "session %u is dropped: %s", (unsigned)s->id, why);
}

static void take_part(struct conn *c, const struct letter *l)
{
    const struct guest_part *p = l->part;
    struct session_propose m = {.page_size = SIM_PAGE,
                                .db_pages = p->db_pages,
                                .count = p->count,
                                .number = p->number,
                                .sequence = l->token.sequence,
                                .last = p->db_pages != 0,
                                .numbers = p->numbers,
                                .images = p->images};

    server_propose(&c->session, &m);
}

static void take_queue(struct session *s, bool lacks_buffer)
{
    bool may_write = changed_has_file(s, true) && !session_is_deposed(s);

    s->lacks_buffer = lacks_buffer;
    slot_queue(s, may_write);
}

static void take_lock(struct session *s, void (*lock)(struct session *s))
{
    wake_wal(s->db);
    if (!changed_has_file(s, true)) {
        session_refuse(s, REASON_MOVED, "moved");
    } else if (session_is_deposed(s)) {
        session_refuse(s, REASON_READONLY, SESSION_DEPOSED_TEXT);
    } else {
        lock(s);
    }
}

static void take_resume(struct conn *c, const struct letter *l)
{
    struct session_resume r = {.token = l->token, .base = l->position};
    struct session_message no = {.kind = SESSION_CONFLICT};

    if (c->node->sim->plan.mutant == MUTANT_NO_FENCE) {
        server_send(&c->node->node, &c->session, &no);
    } else if (l->kind == SESSION_OUTCOME) {
        resume_chained(&c->session, &l->chain.link);
    } else {
        resume_begin(&c->session, &r);
    }
}

static void on_node_letter(struct sim *s, void *data)
{
    struct letter *l = data;
    struct conn *c = l->conn;

    (void)s;
    if (c->node_side && c->node->life == l->life && !c->node->dying) {
        chain_receive(c->session.db);
        if (l->kind == SESSION_LOCK) {
            take_lock(&c->session, slot_lock);
        } else if (l->kind == SESSION_LOCK_OR_CHAIN) {
            take_lock(&c->session, slot_lock_or_chain);
        } else if (l->kind == SESSION_CHECKPOINT_LOCK) {
            take_lock(&c->session, slot_lock_locally);
        } else if (l->kind == SESSION_CHECKPOINT ||
                   l->kind == SESSION_BACKFILL) {
            (void)writeback_request(c->session.db, l->kind == SESSION_BACKFILL);
        } else if (l->kind == SESSION_TRUNCATED) {
            truncation_announce(c->session.db);
        } else if (l->kind == SESSION_PARK) {
            slot_park(&c->session);
        } else if (l->kind == SESSION_PROPOSE) {
            take_part(c, l);
        } else if (l->kind == SESSION_CONFIRM) {
            slot_confirm(&c->session);
        } else if (l->kind == SESSION_QUEUE ||
                   l->kind == SESSION_QUEUE_DIRECT) {
            take_queue(&c->session, l->kind == SESSION_QUEUE);
        } else if (l->kind == SESSION_RESUME || l->kind == SESSION_OUTCOME) {
            take_resume(c, l);
        } else if (l->kind != SESSION_PASSED) {
            slot_unlock(&c->session, &l->unlock);
        }
        node_turn_soon(c->node);
    }
    free(l->part);
    conn_drop(c);
}

/* ---- on the session's side ----------------------------------------------- */

static void on_guest_letter(struct sim *s, void *data)
{
    struct letter *l = data;
    struct conn *c = l->conn;
    struct guest *g = c->guest;

    if (g != NULL && g->conn == c) {
        trace(s, g->node->number + 1, "told", g->number, l->kind,
              l->position.txid);
        guest_told(g, l);
    }
    chain_memory_drop(l->buffer);
    free(l->part);
    conn_drop(c);
}

/* The node is gone. */
static void on_guest_eof(struct sim *s, void *data)
{
    struct letter *l = data;
    struct conn *c = l->conn;
    struct guest *g = c->guest;

    if (g != NULL && g->conn == c) {
        g->conn = NULL;
        c->guest = NULL;
        trace(s, g->node->number + 1, "eof", g->number, g->state, 0);
        conn_drop(c); /* its own */
        guest_cut_off(g);
    }
    conn_drop(c);
}

/* ---- life ---------------------------------------------------------------- */

/* The sessions of one database see their sockets close. */
static void tell_eof(struct sim_node *n, unsigned db)
{
    for (unsigned i = 0; i < guests_count(n->sim); i++) {
        struct guest *g = n->guests[i];
        struct letter *l;
        if (g == NULL || g->conn == NULL || g->db != db) {
            continue;
        }
        l = sim_after(n->sim, next_in_line(n->sim, &g->conn->last_in),
                      on_guest_eof, sizeof *l);
        l->conn = g->conn;
        g->conn->references++;
    }
}

/* The socket of a database. */
struct sim_server {
    int fd;
    mode_t shared; /* The files beside the database have got this mode. */
};

/* The slot's memory is the same for the whole run, whatever its file is. */
int server_start(struct node *node, struct database *db, char *why, size_t size)
{
    struct sim_node *n = sim_node_of(node);
    struct sim_server *server;
    int fd = process_listen(db, why, size);

    if (fd < 0) {
        return fd;
    }
    db->server = server = must_alloc(sizeof *server);
    server->fd = fd;
    if (!n->is_follower) {
        db->slot = &n->slots[place_of(db)];
        db->slot_fd = (int)(n->number * SIM_DBS + place_of(db));
    }
    db->next_session = draw(n->sim, 0x3fffffff);
    slot_reset(db->slot, db->env->start);
    if (n->sim->plan.crowded) {
        slot_allow_chains(db->slot, db->env->start);
    }
    return 0;
}

/* Linked with --wrap. */
void close_slot(int fd,
                struct slot_page *page) __asm__("__wrap_slot_page_close");

void close_slot(int fd, struct slot_page *page)
{
    (void)fd;
    (void)page;
}

void server_share(struct database *db)
{
    struct sim_server *server = db->server;
    struct sim_node *n = sim_node_of(db->env->data);
    const struct inode *i =
        n->is_follower ? NULL
                       : file_inode(&n->files[place_of(db)], FILE_PART_DB);

    if (server != NULL && i != NULL && i->mode != server->shared) {
        server->shared = i->mode;
        socket_share(db->path);
    }
}

void server_drop_sessions(struct database *db)
{
    struct list *l;

    if (node_is_follower(db->env->data)) {
        return; /* It has no guests. */
    }
    tell_eof(sim_node_of(db->env->data), place_of(db));
    while ((l = list_first(&db->sessions)) != NULL) {
        struct conn *c = LIST_ENTRY(l, struct conn, session.link);

        slot_gone(&c->session);
        node_side_close(c);
    }
    direct_close(db);
}

void server_stop(struct database *db)
{
    struct sim_server *server = db->server;

    if (server != NULL) {
        db->server = NULL;
        server_drop_sessions(db);
        close(server->fd);
        free(server);
    }
}

/* A killed node neither retires its buffer nor clears the turn word, so the
 * code that frees its memory must not reach them. */
static void abandon_turns(struct database *db)
{
    chain_memory_drop(db->chain.direct.buffer);
    db->chain.direct = (struct chain_direct){0};
    db->own_slot = *db->slot;
    db->slot = &db->own_slot;
}

void guests_eof(struct sim_node *n)
{
    for (unsigned i = 0; i < SIM_DBS; i++) {
        tell_eof(n, i);
    }
    for (struct list *d = n->node.databases.next; d != &n->node.databases;
         d = d->next) {
        struct database *db = LIST_ENTRY(d, struct database, link);
        struct list *l;
        while ((l = list_first(&db->sessions)) != NULL) {
            node_side_close(LIST_ENTRY(l, struct conn, session.link));
        }
        abandon_turns(db);
        list_init(&db->waiters);
        db->owner = db->keeper = db->chain.writer = NULL;
        for (struct proposal *p = proposal_next(db, NULL); p != NULL;
             p = proposal_next(db, p)) {
            p->session = NULL;
        }
    }
}

void guest_disconnect(struct guest *g)
{
    if (g->conn != NULL) {
        g->conn->guest = NULL;
        conn_drop(g->conn);
    }
}

/* Events that never ran hold references. */
void guests_forget_events(struct sim *s)
{
    for (size_t i = 0; i < s->n_events; i++) {
        const struct sim_event *e = &s->events[i];
        if (e->run == on_node_letter || e->run == on_guest_letter ||
            e->run == on_node_eof || e->run == on_guest_eof) {
            struct letter *l = e->data;
            chain_memory_drop(l->buffer);
            free(l->part);
            conn_drop(l->conn);
        }
    }
}
