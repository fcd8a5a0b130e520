/* A Unix stream socket to the node, from somebody else's process.
 *
 * Never a signal (SIGPIPE), never a descriptor that survives exec, never one
 * that takes the place of stdin, stdout or stderr. Every wait has a deadline,
 * in microseconds of clock_us(). Returns 0, -errno or ERR_*. */
#ifndef VFS_GUEST_SOCKET_H
#define VFS_GUEST_SOCKET_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/uio.h>

#include "base/buf.h"

/* Another program's descriptors are its own: it may close ours, or put a file
 * of its own in the place of it. `inode` is what guest_socket_inode said of the
 * socket; 0 is no socket. */
uint64_t guest_socket_inode(int fd);
bool guest_socket_is(int fd, uint64_t inode);
/* Only if it is still that socket. */
void guest_socket_close(int fd, uint64_t inode);

/* Connect to the socket of `marker` (vfs/shared/marker.h), whose path may be
 * longer than sun_path. -ECONNREFUSED: the file is there but nobody listens. */
int guest_socket_connect(const char *marker, int *fd);

/* Send all of `iov` (which is changed on the way). ERR_CLOSED when the other
 * side is gone, -ETIMEDOUT if it reads nothing for `timeout_us`; *left are the
 * bytes that the kernel has not taken, and they are never delivered. */
int guest_socket_send(int fd, struct iovec *iov, int count, uint64_t timeout_us,
                      size_t *left);

/* Append what has arrived to `in`, waiting for at least one byte. ERR_CLOSED
 * at the end of the stream, -ETIMEDOUT at the deadline (0: do not wait). If a
 * descriptor comes with the bytes and `passed` is not NULL, it is stored there
 * and the caller must close it. */
int guest_socket_receive(int fd, struct buf *in, uint64_t deadline_us,
                         int *passed);

#endif
