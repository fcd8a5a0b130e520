/* Carries the permissions of a restricted database from one host to another
 * (wire/file_access.h). Users are matched by name. */
#ifndef VFS_FILE_RESTRICTED_H
#define VFS_FILE_RESTRICTED_H

#include <sys/stat.h>

#include "wire/file_access.h"

/* Describes the file at `path`. out->mode is 0 if everyone may read it. If the
 * file cannot be examined, the mode is 0 too, and the result is false.
 *
 * `root` is -db-dir, or "". Other nodes create subdirectories with the mode of
 * their own -db-dir, so a stricter one here counts as a stricter file. */
bool restricted_read(const char *path, const char *root,
                     struct file_access *out);

/* Finds only that mode, and looks up no user. */
bool restricted_read_mode(const char *path, const char *root, uint32_t *out);

/* Finds the mode that a copy would get if this process created it at `path`
 * with `access`. Returns false if it cannot tell. */
bool restricted_predict_mode(const char *path, const struct file_access *access,
                             uint32_t *out);

/* Gives these permissions to the new file `fd`, whose directory has the status
 * `directory`. If the owner does not exist on this host, the file belongs to
 * the node's user, or to the directory's owner if the node runs as root.
 * Returns 0 or -errno. */
int restricted_give(int fd, const struct stat *directory,
                    const struct file_access *access);

/* Does the same, but if `access` is NULL or has no mode, the new file gets the
 * defaults of its directory. */
int restricted_give_new(int fd, const struct stat *directory,
                        const struct file_access *access);

/* Gives these permissions to the existing file at `path`. It keeps its group,
 * and its owner if `access` names no user of this host. Returns 0 or -errno. */
int restricted_change(const char *path, const struct file_access *access);

/* Returns true if this process can write the database at `path`, its -wal and
 * its -shm. */
bool restricted_is_accessible(const char *path);

#endif
