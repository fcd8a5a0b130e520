/* Promotion of a replica to a voter, and demotion of a voter. */
#ifndef NODE_CLUSTER_ROLE_H
#define NODE_CLUSTER_ROLE_H

#include "node/node.h"

/* Proposes the new role unless the registry has it already. On success,
 * *shards_left is the number of shards in which the node still has its old
 * role. Returns 0, or < 0 with a line in `why`. */
int role_change(struct node *n, uint64_t id, bool replica,
                unsigned *shards_left, char *why, size_t size);

#endif
