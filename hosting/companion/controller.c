/* Starts and stops an application's units with systemctl, as the supervisor
 * requests. The request has a goal (run, stop or kill) and a deadline, which
 * comes from the lease of the singleton role. Each step does the following:
 *
 * 1. It moves the run towards the goal (see the table of phases below). Once
 *    the deadline has passed, the goal is to kill, so the units end in time
 *    even if the supervisor hangs.
 * 2. It stops or starts the other units if maintenance has begun or ended.
 * 3. It continues the inspection (inspection.h), and restarts a unit whose
 *    driver has lost track of a transaction.
 * 4. It asks systemd about the units after an event or an interval, and repeats
 *    a stop or a kill that has had no effect yet.
 * 5. It updates the report for the supervisor.
 *
 * A *sweep* kills every process that is left in the singleton units. */
#include "hosting/companion/controller.h"

#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/invariant.h"
#include "hosting/companion/cgroup.h"
#include "hosting/companion/related.h"
#include "hosting/companion/timer_stamp.h"
#include "hosting/systemd/unit.h"
#include "vfs/client/guest_singleton.h"

/* systemd is asked after each event. It is also asked often while units start
 * or stop, and rarely on a standby or if events cover units that are up. */
#define SHOW_SOON_US 50000u
#define SHOW_ENDING_US 250000u
#define SHOW_US 2000000u
#define SHOW_IDLE_US 10000000u
#define SHOW_AT_REST_US 20000000u
#define SILENCE_US 30000000u
/* After a kill, ExecStopPost= gets this long if a successor is waiting. */
#define CLEANUP_US 5000000u
/* A stop sends SIGCONT, so the pause is repeated this often. */
#define PAUSE_US 5000u
/* A restart that has had no effect by then is repeated. */
#define RESTART_US 10000000u
#define SECOND_US UINT64_C(1000000)

#define TO(phase) (1u << RUN_##phase)

/*  IDLE --> RUNNING --> STOPPING --------------------> SWEEPING --> IDLE
 *              |           |                              ^
 *              +-----------+--> (PAUSING) --> KILLING ----+
 *         the lease or the stop's time limit ends
 *
 * systemd restarts a killed unit without checking its condition, unless its
 * stop is queued. Removing the environment file prevents that restart, but also
 * ExecStopPost=. The processes are therefore paused until the stop is queued.
 * If that is impossible or takes too long, the sweep follows at once.
 *
 * Every run ends with a sweep, because KillMode= can spare processes. The
 * controller also begins with one, because it knows nothing of the past, and
 * makes one if a unit has started without the role, having lost its drop-in. */
static const struct {
    unsigned may_become;
    bool may_start; /* The file COMPANION_ACTIVE exists. */
    /* COMPANION_ENVIRONMENT exists. Without it, a unit can run no command. */
    bool may_execute;
    bool needs_lease; /* The application's processes may be running. */
    bool is_ending;   /* The units are stopped again until they are dead. */
} phases[RUN_PHASES] = {
    [RUN_IDLE] = {.may_become = TO(RUNNING) | TO(SWEEPING)},
    [RUN_RUNNING] = {TO(STOPPING) | TO(PAUSING) | TO(SWEEPING),
                     .may_start = true, .may_execute = true,
                     .needs_lease = true},
    [RUN_STOPPING] = {TO(PAUSING) | TO(KILLING) | TO(SWEEPING),
                      .may_execute = true, .needs_lease = true,
                      .is_ending = true},
    [RUN_PAUSING] = {TO(KILLING) | TO(SWEEPING), .may_execute = true,
                     .is_ending = true},
    [RUN_KILLING] = {TO(SWEEPING), .may_execute = true, .is_ending = true},
    [RUN_SWEEPING] = {TO(IDLE), .is_ending = true}};

/* ---- files --------------------------------------------------------------- */

static void publish_state(struct controller *c)
{
    char line[sizeof c->state_line];

    snprintf(line, sizeof line, "%s %.*s\n",
             application_state_name(c->request.state),
             (int)strcspn(c->request.text, "\n"), c->request.text);
    if (strcmp(line, c->state_line) != 0) {
        memcpy(c->state_line, line, sizeof line);
        (void)application_write_state(c->runtime, COMPANION_STATE, line, 0644);
    }
}

