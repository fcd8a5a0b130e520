/* Tells waiting programs when the write lock is delayed by the cluster itself,
 * and not by another writer.
 *
 * SQLite fails a transaction that has read as soon as the write lock is
 * refused. While the slot file says that the cluster is the cause, the client
 * library keeps waiting instead (vfs/client/outage_wait.h). */
#ifndef NODE_CLUSTER_LOCK_DELAY_H
#define NODE_CLUSTER_LOCK_DELAY_H

#include "node/node.h"

/* Call at every step of the database. */
void lock_delay_step(struct node *n, struct database *db);

#endif
