/* Unix sockets at paths of any length. */
#ifndef NODE_FILES_SOCKET_PATH_H
#define NODE_FILES_SOCKET_PATH_H

#include <stddef.h>

/* Listen at `path` (SOCK_STREAM or SOCK_DGRAM), the socket of the database
 * `like`; "": it is the folder's. Whoever finds the name can connect, and waits
 * for as long as the node does not accept. A socket file that nobody listens on
 * is replaced; one with a listener is -EADDRINUSE. Returns a non-blocking
 * descriptor, or -errno. */
int socket_listen(const char *path, int type, const char *like);

/* Give `path`, the socket or the slot word of the database `like`, the rights
 * that follow from those of the database, or of the folder while that is
 * missing. */
void socket_like(const char *path, const char *like);

/* The same for all files beside the database `path`, also -wal and -shm. */
void socket_share(const char *path);

#endif
