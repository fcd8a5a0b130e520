/* Decides when a stop saves the page hashes of a database, and where
 * (vfs/file/hash_file.h). Without them, a start reads the whole database. */
#ifndef NODE_COPY_SAVED_HASHES_H
#define NODE_COPY_SAVED_HASHES_H

#include "node/node.h"
#include "vfs/file/checksum.h"

/* Returns true if the database is large enough, and its hashes are sound. */
bool saved_hashes_are_worthwhile(const struct database *db);
/* Returns 0 if `bytes` leave enough disk space for the Raft log, or -errno. */
int saved_hashes_check_space(const char *directory, uint64_t bytes);

/* A stop calls the first function for all databases, and then the second one
 * before it closes each file. All files thus wait for one tick of the clock. */
void saved_hashes_prepare(struct database *db);
void saved_hashes_write(const struct node *n, struct database *db);

/* Returns true if *out now has the hashes of `a`, which has just been opened.
 * Each saved file is used once. Call it in a job. */
bool saved_hashes_take(const struct node *n, const struct database *db,
                       struct apply *a, struct checksum *out);

#endif
