/* Connects the messages of followers to the node's applier and page reader. */
#ifndef NODE_FOLLOW_PAGES_H
#define NODE_FOLLOW_PAGES_H

#include "follow/page_set.h"
#include "follow/queue.h"
#include "node/copy/batch.h"

struct image_source;

/* Fills r->count and r->pages from a snapshot that has r->state, and that was
 * opened for FOLLOWER_RANGE_PAGES pages from r->first on. After ERR_MISMATCH,
 * *corrupt is a page that does not match its hash. Any thread may call it. */
int follower_range_read(struct follower_range *r, struct image_source *snapshot,
                        uint32_t *corrupt);

/* Applies a COMMITS as batch_apply() does. */
int follower_commits_apply(const struct follower_message *commits,
                           struct apply *a, struct checksum *hashes,
                           uint32_t *corrupt);
/* Returns how many transactions a COMMITS has, without truncating fences. */
uint64_t follower_commits_count(const struct follower_message *commits);
/* Applies a COMMITS to the pages of `draft` that are not in `skipped`. */
int follower_commits_merge(const struct follower_message *commits,
                           const struct batch_target *draft,
                           const struct page_set *skipped);

#endif
