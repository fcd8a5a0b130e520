/* Tells waiting programs why the write lock is delayed: by the cluster itself,
 * or by a writer on another node.
 *
 * SQLite fails a transaction that has read as soon as the write lock is
 * refused. While the slot file says that the cluster is the cause, the client
 * library keeps waiting instead (vfs/client/outage_wait.h).
 *
 * That wait blocks the reads of a process with a compiled-in SQLite. It ends
 * when the holder of the lease announces that one of its programs is writing.
 */
#ifndef NODE_CLUSTER_LOCK_DELAY_H
#define NODE_CLUSTER_LOCK_DELAY_H

#include "node/node.h"

/* Call at every step of the database. */
void lock_delay_step(struct node *n, struct database *db);

/* Handles EXTENSION_WRITING. */
void lock_delay_receive(struct node *n, uint64_t peer, const void *body,
                        size_t len);

#endif
