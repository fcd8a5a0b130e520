/* Lets root act as another user while it works on that user's files.
 *
 * A node's user can replace the node's files with links, and chooses the paths
 * in its status and its Raft directory. A command of root therefore takes that
 * user's permissions, and the kernel refuses what the user could not do itself.
 * Files that the administrator has named are opened by import/named_file.h.
 *
 * Only the effective ids of the calling thread change, so the user can neither
 * signal nor trace the command. For other users than root, nothing changes. */
#ifndef IMPORT_ACTING_H
#define IMPORT_ACTING_H

#include <sys/types.h>

/* Returns the last user other than root that owns a directory or link on the
 * way to `path`, or 0. The way ends at a link that root does not follow. With
 * `counts_file`, the owner of a file at `path` counts too. */
uid_t acting_find_owner(const char *path, bool counts_file);

/* Returns true if `path` is below a private directory of root, which no other
 * user's directory precedes. */
bool acting_is_closed(const char *path);

/* Acts as `user`, with the groups of its account. Does nothing for user 0.
 * Returns false after it has printed the reason. */
bool acting_begin(uid_t user);

/* A node can also have groups from its unit or container. These two functions
 * add those that it must have to write `path`. The first is for a path that the
 * administrator has given to the node. The second is for a path that the node
 * reports, and requires the user's own socket beside it as proof of access. */
void acting_reach_configured(const char *path);
void acting_reach_reported(const char *path);

bool acting_is_active(void);

/* Between these calls the thread is root again. They nest, and keep errno. */
void acting_suspend(void);
void acting_resume(void);

/* Gives up root permanently, before a child process executes a program. */
bool acting_make_permanent(void);

void acting_end(void);

#endif
