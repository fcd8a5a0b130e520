/* A condition is something that is wrong with the node or its cluster, with a
 * message for the operator. The set is collected from the current state for
 * each request. This file checks the flags against the cluster's members,
 * refusals by peers, the number and the lag of copies, the receivers of change
 * events, and hard links. The other modules add their own conditions.
 *
 * A removed node skips all of these checks, because its view of the cluster is
 * out of date. A node that is starting or stopping checks only its flags among
 * them. Otherwise, a condition that fails the health check decides the returned
 * status. */
#include "node/admin/node_conditions.h"

#include <inttypes.h>
#include <sys/param.h>

#include "base/log.h"
#include "base/match.h"
#include "consensus/view.h"
#include "node/admin/member_conditions.h"
#include "node/admin/node_health.h"
#include "node/admin/overview.h"
#include "node/archive/archiver.h"
#include "node/catalog/descriptors.h"
#include "node/changes/changes.h"
#include "node/cluster/in_step.h"
#include "node/cluster/roster.h"
#include "node/copy/control/file_watch.h"
#include "node/copy/redundancy.h"
#include "node/copy/replaced.h"
#include "node/copy/wal_limit.h"
#include "node/core/catalog.h"
#include "node/core/members.h"
#include "node/directory/folder.h"
#include "node/directory/unconnected.h"
#include "node/hosting/application_status.h"
#include "node/hosting/singleton_status.h"
#include "node/node.h"
#include "node/sessions/program.h"
#include "node/sessions/refused_programs.h"
#include "node/transfer/copies.h"
#include "pane/conditions.h"

/* A failover or a few retries delay events for less than this. */
#define PUBLISHER_STALLED_MS 15000u

/* ---- flags --------------------------------------------------------------- */

static const char *role_name(bool replica)
{
    return replica ? "replica" : "voter";
}

/* This node knows its cluster, and goes by that. */
static void check_bootstrap(const struct node *n, struct conditions *found)
{
    const struct options *o = n->options;

    for (unsigned i = 0; n->roster->n > 0 && i < o->n_members; i++) {
        uint64_t id = o->members[i].id;
        const struct groups_member *m = member_find(n, id);
        if (m != NULL && id != o->node_id &&
            m->replica != o->members[i].replica) {
            conditions_add(
                found, CONDITION_FLAG_IGNORED,
                "-bootstrap names node %" PRIu64
                " as a %s, but it is a %s. The flag applies only to the first "
                "start",
                id, role_name(o->members[i].replica), role_name(m->replica));
        }
        if (m == NULL) {
            conditions_add(
                found, CONDITION_FLAG_IGNORED,
                "-bootstrap names node %" PRIu64
                ", which is not a member of this cluster. The flag applies "
                "only to the first start. To add that node, start it with an "
                "empty -raft-path and -join %s",
                id, o->advertise);
        }
    }
}

/* The registry decides what a member is, from the first start on. */
static void check_role(const struct node *n, struct conditions *found)
{
    const struct options *o = n->options;

    if (o->role_given && o->replica != n->env.replica) {
        conditions_add(
            found, CONDITION_FLAG_IGNORED,
            "-role %s is for the first start: this node is a %s of its "
            "cluster. Remove the flag, or run marmot %s %" PRIu64,
            role_name(o->replica), role_name(n->env.replica),
            o->replica ? "demote" : "promote", o->node_id);
    }
}

static bool is_loopback(const char *address)
{
    return starts_with(address, "127.") || starts_with(address, "localhost:") ||
           starts_with(address, "[::1]:");
}

static void check_address(const struct node *n, struct conditions *found)
{
    if (!is_loopback(n->options->advertise)) {
        return;
    }
    for (unsigned i = 0; i < n->n_members; i++) {
        if (!is_loopback(n->members[i].address)) {
            conditions_add(
                found, CONDITION_LOOPBACK_ADDRESS,
                "this node advertises the loopback address %s, which other "
                "hosts cannot reach; node %" PRIu64 " is at %s",
                n->options->advertise, n->members[i].id, n->members[i].address);
            return;
        }
    }
}

static void check_flags(const struct node *n, struct conditions *found)
{
    check_bootstrap(n, found);
    check_role(n, found);
    check_address(n, found);
}

void node_conditions_log_flags(const struct node *n)
{
    struct conditions found = {0};
    char text[CONDITION_TEXT_BYTES];

    check_flags(n, &found);
    for (enum condition c = 0; c < CONDITIONS; c++) {
        for (unsigned i = 0; i < found.of[c].n_messages; i++) {
            conditions_message(&found, c, i, text, sizeof text);
            log_warn("flags", "why=\"%s\"", text);
        }
    }
    conditions_close(&found);
}

/* ---- the cluster --------------------------------------------------------- */

