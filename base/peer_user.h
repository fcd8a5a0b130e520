/* Whose program is at the other end of a connection on this host? The kernel
 * lists all sockets with the user who made them. */
#ifndef BASE_PEER_USER_H
#define BASE_PEER_USER_H

#include <sys/socket.h>
#include <sys/types.h>

/* `fd` is our end of a TCP connection over loopback. Returns 0, or:
 *
 *   ERR_NOT_FOUND  the other end is closed, or has not been accepted yet
 *   -EREMOTE       the other end is not on this host
 *   -errno         the kernel could not be asked */
int peer_user(int fd, uid_t *out);

/* The same for the inode number of the socket at the other end. */
int peer_socket_inode(int fd, ino_t *out);

#endif
