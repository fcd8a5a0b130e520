/* Whose program is at the other end of a connection on this host? The kernel
 * lists all sockets with the user who made them. */
#ifndef BASE_PEER_USER_H
#define BASE_PEER_USER_H

#include <sys/socket.h>
#include <sys/types.h>

/* `fd` is our end of a TCP connection over loopback. Returns 0, ERR_NOT_FOUND
 * when the other end is closed or not on this host, or -errno. */
int peer_user(int fd, uid_t *out);

#endif
