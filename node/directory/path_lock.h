/* Keeps a second node away from the paths that the flags name.
 *
 * A socket that answers also reveals a node, but with -socket-dir the socket
 * may be in another container. These locks are on the volume itself. */
#ifndef NODE_DIRECTORY_PATH_LOCK_H
#define NODE_DIRECTORY_PATH_LOCK_H

#include "node/options/options.h"

#define PATH_LOCK_REFUSAL                                                   \
    "another marmot node manages %.2000s. Stop that node or its container " \
    "first, or use another path"

/* Locks -db-dir, and with -socket-dir each -db-path, until the process exits or
 * restarts. Returns a path that another node has locked, or NULL. A path that
 * cannot be locked is protected only by its socket. */
const char *path_lock_all(const struct options *o);

/* These take one of those locks, for a path that was missing at the start. They
 * can be repeated, and return false if another node has the lock. */
bool path_lock_directory(const struct options *o);
bool path_lock_file(const struct options *o, const char *given);

#endif
