/* Only the registry changes here. The leader of each shard then adjusts its
 * Raft configuration (consensus/membership.c), and gives a vote only to a node
 * that has caught up. */
#include "node/cluster/role.h"

#include <stdio.h>

#include "base/err.h"
#include "node/cluster/membership.h"
#include "node/copy/redundancy.h"
#include "node/core/group_state.h"
#include "node/core/members.h"
#include "node/hosting/singleton_commands.h"
#include "replication/fsm/registry.h"

static bool votes_in(const struct node *n, unsigned shard, uint64_t id)
{
    uint64_t ids[NODES_MAX];
    unsigned voters = groups_voters(n->groups, shard, ids);

    for (unsigned i = 0; i < voters; i++) {
        if (ids[i] == id) {
            return true;
        }
    }
    return false;
}

static bool another_voter_has_data(const struct node *n, uint64_t id)
{
    for (unsigned i = 0; i < n->env.voters; i++) {
        if (n->voter_ids[i] != id &&
            !groups_is_witness(n->groups, n->voter_ids[i])) {
            return true;
        }
    }
    return false;
}

/* Each check returns 0, or < 0 with the reason in `why`. */
static int check_promotion(struct node *n, uint64_t id, char *why, size_t size)
{
    if (!member_reached(n, id)) {
        snprintf(why, size, "it is not connected. Start it first");
        return ERR_CLOSED;
    }
    return 0;
}

static int check_demotion(struct node *n, uint64_t id, char *why, size_t size)
{
    int rv;

    if (groups_is_witness(n->groups, id)) {
        snprintf(why, size,
                 "it is a witness, which does nothing but vote. Use marmot "
                 "remove instead");
        return ERR_READONLY;
    }
    if (!another_voter_has_data(n, id)) {
        snprintf(why, size,
                 "it is the last voter that hosts databases. Promote another "
                 "node first");
        return ERR_READONLY;
    }
    rv = membership_check_majority(n, id, why, size);
    if (rv != 0) {
        return rv;
    }
    if (redundancy_only_on(n, id, why, size)) {
        snprintf(why, size,
                 "no other node is known to have all its transactions. Wait "
                 "until another host has caught up");
        return ERR_BUSY; /* The reports of the others may be a second old. */
    }
    return singleton_evacuate(n, id, why, size);
}

static int propose_role(struct node *n, const struct registered *m,
                        bool replica, char *why, size_t size)
{
    struct member_info changed = m->info;
    int rv = groups_check_quorum(n->groups, 0, why, size);

    if (rv == 0) {
        rv = replica ? check_demotion(n, changed.id, why, size)
                     : check_promotion(n, changed.id, why, size);
    }
    if (rv != 0) {
        return rv;
    }
    changed.replica = replica;
    rv = membership_set(n, &changed);
    if (rv != 0) {
        snprintf(why, size, "%s. Try again when shard 0 has a leader",
                 err_str(rv));
    }
    return rv;
}

static int change(struct node *n, uint64_t id, bool replica,
                  unsigned *shards_left, char *why, size_t size)
{
    const struct registry *r = &n->group[0].machine.registry;
    const struct registered *m = registry_find(r, id);

    if (n->groups == NULL || n->stopping) {
        snprintf(why, size, "this node is stopping. Ask another node");
        return ERR_CLOSED;
    }
    if (!n->group[0].caught_up || r->n == 0) {
        snprintf(why, size,
                 "this node has not read the member list yet. Check that a "
                 "majority is running");
        return ERR_BUSY;
    }
    if (m == NULL || m->leaving) {
        snprintf(why, size, "it is not a member, or is being removed");
        return ERR_NOT_FOUND;
    }
    if (m->info.replica != replica) {
        *shards_left = n->options->shards;
        return propose_role(n, m, replica, why, size);
    }
    *shards_left = 0;
    for (unsigned shard = 0; shard < n->options->shards; shard++) {
        *shards_left += votes_in(n, shard, id) == replica;
    }
    return 0;
}

int role_change(struct node *n, uint64_t id, bool replica,
                unsigned *shards_left, char *why, size_t size)
{
    char label[NODE_LABEL_BYTES], reason[TEXT_MAX];
    int rv = change(n, id, replica, shards_left, reason, sizeof reason);

    if (rv != 0) {
        snprintf(why, size, "cannot %s %s: %s", replica ? "demote" : "promote",
                 member_label(n, id, label), reason);
    }
    return rv;
}
