/* A library to preload into a follower. It copies all that the follower
 * decrypts into the pipe that $TAP_PIPE names, for soak.py. */
#include <dlfcn.h>
#include <fcntl.h>
#include <openssl/ssl.h>
#include <stdlib.h>
#include <unistd.h>

static typeof(SSL_read) *real_read;
static const char *pipe_path;

[[gnu::constructor]] static void find_library(void)
{
    *(void **)&real_read = dlsym(RTLD_NEXT, "SSL_read");
    pipe_path = getenv("TAP_PIPE");
}

static void copy_to_pipe(const char *bytes, size_t len)
{
    int fd = open(pipe_path, O_WRONLY | O_CLOEXEC);

    while (len > 0) {
        ssize_t written = write(fd, bytes, len);

        if (written < 0) {
            abort();
        }
        bytes += written;
        len -= (size_t)written;
    }
    close(fd);
}

[[gnu::visibility("default")]] int SSL_read(SSL *ssl, void *buf, int num)
{
    int len = real_read(ssl, buf, num);

    if (len > 0) {
        copy_to_pipe(buf, (size_t)len);
    }
    return len;
}
