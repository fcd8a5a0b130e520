/* Lets only one single-node container run on an archive.
 *
 * A single node with -exec and -archive-restore holds the lease from its start
 * until after its last upload. The lease never expires, because a holder that
 * cannot reach the archive may still be accepting commits. */
#ifndef NODE_ARCHIVE_CONTAINER_LEASE_H
#define NODE_ARCHIVE_CONTAINER_LEASE_H

#include "node/options/options.h"

/* Blocks until this node holds the lease. Does nothing for other kinds of node.
 * Returns 0, or a logged error after which the node must not start. */
int container_lease_acquire(const struct options *o);

/* Gives up after some seconds, and then logs how to release the lease. */
void container_lease_release(void);

#endif
