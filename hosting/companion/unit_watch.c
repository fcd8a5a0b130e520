/* Derives the health of each unit from successive outputs of `systemctl show`:
 *
 *   UP         it runs, awaits an ordinary restart, or is a finished job
 *   STARTING   it is starting or stopping
 *   DOUBTFUL   an on-demand unit has failed, has a fault or cannot be loaded
 *   STOPPED    it has run, and someone has stopped or masked it
 *   DOWN       it has failed or exited, keeps crashing, or has a fault
 *
 * A *fault* is a problem that an inspection has found in a running unit. An
 * *invocation* is one start of a unit. systemd may restart a unit before a
 * query has seen its result. That invocation is then *missed*, and the journal
 * tells whether it crashed. A unit *keeps crashing* after three failures
 * without 20 s of stable running in between.
 *
 * The module also sorts the units for a start: by After=, and otherwise sockets
 * first, then services, then timers and paths. */
#include "hosting/companion/unit_watch.h"

#include <stdlib.h>
#include <string.h>

#include "hosting/systemd/properties.h"
#include "hosting/systemd/unit.h"

/* A unit keeps crashing if systemd has restarted it after this many failures,
 * and it has not been up for STABLE_US since the first. */
#define CRASHES_MIN 3u
#define STABLE_US 20000000u

static const char *const fault_phrases[] = {
    [UNIT_FAULT_UNHEALTHY] = "fails its container's own health check",
    [UNIT_FAULT_LACKS_MARMOT] =
        "runs without Marmot, so it cannot write. Make sure that nothing "
        "replaces its LD_PRELOAD, and repeat marmot connect",
    [UNIT_FAULT_LOST_TRACK] =
        "needs a restart, because its driver has lost track of a transaction "
        "that failed"};

static bool is(const char *value, const char *word)
{
    return strcmp(value, word) == 0;
}

bool unit_is_template(const char *name)
{
    return strrchr(name, '.')[-1] == '@';
}

bool unit_is_essential(const struct application_unit *unit)
{
    return unit->singleton && !unit->on_demand &&
           (unit_is(unit->name, ".service") || unit_is(unit->name, ".socket"));
}

void unit_watch_init(struct unit_watch *w, const struct application *a)
{
    w->application = a;
    for (unsigned i = 0; i < a->n_units; i++) {
        unit_watch_forget(w, i);
    }
}

void unit_watch_forget(struct unit_watch *w, unsigned index)
{
    bool on_demand = w->application->units[index].on_demand;

    w->units[index] = (struct watched_unit){
        .health = on_demand ? UNIT_UP : UNIT_STARTING, .phrase = "is starting"};
}

/* ---- reading ------------------------------------------------------------- */

static uint64_t number(const char *value)
{
    return strtoull(value, NULL, 10);
}

static bool is_inactive(const struct unit *p)
{
    return is(p->active, "inactive") || is(p->active, "failed");
}

static bool awaits_restart(const struct unit *p)
{
    return strstr(p->sub, "auto-restart") != NULL;
}

static bool is_alive(const struct unit *p)
{
    return number(p->job) != 0 || !is_inactive(p) || awaits_restart(p);
}

/* During a shutdown, the stop of a socket or path waits for all services,
 * including the companion. */
static bool is_dead(const struct unit *p)
{
    return (is_inactive(p) && !awaits_restart(p)) ||
           (number(p->job) != 0 && !unit_is(p->id, ".service"));
}

static bool is_up(const struct unit *p)
{
    return is(p->active, "active") || is(p->active, "reloading") ||
           is(p->active, "refreshing");
}

static void note_crash(struct watched_unit *u, uint64_t now_us)
{
    u->crashes++;
    u->unstable_us = now_us;
}

