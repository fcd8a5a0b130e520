/* Allocates disk space for a file that will be mapped. A mapping can report a
 * full disk only with SIGBUS. Needs only libc. */
#ifndef BASE_ALLOCATE_H
#define BASE_ALLOCATE_H

#include <errno.h>
#include <fcntl.h>

/* Extends the file to at least `end` bytes, without holes from `start` on.
 * Returns 0 or -errno. */
static inline int file_allocate(int fd, off_t start, off_t end)
{
    int rv = EINTR;

    while (rv == EINTR) {
        rv = posix_fallocate(fd, start, end - start);
    }
    return -rv;
}

#endif
