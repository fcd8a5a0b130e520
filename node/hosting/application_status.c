/* An *application* is a set of units that `marmot connect` has set up, and its
 * *companion* is the process that watches them on one host. The companions'
 * reports are stored with the roles (roles.h).
 *
 * The listing has the applications that report here, those that only report on
 * other hosts, and the *silent* ones, which have a description on this host but
 * no report. The conditions come from each host's own findings, and from
 * comparing the hosts: an application may be outdated on a standby, connected
 * with other flags, connected on one host only, or served nowhere. */
#include "node/hosting/application_status.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "base/probe.h"
#include "hosting/companion/history.h"
#include "node/core/catalog.h"
#include "node/core/members.h"
#include "node/hosting/applications.h"
#include "node/hosting/local_databases.h"
#include "node/hosting/roles.h"
#include "pane/application.h"
#include "pane/conditions.h"
#include "replication/lease/lease.h"
#include "wire/maintenance.h"

#define OUTAGE_US 30000000u

struct listing {
    void (*each)(void *arg, const struct pane_application *a);
    void *arg;
};

/* The companion of a server may be the silent one, so a job must not decide. */
static void list_silent(void *arg, const char *name)
{
    const struct listing *l = arg;

    l->each(l->arg, &(struct pane_application){.name = name,
                                               .rank = APPLICATION_SERVICE});
}

static enum application_rank rank_of(const struct application_report *a)
{
    return a->is_server ? APPLICATION_SERVER
           : a->is_job  ? APPLICATION_JOB
                        : APPLICATION_SERVICE;
}

static bool is_outdated(const struct node *n, const struct role *r,
                        const struct singleton_report *host)
{
    const struct singleton_report *holder = role_report_of(n, r, r->state.node);

    return holder != NULL && role_is_held(n, r) &&
           history_is_behind(&host->details.observed.history,
                             &holder->details.observed.history);
}

static struct pane_application_host describe_host(const struct node *n,
                                                  const struct role *r,
                                                  uint64_t id)
{
    static const struct singleton_report silence;
    const struct singleton_report *report = role_report_of(n, r, id);
    const struct singleton_details *d =
        report != NULL ? &report->details : &silence.details;
    const struct application_history *history = &d->observed.history;
    const struct groups_member *member = member_find(n, id);
    struct pane_application_host host = {
        .node = id,
        .state = d->application.state,
        .serves = application_serves_on(report),
        .is_optional = (member != NULL && member->replica) ||
                       (n->groups != NULL && groups_is_witness(n->groups, id)),
        .problem = d->problems[SINGLETON_PROBLEM_APPLICATION],
        .unfit = report != NULL ? report->unfit : "",
        .local_files = d->local_files,
        .is_observed = d->observed.present,
        .confirmed = d->observed.confirmed,
        .uses_database = d->observed.uses_database,
        .is_outdated = report != NULL && is_outdated(n, r, report),
        .needs_role = !d->application.needs_no_role,
        .version = history->versions[0],
        .worked_version = history->worked_version,
        .worked_s =
            d->observed.confirmed ? (uint64_t)time(NULL) : history->worked_s,
        .drill_token = d->observed.drill.token,
        .drill_failed = d->observed.drill.failed,
        .drill_log = d->observed.drill.log};

    member_label(n, id, host.label);
    return host;
}

static void describe_others(const struct node *n, const struct role *r,
                            struct pane_application *a)
{
    for (unsigned i = 0; i < n->n_members; i++) {
        if (n->members[i].id != n->env.node_id) {
            a->others[a->n_others++] = describe_host(n, r, n->members[i].id);
        }
    }
}

/* A service that version 1.0.0 has connected has no companion, but it has a
 * database outside -unconnected-dir. */
static bool awaits_connect(struct node *n)
{
    for_each_active (db, n) {
        if (!options_is_unconnected(n->options, db->path)) {
            return false;
        }
    }
    return n->options->unconnected_dir[0] != '\0';
}

static void describe_local_commit(const struct node *n,
                                  struct pane_application *a)
{
    uint64_t at_ms;
    const char *path = local_databases_last(&at_ms);

    if (path != NULL && !applications_have_local(n, path)) {
        a->local_path = path;
        a->local_age_ms = clock_ms() - at_ms;
    }
}

