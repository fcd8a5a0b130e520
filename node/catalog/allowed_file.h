/* Which files may become databases of this node: looked at before anybody opens
 * them. Two names of one file are told by its inode: a new file has one name,
 * and what is open here is known to vfs/file/locked_files.h. */
#ifndef NODE_DATABASES_ALLOWED_FILE_H
#define NODE_DATABASES_ALLOWED_FILE_H

#include "node/node.h"

/* By its name alone. `path` is resolved. Returns 0 or ERR_MISMATCH with a line
 * in `why`. */
int allowed_file(const struct node *n, const char *path, char *why,
                 size_t size);
/* By its inode and a follower's marker, for one that has not been kept here
 * before. */
int allowed_new_file(const struct node *n, const char *path, char *why,
                     size_t size);
/* The node's own log is no database of anybody. */
bool allowed_is_store(const struct node *n, const char *path);

#endif
