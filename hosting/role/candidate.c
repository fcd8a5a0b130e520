#include "hosting/role/candidate.h"

#include "wire/maintenance.h"

#define RENEW_US 1000000u
#define SHORT_RENEW_US 300000u
/* A standby watches the lease closely if it has seen no renewal for this long.
 */
#define OVERDUE_US 2000000u
#define PROPOSE_AGAIN_US 300000u
/* The program gets its signals this long before the lease ends. */
#define TERMINATE_BEFORE_US 2000000u
#define SHORT_TERMINATE_BEFORE_US 450000u
#define KILL_BEFORE_US 250000u
/* A holder offers the role to the standbys if a start takes this long. */
#define START_US 5000000u
#define STALLED_US 60000000u
/* A switchover waits this long for its standby, in each of its two steps. */
#define SUCCESSOR_US 3000000u
/* After an outage, the last holder's host gets this long to return. */
#define RETURN_US 30000000u

bool candidate_holds(const struct candidate *c)
{
    return c->seen.role.phase != SINGLETON_VACANT &&
           c->seen.role.instance == c->instance;
}

static bool holds_started_generation(const struct candidate *c)
{
    return candidate_holds(c) && c->seen.role.generation == c->generation;
}

bool candidate_has_stalled(const struct candidate *c, uint64_t now_us)
{
    return now_us < c->stalled_until_us;
}

static bool is_start_overdue(const struct candidate *c, uint64_t now_us)
{
    return candidate_holds(c) && !(holds_started_generation(c) && c->started) &&
           now_us - c->taken_us >= START_US;
}

static uint64_t lease_end_us(const struct singleton *role)
{
    return singleton_renewed_us(role) + singleton_lease_us(role);
}

/* A holder that has released the role has stored its files. */
static void note_outage(struct candidate *c,
                        const struct session_singleton *seen, uint64_t now_us)
{
    if (c->answered_us == 0 || now_us - c->answered_us >= SINGLETON_LEASE_US) {
        bool may_have_files = c->has_files &&
                              seen->role.phase != SINGLETON_VACANT &&
                              !singleton_is_paused(&seen->role);

        c->yields_until_us = may_have_files ? now_us + RETURN_US : 0;
    } else if (seen->role.generation != c->seen.role.generation) {
        c->yields_until_us = 0;
    }
    if (seen->served) {
        c->yields_until_us = 0;
    }
    c->answered_us = now_us;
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
    /* The role outlasts a drop of its database if the node remembers it. */
    if ((other_db || was->version == 0) && is->generation < c->generation) {
        c->generation = 0;
    }
    if (is->generation != was->generation || is->instance != was->instance) {
        c->taken_us = now_us;
    }
    if (is->generation != was->generation || is->renewal != was->renewal) {
        c->lease_seen_us = now_us;
    }
    if (is->phase != was->phase ||
        maintenance_is_on(is) != maintenance_is_on(was)) {
        c->phase_seen_us = now_us;
    }
    if (other_db || is->version != was->version) {
        c->proposed_us = c->shortened_us = 0;
    }
    if (seen->ready && singleton_is_used(is) && is->node != seen->node) {
        c->foreign_generation = is->generation;
    }
    note_outage(c, seen, now_us);
    c->seen = *seen;
    c->lease_end_us = holds_started_generation(c) ? lease_end_us(is) : 0;
    if (is_start_overdue(c, now_us)) {
        c->stalled_until_us = now_us + STALLED_US;
    } else if (seen->served) {
        c->stalled_until_us = 0;
    }
}

static uint64_t renew_at_us(const struct singleton *role)
{
    return singleton_renewed_us(role) +
           (singleton_is_short(role) ? SHORT_RENEW_US : RENEW_US);
}

static bool renew(const struct candidate *c, uint64_t now_us,
                  struct singleton *next)
{
    bool is_short = c->wants_short && c->running && !c->runs_tools;

    if (is_short == singleton_is_short(next) && c->shortened_us == 0 &&
        now_us < renew_at_us(next)) {
        return false;
    }
    next->renewal = now_us | (is_short ? SINGLETON_SHORT : 0);
    return true;
}

/* Each generation starts the program once. */
static bool decide_as_holder(const struct candidate *c, uint64_t now_us,
                             struct singleton *next)
{
    bool maintenance = maintenance_is_on(next);

    if (!c->running && (c->exiting || next->generation <= c->generation ||
                        c->seen.unfit || next->phase == SINGLETON_LEAVING ||
                        (maintenance && !c->wants_tools))) {
        if (next->phase != SINGLETON_LEAVING && !maintenance) {
            next->successor = c->seen.ready && !c->exiting ? next->node : 0;
        }
        next->phase = SINGLETON_VACANT;
        return true;
    }
    if (next->phase == SINGLETON_HELD && c->seen.has_standby && !maintenance &&
        (c->seen.unfit || c->lacks_space || c->failing ||
         (c->lacks_files && c->started) || is_start_overdue(c, now_us))) {
        next->phase = SINGLETON_REQUESTED;
        return true;
    }
    if (!renew(c, now_us, next)) {
        return false;
    }
    if (next->phase == SINGLETON_REQUESTED &&
        now_us - c->phase_seen_us >= SUCCESSOR_US) {
        next->phase = SINGLETON_HELD;
        next->successor = 0;
    }
    return true;
}

