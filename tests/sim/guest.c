/* Applications: sessions that run transactions on real pages.
 *
 *   IDLE -> LOCKING -> (PARKED) -> WRITING -> WAITING -> PUBLISHING -> LEAVING
 *    ^ |                             ^                                   |
 *    | +--- the slot was kept -------+                                   |
 *    +-------------------------------------------------------------------+
 *
 * They follow the protocol of wire/session.h and vfs/shared/slot_word.h as
 * vfs/guest_* does: a snapshot first, the slot retaken or asked for, PARK after
 * 10 ms, or at once when another one writes, a stale snapshot given back,
 * parts, RESUME when the node went away, and the publishing of what was
 * committed even when it is gone. They may be killed, or stand still, in any
 * state.
 *
 * A transaction adds one to a counter on page 1, moves an amount between pages
 * 2 and 3, and changes some others (pages.c). */
#include <stdlib.h>
#include <string.h>

#include "base/out_of_memory.h"
#include "tests/sim/check_answers.h"
#include "tests/sim/guest.h"
#include "tests/sim/singleton.h"
#include "vfs/shared/turn_word.h"

#define LOCK_WAIT_US (10 * MS)
#define RESERVE_WAIT_US (8 * MS)
#define PARK_WAIT_US (3 * SECOND)
#define BUSY_WAIT_US (5 * SECOND)
#define RESUME_PAUSE_US (20 * MS)

/* A session of its own: from now on its number is its life. */
static void attach(struct guest *g)
{
    g->session = (uint32_t)g->conn->session.id;
    g->lives = true;
    guest_direct_map(g, NULL);
    g->offer.ticket = 0;
    g->token = (struct token){.node = g->node->number + 1,
                              .start = g->node->node.env.start,
                              .session = g->session};
}

static void become(struct guest *g, enum guest_state next)
{
    g->state = next;
    g->step++;
}

static void on_step(struct sim *s, void *data);

static void step_after(struct guest *g, uint64_t us)
{
    struct guest_step *t = sim_after(g->node->sim, us, on_step, sizeof *t);

    *t = (struct guest_step){.guest = g, .step = g->step};
}

void guest_continue(struct guest *g, enum guest_state next, uint64_t after_us)
{
    become(g, next);
    step_after(g, after_us);
}

static void let_go(struct guest *g)
{
    g->orphaned = g->direct.waited = g->local_lock = false;
    if (g->writing) {
        g->writing = false;
        g->node->files[g->db].writers--;
        program_end(&g->program);
    }
}

static void rest(struct guest *g)
{
    let_go(g);
    become(g, GUEST_IDLE);
    step_after(g, guest_rest_us(g));
}

static void back_off(struct guest *g)
{
    let_go(g);
    become(g, GUEST_IDLE);
    step_after(g, guest_back_off_us(g));
}

static struct slot_page *slot_of(const struct guest *g)
{
    return &g->node->slots[g->db];
}

/* As guest_client_unlock in vfs/client/guest_client.c. */
static void leave(struct guest *g, enum unlock_kind kind, bool keep)
{
    bool granted = g->conn != NULL && g->granted && !g->resumed;

    bool tell;

    if (kind == UNLOCK_PUBLISHED &&
        slot_state_of(slot_of(g), g->session) == SLOT_OWNED) {
        slot_record(slot_of(g), g->base.txid, &g->published);
    }
    tell = slot_leave(slot_of(g), g->session, keep && granted);
    if (tell && granted) {
        post_to_node(g, SESSION_UNLOCK)->unlock =
            (struct session_unlock){(uint8_t)kind, g->published};
    }
    if (g->resumed) {
        hang_up(g);
        g->resumed = false;
    }
    g->granted = false;
}

static void unlock(struct guest *g, enum unlock_kind kind)
{
    if (!g->chained) {
        leave(g, kind, g->program.apply != NULL && !g->local_lock);
    } else if (g->resumed) {
        hang_up(g);
    }
    g->chained = g->resumed = g->holding = false;
    rest(g);
}

static void go_on(struct guest *g)
{
    struct sim *s = g->node->sim;

    answers_locked(g, g->chained ? g->link.txid : g->base.txid);
    become(g, GUEST_WRITING);
    g->has_asked = g->declined = false;
    g->back_off_us = 0;
    g->holding = !g->holding && guest_chain_hold(g);
    step_after(g, g->holding ? s->answer_us : guest_work_us(g));
}

