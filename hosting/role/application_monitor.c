#include "hosting/role/application_monitor.h"

#include <stdio.h>
#include <string.h>
#include <xxhash.h>

#include "hosting/role/assessment.h"
#include "wire/maintenance.h"

void application_monitor_init(struct application_monitor *m,
                              const struct singleton_options *options,
                              const struct workload *w)
{
    uint64_t grace_s =
        options->grace_s != 0 ? options->grace_s : SINGLETON_GRACE_S;

    *m = (struct application_monitor){.options = options,
                                      .workload = w,
                                      .recovery.grace_us = grace_s * 1000000u};
    check_init(&m->check, &options->check, options->companion.has_containers);
}

void application_monitor_close(struct application_monitor *m)
{
    check_reset(&m->check);
}

/* A main service that systemd has started again gets a new start's patience. */
static void run_check(struct application_monitor *m, bool should_run,
                      uint64_t now_us)
{
    uint64_t starts = m->workload->health.main_starts;

    if (starts != m->main_starts) {
        m->main_starts = starts;
        check_repeat(&m->check);
    }
    if (should_run && m->options->check.text[0] != '\0') {
        check_step(&m->check, now_us);
    } else {
        check_reset(&m->check);
    }
}

/* Hosts may differ in the address, but not in the port or the path. */
static uint32_t digest_check(const struct check_target *t)
{
    const char *line = t->text[0] == '/' ? t->text : t->request;

    return t->text[0] != '\0' ? (uint32_t)XXH3_64bits_withSeed(
                                    line, strcspn(line, "\r"), t->tcp.port) |
                                    1
                              : 0;
}

static bool is_standby(const struct candidate *c)
{
    return c->seen.ready && !c->exiting && !candidate_holds(c) &&
           c->seen.role.phase != SINGLETON_VACANT &&
           !singleton_is_paused(&c->seen.role) && c->seen.served;
}

void application_monitor_update(struct application_monitor *m,
                                const struct candidate *c, bool active,
                                uint64_t now_us,
                                struct singleton_details *report)
{
    const struct singleton_options *o = m->options;
    const struct units_health *units = &m->workload->health;
    const char *name = o->companion.application;
    struct assessment_facts facts = {
        .on_all_hosts = o->companion.on_all_hosts,
        .active = active,
        .running = c->running && !c->runs_tools,
        .standby = is_standby(c),
        .forwards = o->forward.listen.port != 0 && !c->exiting,
        .maintenance = maintenance_is_on(&c->seen.role),
        .stopped = m->workload->stopped,
        .asks_url = o->check.request[0] != '\0',
        /* The check of marmot run may stand for a liveness probe. */
        .may_pause = name != NULL || o->grace_s != 0,
        .units = units,
        .target = o->check.text,
        .check = &m->check.result};
    struct assessment found;

    if (name == NULL && o->check.text[0] == '\0') {
        return;
    }
    run_check(m, !facts.maintenance && (facts.on_all_hosts || active), now_us);
    assess(&facts, &found);
    recovery_step(
        &m->recovery,
        &(struct recovery_facts){
            .active = active,
            .works =
                active ? found.works : m->answer.works && !candidate_holds(c),
            .failed = found.failed,
            .migrating = m->answer.migrating && units->singletons != UNIT_DOWN,
            .partial = o->companion.has_several && units->singletons != UNIT_UP,
            .has_standby = c->seen.has_standby},
        now_us);
    report->application = (struct application_report){
        .state = found.state,
        .placement = o->companion.placement,
        .units = o->companion.units,
        .takes_requests = found.takes_requests,
        .needs_no_role = o->companion.needs_no_role,
        .is_job = units->is_job,
        .is_server = o->check.text[0] != '\0' || o->forward.listen.port != 0,
        .works = found.works};
    report->observed = m->workload->observed;
    report->observed.check = facts.on_all_hosts ? 0 : digest_check(&o->check);
    report->observed.confirmed &=
        found.state == APPLICATION_RUNNING && (found.works || !c->running);
    snprintf(report->application.name, sizeof report->application.name, "%s",
             name != NULL ? name : "");
    memcpy(report->problems[SINGLETON_PROBLEM_APPLICATION], found.problem,
           sizeof found.problem);
    report->starting |= active && found.state == APPLICATION_STARTING;
}

/* No restart helps an application that has opened the wrong database. */
bool application_monitor_gives_up(const struct application_monitor *m)
{
    return m->recovery.state == RECOVERY_OFFERING ||
           m->workload->health.uses_substitute;
}
