/* Reads and writes of a managed database's WAL (SQLite codes). */
#ifndef VFS_GUEST_WAL_H
#define VFS_GUEST_WAL_H

#include "vfs/client/guest_db.h"

int guest_wal_read(struct guest_db *db, uint8_t *bytes, size_t len,
                   int64_t offset);
int guest_wal_write(struct guest_db *db, const uint8_t *bytes, size_t len,
                    int64_t offset);

/* Writes to the file itself, unless that would overwrite the node's frames. */
int guest_wal_store(struct guest_db *db, const void *bytes, size_t len,
                    int64_t offset);
/* Calls guest_wal_store for uncommitted frames, with their failpoints. */
int guest_wal_put_frames(struct guest_db *db, const uint8_t *bytes, size_t len,
                         int64_t offset);

/* A sync failed with `rc`: what SQLite may be told. */
int guest_wal_sync_failed(struct guest_db *db, int rc);

#endif