/* systemd shows a result only until the restart, by default for 100 ms. */
static void count_crashes(struct watched_unit *u, const struct unit *p,
                          uint64_t now_us)
{
    bool has_succeeded = awaits_restart(p) && is(p->result, "success");

    if (number(p->restarts) < u->restarts) {
        u->crashes = 0; /* A command has started the unit. */
    }
    if (p->invocation[0] != '\0' && !is(p->invocation, u->invocation)) {
        if (number(p->restarts) > u->restarts && u->starts > 0 &&
            !u->end_counted) {
            snprintf(u->missed, sizeof u->missed, "INVOCATION_ID=%s",
                     u->invocation);
        }
        snprintf(u->invocation, sizeof u->invocation, "%s", p->invocation);
        u->starts++;
        u->fault = UNIT_FAULT_NONE;
        u->end_counted = false;
    }
    if (awaits_restart(p) && !has_succeeded && !u->end_counted) {
        note_crash(u, now_us);
    }
    u->end_counted |= awaits_restart(p);
    u->restarts = number(p->restarts);
    if (!is_up(p) && !has_succeeded) {
        u->unstable_us = now_us;
    } else if (now_us - u->unstable_us >= STABLE_US) {
        u->crashes = 0;
    }
}

/* Returns true if a request has ended an inactive unit. Such a unit leaves the
 * active state before its main process exits, whatever the exit status is. */
static bool was_stopped(const struct unit *p)
{
    uint64_t left_us = number(p->active_exit), exit_us = number(p->main_exit);

    if (is(p->active, "failed")) {
        return number(p->main_start) <= left_us && left_us < exit_us &&
               !is(p->result, "watchdog") && !is(p->result, "oom-kill");
    }
    if (exit_us != 0) {
        return left_us < exit_us;
    }
    /* A socket never ends by itself. A service without a known main process
     * skips the state "deactivating" if it does. */
    return p->type[0] == '\0' || left_us != number(p->inactive_enter);
}

static void set_health(struct watched_unit *u, enum unit_health health,
                       const char *phrase)
{
    u->health = health;
    u->phrase = phrase;
}

static void judge(struct watched_unit *u, const struct unit *p, bool on_demand)
{
    bool failed = (is(p->active, "failed") && !is_alive(p)) ||
                  (awaits_restart(p) && !is(p->result, "success"));
    bool is_oneshot = is(p->type, "oneshot");
    enum unit_health down = on_demand ? UNIT_DOUBTFUL : UNIT_DOWN;

    if (u->missing && !is_alive(p)) {
        set_health(u,
                   !on_demand && u->masked && u->has_run ? UNIT_STOPPED : down,
                   "cannot be loaded");
    } else if (!is_alive(p) && u->has_run && !on_demand && !is_oneshot &&
               was_stopped(p)) {
        set_health(u, UNIT_STOPPED, "is not running");
    } else if (failed) {
        set_health(u, down, "has failed");
    } else if (is_up(p) && u->fault != UNIT_FAULT_NONE) {
        set_health(u, down, fault_phrases[u->fault]);
    } else if (on_demand) {
        set_health(u, UNIT_UP, "");
    } else if (u->crashes >= CRASHES_MIN) {
        set_health(u, UNIT_DOWN, "keeps crashing");
    } else if (is_alive(p) && !is_up(p) && !awaits_restart(p)) {
        set_health(
            u, UNIT_STARTING,
            is(p->active, "deactivating") ? "is stopping" : "is starting");
    } else {
        set_health(u, is_alive(p) || is_oneshot ? UNIT_UP : UNIT_DOWN,
                   "is not running");
    }
}

