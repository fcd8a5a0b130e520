/* A holder is a node that has announced a complete copy of a database. Only a
 * holder gets a vote in the database's shard.
 *
 * The list has NODES_MAX places, as the cluster has, and a removed member stays
 * in it. If it is full and lacks a member, it therefore has a former member,
 * whose place the new holder takes with ENTRY_REPLACE_HOLDER. The proposer
 * names that holder, because only shard 0 has the registry.
 *
 * This node may have read less of shard 0 than of the database's shard, and so
 * not know a new member. But that member was in the shard's Raft configuration
 * before it could announce a copy, so a holder is former only if both lack it.
 * If its id joins again before the entry is applied, that node finds itself
 * unlisted, and announces its copy like any new member. */
#include "node/copy/holders.h"

#include "base/err.h"
#include "node/core/features.h"
#include "node/core/members.h"
#include "replication/database.h"
#include "replication/fsm/state_machine.h"

/* Returns the oldest holder that has left the cluster, or 0. */
static uint64_t former_holder(const struct node *n, const struct database *db)
{
    for (unsigned i = 0; i < db->m->n_holders; i++) {
        uint64_t id = db->m->holders[i];

        if (member_find(n, id) == NULL &&
            !groups_has_server(n->groups, db->group, id)) {
            return id;
        }
    }
    return 0;
}

int holders_propose(const struct node *n, const struct database *db)
{
    struct entry_holds e = {.db = db->m->uuid, .node = n->env.node_id};
    struct buf out;

    if (db->m->n_holders == NODES_MAX) {
        if (n->groups != NULL && features_have_base(n)) {
            e.former = former_holder(n, db);
        }
        if (e.former == 0) {
            return ERR_FULL;
        }
    }
    buf_init(&out, PACKET_BYTES_MAX);
    (void)entry_encode_holds(&e, &out);
    return propose_entry(db->env, db->group, &out);
}
