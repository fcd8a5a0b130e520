/* The only way in which the node takes a database file away from its path.
 *
 * A user can rename another file onto the path at any moment, and no system
 * call unlinks or replaces a name only if it still has a given inode. So the
 * file at the path first moves to the name of a saved copy, in one step, and is
 * deleted there only if it is the expected one. Any other file stays, and is
 * logged as `kept_aside`. A crash can leave an extra saved copy, but cannot
 * lose a file. */
#ifndef VFS_FILE_DISPLACE_H
#define VFS_FILE_DISPLACE_H

#include "vfs/file/base_files.h"

/* Removes the file at `path`, if there is one. `expected` is the file that may
 * be deleted. The caller syncs the directory. Returns 0 or -errno. */
int displace_remove(const char *path, struct file_identity expected);

/* The same, but the file `from` takes the path in the same step. The name
 * `from` may remain, and the caller unlinks it.
 *
 * If the file system lacks hard links or RENAME_EXCHANGE, this is a plain
 * rename(2), which deletes whatever is at `path`. */
int displace_with(const char *from, const char *path,
                  struct file_identity expected);

/* As above, or as displace_remove() if `from` is NULL, for a file that was
 * empty. It is kept if a program has copied something into it since. */
int displace_empty(const char *from, const char *path,
                   struct file_identity expected);

#endif
