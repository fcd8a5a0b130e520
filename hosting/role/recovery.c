#include "hosting/role/recovery.h"

/* Only a supervisor runs this code, so no assertion aborts an application.
 * The compiler of the portable release would disable them. */
#undef NDEBUG
#include <assert.h>

#include "wire/singleton_details.h"

#define FAILURE_US UINT64_C(30000000)
#define DOUBLINGS_MAX 5u
/* The standbys have this long to accept the role. */
#define OFFER_US UINT64_C(4000000)
#define REFUSAL_US UINT64_C(600000000)
/* A remedy has helped if the application then works for this long. */
#define CURED_US UINT64_C(600000000)
/* A migration suspends the deadlines for at most this many times -grace. */
#define MIGRATION_GRACES_MAX 30u

#define TO(state) (1u << RECOVERY_##state)
#define OBSERVED (TO(INACTIVE) | TO(WORKING) | TO(WAITING) | TO(FAILING))

/*  INACTIVE <--> WORKING, WAITING, FAILING      (as the facts change)
 *     ^                      |  deadline  |
 *     |                      v            v
 *     +--------------- RESTARTING <-- OFFERING --> WORKING, INACTIVE */
static const struct {
    unsigned may_become;
    bool has_deadline;
    bool ends_run;
} states[RECOVERY_STATES] = {
    [RECOVERY_INACTIVE] = {.may_become = OBSERVED},
    [RECOVERY_WORKING] = {.may_become = OBSERVED},
    [RECOVERY_WAITING] = {OBSERVED | TO(OFFERING) | TO(RESTARTING),
                          .has_deadline = true},
    [RECOVERY_FAILING] = {OBSERVED | TO(OFFERING) | TO(RESTARTING),
                          .has_deadline = true},
    [RECOVERY_OFFERING] = {TO(INACTIVE) | TO(WORKING) | TO(RESTARTING),
                           .has_deadline = true, .ends_run = true},
    [RECOVERY_RESTARTING] = {TO(INACTIVE), .ends_run = true}};

static bool may_become(const struct recovery *r, enum recovery_state next)
{
    return (states[r->state].may_become & 1u << next) != 0;
}

/* The only place where the state changes. */
static void become(struct recovery *r, enum recovery_state next,
                   uint64_t now_us)
{
    assert(may_become(r, next));
    if (r->state == RECOVERY_INACTIVE) {
        r->trouble_us = now_us;
    }
    if (next == RECOVERY_INACTIVE) {
        r->attempts += recovery_ends_run(r);
        r->tried =
            r->state == RECOVERY_RESTARTING ? REMEDY_APPLICATION : REMEDY_NONE;
        r->has_worked = false;
    } else if (next == RECOVERY_OFFERING) {
        r->refuses_until_us = now_us + REFUSAL_US;
    }
    r->state = next;
    r->entered_us = r->working_us = now_us;
}

static uint64_t later(uint64_t a_us, uint64_t b_us)
{
    return a_us > b_us ? a_us : b_us;
}

/* -grace counts from the beginning of the trouble, so an application that
 * alternates between failing and starting reaches it too. */
static uint64_t deadline_us(const struct recovery *r)
{
    unsigned doublings = r->attempts > 1 ? r->attempts - 1 : 0;
    uint64_t failure_us =
        FAILURE_US << (doublings < DOUBLINGS_MAX ? doublings : DOUBLINGS_MAX);

    if (r->state == RECOVERY_OFFERING) {
        return r->entered_us + OFFER_US;
    }
    if (r->state == RECOVERY_FAILING) {
        return later(r->entered_us, r->excused_us) + failure_us;
    }
    return later(r->trouble_us, r->excused_us) + r->grace_us +
           (failure_us - FAILURE_US);
}

static bool is_overdue(const struct recovery *r, uint64_t now_us)
{
    return states[r->state].has_deadline && now_us >= deadline_us(r);
}

static void apply_remedy(struct recovery *r, const struct recovery_facts *f,
                         uint64_t now_us)
{
    bool never_started = r->state == RECOVERY_WAITING && !r->has_worked;
    bool has_offered = r->state == RECOVERY_OFFERING;

    if (!has_offered && f->has_standby &&
        (r->tried == REMEDY_APPLICATION || never_started)) {
        become(r, RECOVERY_OFFERING, now_us);
    } else if (!has_offered && f->partial && r->tried == REMEDY_NONE) {
        r->tried = REMEDY_UNITS;
        r->unit_restarts++;
        r->trouble_us = now_us;
        become(r, RECOVERY_WAITING, now_us);
    } else {
        become(r, RECOVERY_RESTARTING, now_us);
    }
}

static void note_working(struct recovery *r, bool is_here, uint64_t now_us)
{
    r->has_worked = is_here;
    r->trouble_us = now_us;
    if (now_us - r->working_us >= SINGLETON_STABLE_US) {
        r->attempts = 0;
        r->refuses_until_us = 0;
    }
    if (!is_here || now_us - r->working_us >= CURED_US) {
        r->tried = REMEDY_NONE;
    }
}

static void check_invariants(const struct recovery *r,
                             const struct recovery_facts *f, uint64_t now_us)
{
    assert((r->state != RECOVERY_INACTIVE) == f->active);
    assert(r->state != RECOVERY_WORKING || (f->works && r->has_worked));
    assert(r->state != RECOVERY_FAILING || f->failed);
    assert(r->state != RECOVERY_OFFERING || recovery_refuses_role(r, now_us));
    /* A working application faces no remedy, and no other waits forever. */
    assert(!f->active || r->state == RECOVERY_RESTARTING ||
           states[r->state].has_deadline == !f->works);
    assert(!is_overdue(r, now_us));
}

void recovery_step(struct recovery *r, const struct recovery_facts *facts,
                   uint64_t now_us)
{
    enum recovery_state observed = !facts->active  ? RECOVERY_INACTIVE
                                   : facts->works  ? RECOVERY_WORKING
                                   : facts->failed ? RECOVERY_FAILING
                                                   : RECOVERY_WAITING;

    assert(r->grace_us > 0);
    if (observed != r->state && may_become(r, observed)) {
        become(r, observed, now_us);
    }
    if (facts->works) {
        note_working(r, facts->active, now_us);
    } else {
        r->working_us = now_us;
    }
    if (facts->migrating &&
        now_us - r->trouble_us < MIGRATION_GRACES_MAX * r->grace_us) {
        r->excused_us = now_us;
    }
    if (is_overdue(r, now_us)) {
        apply_remedy(r, facts, now_us);
    }
    check_invariants(r, facts, now_us);
}

bool recovery_ends_run(const struct recovery *r)
{
    return states[r->state].ends_run;
}

bool recovery_refuses_role(const struct recovery *r, uint64_t now_us)
{
    return now_us < r->refuses_until_us;
}
