/* Keeps the page hashes of a files database across a crash, so that a singleton
 * does not wait until the node has read all its uploads (FORMATS.md,
 * NAME.crash-hashes). crash_hashes.c has the algorithm. */
#ifndef NODE_COPY_CRASH_HASHES_H
#define NODE_COPY_CRASH_HASHES_H

#include "base/buf.h"
#include "node/copy/known_positions.h"
#include "node/node.h"
#include "vfs/file/checksum.h"

/* Returns true if some hashes have never been saved since the file was scanned
 * or fetched. No job may have the file. */
bool crash_hashes_are_due(const struct database *db);

/* Fills the new buffer `update` with the hashes that the file lacks, if any.
 * A job must pass it to crash_hashes_write(), which closes it. */
void crash_hashes_collect(struct database *db, struct buf *update);
void crash_hashes_write(const struct node *n, const char *name,
                        struct buf *update);

/* Returns true if the empty *out now has the hashes of `a`, which has just been
 * opened. Call it in a job. */
bool crash_hashes_load(const struct node *n, const struct database *db,
                       struct apply *a, const struct recent_commits *recent,
                       struct checksum *out);

void crash_hashes_remove(const char *directory, const char *name);

#endif
