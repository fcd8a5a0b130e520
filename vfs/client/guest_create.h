/* The first transaction of an empty managed database, which SQLite writes in
 * rollback mode (algorithm on top of the .c). Return SQLite codes. */
#ifndef VFS_GUEST_CREATE_H
#define VFS_GUEST_CREATE_H

#include "vfs/client/guest_db.h"

/* xLock(SHARED): may it be read as an empty database? SQLITE_BUSY: it is to get
 * content, or nobody can say. */
int guest_create_read(struct guest_db *db);

/* xLock(RESERVED): ask the node. */
int guest_create_lock(struct guest_db *db);

/* Returns false, and logs why, if a database that starts with `header` cannot
 * be replicated. */
bool guest_create_accepts(struct guest_db *db, const uint8_t *header);

/* SQLITE_FCNTL_SYNC, which SQLite sends when all pages have been written. */
int guest_create_commit(struct guest_db *db);

/* xUnlock to SHARED or less. */
void guest_create_unlock(struct guest_db *db);

/* Marks the file as unfinished. Call it before the first page is written. */
int guest_create_mark(struct guest_db *db);

/* Make the 16 bytes at offset 24 of page 1 look changed, once: SQLite compares
 * them before each transaction, then drops its cache and finds WAL mode. */
void guest_create_reread(struct guest_db *db, uint8_t *bytes, size_t len,
                         int64_t offset);

/* If `db` is an upload, asks the node to replicate it, and logs a failure. */
void guest_create_from_upload(struct guest_db *db);

#endif
