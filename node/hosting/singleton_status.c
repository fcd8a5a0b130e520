/* Status combines the role, which a shard stores, with the recent reports of
 * the hosts (roles.h). A role has at most one *problem*, which is the first of
 * these that applies: the program keeps crashing, its host cannot commit, it is
 * paused, it does not run, or it has no standby. Maintenance hides them all.
 *
 * The reports add conditions for single hosts: an unfit host, faults of the
 * mirror, and an active instance that -forward cannot reach. */
#include "node/hosting/singleton_status.h"

#include <string.h>

#include "base/err.h"
#include "node/core/catalog.h"
#include "node/core/members.h"
#include "node/hosting/applications.h"
#include "node/hosting/roles.h"
#include "pane/conditions.h"
#include "replication/lease/lease.h"
#include "wire/maintenance.h"

/* This is longer than any lease, so a holder that still has the role after
 * such a silence renews it through other nodes. */
#define SILENCE_US 10000000u

static const char *state_of(const struct node *n, const struct role *r)
{
    static const char *const names[] = {[SINGLETON_HELD] = "active",
                                        [SINGLETON_REQUESTED] = "requested",
                                        [SINGLETON_LEAVING] = "leaving"};

    if (maintenance_is_on(&r->state) &&
        (!role_is_held(n, r) || (r->state.phase == SINGLETON_HELD &&
                                 !singleton_is_paused(&r->state)))) {
        return "stopped";
    }
    if (!role_is_held(n, r)) {
        return r->state.phase == SINGLETON_VACANT ? "vacant" : "expired";
    }
    return singleton_is_paused(&r->state) ? "paused" : names[r->state.phase];
}

struct problem {
    const char *text; /* It is NULL if the role has no problem. */
    enum condition condition;
    const char *advice; /* It is NULL if the condition's remedy applies. */
};

static bool holder_is_unfit(const struct node *n, const struct role *r)
{
    const struct singleton_report *host = role_report_of(n, r, r->state.node);

    return host != NULL && host->unfit[0] != '\0';
}

static struct problem problem_of(const struct node *n, const struct role *r)
{
    bool held = role_is_held(n, r);

    if (maintenance_is_on(&r->state)) {
        return (struct problem){.text = NULL}; /* It has its own condition. */
    }
    if (crash_loop_text(&r->crashes) != NULL) {
        return (struct problem){"keeps crashing", CONDITION_SINGLETON_CRASHING,
                                crash_loop_text(&r->crashes)};
    }
    if (role_is_served(n, r) && holder_is_unfit(n, r)) {
        return (struct problem){
            "runs on a host that cannot commit", CONDITION_SINGLETON_DOWN,
            "Fix that host, or start marmot run -singleton on a fit one"};
    }
    if (held && singleton_is_paused(&r->state)) {
        return (struct problem){"is paused for a restore",
                                CONDITION_SINGLETON_DOWN,
                                "It starts again afterwards"};
    }
    /* This node cannot see the renewals of a holder in the majority. */
    if (!held && n->groups != NULL &&
        !groups_quorum_fresh(n->groups, r->shard)) {
        return (struct problem){"is not known to run", CONDITION_SINGLETON_DOWN,
                                "Run marmot status on a host in the majority"};
    }
    if (!held) {
        return (struct problem){"runs nowhere", CONDITION_SINGLETON_DOWN,
                                "Start its companion or marmot run -singleton "
                                "on a fit host, or use marmot retire "
                                "if the program is no longer needed"};
    }
    if (!role_is_served(n, r)) {
        return (struct problem){"runs nowhere", CONDITION_SINGLETON_DOWN,
                                "See the output of its companion or of marmot "
                                "run on the host that has the role"};
    }
    if (role_standbys(n, r) == 0 && n->n_members > 1) {
        return (struct problem){"has no standby",
                                CONDITION_SINGLETON_NO_STANDBY, NULL};
    }
    return (struct problem){.text = NULL};
}

