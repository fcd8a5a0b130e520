/* Adds shards while the node runs (marmot shards). */
#ifndef NODE_NEW_GROUPS_H
#define NODE_NEW_GROUPS_H

#include "node/node.h"

/* Call this when shard 0 has decided on a new number of shards. */
void new_groups_decided(struct node *n, unsigned shards, bool exact);
/* Starts the new shards. Call this from the node's turn. */
void new_groups_begin(struct node *n);

#endif
