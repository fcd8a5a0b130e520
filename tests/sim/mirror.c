/* The mirror of a simulated singleton, which has counters in place of files.
 *
 * The program closes a file before some of its commits. The mirror returns the
 * node's tickets after a delay, and only while its node has a majority. While
 * faults happen, it is sometimes slow, or dead for a while.
 *
 * The check: a transaction is accepted only after the files that preceded it
 * are stored, unless the mirror has been late meanwhile. */
#include <inttypes.h>

#include "node/hosting/files_barrier.h"
#include "replication/commit/slot.h"
#include "tests/sim/check.h"
#include "tests/sim/singleton.h"
#include "tests/sim/wrap.h"

/* One wait can span two tickets, and the start of an election. */
#define LATE_US (500 * MS)
#define RETRY_US (50 * MS)
#define COUNT_BITS 20

struct answer {
    struct supervisor *supervisor;
    unsigned connection;
    enum files_lane lane;
    uint64_t ticket, files, asked_us;
};

static void note_late(struct sim_mirror *m, enum files_lane lane)
{
    m->is_late[lane] = true;
    m->delays++;
}

static void send_state(struct supervisor *v)
{
    files_barrier_request(&v->mirror.conn.session, &v->mirror.state);
    node_turn_soon(v->node);
}

static void disconnect(struct supervisor *v)
{
    struct conn *c = &v->mirror.conn;

    if (c->node_side && node_listens(v->node)) {
        c->node_side = false;
        list_remove(&c->session.link);
        slot_gone(&c->session);
    }
}

static void note_absence(struct supervisor *v)
{
    struct sim_mirror *m = &v->mirror;

    if (m->conn.node_side) {
        m->connected_us = v->node->sim->now_us;
    } else if (v->node->sim->now_us >= m->connected_us + LATE_US) {
        note_late(m, LANE_SMALL);
        note_late(m, LANE_LARGE);
    }
}

void sim_mirror_step(struct supervisor *v, struct database *db)
{
    struct sim *s = v->node->sim;
    struct sim_mirror *m = &v->mirror;

    note_absence(v);
    if (s->faulty && chance(s, 1, 150)) {
        m->dead_until_us = s->now_us + draw(s, 4 * SECOND);
    }
    if (!v->candidate.running || s->now_us < m->dead_until_us) {
        disconnect(v);
    } else if (!m->conn.node_side) {
        /* The references are never used up, because `v` owns the memory. */
        m->conn = (struct conn){
            .session = {.db = db, .id = (uint32_t)++db->next_session},
            .node = v->node,
            .supervisor = v,
            .node_side = true,
            .references = 2};
        list_init(&m->conn.session.wait);
        list_push(&db->sessions, &m->conn.session.link);
        m->connection++;
        m->state = (struct session_mirror){.wait_ms = FILES_WAIT_MS};
        send_state(v);
    }
}

static void on_stored(struct sim *s, void *data)
{
    struct answer *a = data;
    struct supervisor *v = a->supervisor;
    struct sim_mirror *m = &v->mirror;
    const struct database *db = m->conn.session.db;

    if (a->connection != m->connection || !m->conn.node_side ||
        !node_listens(v->node) || a->ticket <= m->state.stored[a->lane]) {
        return;
    }
    if (a->files > m->stored[a->lane] &&
        !db->env->quorum_fresh(db->env->data, db->group)) {
        note_late(m, a->lane);
        *(struct answer *)sim_after(s, RETRY_US, on_stored, sizeof *a) = *a;
        return;
    }
    m->is_late[a->lane] &= s->now_us >= a->asked_us + LATE_US;
    m->stored[a->lane] = a->files;
    m->state.stored[a->lane] = a->ticket;
    send_state(v);
}