static void take_unit(struct watched_unit *u, const struct unit *p,
                      bool on_demand, uint64_t now_us)
{
    u->dead = is_dead(p);
    u->killed = is(p->result, "signal") || is(p->result, "timeout") ||
                is(p->result, "core-dump") || is(p->result, "watchdog") ||
                is(p->result, "oom-kill");
    u->missing = !is(p->load, "loaded");
    u->masked = is(p->load, "masked");
    u->has_run |= !is_inactive(p);
    u->is_job = is(p->type, "oneshot") && !is(p->remain_after_exit, "yes");
    if (u->fault == UNIT_FAULT_LOST_TRACK ? !is_alive(p) : !is_up(p)) {
        u->fault = UNIT_FAULT_NONE;
    }
    u->pid = (uint32_t)number(p->pid);
    u->cleanup_pid =
        is(p->sub, "stop-post") ? (pid_t)number(p->control_pid) : 0;
    if (p->cgroup[0] != '\0') {
        snprintf(u->cgroup, sizeof u->cgroup, "%s", p->cgroup);
    }
    u->persistent = is(p->persistent, "yes");
    u->delay_s =
        properties_seconds(p->accuracy) + properties_seconds(p->random_delay);
    count_crashes(u, p, now_us);
    judge(u, p, on_demand);
}

static void take_order(struct unit_watch *w, unsigned index, const char *after)
{
    const struct application *a = w->application;
    char name[UNIT_NAME_BYTES];

    memset(w->after[index], 0, sizeof w->after[index]);
    while (properties_next_word(&after, name, sizeof name)) {
        const struct application_unit *earlier = application_find_unit(a, name);

        if (earlier != NULL) {
            w->after[index][earlier - a->units] = true;
        }
    }
}

static void take_instance(struct unit_watch *w, const struct unit *p)
{
    for (unsigned i = 0; i < w->application->n_units; i++) {
        const char *name = w->application->units[i].name;

        if (unit_is_template(name) &&
            strncmp(name, p->id, strcspn(name, "@") + 1) == 0) {
            w->units[i].dead &= is_dead(p);
            w->units[i].has_run = true;
        }
    }
}

/* A unit may be named by an alias, so its position identifies it. */
bool unit_watch_read(struct unit_watch *w, char *text, uint64_t now_us)
{
    const struct application *a = w->application;
    struct unit p;

    for (unsigned i = 0; i < a->n_units; i++) {
        if (unit_is_template(a->units[i].name)) {
            w->units[i].dead = true;
        } else if (properties_parse(&text, &p)) {
            take_unit(&w->units[i], &p, a->units[i].on_demand, now_us);
            take_order(w, i, p.after);
        } else {
            return false;
        }
    }
    while (properties_parse(&text, &p)) {
        take_instance(w, &p);
    }
    return true;
}

void unit_watch_read_failures(struct unit_watch *w, const char *text,
                              uint64_t now_us)
{
    for (unsigned i = 0; i < w->application->n_units; i++) {
        struct watched_unit *u = &w->units[i];

        if (u->missed[0] != '\0' && strstr(text, u->missed) != NULL) {
            note_crash(u, now_us);
        }
        u->missed[0] = '\0';
    }
}

/* ---- the order of the starts --------------------------------------------- */

/* A socket refuses to start while its service runs, and a job may need the
 * services. Units in a cycle come last. */
enum turn { TURN_SOCKET, TURN_SERVICE, TURN_TRIGGER, TURN_BLOCKED, TURN_NONE };

static enum turn turn_of(const struct unit_watch *w, unsigned index,
                         const bool *placed)
{
    const char *name = w->application->units[index].name;

    for (unsigned k = 0; k < w->application->n_units; k++) {
        if (w->after[index][k] && !placed[k]) {
            return TURN_BLOCKED;
        }
    }
    return unit_is(name, ".socket")    ? TURN_SOCKET
           : unit_is(name, ".service") ? TURN_SERVICE
                                       : TURN_TRIGGER;
}

void unit_watch_order(const struct unit_watch *w, unsigned *order)
{
    bool placed[APPLICATION_UNITS_MAX] = {false};

    for (unsigned count = 0; count < w->application->n_units; count++) {
        enum turn best = TURN_NONE;

        for (unsigned i = 0; i < w->application->n_units; i++) {
            enum turn turn = placed[i] ? TURN_NONE : turn_of(w, i, placed);

            if (turn < best) {
                best = turn;
                order[count] = i;
            }
        }
        placed[order[count]] = true;
    }
}

