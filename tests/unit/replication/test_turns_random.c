/* Slots and proposals under random events, a seed a run.
 *
 * Sessions follow the protocol (and sometimes break it), entries are delayed,
 * lost and doubled, leaders and leases come and go, sockets break, time jumps.
 * Checked after every event: at most one owner; a grant only on a file that
 * shows what is committed, and never while a proposal is undecided; what a
 * session was told is what the log says, for ever. In the end the world turns
 * quiet: then every wait must end by itself.
 *
 *   MARMOT_SEED=N  begin with that seed
 *   MARMOT_RUNS=N  so many seeds */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "replication/commit/slot_kept.h"
#include "tests/seeds.h"
#include "tests/unit/replication/fake_player.h"

#define EVENTS 1500 /* a run */

static struct play *play; /* of this run */
static uint64_t seed;
static unsigned long totals[256], retaken, asked_twice, without_quorum;
static unsigned long beside; /* grants while the WAL was written back */

/* ---- what the world does ------------------------------------------------- */

/* An entry from anywhere in the queue arrives, or is lost. */
static void log_acts(struct play *p)
{
    struct world *w = p->w;
    unsigned n = world_in_flight(w);
    struct list *l = w->flight.next;
    uint32_t what = pick(p, 8);

    if (n == 0 || what == 0) {
        return;
    }
    for (uint32_t skip = what < 6 ? 0 : pick(p, n); skip > 0; skip--) {
        l = l->next;
    }
    list_remove(l);
    if (what < 7) {
        list_push_front(&w->flight, l);
        world_deliver(w);
    } else {
        free(LIST_ENTRY(l, struct world_entry, link));
    }
}

static void lease_acts(struct play *p)
{
    struct world *w = p->w;

    switch (pick(p, 8)) {
    case 0:
        world_recall(w, p->epoch);
        break;
    case 1:
        world_recall(w, p->epoch - 1);
        break;
    case 2:
        world_answer(w, world_epoch(w, p->epoch), w->applied); /* twice */
        world_settle(w);
        break;
    default:
        if (w->n_asked > p->asks_answered) {
            p->asks_answered = w->n_asked;
            world_answer(w, world_epoch(w, ++p->epoch),
                         w->applied + pick(p, 3));
            world_settle(w);
        }
        break;
    }
}

static void leader_acts(struct play *p)
{
    struct world *w = p->w;

    if (pick(p, 3) == 0) {
        world_lose_all(w);
    }
    world_lead(w, pick(p, 6) == 0 ? 0 : 1 + pick(p, 2));
}

static void weather(struct play *p)
{
    static const int answers[] = {0, 0, 0, 0, ERR_FULL, ERR_NO_LEADER};
    struct world *w = p->w;

    switch (pick(p, 11)) {
    case 10:
        w->mute = pick(p, 2) == 0;
        break;
    case 0:
        w->fresh = pick(p, 4) != 0;
        break;
    case 1:
        w->propose_rv = answers[pick(p, 6)];
        break;
    case 2:
        w->job_waits = pick(p, 3) == 0;
        break;
    case 3:
        w->lazy = pick(p, 2) == 0;
        break;
    case 4:
        p->break_next = pick(p, 4) == 0;
        break;
    case 5:
        world_foreign(w);
        break;
    case 6:
        leader_acts(p);
        break;
    case 7:
        w->backfill_due = w->job_waits = w->woken = true;
        break;
    case 8:
        w->reset_due = w->woken = true;
        break;
    default:
        w->applied++; /* an entry of another database */
        break;
    }
}

/* Most of the time all is well. */
static void sun_comes_out(struct play *p)
{
    struct world *w = p->w;

    w->fresh = true;
    w->mute = false;
    w->propose_rv = 0;
    w->lazy = w->job_waits = p->break_next = false;
    world_job_done(w);
    if (w->leader == 0) {
        world_lead(w, NODE_HERE);
    }
    world_turn(w);
}

