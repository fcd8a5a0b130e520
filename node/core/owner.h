/* The owner and mode of what is created on behalf of a node. */
#ifndef NODE_CORE_OWNER_H
#define NODE_CORE_OWNER_H

#include "node/node.h"

/* If root has created files in a Raft directory that belongs to another user,
 * gives them to that user, whose node could not start otherwise. */
void owner_give_files(const char *folder);

/* Creates -db-dir for -claim, or for a node's first start, as on a new volume.
 * Later a missing directory is an error, since its disk may not be mounted. */
void owner_make_db_dir(const struct options *o);

/* Closes the directory of -archive or -changes to other users, unless the
 * administrator shares it. If it belongs to another user or holds databases,
 * its subdirectories are closed instead. It may block on a network mount. */
void owner_close_directory(const struct options *o, const char *path);

#endif