/* ---- reporting ----------------------------------------------------------- */

bool unit_watch_all_dead(const struct unit_watch *w, bool singleton)
{
    for (unsigned i = 0; i < w->application->n_units; i++) {
        if (w->application->units[i].singleton == singleton &&
            !w->units[i].dead) {
            return false;
        }
    }
    return true;
}

bool unit_watch_all_up(const struct unit_watch *w, bool runs)
{
    for (unsigned i = 0; i < w->application->n_units; i++) {
        if ((runs || !w->application->units[i].singleton) &&
            w->units[i].health != UNIT_UP) {
            return false;
        }
    }
    return true;
}

bool unit_watch_any_killed(const struct unit_watch *w)
{
    for (unsigned i = 0; i < w->application->n_units; i++) {
        if (w->application->units[i].singleton && w->units[i].killed) {
            return true;
        }
    }
    return false;
}

/* Requests go to the units on all hosts if there are any. The result is the
 * first such service that runs permanently, or else any such unit. */
const struct watched_unit *unit_watch_main(const struct unit_watch *w)
{
    const struct application *a = w->application;
    bool singleton = application_count_singletons(a) == a->n_units;
    const struct watched_unit *other = NULL;

    for (unsigned i = 0; i < a->n_units; i++) {
        const struct application_unit *unit = &a->units[i];

        if (unit->singleton != singleton || unit->on_demand) {
            continue;
        }
        if (is(strrchr(unit->name, '.'), ".service")) {
            return &w->units[i];
        }
        other = other != NULL ? other : &w->units[i];
    }
    return other;
}

static bool is_job(const struct unit_watch *w)
{
    for (unsigned i = 0; i < w->application->n_units; i++) {
        const struct application_unit *unit = &w->application->units[i];

        if (unit_is(unit->name, ".socket") ||
            (unit_is(unit->name, ".service") && !unit->on_demand &&
             !w->units[i].is_job)) {
            return false;
        }
    }
    return true;
}

void unit_watch_report(const struct unit_watch *w, bool runs,
                       struct companion_report *r)
{
    const struct application *a = w->application;
    const struct watched_unit *main_unit = unit_watch_main(w);
    struct units_health *h = &r->health;

    *h = (struct units_health){.all = UNIT_UP, .is_job = is_job(w)};
    r->obstacle[0] = '\0';
    for (unsigned i = 0; i < a->n_units; i++) {
        const struct application_unit *unit = &a->units[i];
        const struct watched_unit *u = &w->units[i];

        if (unit->singleton && u->missing &&
            (!u->masked || unit_is_essential(unit))) {
            snprintf(r->obstacle, sizeof r->obstacle,
                     "systemd cannot load %s. Install or unmask it",
                     unit->name);
        }
        if (unit->singleton && !runs) {
            continue;
        }
        if (unit_is_essential(unit) && u->health > h->singletons) {
            h->singletons = u->health;
        }
        h->is_broken |= u->health > UNIT_STARTING &&
                        (u->fault == UNIT_FAULT_LACKS_MARMOT ||
                         (u->fault != UNIT_FAULT_NONE && u == main_unit));
        h->is_broken |= u->fault == UNIT_FAULT_LOST_TRACK && u == main_unit;
        if (u->health > h->all) {
            h->all = u->health;
            snprintf(h->why, sizeof h->why,
                     "%.100s %s. See systemctl status %.100s on that host",
                     unit->name, u->phrase, unit->name);
        }
    }
    if (main_unit != NULL) {
        h->main = main_unit->health;
        h->main_pid = main_unit->pid;
        h->main_starts = main_unit->starts;
    }
}
