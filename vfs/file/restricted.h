/* Carries the permissions of a restricted database from one host to another
 * (wire/file_access.h). Users are matched by name. */
#ifndef VFS_FILE_RESTRICTED_H
#define VFS_FILE_RESTRICTED_H

#include <stdbool.h>
#include <sys/stat.h>

#include "wire/file_access.h"

/* Describes the file at `path`. out->mode is 0 if everyone may read it. If the
 * file cannot be examined, the mode is 0 too, and the result is false. */
bool restricted_read(const char *path, struct file_access *out);

/* Gives these permissions to the new file `fd`, whose directory has the status
 * `directory`. If the owner does not exist on this host, the file belongs to
 * the node's user, or to the directory's owner if the node runs as root.
 * Returns 0 or -errno. */
int restricted_give(int fd, const struct stat *directory,
                    const struct file_access *access);

/* Returns true if this process can write the database at `path`, its -wal and
 * its -shm. */
bool restricted_is_accessible(const char *path);

#endif
