/* -peers: a node without a cluster finds other nodes, and creates or joins a
 * cluster with them. */
#ifndef NODE_CLUSTER_DISCOVERY_H
#define NODE_CLUSTER_DISCOVERY_H

#include "node/cluster/roster.h"
#include "node/options/options.h"

/* Blocks until this node belongs to a cluster. On entry, *r has the content of
 * the file `members`, or is empty. On success, *r and that file describe the
 * cluster. Returns < 0 with a message in `why` after a permanent failure. */
int discovery_run(const struct options *o, struct roster *r, char *why,
                  size_t size);

#endif
