/* Makes an empty single-node container wait for the one that it replaces.
 *
 * The two share only the archive. A single node with -exec and -archive-restore
 * therefore renews @container.json there, and releases it after its last
 * upload. Commits never wait for the archive, so an outage can still produce
 * two histories (archive/lineage.h). A node stops when it reads that another
 * container has taken the lease. */
#ifndef NODE_ARCHIVE_CONTAINER_LEASE_H
#define NODE_ARCHIVE_CONTAINER_LEASE_H

#include "node/options/options.h"

/* Starts a thread that renews the lease. If the node has no Raft log yet, it
 * first blocks until the lease is free. Does nothing for other kinds of node.
 * Returns 0, or a logged error after which the node must not start. */
int container_lease_acquire(const struct options *o);

/* Gives up after a few seconds. The lease then expires instead. Returns 0, or
 * ERR_MISMATCH if another container has taken the lease. */
int container_lease_release(void);

#endif
