#include "base/file_io.h"

#include <fcntl.h>
#include <limits.h>

#include "base/linux_calls.h"

void close_if_open(int fd)
{
    int error = errno;

    if (fd >= 0) {
        close(fd);
    }
    errno = error;
}

ssize_t file_read_and_close(int fd, void *out, size_t size)
{
    ssize_t got = fd < 0 ? -1 : 1;
    size_t len = 0;

    while (got > 0 && len < size) {
        got = TEMP_FAILURE_RETRY(read(fd, (char *)out + len, size - len));
        len += got > 0 ? (size_t)got : 0;
    }
    close_if_open(fd);
    return got < 0 ? -errno : (ssize_t)len;
}

ssize_t file_read_start(const char *path, int flags, void *out, size_t size)
{
    return file_read_and_close(open(path, flags | O_RDONLY | O_CLOEXEC), out,
                               size);
}

ssize_t file_read_text(const char *path, char *text, size_t size)
{
    ssize_t len = file_read_start(path, 0, text, size - 1);

    text[len > 0 ? len : 0] = '\0';
    return len;
}

/* The preloaded library replaces libc's sendfile(), and refuses it for a
 * replicated database. */
int file_copy(int from, int to)
{
    long len;

    do {
        len = syscall(SYS_sendfile, to, from, NULL, (size_t)INT_MAX);
    } while (len > 0 || (len < 0 && errno == EINTR));
    return len == 0 ? 0 : -errno;
}
