#include "node/cluster/founders.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/err.h"
#include "base/log.h"
#include "node/archive/archiver.h"
#include "node/cluster/roster.h"
#include "node/core/catalog.h"
#include "node/core/members.h"
#include "vfs/shared/managed.h"

/* A process starts its groups once. */
static struct {
    bool asks_archive;               /* The archive has not answered yet. */
    char cause[TEXT_MAX + PATH_MAX]; /* This is why the node waits. */
} state;

/* ---- looking for an earlier cluster -------------------------------------- */

static void log_cause(void)
{
    log_info("earlier_cluster",
             "why=\"%s. A new cluster needs all nodes of -bootstrap\"",
             state.cause);
}

/* A node marks a file only once its cluster has the database. */
static bool files_show_cluster(const struct node *n)
{
    for_each_database (db, n) {
        if (managed_is_marked(db->path)) {
            snprintf(state.cause, sizeof state.cause,
                     "%s belonged to an earlier cluster", db->path);
            return true;
        }
    }
    return false;
}

static void on_archive_read(struct node *n, int rv, const char *why)
{
    state.asks_archive = rv != 0 && rv != ERR_NOT_FOUND;
    if (n->groups_stopped || n->groups == NULL) {
        return;
    }
    if (state.asks_archive) {
        snprintf(state.cause, sizeof state.cause,
                 "cannot tell whether the archive has an earlier cluster: %s",
                 why);
    } else if (rv == ERR_NOT_FOUND) {
        groups_await_founders(n->groups, false);
    } else if (groups_awaited_founder(n->groups) != 0) {
        snprintf(state.cause, sizeof state.cause,
                 "the archive has an earlier cluster");
        log_cause();
    }
}

void founders_open(struct node *n)
{
    struct uuid cluster = groups_cluster(n->groups);

    if (n->roster->n > 0 || n->env.voters < 2 || !uuid_is_none(&cluster)) {
        return;
    }
    if (files_show_cluster(n)) {
        groups_await_founders(n->groups, true);
        log_cause();
    } else if (n->options->archive.url[0] != '\0') {
        groups_await_founders(n->groups, true);
        snprintf(
            state.cause, sizeof state.cause,
            "the archive, which may have an earlier cluster, has not answered");
        state.asks_archive = true;
        founders_tick(n);
    }
}

void founders_tick(struct node *n)
{
    if (state.asks_archive && !n->stopping &&
        groups_awaited_founder(n->groups) != 0) {
        archiver_find_cluster(n, on_archive_read);
    }
}

/* ---- reporting ----------------------------------------------------------- */

/* Returns true if the voters that still have their logs are no majority. */
static bool majority_is_lost(const struct node *n)
{
    uint64_t ids[NODES_MAX];
    unsigned all = groups_voters(n->groups, 0, ids), lost = 0;

    for (unsigned i = 0; i < all; i++) {
        lost += groups_conflict(n->groups, ids[i]) == CONFLICT_LOST_STORE;
    }
    return lost > 0 && all - lost <= all / 2;
}

bool founders_explain(const struct node *n, char *why, size_t size)
{
    uint64_t awaited = groups_awaited_founder(n->groups);
    char label[NODE_LABEL_BYTES];

    if (awaited != 0) {
        snprintf(
            why, size,
            "no quorum: %.2048s. This node has an empty Raft log, so it waits "
            "for all nodes of -bootstrap, and %s has not accepted it. If "
            "that node has the earlier cluster, run marmot recover there, "
            "and reset this node with -join. If it is lost, start it with "
            "an empty -raft-path",
            state.cause, member_label(n, awaited, label));
        return true;
    }
    if (majority_is_lost(n)) {
        snprintf(
            why, size,
            "no quorum: the other voters have started with empty Raft "
            "directories, and may have created a new cluster. To keep this "
            "node's data, back up any new databases there, stop all nodes, "
            "run marmot recover here, and reset the others");
        return true;
    }
    return false;
}

bool founders_are_split(const struct node *n, char *why, size_t size)
{
    char label[NODE_LABEL_BYTES];

    for (unsigned i = 0; i < n->n_members; i++) {
        uint64_t id = n->members[i].id;
        if (groups_conflict(n->groups, id) == CONFLICT_EARLIER_CLUSTER) {
            snprintf(why, size,
                     "%s belongs to an earlier cluster, and this cluster was "
                     "created without it. Back up both sides. To keep the "
                     "earlier data, stop all nodes, run marmot recover on that "
                     "node, and reset the others. To keep this cluster, run "
                     "marmot remove %" PRIu64 ", and reset that node",
                     member_label(n, id, label), id);
            return true;
        }
    }
    return false;
}
