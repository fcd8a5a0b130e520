/* Opens the directories that the flags name.
 *
 * A mirror that runs as root follows a symbolic link only if no other user can
 * have put it there. The application's user could otherwise make it read or
 * overwrite any directory. */
#ifndef HOSTING_MIRROR_PATH_H
#define HOSTING_MIRROR_PATH_H

#include <limits.h>
#include <sys/types.h>

#include "hosting/mirror/failure.h"

/* Returns an O_PATH descriptor or -errno, which is -EPERM for such a link.
 * With `creates`, a missing directory is created for the owner of its parent,
 * unless it is a link's target. Always writes the absolute path to `resolved`,
 * with the links resolved that exist. */
int path_open(const char *path, bool creates, char resolved[PATH_MAX]);

/* As open(2), but reaches the directory with path_open(), and follows no link
 * in the last name. */
int path_open_file(const char *path, int flags, mode_t mode);

/* Records that path_open() has returned `rv`. Returns false. */
bool path_fail(struct failure *failure, const char *path, int rv);

#endif
