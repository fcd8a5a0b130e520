/* Keeps a second node away from the paths that the flags name.
 *
 * A socket that answers also reveals a node, but with -socket-dir the socket
 * may be in another container. These locks are on the volume itself. */
#ifndef NODE_DIRECTORY_PATH_LOCK_H
#define NODE_DIRECTORY_PATH_LOCK_H

#include "node/options/options.h"

#define PATH_LOCK_REFUSAL                                              \
    "another marmot node manages %s. Stop that node or its container " \
    "first, or use another path"

/* Locks -db-dir, and with -socket-dir each -db-path, until the process exits or
 * restarts. Returns a path that another node has locked, or NULL. A path that
 * cannot be locked is protected only by its socket. */
const char *path_lock_all(const struct options *o);

#endif
