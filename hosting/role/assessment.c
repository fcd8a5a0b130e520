#include "hosting/role/assessment.h"

#include <stdio.h>

/* One slow answer must not take the only active host out of a load balancer. */
#define FAILURES_MIN 2u

static enum application_state state_of_check(const struct assessment_facts *f)
{
    /* A socket unit accepts connections even while its service is down. */
    if (f->units->main >= UNIT_STOPPED && !(f->check->passed && f->asks_url)) {
        return APPLICATION_FAILED;
    }
    if (f->check->passed) {
        return APPLICATION_RUNNING;
    }
    if (!f->check->has_passed || f->units->main == UNIT_STARTING) {
        return APPLICATION_STARTING;
    }
    return f->check->failures < FAILURES_MIN ? APPLICATION_IMPAIRED
                                             : APPLICATION_FAILED;
}

static enum application_state state_of_main(const struct assessment_facts *f)
{
    return f->units->main >= UNIT_STOPPED    ? APPLICATION_FAILED
           : f->units->main == UNIT_STARTING ? APPLICATION_STARTING
                                             : APPLICATION_RUNNING;
}

static void describe(const struct assessment_facts *f, bool fails_check,
                     struct assessment *out)
{
    const size_t size = sizeof out->problem;

    if (!fails_check || f->units->main != UNIT_UP || f->units->is_broken) {
        snprintf(out->problem, size, "%s", f->units->why);
    } else if (f->check->has_passed) {
        snprintf(out->problem, size,
                 "the check of %.160s fails: %s. Read the application's log",
                 f->target, f->check->why);
    } else {
        snprintf(out->problem, size,
                 "the check of %.160s has not passed yet%s%s. If the "
                 "application has finished starting, read its log, or correct "
                 "-check",
                 f->target, f->check->failures > 0 ? ": " : "", f->check->why);
    }
}

/* A unit that is starting or was stopped explains a check that fails. */
static bool has_failed(const struct assessment_facts *f)
{
    return f->units->singletons == UNIT_UP
               ? f->check->has_passed &&
                     !(f->check->unavailable && f->may_pause)
               : f->units->singletons == UNIT_DOWN;
}

/* The check, or else the main service, decides about requests, so that a failed
 * worker does not take the application out of its load balancer. */
static void assess_service(const struct assessment_facts *f,
                           struct assessment *out)
{
    bool has_check = f->target[0] != '\0';
    bool fails_check = has_check && !f->check->passed;

    out->state = f->units->is_broken ? APPLICATION_FAILED
                 : has_check         ? state_of_check(f)
                                     : state_of_main(f);
    out->takes_requests =
        out->state == APPLICATION_RUNNING || out->state == APPLICATION_IMPAIRED;
    out->works = f->active && f->units->singletons == UNIT_UP &&
                 (f->on_all_hosts || !has_check ||
                  (f->check->passed && f->check->has_passed));
    out->failed = f->active && !out->works && has_failed(f);
    if (out->state == APPLICATION_RUNNING && f->units->all != UNIT_UP) {
        out->state = f->units->all == UNIT_STARTING ? APPLICATION_STARTING
                                                    : APPLICATION_IMPAIRED;
    }
    describe(f, fails_check, out);
}

void assess(const struct assessment_facts *f, struct assessment *out)
{
    *out = (struct assessment){.state = APPLICATION_WAITING};
    if (f->maintenance) {
        if (!f->running && (!f->on_all_hosts || f->stopped)) {
            out->state = APPLICATION_STOPPED;
        }
    } else if (f->on_all_hosts || f->active) {
        assess_service(f, out);
    } else {
        out->state = f->standby ? APPLICATION_STANDBY : APPLICATION_WAITING;
        out->takes_requests = f->forwards;
    }
    if (out->problem[0] == '\0') {
        snprintf(out->problem, sizeof out->problem, "%s", f->units->warning);
    }
}
