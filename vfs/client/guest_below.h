/* Another VFS between Marmot's and SQLite's own.
 *
 * Marmot replicates pages as SQLite hands them over, and nodes write them to
 * their files directly. A VFS below that encrypts, compresses or checksums them
 * would be bypassed. Such a VFS can get its key at any time, so each write
 * transaction begins with a trial: a page is written through it, and is caught
 * before it reaches the file. Only a page that arrives unchanged passes. */
#ifndef VFS_CLIENT_GUEST_BELOW_H
#define VFS_CLIENT_GUEST_BELOW_H

#include <stdint.h>

#include "vfs/client/guest_sqlite.h"

struct guest_db;

/* Prepares the trials on a main database that SQLite's own VFS has just opened
 * for the one in between. Without this, they fail. */
void guest_below_watch(sqlite3_file *file);

/* Returns true if `db` may be written, and otherwise reports the refusal.
 * `header` is that of a new database, or NULL to read it from the file. */
bool guest_below_accepts(struct guest_db *db, const uint8_t *header);

#endif
