/* Paths that an application's user may be able to change.
 *
 * A symbolic link is *trusted* if only root can replace it or a directory above
 * it (hosting/mirror/path.h). Root follows only those. A deployment often has
 * others, such as current -> releases/7. A process of the user follows these,
 * so they lead to nothing that the user could not reach without Marmot.
 *
 * Results last until the command exits. */
#ifndef HOSTING_SYSTEMD_USER_PATH_H
#define HOSTING_SYSTEMD_USER_PATH_H

#include "hosting/systemd/system.h"

/* Returns the absolute path without links, which need not exist. Returns NULL
 * after a message if an untrusted link leads where `user` cannot write. */
char *user_path_resolve(const char *path, const struct account *user);

/* Returns the content of a file, or NULL. */
char *user_path_read(const char *path, const struct account *user);

/* Returns true unless it is certain that `user` cannot make the absolute `path`
 * lead to another file, or create it. */
bool user_path_may_replace(const char *path, const struct account *user);

/* The same, but also true if `user` can write the file or directory. */
bool user_path_may_change(const char *path, const struct account *user);

#endif
