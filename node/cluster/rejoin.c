#include "node/cluster/rejoin.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/err.h"
#include "base/log.h"
#include "base/new_file.h"
#include "base/probe.h"
#include "consensus/refusal.h"
#include "consensus/store/store_paths.h"
#include "node/cluster/roster.h"
#include "node/core/group_state.h"
#include "replication/fsm/registry.h"

#define PATH_BYTES (PATH_MAX + 96)

/* The name has the ids of the cluster and the Raft directory, so a record is
 * void after a reset, `marmot recover` or -cleanup. */
static void record_path(const struct options *o, struct uuid cluster,
                        struct uuid store, char out[PATH_BYTES])
{
    char cluster_id[UUID_TEXT_BYTES], store_id[UUID_TEXT_BYTES];

    uuid_text(&cluster, cluster_id);
    uuid_text(&store, store_id);
    snprintf(out, PATH_BYTES, "%s/removed-%s-%s", o->raft_path, cluster_id,
             store_id);
}

static void restart(struct node *n)
{
    char path[PATH_BYTES];
    FILE *f;
    int rv;

    if (!n->options->rejoin || n->stopping) {
        return;
    }
    record_path(n->options, groups_cluster(n->groups), groups_store(n->groups),
                path);
    f = new_file_begin(path);
    rv = f == NULL ? -errno : new_file_end(f, path);
    if (rv != 0) {
        log_error("fatal", "cannot write %s: %s. Check the disk", path,
                  err_str(rv));
    } else {
        log_warn("rejoining",
                 "node=%" PRIu64
                 " why=\"the cluster has removed this node, so it restarts "
                 "and joins with a new id\"",
                 n->env.node_id);
    }
    node_note_ending(n, rv == 0 ? ENDING_AGAIN : ENDING_FAILURE);
    stop_begin(n);
}

void rejoin_check_registry(struct node *n)
{
    struct uuid store = groups_store(n->groups);

    if (registry_is_gone(&n->group[0].machine.registry, n->env.node_id,
                         &store)) {
        restart(n);
    }
}

/* After `marmot recover`, the refusal is the same, but the cluster id is not.
 * This node may then have commits that the other one lacks. */
void rejoin_check_peer(struct node *n, const struct meet *who)
{
    struct uuid cluster = groups_cluster(n->groups);

    for (unsigned i = 0; i < n->n_members; i++) {
        if (uuid_equal(&who->cluster, &cluster) &&
            strcmp(n->members[i].address, who->address) == 0 &&
            groups_refused_as_removed(n->groups, n->members[i].id)) {
            restart(n);
        }
    }
}

bool rejoin_is_due(const struct options *o, const struct roster *r)
{
    char path[PATH_BYTES];

    record_path(o, r->cluster, r->store, path);
    return o->rejoin && probe_path(path) == 0;
}

/* The roster is written last, so a crash repeats all steps. Its `joining` keeps
 * the node from creating a cluster. */
int rejoin_reset(const struct options *o, struct roster *r, char *why,
                 size_t size)
{
    char record[PATH_BYTES];
    int rv;

    record_path(o, r->cluster, r->store, record);
    *r = (struct roster){.joining = true};
    roster_remove_promise(o->raft_path);
    rv =
        uuid_random(&r->store) == 0 ? store_paths_delete(o->raft_path) : ERR_IO;
    rv = rv != 0 ? rv : roster_write(o->raft_path, r);
    if (rv != 0) {
        snprintf(why, size,
                 "cannot reset -raft-path %s: %s. Check the disk and the "
                 "permissions",
                 o->raft_path, err_str(rv));
        return rv;
    }
    (void)unlink(record);
    return 0;
}
