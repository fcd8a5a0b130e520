/* The descriptions say which applications this host should have, and the
 * reports say which are running. An application with a description and no
 * recent report is *silent*. An application is *up* if some host serves it, or
 * if it is stopped for maintenance. Once a second, the node notes the time if
 * all known applications are up, so that status can report a lasting outage. */
#include "node/hosting/applications.h"

#include <stdlib.h>
#include <string.h>

#include "base/listing.h"
#include "base/match.h"
#include "base/out_of_memory.h"
#include "hosting/companion/application.h"
#include "node/hosting/roles.h"
#include "replication/lease/lease.h"
#include "wire/maintenance.h"

static bool is_description(const char *name)
{
    return application_name_valid(name) && !ends_with(name, ".new");
}

static bool reports(const struct node *n, const char *name)
{
    for_each_role (r, n) {
        const struct application_report *a = role_application(n, r);

        if (a != NULL && strcmp(a->name, name) == 0) {
            return true;
        }
    }
    return false;
}

/* Writes and returns "" if the node has no configuration file. */
static const char *descriptions_of(const struct node *n, char path[PATH_MAX])
{
    path[0] = '\0';
    if (n->options->config[0] != '\0') {
        application_directory(n->options->config, path);
    }
    return path;
}

bool applications_have_local(const struct node *n, const char *path)
{
    char top[PATH_MAX], file[PATH_MAX + NAME_MAX + 1];
    struct application *a = must_alloc(sizeof *a);
    bool have = false;

    for_each_entry (e, descriptions_of(n, top), NULL) {
        snprintf(file, sizeof file, "%s/%s", top, e.name);
        if (!have && is_description(e.name) &&
            application_read(a, file, &(struct failure){0})) {
            have = application_declares_local(a, path);
            application_close(a);
        }
    }
    free(a);
    return have;
}

void applications_each_silent(const struct node *n,
                              void (*each)(void *arg, const char *name),
                              void *arg)
{
    char path[PATH_MAX];

    for_each_entry (e, descriptions_of(n, path), NULL) {
        if (is_description(e.name) && !reports(n, e.name)) {
            each(arg, e.name);
        }
    }
}

static void clear(void *flag, const char *name)
{
    (void)name;
    *(bool *)flag = false;
}

bool applications_all_standby(const struct node *n)
{
    bool all = false;

    for_each_role (r, n) {
        const struct application_report *a = role_application(n, r);

        if (a == NULL && role_report_of(n, r, n->env.node_id) == NULL) {
            continue;
        }
        if (!role_is_held(n, r) || r->state.node == n->env.node_id ||
            (a != NULL && a->state != APPLICATION_STANDBY &&
             a->state != APPLICATION_WAITING)) {
            return false;
        }
        all = true;
    }
    if (all) {
        applications_each_silent(n, clear, &all);
    }
    return all;
}

/* ---- outages ------------------------------------------------------------- */

/* A program without -check reports no state, so it serves while it runs. */
bool application_serves_on(const struct singleton_report *report)
{
    const struct application_report *a;

    if (report == NULL || (report->serving != 0 && report->unfit[0] != '\0')) {
        return false;
    }
    a = &report->details.application;
    if (a->state == APPLICATION_UNKNOWN) {
        return report->serving != 0;
    }
    return a->takes_requests && a->state != APPLICATION_STANDBY &&
           a->state != APPLICATION_WAITING;
}

static bool role_is_up(const struct node *n, const struct role *r)
{
    bool is_up = maintenance_is_on(&r->state);

    for (unsigned i = 0; !is_up && i < n->n_members; i++) {
        is_up = application_serves_on(role_report_of(n, r, n->members[i].id));
    }
    return is_up;
}

struct known_search {
    const struct node *node;
    void (*each)(void *arg, const char *name, bool is_up);
    void *arg;
};

/* If no companion reports, any role without a companion may be that of `name`.
 */
static void visit_silent(void *arg, const char *name)
{
    const struct known_search *s = arg;
    bool is_up = false;

    for_each_role (r, s->node) {
        const struct application_report *a = role_any_companion(s->node, r);

        if (a != NULL && strcmp(a->name, name) == 0) {
            return;
        }
        is_up = is_up || (a == NULL && role_is_up(s->node, r));
    }
    s->each(s->arg, name, is_up);
}

void applications_each_known(const struct node *n,
                             void (*each)(void *arg, const char *name,
                                          bool is_up),
                             void *arg)
{
    for_each_role (r, n) {
        const struct application_report *a = role_application(n, r);

        /* Hosts that are connected differently can have two roles. */
        if (a == NULL && (a = role_any_companion(n, r)) != NULL &&
            reports(n, a->name)) {
            continue;
        }
        if (a != NULL) {
            each(arg, a->name[0] != '\0' ? a->name : r->name, role_is_up(n, r));
        }
    }
    applications_each_silent(n, visit_silent,
                             &(struct known_search){n, each, arg});
}

static void require_up(void *all_up, const char *name, bool is_up)
{
    (void)name;
    *(bool *)all_up &= is_up;
}

void applications_tick(struct node *n)
{
    bool all_up = true;

    applications_each_known(n, require_up, &all_up);
    if (all_up || n->applications_up_us == 0) {
        n->applications_up_us = lease_clock_us(&n->env);
    }
}

/* ---- drills -------------------------------------------------------------- */

/* marmot drill repeats its request well within this time. */
#define DRILL_US 3000000u

void application_note_drill(const struct node *n, struct role *r,
                            uint64_t token)
{
    r->drill = (struct role_drill){token, lease_clock_us(&n->env) + DRILL_US};
}

uint64_t application_own_drill(const struct node *n, const struct role *r)
{
    return lease_clock_us(&n->env) < r->drill.until_us ? r->drill.token : 0;
}

uint64_t application_any_drill(const struct node *n, const struct role *r)
{
    uint64_t token = application_own_drill(n, r);

    for (unsigned i = 0; token == 0 && i < n->n_members; i++) {
        const struct singleton_report *host =
            role_report_of(n, r, n->members[i].id);

        token = host != NULL ? host->details.observed.drill_token : 0;
    }
    return token;
}
