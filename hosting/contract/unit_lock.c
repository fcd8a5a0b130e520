#include "hosting/contract/unit_lock.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/file_io.h"

/* A container that has not ended yet may still have the former file. */
int unit_lock_hold(const char *path, const char *line)
{
    int fd;

    (void)unlink(path);
    fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
    if (fd >= 0 && (dprintf(fd, "%s\n", line != NULL ? line : "") < 0 ||
                    flock(fd, LOCK_EX) != 0)) {
        close_if_open(fd);
        return -errno;
    }
    return fd < 0 ? -errno : fd;
}

/* No process of a container can kill process 1, but marmot-run exits when its
 * supervisor is dead. The kernel then kills the processes of other users. */
static _Noreturn void watch(int fd)
{
    sigset_t all;

    sigfillset(&all);
    sigprocmask(SIG_BLOCK, &all, NULL);
    while (flock(fd, LOCK_SH) != 0 && errno == EINTR) {
    }
    close(fd);
    /* The supervisor may not exist yet. */
    for (;; usleep(10000)) {
        kill(-1, SIGKILL);
    }
}

static int follow(int fd, const char *variable)
{
    char line[128] = "";
    pid_t child;

    if (flock(fd, LOCK_SH | LOCK_NB) == 0) {
        return -ESRCH;
    }
    if (errno != EWOULDBLOCK || read(fd, line, sizeof line - 1) < 0) {
        return -errno;
    }
    line[strcspn(line, "\n")] = '\0';
    if (line[0] != '\0' && setenv(variable, line, 1) != 0) {
        return -errno;
    }
    child = fork();
    if (child == 0) {
        watch(fd);
    }
    return child < 0 ? -errno : 0;
}

int unit_lock_follow(const char *variable)
{
    const char *path = getenv(UNIT_LOCK_VARIABLE);
    int fd, rv;

    if (path == NULL || path[0] == '\0' || getpid() != 1) {
        return 0;
    }
    fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return errno == ENOENT ? -ESRCH : -errno;
    }
    rv = follow(fd, variable);
    close(fd);
    return rv;
}
