/* The tail of a database: the pages beyond its present end.
 *
 * SQLite can grow a database by a free page that it never writes. That page
 * then has whatever the tail held: a frame or file content from before the
 * database shrank, or zeros. The node replicates this content, so the content
 * must not change until the transaction is in the WAL. A checkpoint would
 * change it, because it skips the tail's frames and truncates the file.
 *
 * Reading the tail therefore freezes it. Checkpoints make no progress while it
 * is frozen, including one that is already running in another thread. */
#ifndef VFS_FILE_TAIL_H
#define VFS_FILE_TAIL_H

#include <stdint.h>

struct apply;

/* Freezes the tail, and reads what page `number` will contain if the database
 * grows over it. Call it while a session has the write lock. */
int tail_read(struct apply *a, uint32_t number, uint8_t *image);

/* Call it when that session has finished and no checkpoint is running. */
void tail_thaw(struct apply *a);

/* A checkpoint encloses each step that affects the tail in these two calls.
 * If the tail is frozen, tail_lock() returns false and takes no lock. */
bool tail_lock(struct apply *a);
void tail_unlock(struct apply *a);

#endif