static void time_passes(struct play *p)
{
    static const uint32_t at_most_us[] = {2000, 60000, 600000, 3000000};
    uint64_t us = 1 + pick(p, at_most_us[pick(p, 4)]);

    if (pick(p, 20) == 0) {
        us = p->w->env.times.deadline_us;
    }
    world_pass(p->w, us);
}

static void anything(struct play *p)
{
    switch (pick(p, 24)) {
    case 0:
    case 1:
        time_passes(p);
        break;
    case 2:
    case 3:
    case 4:
        lease_acts(p);
        break;
    case 5:
        weather(p);
        break;
    case 6:
        sun_comes_out(p);
        break;
    case 7:
    case 8:
    case 9:
        log_acts(p);
        break;
    case 10:
    case 11:
        world_job_done(p->w);
        world_turn(p->w);
        break;
    default:
        player_acts(p, &p->players[pick(p, p->active)]);
        break;
    }
}

/* ---- checks -------------------------------------------------------------- */

static bool is_queued(const struct world *w, const struct session *s)
{
    unsigned n = 0;

    for (const struct list *l = w->db.waiters.next; l != &w->db.waiters;
         l = l->next) {
        n += l == &s->wait;
    }
    assert_true(n <= 1);
    return n == 1;
}

/* Whatever the node believes: those who may write the file now. */
static void check_writers(const struct play *p)
{
    unsigned n = gate_is_exclusive(&p->w->db.copy.gate);

    for (int i = 0; i < GUESTS; i++) {
        const struct player *who = &p->players[i];
        bool writes = (who->mood >= M_OWNS && who->mood <= M_DOUBTS);
        n += who->guest != NULL && !who->guest->gone && writes;
    }
    assert_true(n <= 1);
    assert_true(n == 0 || !slot_is_free(&p->w->db) ||
                p->w->db.copy.gate.job != NULL);
}

static void check(const struct play *p)
{
    const struct database *db = &p->w->db;
    const struct session *first =
        LIST_ENTRY(db->waiters.next, struct session, wait);

    for (const struct guest *g = p->w->guests; g != NULL; g = g->next) {
        const struct session *s = &g->session;
        bool owns = s->turn >= TURN_OWNED && s->turn <= TURN_COMMITTING;
        bool waits = s->turn >= TURN_WAITING && s->turn <= TURN_OFFERED;
        assert_int_equal(owns, db->owner == s);
        assert_int_equal(s->turn == TURN_KEEPING, db->keeper == s);
        assert_int_equal(waits, is_queued(p->w, s));
        assert_true(s->turn != TURN_OFFERED || first == s);
        assert_true(!g->gone || s->turn == TURN_NONE);
    }
    if (db->proposal != NULL && db->proposal->session != NULL) {
        assert_ptr_equal(db->proposal->session, db->owner);
        assert_true(db->owner->turn >= TURN_PROPOSING);
    }
    assert_true(db->copy.at.position.txid <= db->m->position.txid);
    check_writers(p);
}

/* ---- the quiet end ------------------------------------------------------- */

/* Each does what ends its business; nobody begins anything new. */
static void player_ends(struct play *p, struct player *who)
{
    if (who->guest == NULL || who->guest->gone) {
        return;
    }
    switch (who->mood) {
    case M_PARKED: /* the busy handler: when offered, or now and then */
        if (who->guest->session.turn != TURN_PARKED) {
            player_asks(p, who);
        }
        break;
    case M_OWNS:
    case M_DOUBTS:
        player_unlocks(p, who, UNLOCK_NOTHING);
        break;
    case M_SENDING:
        player_sends(p, who, true);
        break;
    case M_PUBLISHES:
        player_publishes(p, who);
        break;
    case M_RECORDED:
        player_keeps(p, who);
        break;
    default: /* waits */
        break;
    }
}

