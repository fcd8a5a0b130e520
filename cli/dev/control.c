#include "cli/dev/control.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/fd_passing.h"
#include "base/file_io.h"
#include "base/path.h"
#include "cli/dev/hosts.h"
#include "cli/internal.h"

#define RECEIVE_S 5

/* Returns a socket that listens in `directory` or is connected there, or -1.
 * The directory's own path could be too long for an address. */
static int open_socket(const char *directory, bool listens)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    const struct sockaddr *at = (const struct sockaddr *)&address;
    int type = SOCK_SEQPACKET | SOCK_CLOEXEC | (listens ? SOCK_NONBLOCK : 0);
    int parent = open(directory, O_PATH | O_CLOEXEC);
    int fd = parent < 0 ? -1 : socket(AF_UNIX, type, 0);

    snprintf(address.sun_path, sizeof address.sun_path, "%s/control",
             path_of_fd(parent).text);
    if (fd >= 0 && (listens ? bind(fd, at, sizeof address) != 0 ||
                                  listen(fd, SOMAXCONN) != 0
                            : connect(fd, at, sizeof address) != 0)) {
        close_if_open(fd);
        fd = -1;
    }
    close_if_open(parent);
    return fd;
}

bool control_listen(struct hosts *all)
{
    all->control = open_socket(all->directory, true);
    return all->control >= 0 ||
           cli_fail(
               "cannot create a socket in %s: %s. Set TMPDIR to another "
               "directory",
               all->directory, strerror(errno)) == 0;
}

/* Makes `fd` the standard stream `stream`, and closes `fd`. Returns the former
 * stream. A process that the command starts must not inherit `fd`, because the
 * sender's caller may wait for the end of that pipe. */
static int swap_stream(int stream, int fd)
{
    int former = fcntl(stream, F_DUPFD_CLOEXEC, 3);

    fflush(stdout);
    (void)dup2(fd, stream);
    close_if_open(fd);
    clearerr(stdout);
    return former;
}

void control_serve(struct hosts *all,
                   bool (*run)(struct hosts *all, char *command))
{
    static char command[COMMAND_BYTES];
    const struct timeval limit = {.tv_sec = RECEIVE_S};
    int sender = accept4(all->control, NULL, NULL, SOCK_CLOEXEC);
    int out = -1, error = -1;
    char status;

    if (sender < 0) {
        return;
    }
    (void)setsockopt(sender, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
    ssize_t len = fd_receive(sender, command, sizeof command - 1, 0, &out);

    if (len > 0 && fd_receive(sender, &status, 1, 0, &error) == 1) {
        command[len] = '\0';
        out = swap_stream(STDOUT_FILENO, out);
        error = swap_stream(STDERR_FILENO, error);
        status = run(all, command) ? 0 : 1;
        out = swap_stream(STDOUT_FILENO, out);
        error = swap_stream(STDERR_FILENO, error);
        (void)send(sender, &status, 1, MSG_NOSIGNAL);
    }
    close_if_open(out);
    close_if_open(error);
    close(sender);
}

int control_send(const char *command)
{
    const char *directory = getenv(CONTROL_VARIABLE);
    size_t size = strlen(command) + 1;
    unsigned char status = 1;
    int fd;

    if (directory == NULL) {
        return cli_fail("-send needs $" CONTROL_VARIABLE
                        ". Run the script with marmot dev -test -- SCRIPT");
    }
    if (size > COMMAND_BYTES) {
        return cli_fail("a command may have %d bytes", COMMAND_BYTES - 1);
    }
    fd = open_socket(directory, false);
    if (fd < 0) {
        return cli_fail(
            "no marmot dev is running in %s: %s. Check "
            "$" CONTROL_VARIABLE,
            directory, strerror(errno));
    }
    if (fd_send(fd, command, size, STDOUT_FILENO, 0) < 0 ||
        fd_send(fd, "", 1, STDERR_FILENO, 0) < 0 ||
        recv(fd, &status, 1, 0) != 1) {
        cli_fail("marmot dev has exited before the command ended");
    }
    close(fd);
    return status;
}