void application_list(struct node *n,
                      void (*each)(void *arg, const struct pane_application *a),
                      void *arg)
{
    for_each_role (r, n) {
        const struct application_report *report = role_application(n, r);
        struct pane_application a = {.database = r->name};

        if (report != NULL) {
            a.name = report->name[0] != '\0' ? report->name : r->name;
            a.takes_requests = report->takes_requests;
            a.rank = rank_of(report);
            a.here = describe_host(n, r, n->env.node_id);
            a.here.state = report->state;
            describe_local_commit(n, &a);
            describe_others(n, r, &a);
            each(arg, &a);
        } else if ((report = role_any_companion(n, r)) != NULL) {
            a.name = report->name;
            a.rank = rank_of(report);
            a.is_elsewhere = true;
            a.awaits_connect = awaits_connect(n);
            a.units = report->units;
            describe_others(n, r, &a);
            each(arg, &a);
        }
    }
    applications_each_silent(n, list_silent, &(struct listing){each, arg});
}

/* ---- conditions ---------------------------------------------------------- */

static void add_silent(void *found, const char *name)
{
    conditions_add(found, CONDITION_APPLICATION_UNWATCHED,
                   "the companion of %1$s does not report to this node. See "
                   "systemctl status " COMPANION_PREFIX "%1$s",
                   name);
}

static const char *name_of(const struct node *n, const struct role *r)
{
    const struct application_report *report = role_any_companion(n, r);

    return report != NULL ? report->name : r->name;
}

static void check_host(const struct node *n, const struct role *r, uint64_t id,
                       struct conditions *found)
{
    const struct singleton_report *host = role_report_of(n, r, id);
    const char *problem =
        host != NULL ? host->details.problems[SINGLETON_PROBLEM_APPLICATION]
                     : "";
    char label[NODE_LABEL_BYTES];

    if (problem[0] != '\0') {
        enum application_state state = host->details.application.state;

        conditions_add(found,
                       state == APPLICATION_STARTING
                           ? CONDITION_APPLICATION_STARTING
                       : state == APPLICATION_FAILED && id == n->env.node_id
                           ? CONDITION_APPLICATION_DOWN
                           : CONDITION_APPLICATION_FAULT,
                       "application %s on %s: %s", name_of(n, r),
                       member_label(n, id, label), problem);
    }
    if (host != NULL && host->details.observed.history.has_failed &&
        host->serving == 0) {
        conditions_add(found, CONDITION_APPLICATION_START_FAILED,
                       "application %s did not work at its last start on %s",
                       name_of(n, r), member_label(n, id, label));
    }
    if (host != NULL && is_outdated(n, r, host)) {
        conditions_add(found, CONDITION_APPLICATION_OUTDATED,
                       "%s of application %s has changed on the active host, "
                       "but not on %s",
                       host->details.observed.has_images
                           ? "an image"
                           : "a unit or a program",
                       name_of(n, r), member_label(n, id, label));
    }
}

static bool differs_in_check(const struct singleton_report *host,
                             const struct singleton_report *own)
{
    return own != NULL && own->details.observed.present &&
           host->details.observed.present &&
           (own->details.application.is_server !=
                host->details.application.is_server ||
            (own->details.observed.check != 0 &&
             host->details.observed.check != 0 &&
             own->details.observed.check != host->details.observed.check));
}

/* With other flags, marmot connect can also have chosen another role or name.
 */
static bool differs_on(const struct node *n, const struct role *r,
                       const struct application_report *here, uint64_t id)
{
    for_each_role (other, n) {
        const struct singleton_report *host = role_report_of(n, other, id);
        const struct application_report *there =
            host != NULL ? &host->details.application : NULL;

        if (there != NULL && there->placement != 0 &&
            (other == r ? there->placement != here->placement ||
                              differs_in_check(
                                  host, role_report_of(n, r, n->env.node_id))
                        : strcmp(there->name, here->name) == 0 ||
                              there->units == here->units)) {
            return true;
        }
    }
    return false;
}

/* A read-only replica may have other units, which only read. */
static void compare_hosts(const struct node *n, const struct role *r,
                          const struct application_report *here,
                          struct conditions *found)
{
    char label[NODE_LABEL_BYTES];