/* It has the slot. Does it have the newest snapshot? */
static void got_slot(struct guest *g)
{
    struct sim *s = g->node->sim;

    g->granted = true;
    if (program_sees(&g->program)->sum != g->seen) {
        leave(g, UNLOCK_STALE, false);
        let_go(g);
        become(g, GUEST_IDLE);
        step_after(g, draw(s, 2 * MS));
        return;
    }
    check_granted(g, g->least_of == g->content ? g->least : 0);
    go_on(g);
}

void guest_hold(struct guest *g)
{
    g->node->files[g->db].writers++;
    program_begin_write(&g->program);
    g->writing = true;
}

/* As retake in vfs/client/guest_lock.c. */
static bool retake(struct guest *g)
{
    bool offered;

    if (g->conn == NULL || !slot_is_kept(slot_of(g), g->session)) {
        return false;
    }
    offered = slot_state_of(slot_of(g), g->session) == SLOT_OFFERED;
    guest_hold(g);
    if (g->conn->node_side &&
        slot_retake(slot_of(g), g->session, g->node->sim->now_us, &g->base)) {
        if (offered) {
            g->content = check_content(g->node->sim, node_db(g->node, g->db));
        }
        g->node->sim->report.retaken++;
        faults_moment(g->node);
        return true;
    }
    let_go(g);
    return false;
}

static void park(struct guest *g)
{
    post_to_node(g, SESSION_PARK);
    become(g, GUEST_PARKING);
    step_after(g, PARK_WAIT_US);
}

static void ask(struct guest *g)
{
    bool waits = slot_is_anothers(slot_of(g), g->session) ||
                 slot_chain_word(slot_of(g)) != 0 ||
                 turn_look(slot_of(g)).session != 0;
    bool chains = slot_chains(slot_of(g), g->token.start);
    bool queues = chains && waits && !g->has_asked;
    uint8_t queue =
        guest_direct_is_possible(g) ? SESSION_QUEUE_DIRECT : SESSION_QUEUE;

    g->granted = false;
    g->has_asked = true;
    post_to_node(g, queues                   ? queue
                    : chains && !g->declined ? SESSION_LOCK_OR_CHAIN
                                             : SESSION_LOCK);
    if (waits && !queues) {
        park(g);
        return;
    }
    become(g, queues ? GUEST_PARKED : GUEST_LOCKING);
    step_after(g, queues ? BUSY_WAIT_US : LOCK_WAIT_US);
}

/* Polling stands in for the futex. The transaction then begins again. */
static void reserve(struct guest *g)
{
    struct sim *s = g->node->sim;

    if (!guest_direct_reserve(g)) {
        step_after(g, draw_between(s, 20, 300));
        return;
    }
    g->direct.waited = true;
    become(g, GUEST_IDLE);
    step_after(g, guest_reserved_us(g));
    if (g->offer.ticket != 0) {
        guest_kill_sometimes(g);
    }
}

static void begin(struct guest *g)
{
    struct sim *s = g->node->sim;
    bool connected;

    if ((s->calm && g->asked == 0) ||
        (g->of_singleton && g->instance_key == 0) || !guest_open_file(g)) {
        step_after(g, draw_between(s, 50 * MS, 500 * MS));
        return;
    }
    g->seen = program_sees(&g->program)->sum;
    if (!g->node->files[g->db].tampered && program_is_at_path(&g->program)) {
        g->tamperings = g->node->files[g->db].tamperings;
    }
    g->least = check_acknowledged(s, g->db, &g->least_of);
    answers_begin(g);
    if (guest_chain_take(g)) {
        go_on(g);
        return;
    }
    if (guest_direct_may_reserve(g)) {
        g->deadline_us = s->now_us + RESERVE_WAIT_US;
        become(g, GUEST_RESERVING);
        reserve(g);
        return;
    }
    if (retake(g)) {
        got_slot(g);
        return;
    }
    connected = g->conn != NULL;
    if (!can_dial(g) || (!connected && !dial(g))) {
        step_after(g, draw_between(s, 50 * MS, 500 * MS));
        return;
    }
    if (!connected) {
        attach(g);
    }
    if (!guest_checkpoint_locally(g)) {
        ask(g);
    }
}

static void await(struct guest *g)
{
    struct sim *s = g->node->sim;

    g->deadline_us = s->now_us + s->answer_us;
    become(g, GUEST_WAITING);
    step_after(g, s->answer_us);
}