static bool permit_start(const struct controller *c)
{
    const struct singleton_instance *instance = &c->request.instance;
    char db[UUID_TEXT_BYTES], line[UUID_TEXT_BYTES + 64];

    uuid_text(&instance->db, db);
    snprintf(line, sizeof line, SINGLETON_VARIABLE "=%" PRIu64 ":%s\n",
             instance->generation, db);
    return application_write_state(c->runtime, COMPANION_ENVIRONMENT, line,
                                   0644) &&
           application_write_state(c->runtime, COMPANION_ACTIVE, "", 0644);
}

static void update_timer_stamps(const struct controller *c, uint64_t now_us)
{
    for (unsigned i = 0; i < c->application->n_units; i++) {
        const struct application_unit *unit = &c->application->units[i];
        const struct watched_unit *u = &c->watch.units[i];
        int rv = 0;

        if (unit->singleton && u->persistent) {
            rv = timer_stamp_update(TIMER_STAMP_DIRECTORY, unit->name,
                                    u->delay_s,
                                    (now_us - c->elsewhere_us) / SECOND_US);
        }
        if (rv != 0) {
            fprintf(stderr,
                    "marmot: %s may skip or repeat a run after a takeover: "
                    "cannot write in " TIMER_STAMP_DIRECTORY ": %s\n",
                    unit->name, strerror(-rv));
        }
    }
}

/* ---- commands ------------------------------------------------------------ */

/* Drops the queries whose answers a command is about to outdate. */
static void note_change(struct controller *c, uint64_t now_us)
{
    systemctl_cancel(&c->systemctl, STEP_SHOW);
    systemctl_cancel(&c->systemctl, STEP_FAILURES);
    c->changed_us = c->show_at_us = c->news_at_us = now_us;
}

/* A stop fails for a missing unit. It also stops the units that depend on a
 * dead one, which the sweep at boot must not do. */
static bool needs_step(const struct controller *c, enum systemctl_step step,
                       unsigned index)
{
    const struct application_unit *unit = &c->application->units[index];
    const struct watched_unit *u = &c->watch.units[index];

    if (step == STEP_STOP &&
        (u->missing || (unit->singleton && c->phase == RUN_SWEEPING))) {
        return u->has_run && !u->dead;
    }
    return step != STEP_START || !unit->on_demand;
}

/* Adds a step for the singleton units, or for the others. systemctl queues one
 * job after the other, so After= holds only if the arguments follow it. */
static void command(struct controller *c, enum systemctl_step step,
                    bool singleton)
{
    const struct application *a = c->application;
    unsigned order[APPLICATION_UNITS_MAX];

    unit_watch_order(&c->watch, order);
    for (unsigned i = 0; i < a->n_units; i++) {
        unsigned index = order[step == STEP_STOP ? a->n_units - 1 - i : i];
        const struct application_unit *u = &a->units[index];

        if (u->singleton == singleton && needs_step(c, step, index)) {
            systemctl_add(&c->systemctl, step, u->name);
        }
    }
}

static void start_units(struct controller *c, bool singleton)
{
    const struct application *a = c->application;

    command(c, STEP_START, singleton);
    word_set_clear(&c->related);
    for (unsigned i = 0; i < a->n_units; i++) {
        if (a->units[i].singleton == singleton) {
            unit_watch_forget(&c->watch, i);
            related_search(&c->related, &c->systemctl, a->units[i].name);
        }
    }
}

static void restart_unit(struct controller *c, unsigned index)
{
    const char *name = c->application->units[index].name;

    fprintf(stderr, "marmot: application %s: restarting %s, which %s\n",
            c->application->name, name, c->watch.units[index].phrase);
    systemctl_add(&c->systemctl, STEP_RESET, name);
    systemctl_add(&c->systemctl, STEP_RESTART, name);
    related_search(&c->related, &c->systemctl, name);
}