    for (unsigned i = 0; i < n->n_members; i++) {
        uint64_t id = n->members[i].id;

        if (id != n->env.node_id && differs_on(n, r, here, id) &&
            !member_is_read_only(n, id) &&
            !member_is_read_only(n, n->env.node_id)) {
            conditions_add(
                found, CONDITION_APPLICATION_DIFFERS,
                "application %s is connected differently on %s, so a unit may "
                "run twice, or a check may fail after a takeover",
                here->name, member_label(n, id, label));
        }
    }
}

/* A singleton has the condition singleton-no-standby instead, and a member that
 * is down has voter-down. Read-only replicas need not have the application, and
 * may have others. */
static void count_hosts(const struct node *n, const struct role *r,
                        struct conditions *found)
{
    const struct application_report *any = role_any_companion(n, r);
    unsigned count = 0, writable = 0;
    uint64_t only = 0;
    char label[NODE_LABEL_BYTES];

    for (unsigned i = 0; i < n->n_members; i++) {
        uint64_t id = n->members[i].id;

        writable += !member_is_read_only(n, id);
        if (role_report_of(n, r, id) != NULL || !member_reached(n, id)) {
            only = id;
            count++;
        }
    }
    if (any != NULL && any->needs_no_role && count == 1 && writable > 1 &&
        !member_is_read_only(n, only)) {
        conditions_add(found, CONDITION_APPLICATION_ONE_HOST,
                       "application %s is connected only on %s", any->name,
                       member_label(n, only, label));
    }
}

static void add_outage(void *found, const char *name, bool is_up)
{
    if (!is_up) {
        conditions_add(found, CONDITION_APPLICATION_OUTAGE,
                       "no host has served application %s for 30 s", name);
    }
}

static void add_stopped(const struct node *n, const struct role *r,
                        struct conditions *found)
{
    conditions_add(found, CONDITION_APPLICATION_STOPPED,
                   "application %1$s is stopped for maintenance. To start it "
                   "again, run marmot resume %1$s%2$s%3$s",
                   name_of(n, r),
                   role_any_companion(n, r) != NULL
                       ? ""
                       : ". If no host has it any more, run marmot retire ",
                   role_any_companion(n, r) != NULL ? "" : r->name);
}

static void check_version(const char *name, struct conditions *found)
{
    char path[PATH_MAX];

    snprintf(path, sizeof path,
             "/run/" COMPANION_PREFIX "%s/" COMPANION_OUTDATED, name);
    if (probe_path(path) == 0) {
        conditions_add(
            found, CONDITION_COMPANION_OUTDATED,
            "the companion of %1$s on this host still runs the version from "
            "before the upgrade. Run systemctl restart " COMPANION_PREFIX
            "%1$s, which briefly interrupts the application if it is active "
            "here",
            name);
    }
}

struct local_search {
    const struct node *node;
    struct conditions *found;
};

static bool add_local(void *arg, const char *path)
{
    const struct local_search *s = arg;

    if (applications_have_local(s->node, path)) {
        return false;
    }
    conditions_add(s->found, CONDITION_LOCAL_DATABASE,
                   "the application keeps writing %s, which is not replicated",
                   path);
    return true;
}

void application_conditions(struct node *n, struct conditions *found)
{
    local_databases_each(clock_ms(), add_local,
                         &(struct local_search){n, found});
    for_each_role (r, n) {
        const struct application_report *here = role_application(n, r);

        if (maintenance_is_on(&r->state)) {
            add_stopped(n, r, found);
        } else if (here != NULL && here->state == APPLICATION_WAITING &&
                   !singleton_is_used(&r->state)) {
            conditions_add(found, CONDITION_APPLICATION_STARTING,
                           "application %s has not started on any host yet. If "
                           "this lasts, read the log of its companion",
                           name_of(n, r));
        }
        if (here != NULL && here->placement != 0) {
            compare_hosts(n, r, here, found);
            check_version(here->name, found);
        }
        for (unsigned i = 0; i < n->n_members; i++) {
            check_host(n, r, n->members[i].id, found);
        }
        count_hosts(n, r, found);
    }
    /* A node that does not serve its databases receives no reports. */
    if (conditions_failing(found) != CONDITIONS) {
        return;
    }
    applications_each_silent(n, add_silent, found);
    if (n->applications_up_us != 0 &&
        lease_clock_us(&n->env) - n->applications_up_us >= OUTAGE_US) {
        applications_each_known(n, add_outage, found);
    }
}
