/* Makes a database's files durable again after a failed sync.
 *
 * The kernel can mark pages as clean that it has failed to write, or discard
 * them. A second sync then succeeds and proves nothing. So every byte is read
 * and written again, in place, which leaves readers undisturbed. The disk then
 * has what was read, but that may be outdated: the caller must scan the
 * database, and compare its checksum with the log. */
#ifndef VFS_FILE_REWRITE_H
#define VFS_FILE_REWRITE_H

struct apply;

/* Returns true if a sync through `a` has failed. */
bool rewrite_is_needed(const struct apply *a);

/* Rewrites and syncs the -wal, the database and their directory. If the WAL has
 * lost frames, the database goes back to its last complete transaction. Nothing
 * else may write meanwhile. Blocks. Returns 0, -errno or ERR_*; after an error,
 * close `a` without a checkpoint. */
int rewrite_files(struct apply *a);

#endif
