/* How far a node must apply a shard's log before it uses a lease.
 *
 * The leader's last index covers every acknowledged commit. But each renewal
 * names a new index, so a holder would never catch up while large entries are
 * always under way. The index therefore leaves out the last entries if they
 * cannot matter to the database. */
#ifndef NODE_CLUSTER_GRANT_INDEX_H
#define NODE_CLUSTER_GRANT_INDEX_H

#include "node/node.h"

/* Call this on the shard's leader. */
uint64_t grant_index(struct group_state *g, const struct uuid *db);

#endif