/* A host on which the program would probably fail lets the fit ones go first.
 */
static bool may_take(const struct candidate *c, uint64_t now_us)
{
    const struct singleton *role = &c->seen.role;
    bool is_reserved = role->successor != 0 &&
                       role->successor != c->seen.node &&
                       !maintenance_is_on(role);
    uint64_t delay_us = !c->seen.has_standby ? 0
                        : c->lacks_program   ? 2 * SUCCESSOR_US
                        : c->has_failed_here ? SUCCESSOR_US / 2
                                             : 0;

    if (now_us < c->yields_until_us && role->node != c->seen.node &&
        role->successor != c->seen.node && !maintenance_is_on(role)) {
        return false;
    }
    if (role->phase != SINGLETON_VACANT) {
        return now_us - c->lease_seen_us >=
               singleton_lease_us(role) + SINGLETON_DRIFT_US + delay_us;
    }
    return now_us - c->phase_seen_us >=
           delay_us + (is_reserved ? SUCCESSOR_US : 0);
}

static bool decide_as_standby(const struct candidate *c, uint64_t now_us,
                              struct singleton *next)
{
    uint64_t node = c->seen.node;

    if (c->running || c->exiting || !c->seen.ready ||
        (maintenance_is_on(next) && !c->wants_tools)) {
        return false;
    }
    /* A successor may still be copying the last files of its predecessor. */
    if (c->lacks_files &&
        (next->phase != SINGLETON_VACANT || next->successor != node)) {
        return false;
    }
    if (may_take(c, now_us)) {
        *next = (struct singleton){
            .version = next->version,
            .generation = next->generation + 1,
            .node = node,
            .instance = c->instance,
            .renewal = now_us,
            .successor = maintenance_is_on(next) ? next->successor : 0,
            .phase = SINGLETON_HELD};
        return true;
    }
    if (next->phase != SINGLETON_REQUESTED || next->node == node ||
        (next->successor != 0 && next->successor != node) || !c->seen.current ||
        c->lacks_program || c->lacks_space ||
        candidate_has_stalled(c, now_us)) {
        return false;
    }
    next->phase = SINGLETON_LEAVING;
    next->successor = node;
    return true;
}

static bool decide(const struct candidate *c, uint64_t now_us,
                   struct singleton *next)
{
    if (c->proposed_us != 0 && now_us - c->proposed_us < PROPOSE_AGAIN_US) {
        return false;
    }
    *next = c->seen.role;
    next->version++;
    return candidate_holds(c) ? decide_as_holder(c, now_us, next)
                              : decide_as_standby(c, now_us, next);
}

bool candidate_has_proposal(const struct candidate *c, uint64_t now_us)
{
    struct singleton role;

    return decide(c, now_us, &role);
}

uint64_t candidate_rests_until_us(const struct candidate *c)
{
    if (c->seen.role.phase != SINGLETON_HELD || !c->seen.served || c->exiting ||
        c->proposed_us != 0) {
        return 0;
    }
    if (!candidate_holds(c)) {
        return c->running ? 0 : c->lease_seen_us + OVERDUE_US;
    }
    return c->running && c->started ? renew_at_us(&c->seen.role) : 0;
}

bool candidate_propose(struct candidate *c, uint64_t now_us,
                       struct singleton *next)
{
    struct singleton role;

    if (!decide(c, now_us, &role)) {
        return false;
    }
    c->proposed_us = now_us;
    if (c->running && singleton_is_short(&role) && c->shortened_us == 0) {
        c->shortened_us = now_us;
    }
    *next = role;
    return true;
}

bool candidate_start(struct candidate *c, uint64_t now_us)
{
    const struct singleton *role = &c->seen.role;

    if (c->running || c->exiting || !candidate_holds(c) || !c->seen.current ||
        role->version == 0 || role->generation <= c->generation ||
        role->phase == SINGLETON_LEAVING ||
        now_us - singleton_renewed_us(role) >= SINGLETON_LEASE_US / 2) {
        return false;
    }
    c->generation = role->generation;
    c->lease_end_us = lease_end_us(role);
    c->running = true;
    c->runs_tools = maintenance_is_on(role);
    c->started = false;
    return true;
}

/* The margin before the end is `short_us` or `long_us`, as the lease is. */
static uint64_t before_lease_end(const struct candidate *c, uint64_t short_us,
                                 uint64_t long_us)
{
    uint64_t us = singleton_is_short(&c->seen.role) ? short_us : long_us;
    uint64_t confirmed = c->lease_end_us > us ? c->lease_end_us - us : 0;
    uint64_t proposed = c->shortened_us + SINGLETON_SHORT_LEASE_US - short_us;

    return c->shortened_us != 0 && proposed < confirmed ? proposed : confirmed;
}

uint64_t candidate_terminate_at_us(const struct candidate *c)
{
    return c->seen.role.phase == SINGLETON_LEAVING
               ? 0
               : before_lease_end(c, SHORT_TERMINATE_BEFORE_US,
                                  TERMINATE_BEFORE_US);
}

uint64_t candidate_kill_at_us(const struct candidate *c)
{
    return before_lease_end(c, KILL_BEFORE_US, KILL_BEFORE_US);
}