/* A member that refuses this node is running, and may have other data. */
static void check_refusals(const struct node *n, struct conditions *found)
{
    char label[NODE_LABEL_BYTES];
    struct peer_status peer;

    for (unsigned i = 0; i < n->n_members; i++) {
        groups_view_peer(n->groups, n->members[i].id, &peer);
        if (peer.refused[0] != '\0') {
            conditions_add(found, CONDITION_PEER_REFUSES,
                           "%s refuses this node: %s",
                           member_label(n, peer.id, label), peer.refused);
        }
        if (peer.too_old[0] != '\0') {
            /* A majority has written entries that the old version cannot read.
             */
            conditions_add(
                found, CONDITION_PEER_TOO_OLD,
                "%s runs version %s, which is too old for this node%s",
                member_label(n, peer.id, label), peer.too_old,
                groups_quorum_fresh(n->groups, 0)
                    ? ". Upgrade it now. The upgraded nodes have a majority, "
                      "so none of them may go back to an older version"
                    : "");
        }
    }
}

static void check_redundancy(struct node *n, struct conditions *found)
{
    const struct database *first;
    uint64_t on = 0;
    unsigned count = copies_on_one_node(n, &first, &on);
    char why[512], label[NODE_LABEL_BYTES];

    if (first != NULL) {
        conditions_add(found, CONDITION_ONE_COPY,
                       "database %s has one copy only, on %s", first->name,
                       member_label(n, on, label));
        conditions_add_more(found, CONDITION_ONE_COPY, count - 1);
    }
    count = redundancy_single_copies(n, why, sizeof why);
    if (count > 0 && n->env.voters > 1) {
        conditions_add(found, CONDITION_ONE_DISK, "%s", why);
        conditions_add_more(found, CONDITION_ONE_DISK, count - 1);
    }
}

/* Each of these conditions also degrades databases, and says more about why. */
static bool explains_copies(const struct conditions *found)
{
    return conditions_has(found, CONDITION_STARTING) ||
           conditions_has(found, CONDITION_VOTER_DOWN) ||
           conditions_has(found, CONDITION_REPLICA_DOWN) ||
           conditions_has(found, CONDITION_ONE_COPY) ||
           conditions_has(found, CONDITION_ONE_DISK) ||
           conditions_has(found, CONDITION_COPY_LAGGING);
}

static void check_copies(struct node *n, struct conditions *found)
{
    struct summary totals = {0};
    char label[NODE_LABEL_BYTES];
    unsigned degraded;

    overview_totals(n, &totals);
    for (unsigned i = 0; i < totals.n_lags; i++) {
        const struct member_lag *lag = &totals.lags[i];

        if (lag->ms >= COPY_LAG_MS_MAX && lag->node != n->env.node_id &&
            member_reached(n, lag->node) && !copies_link_is_new(n, lag->node)) {
            conditions_add(found, CONDITION_COPY_LAGGING,
                           "%s has a lagging copy",
                           member_label(n, lag->node, label));
        }
    }
    degraded = totals.by_grade[GRADE_DEGRADED];
    degraded -= MIN(degraded, found->of[CONDITION_WRITERS_BLOCKED].count);
    if (degraded > 0 && !explains_copies(found)) {
        conditions_add(found, CONDITION_COPY_MISSING,
                       "%u database%s a missing or lagging copy", degraded,
                       degraded == 1 ? " has" : "s have");
    }
}

static void check_receiver(void *found, const struct pane_sink *sink)
{
    if (sink->behind_ms < PUBLISHER_STALLED_MS) {
        return;
    }
    if (sink->lacks_only_drop) {
        conditions_add(
            found, CONDITION_DROP_UNACKNOWLEDGED,
            "receiver %s has not acknowledged the drop of database %s",
            sink->url, sink->db);
    } else {
        conditions_add(
            found, CONDITION_PUBLISHER_STALLED,
            "receiver %s lacks events of database %s%s%s", sink->url, sink->db,
            sink->why[0] != '\0' ? ". The last error was: " : "", sink->why);
    }
}

/* ---- this host ----------------------------------------------------------- */

static void check_links(const struct node *n, struct conditions *found)
{
    for_each_active (db, n) {
        if (db->seen.names > 1) {
            conditions_add(found, CONDITION_HARD_LINK,
                           "%s has a hard link, and writes through that link "
                           "do not reach database %s",
                           db->path, db->name);
        }
    }
}

enum pane_health node_conditions(struct node *n, struct conditions *found)
{
    enum pane_health status = watch_conditions(n, found);
    enum condition failing;
    char why[TEXT_MAX];

    replaced_conditions(n, found);
    /* A removed node's view of the cluster is out of date. */
    if (status == PANE_REMOVED) {
        return status;
    }
    check_flags(n, found);
    if (n->groups == NULL || n->stopping) {
        return status;
    }
    member_conditions(n, found);
    if (unconnected_has_file(n, why, sizeof why)) {
        conditions_add(found, CONDITION_NOT_CONNECTED, "%s", why);
    }
    check_refusals(n, found);
    if (n->n_members > 1) {
        check_redundancy(n, found);
        check_copies(n, found);
    }
    check_links(n, found);
    n->watch->pane_source.sinks(n, "", 0, check_receiver, found);
    program_conditions(n, found);
    refused_programs_conditions(found);
    singleton_conditions(n, found);
    application_conditions(n, found);
    changes_conditions(n, found);
    archiver_conditions(n, found);
    descriptors_conditions(n, found);
    folder_conditions(n, found);
    file_watch_conditions(n, found);
    in_step_conditions(n, found);
    wal_limit_conditions(n, found);
    failing = conditions_failing(found);
    return failing == CONDITIONS ? status : condition_info(failing)->status;
}