/* Otherwise the program would exit in the middle of its next request. The fault
 * stays until the new start, so that the old process gets no requests. */
static void restart_lost_units(struct controller *c, uint64_t now_us)
{
    const struct application *a = c->application;

    for (unsigned i = 0; i < a->n_units; i++) {
        const struct watched_unit *u = &c->watch.units[i];

        if (u->fault == UNIT_FAULT_LOST_TRACK && u->health > UNIT_STARTING &&
            (a->units[i].singleton ? c->phase == RUN_RUNNING
                                   : !c->maintenance)) {
            word_set_clear(&c->related);
            restart_unit(c, i);
            inspection_unsettle(&c->inspection, now_us + RESTART_US);
            c->report.restarts++;
            snprintf(c->report.restarted, sizeof c->report.restarted, "%s",
                     a->units[i].name);
            note_change(c, now_us);
        }
    }
}

/* If one unit has failed and someone has stopped another, only the deadline of
 * the first has passed. */
static void restart_worst_units(struct controller *c, uint64_t now_us)
{
    const struct application *a = c->application;
    enum unit_health worst = c->report.health.singletons;

    word_set_clear(&c->related);
    for (unsigned i = 0; worst != UNIT_UP && i < a->n_units; i++) {
        if (unit_is_essential(&a->units[i]) &&
            c->watch.units[i].health == worst) {
            restart_unit(c, i);
            unit_watch_forget(&c->watch, i);
        }
    }
    note_change(c, now_us);
}

static void signal_units(const struct controller *c)
{
    for (unsigned i = 0; i < c->application->n_units; i++) {
        const struct watched_unit *u = &c->watch.units[i];

        if (!c->application->units[i].singleton) {
            continue;
        }
        if (c->phase == RUN_PAUSING) {
            cgroup_signal(u->cgroup, u->cleanup_pid, 0);
        } else if (c->phase == RUN_KILLING) {
            cgroup_signal(u->cgroup, u->cleanup_pid, c->unseen_us);
        } else if (c->phase == RUN_SWEEPING) {
            cgroup_signal(u->cgroup, 0, UINT64_MAX);
        }
    }
}

/* systemctl kills the units that signal_units() cannot reach. */
static void end_units(struct controller *c)
{
    const struct application *a = c->application;

    signal_units(c);
    for (unsigned i = 0; !phases[c->phase].needs_lease && i < a->n_units; i++) {
        const struct watched_unit *u = &c->watch.units[i];
        bool is_reached = u->cgroup[0] != '\0' && cgroup_is_supported();

        if (a->units[i].singleton && unit_is(a->units[i].name, ".service") &&
            (c->phase == RUN_SWEEPING ||
             (!is_reached && u->cleanup_pid == 0))) {
            systemctl_add(&c->systemctl, STEP_KILL, a->units[i].name);
        }
    }
    command(c, STEP_STOP, true);
}

/* ---- the phases ---------------------------------------------------------- */

/* The only place where the phase changes. */
static void become(struct controller *c, enum run_phase next, uint64_t now_us)
{
    ASSERT(phases[c->phase].may_become & 1u << next);
    ASSERT(next != RUN_IDLE || unit_watch_all_dead(&c->watch, true));
    if (c->phase == RUN_RUNNING) {
        c->unseen_us = now_us;
        c->stop_queued = false;
    }
    c->phase = next;
    note_change(c, now_us);
    /* The missing file also disarms the starts that are still pending. */
    if (!phases[next].may_start) {
        (void)unlinkat(c->runtime, COMPANION_ACTIVE, 0);
    }
    if (!phases[next].may_execute) {
        (void)unlinkat(c->runtime, COMPANION_ENVIRONMENT, 0);
    }
    if (phases[next].is_ending) {
        systemctl_interrupt(&c->systemctl);
        end_units(c);
    } else if (next == RUN_RUNNING) {
        start_units(c, true);
    } else {
        command(c, STEP_RESET, true);
    }
}

bool controller_has_deadline(const struct controller *c)
{
    return phases[c->phase].needs_lease;
}

