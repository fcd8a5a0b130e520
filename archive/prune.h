/* Deletes files of one history. The chain must not be loaded yet. The functions
 * block, and leave the cause of an error in the storage's `why`. */
#ifndef ARCHIVE_PRUNE_H
#define ARCHIVE_PRUNE_H

#include "archive/chain.h"

/* Finds the newest full file that is older than `before_ms`, and deletes the
 * files that end before it. Adds their number to *deleted. */
int prune_expired(struct ltx_chain *c, int64_t before_ms, uint64_t *deleted);
/* Does the same, but also counts full files of `writer` beyond the known end.
 */
int prune_replaced(struct ltx_chain *c, uint32_t writer, int64_t before_ms,
                   uint64_t *deleted);
int prune_all(const struct ltx_chain *c, uint64_t *deleted);

/* Deletes the files beyond the chain's known end that are not from `writer`,
 * and not later than `before_ms`. An earlier cluster has uploaded them, and was
 * lost before it recorded them. */
int prune_strays(struct ltx_chain *c, uint32_t writer, int64_t before_ms,
                 uint64_t *deleted);

#endif