/* Who is chained learns whether what it has read is committed. */
static void roll_back(struct guest *g)
{
    if (!g->chained) {
        unlock(g, UNLOCK_NOTHING);
        return;
    }
    await(g);
    if (g->conn == NULL) {
        guest_cut_off(g);
        return;
    }
    post_to_node(g, SESSION_UNLOCK)->unlock.kind = UNLOCK_NOTHING;
    post_to_node(g, SESSION_OUTCOME)->chain.link = g->link;
}

static void proposed(struct guest *g)
{
    g->link.token = g->token;
    g->link.txid++;
    singleton_proposed(g);
    answers_proposed(g, g->chained ? g->link.txid : g->base.txid + 1);
    await(g);
}

static void pass(struct guest *g)
{
    if (!guest_direct_pass(g)) {
        check_failed(g->node, g->content, &g->token);
        g->node->sim->report.failures++;
        hang_up(g);
        unlock(g, UNLOCK_NOTHING);
        return;
    }
    proposed(g);
    guest_direct_notify(g);
    if (g->conn == NULL) {
        guest_cut_off(g);
    }
}

static void propose(struct guest *g)
{
    struct sim *s = g->node->sim;
    unsigned parts;

    if (g->conn == NULL || s->now_us < g->node->data_full_until_us ||
        (!s->calm && chance(s, g->reads ? 9 : 1, guest_odds(g, 10)))) {
        roll_back(g);
        return;
    }
    if (guest_checkpoint_with_lock(g)) {
        return;
    }
    guest_write(g);
    parts = guest_parts(g);
    g->token.sequence++;
    g->direct.passed = g->direct.welcome = false;
    if (parts == 1 && guest_direct_append(g)) {
        become(g, GUEST_APPENDING);
        step_after(g, guest_append_us(g));
        guest_kill_sometimes(g);
        return;
    }
    for (unsigned i = 0; i < parts; i++) {
        struct letter *l = post_to_node(g, SESSION_PROPOSE);
        l->part = guest_part(g, i, parts);
        l->token = g->token;
    }
    proposed(g);
}

static void show(struct guest *g)
{
    struct sim *s = g->node->sim;
    struct file *f = &g->node->files[g->db];
    uint64_t sum = program_sees(&g->program)->sum;

    if (sum != g->seen && !exempt(s, EXEMPT_TAMPERED, !guest_is_intact(g)) &&
        !exempt(s, EXEMPT_APPLIED_AFTER_DROP,
                check_is_dropped(g) && sum == file_sum(&g->next))) {
        violation(s, "node %u db %u: the file changed while a session had it",
                  g->node->number + 1, g->db);
    }
    program_commit(&g->program, &g->next, g->changed, g->n_changed,
                   &g->published);
    if (program_is_at_path(&g->program) &&
        (g->orphaned || (!g->node->alive && !path_is_member(g->node, g->db)))) {
        file_is_brought(f); /* its store was emptied */
    }
    check_published(g);
}

/* As has_lost_wal in vfs/client/guest_wal.c. */
static bool has_lost_wal(const struct guest *g)
{
    return slot_state_of(slot_of(g), g->session) != SLOT_OWNED &&
           program_has_only_the_wal(&g->program);
}

/* The commit frame is written: readers of this node see the transaction. */
static void publish(struct guest *g)
{
    struct sim *s = g->node->sim;

    if ((s->faulty && chance(s, 1, 50)) || has_lost_wal(g)) {
        hang_up(g); /* it could not be shown: the node shall look for itself */
        unlock(g, UNLOCK_NOTHING);
        return;
    }
    show(g);
    faults_moment(g->node);
    if (g->dies) {
        g->dies = false;
        guest_kill(g); /* between the frame and UNLOCK */
        return;
    }
    become(g, GUEST_LEAVING);
    step_after(g, guest_publish_us(g, 200));
}

static void committed(struct guest *g, const struct position *p)
{
    struct sim *s = g->node->sim;

    check_committed(g->node, g->content, &g->token, p);
    g->base = *p;
    g->commits++;
    g->asked -= g->asked > 0;
    s->report.commits++;
    s->report.resumed += g->resumed;
    g->dies = s->faulty && chance(s, 1, 60);
    become(g, GUEST_PUBLISHING);
    step_after(g, guest_publish_us(g, 2 * MS));
}