static bool is_cleaning_up(const struct controller *c)
{
    return phases[c->phase].may_execute && !phases[c->phase].needs_lease;
}

static void check_invariants(const struct controller *c, uint64_t now_us)
{
    const struct companion_request *r = &c->request;

    ASSERT(!phases[c->phase].needs_lease ||
           (now_us < r->kill_at_us && r->goal != COMPANION_KILL));
    ASSERT(!phases[c->phase].may_start || r->goal == COMPANION_RUN);
    ASSERT(!phases[c->phase].needs_lease ||
           c->systemctl.pending[STEP_KILL].count == 0);
    ASSERT(c->phase != RUN_KILLING || c->stop_queued);
    ASSERT(!is_cleaning_up(c) || now_us < c->sweep_at_us);
}

/* A container can run outside its unit, and then ends only when the unit dies.
 */
static void begin_kill(struct controller *c, bool has_lease, uint64_t now_us)
{
    const struct application *a = c->application;
    bool can_pause = cgroup_is_supported() && a->n_container_files == 0;

    c->report.crashed = !has_lease;
    c->sweep_at_us =
        now_us +
        (has_lease ? CLEANUP_US : application_stop_timeout_s(a) * SECOND_US);
    if (c->phase == RUN_STOPPING && c->stop_queued) {
        become(c, RUN_KILLING, now_us);
    } else {
        become(c, can_pause ? RUN_PAUSING : RUN_SWEEPING, now_us);
    }
}

static void follow_goal(struct controller *c, uint64_t now_us)
{
    const struct companion_request *r = &c->request;
    bool has_lease = now_us < r->kill_at_us;
    enum companion_goal goal = has_lease ? r->goal : COMPANION_KILL;

    if (c->phase == RUN_IDLE && r->run != c->report.run) {
        c->report.run = r->run;
        c->report.crashed = false;
        if (goal == COMPANION_RUN) {
            become(c, permit_start(c) ? RUN_RUNNING : RUN_SWEEPING, now_us);
        }
    } else if (phases[c->phase].needs_lease && goal == COMPANION_KILL) {
        begin_kill(c, has_lease, now_us);
    } else if (c->phase == RUN_RUNNING && goal != COMPANION_RUN) {
        become(c, RUN_STOPPING, now_us);
    } else if (c->phase == RUN_RUNNING &&
               r->unit_restarts != c->unit_restarts) {
        restart_worst_units(c, now_us);
    } else if (is_cleaning_up(c) && now_us >= c->sweep_at_us) {
        become(c, RUN_SWEEPING, now_us);
    } else {
        signal_units(c);
    }
    c->unit_restarts = r->unit_restarts;
}

static void follow_other_host(struct controller *c, uint64_t now_us)
{
    if (now_us - c->request.elsewhere_s * SECOND_US > SINGLETON_LEASE_US) {
        c->elsewhere_us = now_us;
    }
    if (c->request.foreign_generation != c->foreign_generation) {
        (void)application_write_state(c->state, COMPANION_ELSEWHERE, "", 0644);
    }
    c->foreign_generation = c->request.foreign_generation;
}

static void follow_maintenance(struct controller *c, uint64_t now_us)
{
    bool is_on = c->request.maintenance == COMPANION_MAINTENANCE_ON;

    if (c->request.maintenance == COMPANION_MAINTENANCE_UNKNOWN ||
        is_on == c->maintenance) {
        return;
    }
    if (is_on) {
        (void)application_write_state(c->state, COMPANION_STOPPED, "", 0644);
        (void)fsync(c->state);
        command(c, STEP_STOP, false);
    } else {
        (void)unlinkat(c->state, COMPANION_STOPPED, 0);
        command(c, STEP_RESET, false);
        start_units(c, false);
    }
    c->maintenance = is_on;
    note_change(c, now_us);
}

/* ---- watching ------------------------------------------------------------ */

/* The time between two queries grows with the time since the last command. */
static uint64_t backoff_us(const struct controller *c, uint64_t now_us)
{
    return MIN((now_us - c->changed_us) / 4,
               phases[c->phase].is_ending ? SHOW_ENDING_US : SHOW_US);
}