void sim_mirror_take_ticket(struct supervisor *v, uint64_t ticket)
{
    struct sim *s = v->node->sim;
    struct sim_mirror *m = &v->mirror;

    for (enum files_lane lane = 0; lane < FILES_LANES; lane++) {
        bool has_work = m->closed[lane] > m->stored[lane];
        uint64_t us = m->delay_us[lane] != 0         ? m->delay_us[lane]
                      : !has_work                    ? draw_between(s, 10, 200)
                      : s->faulty && chance(s, 1, 4) ? draw(s, 3 * SECOND)
                                                     : draw(s, 50 * MS);

        if (us >= LATE_US) {
            note_late(m, lane);
        }
        *(struct answer *)sim_after(s, us, on_stored, sizeof(struct answer)) =
            (struct answer){v,      m->connection,   lane,
                            ticket, m->closed[lane], s->now_us};
    }
}

WRAP(bool, mirror_watch_is_idle, (struct session * s));

bool sim_mirror_watch_is_idle(struct session *s)
{
    const struct sim_mirror *m =
        &LIST_ENTRY(s, struct conn, session)->supervisor->mirror;

    return m->closed[LANE_SMALL] == m->stored[LANE_SMALL] &&
           m->closed[LANE_LARGE] == m->stored[LANE_LARGE] &&
           chance(sim_now, 1, 2);
}

WRAP(bool, mirror_watch_lacks_exempt, (struct session * s));

bool sim_mirror_watch_lacks_exempt(struct session *s)
{
    return LIST_ENTRY(s, struct conn, session)->supervisor->mirror.lacks_log;
}

/* ---- the check ----------------------------------------------------------- */

static uint64_t field(uint64_t record, unsigned number)
{
    return record >> number * COUNT_BITS & ((1u << COUNT_BITS) - 1);
}

void sim_mirror_note_proposal(const struct guest *g)
{
    struct sim *s = g->node->sim;
    struct sim_mirror *m = &g->node->supervisor->mirror;
    bool is_new;

    if (!s->faulty || chance(s, 1, 2)) {
        m->closed[!s->faulty || chance(s, 3, 4) ? LANE_SMALL : LANE_LARGE]++;
    }
    if (m->delay_us[LANE_LARGE] != 0) {
        m->closed[LANE_LARGE]++; /* An idle lane would not be awaited. */
    }
    note_absence(g->node->supervisor);
    s->report.uploads++;
    *map_at(&s->check->singleton.uploads,
            token_key(s->check->dbs[g->content - 1], &g->token), &is_new) =
        (m->is_late[LANE_SMALL] ? 0 : m->closed[LANE_SMALL]) |
        (m->is_late[LANE_LARGE] || m->is_late[LANE_SMALL]
             ? 0
             : m->closed[LANE_LARGE])
            << COUNT_BITS |
        m->delays << 2 * COUNT_BITS |
        (uint64_t)g->node->number << 3 * COUNT_BITS;
}

void check_files_precede(struct sim *s, const struct model_db *db,
                         uint64_t token)
{
    uint64_t record = map_get(&s->check->singleton.uploads, token);
    struct supervisor *v = s->nodes[field(record, 3)].supervisor;

    if (record == 0) {
        return;
    }
    note_absence(v);
    if ((v->mirror.stored[LANE_SMALL] < field(record, 0) ||
         v->mirror.stored[LANE_LARGE] < field(record, 1)) &&
        !exempt(s, EXEMPT_LATE_MIRROR, v->mirror.delays != field(record, 2))) {
        violation(s, "%s: transaction %" PRIu64 " is accepted before its files",
                  sim_places[db->place], db->position.txid);
    }
}

WRAP(enum stamp_result, files_barrier_await,
     (void *data, struct database *db, const struct proposal *p,
      uint64_t *until_us));

enum stamp_result sim_files_barrier_await(void *data, struct database *db,
                                          const struct proposal *p,
                                          uint64_t *until_us)
{
    return sim_now->plan.mutant == MUTANT_NO_FILES_WAIT
               ? STAMP_VALID
               : real_files_barrier_await(data, db, p, until_us);
}
