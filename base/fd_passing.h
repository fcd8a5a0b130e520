/* Messages that carry a descriptor over a Unix socket. Needs only libc.
 *
 * Both functions return what send() and recv() return, and set errno. */
#ifndef BASE_FD_PASSING_H
#define BASE_FD_PASSING_H

#include <sys/socket.h>

/* Sends `len` bytes with a duplicate of `fd`. It never raises SIGPIPE. */
ssize_t fd_send(int socket, const void *bytes, size_t len, int fd, int flags);

/* Receives at most `size` bytes. If they carry a descriptor, the caller gets it
 * in *fd, with FD_CLOEXEC; otherwise *fd is untouched. The kernel closes any
 * further descriptors, and all of them if `fd` is NULL. */
ssize_t fd_receive(int socket, void *bytes, size_t size, int flags, int *fd);

#endif