static uint64_t show_interval_us(const struct controller *c, bool is_known,
                                 uint64_t now_us)
{
    const struct application *a = c->application;
    bool has_others = application_count_singletons(a) < a->n_units;
    bool rests = is_known && c->events.is_accepted && !c->maintenance &&
                 unit_watch_all_up(&c->watch, c->phase == RUN_RUNNING);

    if (c->phase == RUN_IDLE && (rests || !has_others)) {
        return SHOW_IDLE_US;
    }
    if (c->phase == RUN_RUNNING && rests) {
        return SHOW_AT_REST_US;
    }
    return MAX(SHOW_SOON_US, backoff_us(c, now_us));
}

static uint64_t show_due_us(const struct controller *c)
{
    return c->has_news ? MIN(c->news_at_us, c->show_at_us) : c->show_at_us;
}

static void ask_for_units(struct controller *c, uint64_t now_us)
{
    const struct application *a = c->application;

    for (int templates = 0; templates <= 1; templates++) {
        for (unsigned i = 0; i < a->n_units; i++) {
            if (unit_is_template(a->units[i].name) == (templates != 0)) {
                systemctl_add(&c->systemctl, STEP_SHOW, a->units[i].name);
            }
        }
    }
    if (c->has_news) {
        c->news_at_us = now_us + backoff_us(c, now_us);
    }
    c->has_news = false;
    c->show_at_us = now_us;
    unit_events_connect(&c->events, c->runtime);
}

static void ask_for_failures(struct controller *c)
{
    for (unsigned i = 0; i < c->application->n_units; i++) {
        if (c->watch.units[i].missed[0] != '\0') {
            systemctl_add(&c->systemctl, STEP_FAILURES,
                          c->watch.units[i].missed);
        }
    }
}

/* A command that has failed is repeated here until it has had its effect. */
static void on_shown(struct controller *c, char *text, uint64_t now_us)
{
    bool is_known = unit_watch_read(&c->watch, text, now_us);

    if (is_known) {
        c->unseen_us = c->show_at_us;
    }
    c->show_at_us = now_us + show_interval_us(c, is_known, now_us);
    if (is_known) {
        c->awaited_us = c->show_at_us;
    }
    if (c->maintenance && !unit_watch_all_dead(&c->watch, false)) {
        command(c, STEP_STOP, false);
    }
    if (c->phase == RUN_IDLE) {
        update_timer_stamps(c, now_us);
    }
    if (c->phase == RUN_IDLE && !unit_watch_all_dead(&c->watch, true)) {
        fprintf(stderr,
                "marmot: application %s: stopping its units, which have "
                "started although this host does not have the role\n",
                c->application->name);
        become(c, RUN_SWEEPING, now_us);
    } else if (!phases[c->phase].is_ending) {
        ask_for_failures(c);
    } else if (!is_known || !unit_watch_all_dead(&c->watch, true)) {
        end_units(c);
    } else if (c->phase == RUN_SWEEPING) {
        become(c, RUN_IDLE, now_us);
    } else {
        c->report.crashed &= unit_watch_any_killed(&c->watch);
        become(c, RUN_SWEEPING, now_us);
    }
}

/* A start that was still pending can replace a queued stop. */
static void note_jobs(struct controller *c, bool stop_queued, uint64_t now_us)
{
    c->stop_queued = stop_queued;
    if (c->phase == RUN_PAUSING && stop_queued) {
        become(c, RUN_KILLING, now_us);
    } else if (c->phase == RUN_KILLING && !stop_queued) {
        become(c, RUN_SWEEPING, now_us);
    }
}

