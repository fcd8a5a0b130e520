#include "hosting/role/recovery.h"

#include "wire/singleton_details.h"

#define DOUBLINGS_MAX 5u
/* The standbys have this long to accept the role. */
#define OFFER_US UINT64_C(4000000)
#define REFUSAL_US UINT64_C(600000000)
/* A restart has helped if the application then works for this long. */
#define CURED_US UINT64_C(600000000)

static void note_working(struct recovery *r, bool active, uint64_t now_us)
{
    if (!r->last.works || r->last.active != active) {
        r->working_us = now_us;
    }
    r->follows_attempt = false;
    if (active && !r->has_worked) {
        r->has_worked = true;
        r->start_took_us = now_us - r->began_us + 1;
    }
    if (now_us - r->working_us >= SINGLETON_STABLE_US) {
        r->attempts = 0;
        r->refuses_until_us = 0;
    }
    if (!active || now_us - r->working_us >= CURED_US) {
        r->was_restarted = false;
    }
}

/* A restart runs the same version, so it should need no migration. */
static uint64_t patience_us(const struct recovery *r, bool down)
{
    unsigned doublings = r->attempts > 1 ? r->attempts - 1 : 0;
    uint64_t us = RECOVERY_PATIENCE_US
                  << (doublings < DOUBLINGS_MAX ? doublings : DOUBLINGS_MAX);

    if (r->has_worked || down) {
        return us;
    }
    return us + (r->follows_attempt && r->start_took_us != 0
                     ? 2 * r->start_took_us
                     : RECOVERY_START_US - RECOVERY_PATIENCE_US);
}

static void decide(struct recovery *r, const struct recovery_facts *f,
                   uint64_t now_us)
{
    uint64_t due_us;

    if (f->works || (f->busy && !f->down)) {
        r->failing_us = now_us;
    }
    due_us = r->failing_us + patience_us(r, f->down);
    if (now_us < due_us) {
        r->action = RECOVERY_NONE;
    } else if (r->action == RECOVERY_NONE && f->has_standby &&
               (r->was_restarted || !(r->has_worked || f->down))) {
        r->action = RECOVERY_MOVE;
        r->offered_us = now_us;
        r->refuses_until_us = now_us + REFUSAL_US;
    } else if (r->action == RECOVERY_NONE ||
               now_us - r->offered_us >= OFFER_US) {
        r->action = RECOVERY_RESTART;
    }
}

void recovery_step(struct recovery *r, const struct recovery_facts *facts,
                   uint64_t now_us)
{
    bool begins = facts->active && !r->last.active;

    if (!facts->active && r->last.active) {
        r->attempts += r->action != RECOVERY_NONE;
        r->follows_attempt = r->was_restarted = r->action == RECOVERY_RESTART;
        r->action = RECOVERY_NONE;
    }
    if (begins || (facts->starts != r->last.starts && r->has_worked)) {
        r->began_us = r->failing_us = now_us;
        r->has_worked = false;
    }
    if (facts->works) {
        note_working(r, facts->active, now_us);
    }
    if (facts->active && r->action != RECOVERY_RESTART) {
        decide(r, facts, now_us);
    }
    r->last = *facts;
}

bool recovery_refuses_role(const struct recovery *r, uint64_t now_us)
{
    return now_us < r->refuses_until_us;
}
