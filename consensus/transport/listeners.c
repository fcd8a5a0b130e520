#include "consensus/transport/listeners.h"

#include <errno.h>
#include <netinet/in.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

/* A plain socket: bind and listen fail at once, and there is no handle of
 * libuv yet that would need a turn of the loop to go away. */
static int open_listener(const struct sockaddr_storage *at, bool dual_stack)
{
    socklen_t len = at->ss_family == AF_INET6 ? sizeof(struct sockaddr_in6)
                                              : sizeof(struct sockaddr_in);
    int fd =
        socket(at->ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    int on = 1, off = 0, rc;

    if (fd < 0) {
        return -errno;
    }
    if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0 ||
        (dual_stack &&
         setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof off) != 0) ||
        bind(fd, (const struct sockaddr *)at, len) != 0 ||
        listen(fd, SOMAXCONN) != 0) {
        rc = -errno;
        close(fd);
        return rc;
    }
    return fd;
}

void listeners_close(const int *fds, unsigned count)
{
    while (count > 0) {
        close(fds[--count]);
    }
}

static int open_all(const char *bind, bool dual_stack,
                    int fds[ADDRESS_FOUND_MAX], unsigned *count)
{
    struct sockaddr_storage at[ADDRESS_FOUND_MAX];
    struct address address;
    unsigned n, opened = 0;
    int rc = address_parse(bind, &address), fd = 0;

    if (rc == 0) {
        rc = address_resolve(&address, at, &n);
    }
    if (rc != 0) {
        return rc;
    }
    for (unsigned i = 0; i < n; i++) {
        fd = open_listener(&at[i], dual_stack);
        if (fd >= 0) {
            fds[opened++] = fd;
        } else if (fd != -EADDRNOTAVAIL && fd != -EAFNOSUPPORT) {
            listeners_close(fds, opened);
            return fd;
        }
    }
    if (opened == 0) {
        return fd;
    }
    *count = opened;
    return 0;
}

int listeners_open(const char *bind, int fds[ADDRESS_FOUND_MAX],
                   unsigned *count)
{
    char all[ADDRESS_MAX + sizeof "0.0.0.0"];
    int rc;

    if (bind[0] != ':') {
        return open_all(bind, false, fds, count);
    }
    snprintf(all, sizeof all, "[::]%s", bind);
    rc = open_all(all, true, fds, count);
    if (rc == -EADDRNOTAVAIL || rc == -EAFNOSUPPORT) {
        snprintf(all, sizeof all, "0.0.0.0%s", bind);
        rc = open_all(all, false, fds, count);
    }
    return rc;
}
