/* A file that nobody uses here gets a stream of commits in batches: a page that
 * many of them change is then read, written and synced once. */
#ifndef NODE_COPY_APPLY_BATCHING_H
#define NODE_COPY_APPLY_BATCHING_H

#include "node/node.h"

/* For how long what is pending may yet wait for more; 0: it is appended now. */
uint64_t apply_batching_wait_us(const struct node *n, struct database *db);

#endif
