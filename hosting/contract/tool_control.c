#include "hosting/contract/tool_control.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

static bool attach(int fd, int directory, bool listens)
{
    struct sockaddr_un at = {.sun_family = AF_UNIX};
    const struct sockaddr *address = (const struct sockaddr *)&at;

    /* The directory's own path can be too long for an address. */
    snprintf(at.sun_path, sizeof at.sun_path, "/proc/self/fd/%d/tools",
             directory);
    if (!listens) {
        return connect(fd, address, sizeof at) == 0;
    }
    (void)unlink(at.sun_path);
    return bind(fd, address, sizeof at) == 0 && chmod(at.sun_path, 0600) == 0 &&
           listen(fd, SOMAXCONN) == 0;
}

int tool_socket_open(const char *directory, bool listens)
{
    int parent = open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC), fd;

    if (parent < 0) {
        return -1;
    }
    fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd >= 0 && !attach(fd, parent, listens)) {
        close(fd);
        fd = -1;
    }
    close(parent);
    return fd;
}
