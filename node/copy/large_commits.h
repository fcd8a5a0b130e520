/* Checkpoints under a stream of *large* commits, which add hundreds of frames
 * each. Three rules apply:
 *
 * 1. Each commit is synced while its writer prepares the next one, so the
 *    checkpoint has little left to sync.
 * 2. The WAL grows up to four times as long. Such commits change the same index
 *    pages again and again, and a checkpoint writes each page once.
 * 3. A checkpoint has a single pass. The loop cannot append a large commit
 *    beside a pass anyway, and a second pass would repeat most pages. */
#ifndef NODE_COPY_LARGE_COMMITS_H
#define NODE_COPY_LARGE_COMMITS_H

#include "node/node.h"

/* Call this with the WAL's length, before db->wal.frames gets that value. */
void large_commits_step(struct node *n, struct database *db, uint32_t frames);
/* Returns true if the WAL last grew by a large commit of a stream. */
bool large_commits_go_on(const struct database *db);

#endif
