/* If no local program uses a file, a stream of commits is applied in batches. A
 * page that many commits change is then read, written and synced only once. */
#ifndef NODE_COPY_APPLY_BATCHING_H
#define NODE_COPY_APPLY_BATCHING_H

#include "node/node.h"

/* Returns how much longer the pending transactions may wait for more, or 0 if
 * they must be appended now. */
uint64_t apply_batching_wait_us(const struct node *n, struct database *db);
/* Returns when the newest transaction arrived, or 0. */
uint64_t apply_batching_last_us(const struct database *db);

#endif
