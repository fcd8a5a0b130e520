/* Unix sockets at paths of any length. */
#ifndef NODE_FILES_SOCKET_PATH_H
#define NODE_FILES_SOCKET_PATH_H

#include <stddef.h>
#include <stdint.h>

/* From now on, sockets are bound in `directory`, and their markers are pointers
 * (vfs/shared/marker.h). "" selects the default. The path must be absolute, and
 * is kept. */
void socket_use_directory(const char *directory);

/* Creates that directory if it is missing. Returns 0 or -errno. */
int socket_make_directory(void);

/* Listen at `marker` (SOCK_STREAM or SOCK_DGRAM), the socket of the database
 * `like`; "": it is the folder's. Whoever finds the name can connect, and waits
 * for as long as the node does not accept. A socket file that nobody listens on
 * is replaced; one with a listener is -EADDRINUSE. Returns a non-blocking
 * descriptor, or -errno. */
int socket_listen(const char *marker, int type, const char *like);

/* Returns a number that changes when the socket of `marker` is replaced, or 0
 * if programs cannot find the socket. */
uint64_t socket_identity(const char *marker);

/* Replaces the socket of `database`, which has no listener, with a pointer that
 * leads nowhere. `model` may be NULL, or a database whose socket was just
 * replaced; linking its pointer saves a sync. */
void socket_retire(const char *database, const char *model);

/* Removes the marker and its socket. */
void socket_remove(const char *marker);

/* Give `path`, the socket or the slot word of the database `like`, the rights
 * that follow from those of the database, or of the folder while that is
 * missing. */
void socket_like(const char *path, const char *like);

/* The same for all files beside the database `path`, also -wal and -shm. */
void socket_share(const char *path);

#endif
