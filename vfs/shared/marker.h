/* The marker of a database, PATH-marmot, or of a directory, DIR/.marmot.
 *
 * By default the marker is the node's socket. With -socket-dir it is a pointer:
 * a regular file that names the socket. A pointer also holds its own inode
 * number, so that a copy of it in a backup does not lead to the node. Needs
 * only libc. */
#ifndef VFS_SHARED_MARKER_H
#define VFS_SHARED_MARKER_H

#include <limits.h>
#include <sys/stat.h>

/* A pointer can name only a path with this suffix. */
#define MARKER_TARGET_SUFFIX ".marmot-socket"

enum marker_pointer {
    MARKER_NO_POINTER,
    MARKER_POINTER,
    MARKER_COPIED_POINTER /* It leads nowhere, and the node may replace it. */
};

/* Fills `target` if the result is MARKER_POINTER. */
enum marker_pointer marker_read(const char *marker, char target[PATH_MAX]);

/* Returns true if `marker`, which has the status `st`, is a socket or a
 * pointer.
 */
bool marker_is_valid(const char *marker, const struct stat *st);

/* Returns true if `database`, which need not exist, has a marker or a copy of
 * one. Any other file with the marker's name is a user's. */
bool marker_is_beside(const char *database);

/* Returns the path of the socket, which is either `marker` or `buffer`. */
const char *marker_socket(const char *marker, char buffer[PATH_MAX]);

/* Writes a pointer to the new, empty file `fd`. Returns 0 or -errno. */
int marker_write(int fd, const char *target);

#endif
