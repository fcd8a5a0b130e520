/* More groups. */
#ifndef NODE_CLUSTER_SHARDS_H
#define NODE_CLUSTER_SHARDS_H

#include "node/core/catalog_change.h"
#include "node/node.h"

/* What this node has to say to a group that it leads. */
void shards_drive(struct group_state *g);
/* Are there groups that have not heard the last of it? */
bool shards_active(const struct node *n);
/* How many databases have to go elsewhere. */
unsigned shards_to_move(const struct node *n);
/* Returns 0 when that has begun, or < 0 with a line in `why`. */
int shards_ask(struct node *n, uint64_t shards, struct catalog_request **out,
               char *why, size_t size);

#endif