static bool all_is_over(const struct play *p)
{
    const struct database *db = &p->w->db;

    for (int i = 0; i < GUESTS; i++) {
        const struct player *who = &p->players[i];
        if (who->guest != NULL && !who->guest->gone && who->mood != M_IDLE &&
            who->mood != M_KEEPS) {
            return false;
        }
    }
    return slot_is_free(db) && list_empty(&db->copy.pending) &&
           !copy_is_busy(db) && !p->w->backfill_due && !p->w->reset_due &&
           !db->copy.gate.wants_lock && !db->copy.stale &&
           list_empty(&db->waiters) &&
           position_equal(&db->copy.at.position, &db->m->position);
}

static void drain(struct play *p)
{
    struct world *w = p->w;

    sun_comes_out(p);
    p->asks_answered = w->n_asked; /* earlier ones are lost */
    w->applied += 2;               /* what a lease may wait for */
    for (int round = 0; !all_is_over(p); round++) {
        assert_true(round < 1000); /* half a minute */
        world_pass(w, 30000);
        world_deliver_all(w);
        if (w->n_asked > p->asks_answered) {
            p->asks_answered = w->n_asked;
            world_grant(w, ++p->epoch);
        }
        for (int i = 0; i < GUESTS; i++) {
            player_ends(p, &p->players[i]);
        }
        check(p);
    }
    assert_int_equal(w->file.sum, w->log.sum);
    assert_int_equal(w->db.checksum.sum, w->log.sum);
}

/* ---- runs ---------------------------------------------------------------- */

static uint64_t number_from(const char *name, uint64_t otherwise)
{
    const char *text = getenv(name);

    return text == NULL ? otherwise : strtoull(text, NULL, 10);
}

static void run_one(void)
{
    static struct play p;

    memset(&p, 0, sizeof p);
    p.w = world_open(3);
    p.w->user = &p;
    p.w->on_message = player_on_message;
    p.w->on_accept = player_on_accept;
    p.w->on_release = player_on_release;
    p.random = seed * 0x9e3779b97f4a7c15u + 88172645463325252u;
    p.active = 1 + (uint32_t)(seed % GUESTS);
    play = &p;
    for (int i = 0; i < EVENTS; i++) {
        anything(&p);
        check(&p);
    }
    drain(&p);
    for (unsigned i = 0; i < 256; i++) {
        totals[i] += p.n_told[i];
    }
    retaken += p.n_retaken;
    asked_twice += p.n_asked_twice;
    without_quorum += p.n_without_quorum;
    beside += p.n_beside;
    world_close(p.w);
    play = NULL;
}

static void whatever_happens_the_promises_are_kept_and_every_wait_ends(
    void **state)
{
    uint64_t first = number_from("MARMOT_SEED", 1);
    uint64_t runs = number_from("MARMOT_RUNS", seeds(500));

    (void)state;
    for (seed = first; seed < first + runs; seed++) {
        run_one();
    }
    print_message("seeds %llu to %llu\n", (unsigned long long)first,
                  (unsigned long long)(first + runs - 1));
}

/* The runs above went everywhere. */
static void every_answer_was_given_in_some_run(void **state)
{
    static const uint8_t kinds[] = {
        SESSION_GRANT,     SESSION_PARKED,   SESSION_OFFER,  SESSION_REFUSED,
        SESSION_COMMITTED, SESSION_CONFLICT, SESSION_FAILED, SESSION_UNKNOWN};

    (void)state;
    if (getenv("MARMOT_RUNS") != NULL) {
        skip();
    }
    for (size_t i = 0; i < sizeof kinds; i++) {
        assert_true(totals[kinds[i]] >= seeds(100));
    }
    assert_true(retaken >= seeds(100));
    assert_true(asked_twice >= seeds(100));
    assert_true(without_quorum >= seeds(100));
    assert_true(beside >= seeds(100));
}

static int teardown(void **state)
{
    (void)state;
    if (play != NULL) {
        print_message("failed with MARMOT_SEED=%llu MARMOT_RUNS=1\n",
                      (unsigned long long)seed);
    }
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(
            whatever_happens_the_promises_are_kept_and_every_wait_ends,
            teardown),
        cmocka_unit_test(every_answer_was_given_in_some_run),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