static void failed(struct guest *g, bool conflict)
{
    check_failed(g->node, g->content, &g->token);
    if (conflict) {
        g->node->sim->report.conflicts++;
    } else {
        g->node->sim->report.failures++;
    }
    become(g, GUEST_ROLLING_BACK);
    step_after(g, draw(g->node->sim, 2 * MS));
}

/* Nobody will ever say what became of it. */
static void in_doubt(struct guest *g)
{
    g->node->sim->report.unknown++;
    hang_up(g);
    unlock(g, UNLOCK_NOTHING);
}

/* As resume in vfs/client/guest_client.c: over a new connection, which has a
 * number of its own. */
static void resume(struct guest *g)
{
    struct sim *s = g->node->sim;
    struct letter *l;

    if (s->now_us >= g->deadline_us) {
        in_doubt(g);
        return;
    }
    if (!can_dial(g)) {
        step_after(g, RESUME_PAUSE_US);
        return;
    }
    if (!dial(g)) {
        in_doubt(g);
        return;
    }
    l = post_to_node(g, g->chained ? SESSION_OUTCOME : SESSION_RESUME);
    l->chain.link = g->link;
    l->token = g->token;
    l->position = g->base;
    become(g, GUEST_WAITING);
    step_after(g, g->deadline_us - s->now_us);
    faults_moment(g->node);
}

static void on_step(struct sim *s, void *data)
{
    struct guest_step *t = data;
    struct guest *g = t->guest;

    (void)s;
    if (t->step != g->step) {
        return;
    }
    switch (g->state) {
    case GUEST_IDLE:
        begin(g);
        break;
    case GUEST_RESERVING:
        reserve(g);
        break;
    case GUEST_LOCKING:
        park(g);
        break;
    case GUEST_LOCKING_LOCALLY:
    case GUEST_PARKING:
    case GUEST_PARKED: /* the busy timeout is over */
        if (g->state != GUEST_PARKED) {
            hang_up(g);
        }
        rest(g);
        break;
    case GUEST_WRITING:
        if (g->holding) {
            hang_up(g); /* CONFIRM was not answered in time. */
            unlock(g, UNLOCK_NOTHING);
            break;
        }
        propose(g);
        break;
    case GUEST_APPENDING:
        pass(g);
        guest_kill_sometimes(g);
        break;
    case GUEST_WAITING:
        in_doubt(g);
        break;
    case GUEST_RESUMING:
        resume(g);
        break;
    case GUEST_PUBLISHING:
        publish(g);
        break;
    case GUEST_LEAVING:
        unlock(g, UNLOCK_PUBLISHED);
        break;
    case GUEST_CHECKPOINTING:
        guest_checkpoint_end(g);
        unlock(g, UNLOCK_NOTHING);
        break;
    case GUEST_ROLLING_BACK:
        unlock(g, UNLOCK_NOTHING);
        break;
    }
}

/* ---- what a session is told ---------------------------------------------- */

static void while_locking(struct guest *g, const struct letter *l)
{
    uint8_t kind = l->kind;

    if (kind == SESSION_TURN &&
        !guest_direct_accept(g, l->chain.ticket, l->content)) {
        kind = SESSION_OFFER;
        g->declined = true;
    }
    if (kind == SESSION_REFUSED && g->state == GUEST_PARKING) {
        hang_up(g); /* As attempt in vfs/client/guest_turn.c. */
    }
    if (kind == SESSION_GRANT) {
        g->base = l->position;
        g->content = l->content;
        guest_hold(g);
        got_slot(g);
    } else if (kind == SESSION_REFUSED && g->node->sim->plan.steady) {
        become(g, GUEST_IDLE);
        step_after(g, LOCK_WAIT_US);
    } else if (kind == SESSION_REFUSED && !guest_checkpoint_locally(g)) {
        back_off(g);
    } else if (kind == SESSION_TURN && g->state == GUEST_LOCKING) {
        park(g);
    } else if (kind == SESSION_PARKED && g->state == GUEST_PARKING) {
        become(g, GUEST_PARKED);
        step_after(g, BUSY_WAIT_US);
    }
    if ((kind == SESSION_OFFER || g->offer.ticket != 0) &&
        g->state == GUEST_PARKED) {
        become(g, GUEST_IDLE); /* the transaction begins again */
        step_after(g, guest_wake_us(g));
    }
}

