#include "hosting/systemd/child_output.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

/* A daemon that the child has started can keep the pipes open, so the parent
 * also checks this often whether the child has exited. */
#define CHECK_MS 100
#define READ_BYTES 16384

pid_t child_output_fork(struct child_output *c)
{
    int out[2] = {-1, -1}, err[2] = {-1, -1}, error;

    fflush(NULL);
    c->pid =
        pipe2(out, O_CLOEXEC) == 0 && pipe2(err, O_CLOEXEC) == 0 ? fork() : -1;
    error = errno;
    if (c->pid == 0) {
        (void)dup2(out[1], STDOUT_FILENO);
        (void)dup2(err[1], STDERR_FILENO);
    }
    close(out[1]);
    close(err[1]);
    if (c->pid <= 0) {
        close(out[0]);
        close(err[0]);
    }
    c->pipes[0] = out[0];
    c->pipes[1] = err[0];
    errno = error;
    return c->pid;
}

/* Returns false when the pipe is to be closed. */
static bool copy(int fd, FILE *to, struct buf *answer)
{
    char bytes[READ_BYTES];
    ssize_t len = read(fd, bytes, sizeof bytes);

    if (len <= 0) {
        return len < 0 && errno == EINTR;
    }
    if (answer != NULL) {
        return buf_append(answer, bytes, (size_t)len) == 0;
    }
    fwrite(bytes, 1, (size_t)len, to);
    fflush(to);
    return true;
}

bool child_output_wait(struct child_output *c, struct buf *answer)
{
    struct pollfd p[] = {{.fd = c->pipes[0], .events = POLLIN},
                         {.fd = c->pipes[1], .events = POLLIN}};
    pid_t ended = 0;
    int status = 1, ready = 0;

    while (ended == 0 || ready > 0) {
        bool is_open = p[0].fd >= 0 || p[1].fd >= 0;

        if (ended == 0) {
            ended = waitpid(c->pid, &status, is_open ? WNOHANG : 0);
        }
        ready = poll(p, 2, ended == 0 ? CHECK_MS : 0);
        for (int i = 0; i < 2 && ready > 0; i++) {
            if (p[i].revents != 0 && !copy(p[i].fd, i == 0 ? stdout : stderr,
                                           i == 0 ? answer : NULL)) {
                close(p[i].fd);
                p[i].fd = -1;
            }
        }
    }
    close(p[0].fd);
    close(p[1].fd);
    return ended == c->pid && status == 0;
}
