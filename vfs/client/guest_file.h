/* File handles over the base VFS: sqlite3_io_methods for main databases, WALs
 * and the rollback journals of managed databases.
 *
 * A handle of an unmanaged database hands every call on unchanged; it has to
 * be ours all the same, because it may become managed while it is open. */
#ifndef VFS_GUEST_FILE_H
#define VFS_GUEST_FILE_H

#include "vfs/client/guest_db.h"
#include "vfs/client/guest_sqlite.h"

/* GUEST_SECOND_WAL is a handle that the program opens beside SQLite's own. It
 * cannot write to a managed database's WAL. */
enum guest_kind { GUEST_MAIN, GUEST_WAL, GUEST_SECOND_WAL, GUEST_JOURNAL };

/* The base VFS's file is on the heap, so that both VFSes have the same
 * szOsFile. Programs such as PROJ read that size from the default VFS before
 * and after the first sqlite3_open(), which makes ours the default. */
struct guest_file {
    sqlite3_file base; /* first: what SQLite sees */
    enum guest_kind kind;
    struct guest_db *db;
    sqlite3_file *real;
};

/* The least szOsFile of our VFS. */
#define GUEST_FILE_BYTES 64

/* Returns zeroed memory for a file of `base`, or NULL. */
sqlite3_file *guest_file_real_new(const sqlite3_vfs *base);
void guest_file_real_free(sqlite3_file *real);

/* Puts our methods in front of `real`, which is open and is taken. The
 * handles of a database own `db` together, and the last one frees it. */
void guest_file_begin(sqlite3_file *file, sqlite3_file *real,
                      enum guest_kind kind, struct guest_db *db);

/* The method xSectorSize of our handles. */
int guest_file_sector_size(sqlite3_file *file);

/* The database that `file` belongs to; NULL when it is not one of ours. */
struct guest_db *guest_file_db(sqlite3_file *file);

/* Returns true if the calling thread's last xLock was for `db`. */
bool guest_file_was_last_locked(const struct guest_db *db);

#endif
