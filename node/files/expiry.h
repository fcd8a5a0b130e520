/* Deletes saved copies after -saved-keep, and the change events of databases
 * that no longer exist. It keeps a copy that may hold commits that the cluster
 * lacks (node/copy/replaced.h). The work runs on the thread pool. */
#ifndef NODE_FILES_EXPIRY_H
#define NODE_FILES_EXPIRY_H

struct node;

/* Call this every second. */
void file_expiry_tick(struct node *n);

#endif
