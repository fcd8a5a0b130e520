/* Records which database file a -wal belongs to.
 *
 * SQLite pairs the two by name alone, so it would apply an old -wal to a file
 * that was moved onto the path. The record is an extended attribute of the
 * -wal. It names both inodes, so a copy of the pair has no valid record. */
#ifndef VFS_FILE_WAL_OWNER_H
#define VFS_FILE_WAL_OWNER_H

/* Does nothing if the file system has no extended attributes. */
void wal_owner_record(const char *database);

/* If the -wal beside `database` belongs to another file, saves it under a name
 * that pairs with no file, and removes the -shm. Returns 0 or -errno. */
int wal_owner_separate(const char *database);

#endif
