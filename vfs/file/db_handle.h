/* The node's handle on a database file and its -shm.
 *
 * It takes the same locks as SQLite's unix VFS, so other programs see one more
 * SQLite connection. That VFS searches a list of all open databases whenever it
 * opens one, which is too slow for thousands of them.
 *
 * The locks belong to the open file descriptions and not to the process. Two
 * handles therefore conflict as two processes do, and so do a handle and an
 * SQLite connection of this process. Closing a handle drops the locks of such a
 * connection, so the two must not use one file at the same time.
 *
 * The handle has xRead, xWrite, xTruncate, xSync, xFileSize, the methods for
 * shared memory, xLock for SQLITE_LOCK_SHARED and SQLITE_LOCK_EXCLUSIVE, and
 * xUnlock. Unlike SQLite's xLock, this one also turns an exclusive lock into a
 * shared one. Several threads may use the handle, but they share its locks. */
#ifndef VFS_DB_HANDLE_H
#define VFS_DB_HANDLE_H

#include <sqlite3.h>
#include <stdint.h>
#include <sys/stat.h>

/* SQLite locks these bytes of a database file. */
#define DB_LOCKS_AT 0x40000000
#define DB_LOCKS_BYTES 512

/* The lock slots of the -shm begin at this byte. */
#define SHM_LOCKS_AT 120

/* Returns a VFS that has only szOsFile and xOpen. It opens existing files, and
 * the name must outlive the handle. */
sqlite3_vfs *db_handle_vfs(void);

/* If the handle turns out to be the first user of the -shm, it takes the write
 * lock before others can join. A reader that cannot rebuild the empty -shm then
 * waits instead of failing. Call this before the first xShmMap. */
void db_handle_announce_recovery(sqlite3_file *file);

/* Calls fstat() for the database file. Returns false if that fails. */
bool db_handle_stat(sqlite3_file *file, struct stat *st);

/* Allocates disk space from `start` to `end`, but does not change the size of
 * the file. Returns false only if the space is lacking. */
bool db_handle_allocate(sqlite3_file *file, int64_t start, int64_t end);

/* Returns true if every user is known to have read permission on the file. */
bool db_handle_is_public(sqlite3_file *file);

/* Gives `fd` the permissions that the database file has now, even if it was
 * deleted. Returns 0 or -errno. */
int db_handle_copy_rights(sqlite3_file *file, int fd);

/* Makes the handle keep the locks that stop writers, even in xClose. They then
 * last until all copies of the descriptors are closed. */
void db_handle_keep_locks(sqlite3_file *file);

/* Returns true if any other connection has a lock on the database file. */
bool db_handle_has_others(sqlite3_file *file);

/* Returns the id of the process with the first such lock, or 0. */
uint32_t db_handle_holder(sqlite3_file *file);

/* Returns true if any other connection has this lock of the -shm. */
bool db_handle_shm_has_others(sqlite3_file *file, int slot);

/* Returns the id of a process that has this lock of the -shm, or 0. */
uint32_t db_handle_shm_holder(sqlite3_file *file, int slot);

/* The descriptors of a handle, or copies of them, which share its locks. */
struct handle_fds {
    int file, shm; /* Either may be -1. */
};

struct handle_fds db_handle_fds(sqlite3_file *file);

/* Leaves exactly the locks of an idle node, with which other connections can
 * read, but neither write nor checkpoint. Returns false if that fails. */
bool handle_fds_bar_writers(struct handle_fds d);
/* Releases the locks that handle_fds_bar_writers() takes. */
void handle_fds_admit_writers(struct handle_fds d);
/* Takes a shared lock on the write slot. xShmLock can make it exclusive. */
bool handle_fds_share_write_lock(struct handle_fds d);
/* Releases all locks, also for the copies, and closes the descriptors. */
void handle_fds_close(struct handle_fds d);

#endif
