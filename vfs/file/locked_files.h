/* The files on which this process holds locks, and how other files are opened.
 *
 * A path may be another name of a hosted database, which must not be read or
 * changed as if it were a separate file. Code that opens a path that a user
 * controls therefore does it here. Thread-safe. */
#ifndef VFS_LOCKED_FILES_H
#define VFS_LOCKED_FILES_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

#include "base/hash_table.h"

struct locked_file {
    struct hash_link link;
    dev_t device;
    ino_t inode;
};

/* The file at `path` is about to be locked: call it before the first lock.
 * Returns 0 or -errno. remove: the locks are gone; also allowed for one that is
 * all zeros. */
int locked_file_add(struct locked_file *f, const char *path);
void locked_file_remove(struct locked_file *f);

/* Is the file at `path` one of them? */
bool locked_file_is(const char *path);

/* Open a regular file with these flags of open(2). ERR_BUSY when this process
 * has locks on it, -EINVAL when it is no regular file, or -errno.
 */
int unlocked_file_open(const char *path, int flags);

/* Up to `len` bytes from its start. Returns how many, or as above. */
int unlocked_file_read(const char *path, void *bytes, size_t len);

#endif