void guest_told(struct guest *g, const struct letter *l)
{
    uint8_t kind = l->kind;

    if (kind == SESSION_TURN && guest_direct_is_possible(g)) {
        guest_direct_map(g, l->buffer);
    }
    if (kind == SESSION_PARKED && g->state != GUEST_PARKING) {
        violation(g->node->sim,
                  "a session gets a PARKED that it does not await");
    } else if (g->state == GUEST_LOCKING_LOCALLY) {
        guest_checkpoint_told(g, kind);
    } else if (g->state >= GUEST_LOCKING && g->state <= GUEST_PARKED) {
        while_locking(g, l);
    } else if (g->holding && kind == SESSION_GRANT) {
        guest_chain_result(g);
        go_on(g);
    } else if (g->holding &&
               (kind == SESSION_CONFLICT || kind == SESSION_REFUSED)) {
        post_to_node(g, SESSION_UNLOCK)->unlock.kind = UNLOCK_NOTHING;
        unlock(g, UNLOCK_NOTHING);
    } else if (g->state == GUEST_WAITING && g->chained &&
               (kind == SESSION_COMMITTED || kind == SESSION_CONFLICT ||
                kind == SESSION_FAILED)) {
        guest_chain_told(g, l);
        unlock(g, UNLOCK_NOTHING);
    } else if (g->state == GUEST_WAITING && kind == SESSION_COMMITTED) {
        committed(g, &l->position);
    } else if (g->state == GUEST_WAITING && kind == SESSION_UNKNOWN) {
        answers_unknown(g);
        in_doubt(g);
    } else if (g->state == GUEST_WAITING &&
               (kind == SESSION_CONFLICT || kind == SESSION_FAILED)) {
        failed(g, kind == SESSION_CONFLICT);
    } else if (g->state < GUEST_LOCKING && kind == SESSION_GRANT) {
        violation(g->node->sim,
                  "a session that did not wait was granted a turn");
    }
}

void guest_cut_off(struct guest *g)
{
    if (g->holding) {
        unlock(g, UNLOCK_NOTHING);
    } else if (g->state == GUEST_WAITING) {
        g->resumed = true;
        become(g, GUEST_RESUMING);
        step_after(g, 0);
    } else if (g->state >= GUEST_LOCKING && g->state <= GUEST_PARKED) {
        rest(g);
    } /* a writer notices at its commit; what is committed is published */
}

/* ---- life ---------------------------------------------------------------- */

void guest_kill(struct guest *g)
{
    if (g == NULL) {
        return;
    }
    g->node->sim->report.guests_killed++;
    trace(g->node->sim, g->node->number + 1, "guest_kill", g->number, g->state,
          0);
    let_go(g);
    guest_close_file(g);
    g->lives = g->granted = g->resumed = g->chained = g->holding = false;
    become(g, GUEST_IDLE);
    step_after(g, draw_between(g->node->sim, 100 * MS, 2 * SECOND));
}

void guest_restart(struct guest *g)
{
    guest_kill(g);
    become(g, GUEST_IDLE);
    step_after(g, 0);
}

void guest_ask(struct guest *g)
{
    g->asked++;
    if (g->node->sim->plan.steady && g->state == GUEST_IDLE && g->asked == 1) {
        become(g, GUEST_IDLE);
        step_after(g, 0);
    }
}

bool guest_is_idle(const struct guest *g)
{
    return g->state == GUEST_IDLE && g->asked == 0;
}

uint64_t guest_commits(const struct guest *g)
{
    return g->commits;
}

void guests_init(struct sim_node *n)
{
    for (unsigned i = 0; i < guests_count(n->sim); i++) {
        struct guest *g = n->guests[i] = must_alloc(sizeof *g);
        g->node = n;
        g->number = i;
        g->db = n->sim->plan.crowded && i >= SIM_DBS ? 0 : i % SIM_DBS;
        g->reads = n->sim->plan.readers && !n->sim->plan.bursts &&
                   i / SIM_DBS == 1 && (!n->sim->plan.crowded || i == SIM_DBS);
        step_after(g, draw(n->sim, 3 * SECOND));
    }
    answers_start_reader(n);
}

void guests_free(struct sim_node *n)
{
    for (unsigned i = 0; i < guests_count(n->sim); i++) {
        if (n->guests[i] != NULL) {
            guest_disconnect(n->guests[i]);
            guest_direct_map(n->guests[i], NULL);
            program_close(&n->guests[i]->program);
        }
        free(n->guests[i]);
    }
    free(n->supervisor);
}
