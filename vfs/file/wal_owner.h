/* Records which database file a -wal belongs to.
 *
 * SQLite pairs the two by name alone, so it would apply an old -wal to a file
 * that was moved onto the path. The record is an extended attribute of the
 * -wal. It names both inodes, so a copy of the pair has no valid record. */
#ifndef VFS_FILE_WAL_OWNER_H
#define VFS_FILE_WAL_OWNER_H

#include <stdint.h>

/* The caller has opened the file `inode` at the path `database`. Returns
 * ERR_BUSY if a file was moved there since wal_owner_separate(), and otherwise
 * 0. Records nothing if the file system has no extended attributes. */
int wal_owner_record(const char *database, uint64_t inode);

/* Renames the file `wal` so that it pairs with no database, and logs that. It
 * deletes a -wal without frames. Returns 0 or -errno. */
int wal_owner_save(const char *wal);

/* If the -wal beside `database` belongs to another file, saves it under a name
 * that pairs with no file, and removes the -shm. Returns 0 or -errno. */
int wal_owner_separate(const char *database);

/* Call this before deleting the -wal beside `database`. If no node has opened
 * that -wal, it came with a user's file and is saved. Returns 0 or -errno. */
int wal_owner_save_foreign(const char *database);

#endif
