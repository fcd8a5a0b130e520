#include "hosting/companion/unit_watch.h"

#include <stdlib.h>
#include <string.h>

#include "hosting/systemd/properties.h"

/* A unit keeps crashing if systemd has restarted it this often, and it has not
 * been up for STABLE_US since the first time. */
#define CRASHES_MIN 3u
#define STABLE_US 20000000u

static bool is(const char *value, const char *word)
{
    return strcmp(value, word) == 0;
}

bool unit_is_template(const char *name)
{
    return strrchr(name, '.')[-1] == '@';
}

void unit_watch_init(struct unit_watch *w, const struct application *a)
{
    w->application = a;
    unit_watch_begin(w, true);
    unit_watch_begin(w, false);
}

void unit_watch_begin(struct unit_watch *w, bool singleton)
{
    for (unsigned i = 0; i < w->application->n_units; i++) {
        const struct application_unit *unit = &w->application->units[i];

        if (unit->singleton == singleton) {
            w->units[i] = (struct watched_unit){
                .health = unit->on_demand ? UNIT_UP : UNIT_STARTING,
                .phrase = "is starting",
                .alive = true};
        }
    }
}

/* ---- reading ------------------------------------------------------------- */

static bool is_alive(const struct unit *p)
{
    return strtoul(p->job, NULL, 10) != 0 ||
           !(is(p->active, "inactive") || is(p->active, "failed"));
}

static bool is_up(const struct unit *p)
{
    return is(p->active, "active") || is(p->active, "reloading") ||
           is(p->active, "refreshing");
}

static void count_crashes(struct watched_unit *u, const struct unit *p,
                          uint64_t now_us)
{
    uint64_t restarts = strtoull(p->restarts, NULL, 10);
    bool waits_in_order =
        is(p->sub, "auto-restart") && is(p->result, "success");

    if (restarts < u->restarts) {
        u->crashes = 0; /* A command has started the unit. */
    } else if (u->unstable_us != 0) {
        u->crashes += (unsigned)(restarts - u->restarts);
    }
    if (u->unstable_us == 0 || restarts != u->restarts ||
        !(is_up(p) || waits_in_order)) {
        u->unstable_us = now_us;
    } else if (now_us - u->unstable_us >= STABLE_US) {
        u->crashes = 0;
    }
    u->restarts = restarts;
}

static void set_health(struct watched_unit *u, enum unit_health health,
                       const char *phrase)
{
    u->health = health;
    u->phrase = phrase;
}

static void judge(struct watched_unit *u, const struct unit *p, bool on_demand)
{
    bool awaits_restart = is(p->sub, "auto-restart");
    bool failed = (is(p->active, "failed") && !u->alive) ||
                  (awaits_restart && !is(p->result, "success"));

    if (failed) {
        set_health(u, on_demand ? UNIT_DOUBTFUL : UNIT_DOWN, "has failed");
    } else if (u->missing && !u->alive) {
        set_health(u, on_demand ? UNIT_DOUBTFUL : UNIT_DOWN,
                   "cannot be loaded");
    } else if (on_demand) {
        set_health(u, UNIT_UP, "");
    } else if (u->crashes >= CRASHES_MIN) {
        set_health(u, UNIT_DOWN, "keeps crashing");
    } else if (u->alive && !is_up(p) && !awaits_restart) {
        set_health(
            u, UNIT_STARTING,
            is(p->active, "deactivating") ? "is stopping" : "is starting");
    } else {
        set_health(u, u->alive || is(p->type, "oneshot") ? UNIT_UP : UNIT_DOWN,
                   "is not running");
    }
}

static void take_unit(struct watched_unit *u, const struct unit *p,
                      bool on_demand, uint64_t now_us)
{
    u->alive = is_alive(p);
    u->killed = is(p->result, "signal") || is(p->result, "timeout") ||
                is(p->result, "core-dump") || is(p->result, "watchdog") ||
                is(p->result, "oom-kill");
    u->missing = !is(p->load, "loaded");
    u->pid = (uint32_t)strtoul(p->pid, NULL, 10);
    snprintf(u->cgroup, sizeof u->cgroup, "%s", p->cgroup);
    if (p->invocation[0] != '\0' && !is(p->invocation, u->invocation)) {
        snprintf(u->invocation, sizeof u->invocation, "%s", p->invocation);
        u->starts++;
    }
    count_crashes(u, p, now_us);
    judge(u, p, on_demand);
}

static void take_instance(struct unit_watch *w, const struct unit *p)
{
    for (unsigned i = 0; i < w->application->n_units; i++) {
        const char *name = w->application->units[i].name;

        if (unit_is_template(name) &&
            strncmp(name, p->id, strcspn(name, "@") + 1) == 0) {
            w->units[i].alive |= is_alive(p);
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
            w->units[i].alive = false;
        } else if (properties_parse(&text, &p)) {
            take_unit(&w->units[i], &p, a->units[i].on_demand, now_us);
        } else {
            return false;
        }
    }
    while (properties_parse(&text, &p)) {
        take_instance(w, &p);
    }
    return true;
}

/* ---- reporting ----------------------------------------------------------- */

bool unit_watch_all_dead(const struct unit_watch *w, bool singleton)
{
    for (unsigned i = 0; i < w->application->n_units; i++) {
        if (w->application->units[i].singleton == singleton &&
            w->units[i].alive) {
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

/* Requests go to the units on all hosts if there are any. Returns the first
 * such service that runs permanently, or else any such unit, or NULL. */
static const struct watched_unit *find_main(const struct unit_watch *w)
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

void unit_watch_report(const struct unit_watch *w, bool runs,
                       struct companion_report *r)
{
    const struct application *a = w->application;
    const struct watched_unit *main_unit = find_main(w);
    struct units_health *h = &r->health;

    *h = (struct units_health){.all = UNIT_UP};
    r->obstacle[0] = '\0';
    for (unsigned i = 0; i < a->n_units; i++) {
        const struct application_unit *unit = &a->units[i];
        const struct watched_unit *u = &w->units[i];

        if (unit->singleton && u->missing) {
            snprintf(r->obstacle, sizeof r->obstacle,
                     "systemd cannot load %s. Install or unmask it",
                     unit->name);
        }
        if (unit->singleton && !runs) {
            continue;
        }
        if (unit->singleton && !unit->on_demand && u->health > h->singletons) {
            h->singletons = u->health;
        }
        if (u->health > h->all) {
            h->all = u->health;
            snprintf(h->why, sizeof h->why,
                     "%.150s %s. See systemctl status %.150s on that host",
                     unit->name, u->phrase, unit->name);
        }
    }
    if (main_unit != NULL) {
        h->main = main_unit->health;
        h->main_pid = main_unit->pid;
        h->main_starts = main_unit->starts;
    }
}