static void describe(const struct node *n, const struct role *r,
                     struct pane_singleton *out)
{
    uint64_t self = n->env.node_id;
    const struct singleton_report *here = role_report_of(n, r, self);
    bool fails = false;

    out->name = r->name;
    out->state = state_of(n, r);
    out->generation = singleton_is_used(&r->state) ? r->state.generation : 0;
    out->node = r->state.phase == SINGLETON_VACANT ? 0 : r->state.node;
    out->standbys = role_standbys(n, r);
    out->commits_before_files = r->files.overtaken;
    out->problem = problem_of(n, r).text;
    out->standby_here = here != NULL && here->serving == 0;
    out->active_here = out->node == self &&
                       r->supervisor.generation == r->state.generation &&
                       lease_clock_us(&n->env) < r->supervisor.active_until_us;
    for (unsigned i = 0; i < n->n_members; i++) {
        uint64_t id = n->members[i].id;
        const struct singleton_report *host = role_report_of(n, r, id);

        if (host != NULL && !host->details.application.needs_no_role) {
            out->candidates[out->n_candidates++] = id;
        }
        if (host != NULL && host->unfit[0] != '\0') {
            out->unfit[out->n_unfit++] = (struct pane_unfit){id, host->unfit};
        }
        if (host != NULL && id == out->node) {
            out->starting = host->details.starting;
            fails = host->details.application.state == APPLICATION_FAILED;
        }
        if (host != NULL && host->details.local_files[0] != '\0') {
            out->local_files = host->details.local_files;
        }
    }
    out->running = role_is_served(n, r) && !holder_is_unfit(n, r) && !fails;
}

void singleton_describe(const struct database *db, struct pane_singleton *out)
{
    const struct node *n = db->env->data;
    const struct role *r = role_find(n, db->name);

    *out = (struct pane_singleton){
        .name = db->name, .path = db->path, .state = "vacant"};
    if (r != NULL) {
        describe(n, r, out);
    }
}

int singleton_find(struct node *n, const char *name, struct pane_singleton *out)
{
    const struct database *db = catalog_find(n, name);
    const struct role *r = role_find(n, name);

    if (db != NULL) {
        singleton_describe(db, out);
    } else if (r != NULL) {
        *out = (struct pane_singleton){.path = NULL};
        describe(n, r, out);
    } else {
        return ERR_NOT_FOUND;
    }
    return 0;
}

/* After a drop or a rename, the old name matters only to a running program. */
static bool is_listed(const struct node *n, const struct role *r)
{
    return singleton_is_used(&r->state) &&
           (r->state.version != 0 || role_is_served(n, r));
}

void singleton_list(struct node *n,
                    void (*each)(void *arg, const struct pane_singleton *role),
                    void *arg)
{
    for_each_role (r, n) {
        struct pane_singleton role = {.path = NULL};

        if (is_listed(n, r)) {
            describe(n, r, &role);
            each(arg, &role);
        }
    }
}

static unsigned most_directories(const struct node *n, const struct role *r)
{
    unsigned most = 0;

    for (unsigned i = 0; i < n->n_members; i++) {
        const struct singleton_report *host =
            role_report_of(n, r, n->members[i].id);

        if (host != NULL && host->details.directories > most) {
            most = host->details.directories;
        }
    }
    return most;
}

static bool forwards_to_holder(const struct node *n, const struct role *r)
{
    const struct singleton_report *here = role_report_of(n, r, n->env.node_id);

    return here != NULL && here->details.forward.port != 0 &&
           r->state.node != n->env.node_id && role_is_held(n, r) &&
           !singleton_is_paused(&r->state);
}

static bool holder_is_silent(const struct node *n, const struct role *r)
{
    uint64_t heard_us = r->changed_us;

    for (const struct role_host *h = r->hosts; h < r->hosts + NODES_MAX; h++) {
        if (h->node == r->state.node && h->until_us > heard_us) {
            heard_us = h->until_us;
        }
    }
    return lease_clock_us(&n->env) >= heard_us + SILENCE_US;
}

/* The supervisor reports a target that it cannot reach. If the holder's reports
 * do not arrive, the supervisor may have no target to try. */
