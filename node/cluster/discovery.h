/* -peers: a node without a cluster finds others, and founds or enters one. */
#ifndef NODE_CLUSTER_DISCOVERY_H
#define NODE_CLUSTER_DISCOVERY_H

#include "node/cluster/roster.h"
#include "node/options/options.h"

/* Blocks until this node belongs to a cluster, and *r, which is in the file
 * `members` then, says which. Before, *r is what that file says, or empty.
 * Returns < 0 with a line in `why` when it never will. */
int discovery_run(const struct options *o, struct roster *r, char *why,
                  size_t size);

#endif