static void watch_units(struct controller *c, uint64_t now_us)
{
    struct systemctl *s = &c->systemctl;

    c->has_news |= unit_events_read(&c->events);
    if (systemctl_is_idle(s) && now_us >= show_due_us(c)) {
        ask_for_units(c, now_us);
    }
    for (char *text; (text = systemctl_continue(s)) != NULL;) {
        if (s->step == STEP_SHOW) {
            on_shown(c, text, now_us);
        } else if (s->step == STEP_FAILURES) {
            unit_watch_read_failures(&c->watch, text, now_us);
        } else if (s->step == STEP_SHOW_STARTED ||
                   s->step == STEP_SHOW_RELATED) {
            related_take(&c->related, s, c->application, text);
        } else if (s->step != STEP_KILL && s->step != STEP_RESET) {
            note_jobs(c, s->step == STEP_STOP && s->succeeded, now_us);
        }
    }
}

static void inspect(struct controller *c, uint64_t now_us)
{
    const struct inspection_facts facts = {
        .watch = &c->watch,
        .run = c->phase == RUN_RUNNING ? c->report.run : 0,
        .is_idle = c->phase == RUN_IDLE,
        .works = c->request.state == APPLICATION_RUNNING,
        .is_outage = c->request.is_outage,
        .drill_token = c->request.drill_token};

    if (inspection_step(&c->inspection, &facts, now_us) &&
        systemctl_is_idle(&c->systemctl)) {
        ask_for_units(c, now_us);
    }
}

static void update_report(struct controller *c, uint64_t now_us)
{
    const struct application *a = c->application;
    struct units_health *h = &c->report.health;
    bool runs = c->phase == RUN_RUNNING;

    unit_watch_report(&c->watch, runs, &c->report);
    /* The supervisor sees this report when it has just asked for a start. */
    if (!runs && application_count_singletons(a) == a->n_units) {
        *h = (struct units_health){.is_job = h->is_job,
                                   .main = UNIT_STARTING,
                                   .all = UNIT_STARTING,
                                   .why = "the units are starting"};
    } else if (now_us >= c->awaited_us + SILENCE_US) {
        h->all = h->all > UNIT_DOUBTFUL ? h->all : UNIT_DOUBTFUL;
        snprintf(h->why, sizeof h->why,
                 "systemd has not answered the companion for 30 s. Try "
                 "systemctl status on that host");
    }
    inspection_report(&c->inspection, &c->report);
    c->report.ended = c->phase == RUN_IDLE;
    c->report.stopped = c->maintenance && unit_watch_all_dead(&c->watch, false);
}

void controller_init(struct controller *c, const struct application *a,
                     inspector_fn *inspector, int runtime, int state,
                     uint64_t now_us)
{
    c->application = a;
    c->runtime = runtime;
    c->state = state;
    c->maintenance = faccessat(state, COMPANION_STOPPED, F_OK, 0) == 0;
    c->awaited_us = c->elsewhere_us = now_us;
    c->events.fd = -1;
    c->request = (struct companion_request){
        .state = APPLICATION_WAITING,
        .text = "waiting: the directory of its role does not exist"};
    systemctl_init(&c->systemctl);
    unit_watch_init(&c->watch, a);
    inspection_init(&c->inspection, inspector, state);
    become(c, RUN_SWEEPING, now_us);
}

void controller_close(struct controller *c)
{
    inspection_close(&c->inspection);
    systemctl_close(&c->systemctl);
    unit_events_close(&c->events);
    word_set_clear(&c->related);
}

uint64_t controller_step(struct controller *c, uint64_t now_us)
{
    uint64_t due_us;

    follow_other_host(c, now_us);
    follow_goal(c, now_us);
    follow_maintenance(c, now_us);
    inspect(c, now_us);
    if (inspection_is_settled(&c->inspection)) {
        restart_lost_units(c, now_us);
    }
    watch_units(c, now_us);
    update_report(c, now_us);
    publish_state(c);
    check_invariants(c, now_us);
    if (c->phase == RUN_IDLE && c->request.run != c->report.run) {
        return now_us;
    }
    if (c->phase == RUN_PAUSING) {
        return now_us + PAUSE_US;
    }
    due_us = systemctl_is_idle(&c->systemctl) ? show_due_us(c)
                                              : now_us + SHOW_ENDING_US;
    return controller_has_deadline(c) && c->request.kill_at_us < due_us
               ? c->request.kill_at_us
               : due_us;
}
