#include "shim/run/candidate.h"

#define RENEW_US 1000000u
#define PROPOSE_AGAIN_US 300000u
/* The program gets its signals this long before the lease ends. */
#define TERMINATE_BEFORE_US 2000000u
#define KILL_BEFORE_US 250000u
/* A standby waits this much longer, because clocks run at different rates. */
#define DRIFT_US 100000u
/* A switchover waits this long for its standby, in each of its two steps. */
#define SUCCESSOR_US 3000000u

bool candidate_holds(const struct candidate *c)
{
    return c->seen.role.phase != SINGLETON_VACANT &&
           c->seen.role.instance == c->instance;
}

static bool holds_started_generation(const struct candidate *c)
{
    return candidate_holds(c) && c->seen.role.generation == c->generation;
}

void candidate_observe(struct candidate *c,
                       const struct session_singleton *seen, uint64_t now_us)
{
    const struct singleton *was = &c->seen.role, *is = &seen->role;
    bool other_db = !uuid_equal(&seen->db, &c->seen.db);

    /* A node that has restarted can show an older state for a while. */
    if (c->running && !other_db && is->version < was->version) {
        return;
    }
    if (other_db) {
        c->generation = 0;
    }
    if (other_db || is->generation != was->generation ||
        is->renewed_us != was->renewed_us) {
        c->lease_seen_us = now_us;
    }
    if (other_db || is->phase != was->phase) {
        c->phase_seen_us = now_us;
    }
    if (other_db || is->version != was->version) {
        c->proposed_us = 0;
    }
    c->seen = *seen;
    c->lease_end_us =
        holds_started_generation(c) ? is->renewed_us + SINGLETON_LEASE_US : 0;
}

/* Each generation starts the program once. */
static bool decide_as_holder(const struct candidate *c, uint64_t now_us,
                             struct singleton *next)
{
    if (!c->running && (c->exiting || next->generation <= c->generation ||
                        !c->seen.ready || next->phase == SINGLETON_LEAVING)) {
        next->successor =
            next->phase == SINGLETON_LEAVING ? next->successor : 0;
        next->phase = SINGLETON_VACANT;
        return true;
    }
    if (now_us - next->renewed_us < RENEW_US) {
        return false;
    }
    next->renewed_us = now_us;
    if (next->phase == SINGLETON_REQUESTED &&
        now_us - c->phase_seen_us >= SUCCESSOR_US) {
        next->phase = SINGLETON_HELD;
        next->successor = 0;
    }
    return true;
}

static bool may_take(const struct candidate *c, uint64_t now_us)
{
    const struct singleton *role = &c->seen.role;

    if (role->phase != SINGLETON_VACANT) {
        return now_us - c->lease_seen_us >= SINGLETON_LEASE_US + DRIFT_US;
    }
    return role->successor == 0 || role->successor == c->seen.node ||
           now_us - c->phase_seen_us >= SUCCESSOR_US;
}

static bool decide_as_standby(const struct candidate *c, uint64_t now_us,
                              struct singleton *next)
{
    uint64_t node = c->seen.node;

    if (c->running || c->exiting || !c->seen.ready) {
        return false;
    }
    if (may_take(c, now_us)) {
        *next = (struct singleton){.version = next->version,
                                   .generation = next->generation + 1,
                                   .node = node,
                                   .instance = c->instance,
                                   .renewed_us = now_us,
                                   .phase = SINGLETON_HELD};
        return true;
    }
    if (next->phase != SINGLETON_REQUESTED || next->node == node ||
        (next->successor != 0 && next->successor != node)) {
        return false;
    }
    next->phase = SINGLETON_LEAVING;
    next->successor = node;
    return true;
}

bool candidate_propose(struct candidate *c, uint64_t now_us,
                       struct singleton *next)
{
    struct singleton role = c->seen.role;

    if (c->proposed_us != 0 && now_us - c->proposed_us < PROPOSE_AGAIN_US) {
        return false;
    }
    role.version++;
    if (!(candidate_holds(c) ? decide_as_holder(c, now_us, &role)
                             : decide_as_standby(c, now_us, &role))) {
        return false;
    }
    c->proposed_us = now_us;
    *next = role;
    return true;
}

bool candidate_start(struct candidate *c, uint64_t now_us)
{
    const struct singleton *role = &c->seen.role;

    if (c->running || c->exiting || !candidate_holds(c) || !c->seen.ready ||
        role->generation <= c->generation || role->phase == SINGLETON_LEAVING ||
        now_us - role->renewed_us >= SINGLETON_LEASE_US / 2) {
        return false;
    }
    c->generation = role->generation;
    c->lease_end_us = role->renewed_us + SINGLETON_LEASE_US;
    c->running = true;
    return true;
}

static uint64_t before_lease_end(const struct candidate *c, uint64_t us)
{
    return c->lease_end_us > us ? c->lease_end_us - us : 0;
}

uint64_t candidate_terminate_at_us(const struct candidate *c)
{
    return c->seen.role.phase == SINGLETON_LEAVING
               ? 0
               : before_lease_end(c, TERMINATE_BEFORE_US);
}

uint64_t candidate_kill_at_us(const struct candidate *c)
{
    return before_lease_end(c, KILL_BEFORE_US);
}