static void check_route(const struct node *n, const struct role *r,
                        struct conditions *found)
{
    const char *problem = role_report_of(n, r, n->env.node_id)
                              ->details.problems[SINGLETON_PROBLEM_FORWARD];
    char label[NODE_LABEL_BYTES];

    if (problem[0] != '\0') {
        conditions_add(found, CONDITION_NO_ROUTE, "singleton %s on %s: %s",
                       r->name, member_label(n, n->env.node_id, label),
                       problem);
    } else if (role_forward_target(n, r).port == 0 && holder_is_silent(n, r)) {
        conditions_add(found, CONDITION_NO_ROUTE,
                       "cannot forward to singleton %s, because this node "
                       "receives no reports from its active host, %s. Check "
                       "the network between the two hosts",
                       r->name, member_label(n, r->state.node, label));
    }
}

static void add_host_problems(const struct node *n, const struct role *r,
                              uint64_t id, struct conditions *found)
{
    static const enum condition conditions[SINGLETON_PROBLEMS] = {
        [SINGLETON_PROBLEM_FORWARD] = CONDITION_SINGLETON_UNREACHABLE,
        [SINGLETON_PROBLEM_FILES_SKIPPED] = CONDITION_FILES_SKIPPED,
        [SINGLETON_PROBLEM_FILES_FAILED] = CONDITION_FILES_FAILED,
        [SINGLETON_PROBLEM_FILES_LAGGING] = CONDITION_FILES_LAGGING,
        [SINGLETON_PROBLEM_FILES_SAVED] = CONDITION_FILES_SAVED};
    const struct singleton_report *host = role_report_of(n, r, id);
    char label[NODE_LABEL_BYTES];

    if (host == NULL) {
        return;
    }
    member_label(n, id, label);
    /* A fault of the application has its own condition, and a read-only replica
     * is there for the units that run on all hosts. */
    if (host->unfit[0] != '\0' &&
        !(member_is_read_only(n, id) && application_serves_on(host)) &&
        strcmp(host->unfit,
               host->details.problems[SINGLETON_PROBLEM_APPLICATION]) != 0) {
        conditions_add(found, CONDITION_SINGLETON_HOST_UNFIT,
                       "%s is not fit to run singleton %s: %s", label, r->name,
                       host->unfit);
    }
    if (host->details.directories < most_directories(n, r)) {
        conditions_add(found, CONDITION_FILES_FAILED,
                       "singleton %s on %s mirrors fewer directories than "
                       "another host. Give every host the same -files",
                       r->name, label);
    }
    if (host->details.observed.present &&
        host->details.local_files[0] != '\0' &&
        host->details.problems[SINGLETON_PROBLEM_FILES_SKIPPED][0] == '\0') {
        conditions_add(found, CONDITION_LOCAL_FILES,
                       "application %s on %s: other hosts do not get %s",
                       host->details.application.name, label,
                       host->details.local_files);
    }
    for (unsigned i = 0; i < SINGLETON_PROBLEM_APPLICATION; i++) {
        bool is_no_route = i == SINGLETON_PROBLEM_FORWARD &&
                           id == n->env.node_id && forwards_to_holder(n, r);

        if (host->details.problems[i][0] != '\0' && !is_no_route) {
            conditions_add(found, conditions[i], "singleton %s on %s: %s",
                           r->name, label, host->details.problems[i]);
        }
    }
}

void singleton_conditions(struct node *n, struct conditions *found)
{
    for_each_role (r, n) {
        struct problem problem = problem_of(n, r);

        if (is_listed(n, r) && problem.text != NULL) {
            conditions_add(found, problem.condition, "singleton %s %s%s%s",
                           r->name, problem.text,
                           problem.advice != NULL ? ". " : "",
                           problem.advice != NULL ? problem.advice : "");
        }
        if (forwards_to_holder(n, r)) {
            check_route(n, r, found);
        }
        for (unsigned i = 0; i < n->n_members; i++) {
            add_host_problems(n, r, n->members[i].id, found);
        }
    }
}
