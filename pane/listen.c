#include "pane/listen.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/addresses.h"
#include "base/err.h"
#include "base/limits.h"

#define BACKLOG 64

static int open_one(const struct addrinfo *a)
{
    int fd =
        socket(a->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    int yes = 1;
    int rv;

    if (fd < 0) {
        return -errno;
    }
    (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
    if (a->ai_family == AF_INET6) {
        /* The IPv4 addresses have a socket of their own. */
        (void)setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &yes, sizeof yes);
    }
    if (bind(fd, a->ai_addr, a->ai_addrlen) != 0 || listen(fd, BACKLOG) != 0) {
        rv = -errno;
        close(fd);
        return rv;
    }
    return fd;
}

/* A host may have a name for an address family that it does not have. */
static bool is_absent(int rv)
{
    return rv == -EADDRNOTAVAIL || rv == -EAFNOSUPPORT;
}

static int open_all(const struct addrinfo *list, int fds[LISTEN_MAX])
{
    int n = 0, rv = -EADDRNOTAVAIL;

    for (const struct addrinfo *a = list; a != NULL && n < LISTEN_MAX;
         a = a->ai_next) {
        if (address_is_repeated(list, a)) {
            continue;
        }
        rv = open_one(a);
        if (rv >= 0) {
            fds[n++] = rv;
        } else if (!is_absent(rv)) {
            while (n > 0) {
                close(fds[--n]);
            }
            return rv;
        }
    }
    return n > 0 ? n : rv;
}

int listen_open(const char *flag, const char *bind, int fds[LISTEN_MAX],
                char *why, size_t size)
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM,
                             .ai_flags = AI_PASSIVE};
    struct addrinfo *list = NULL;
    char host[ADDRESS_MAX];
    const char *port = address_split(bind, host);
    int rv;

    if (port == NULL) {
        snprintf(why, size, "-%s %s: must be HOST:PORT", flag, bind);
        return -EINVAL;
    }
    rv = getaddrinfo(host[0] == '\0' ? NULL : host, port, &hints, &list);
    if (rv != 0) {
        snprintf(why, size, "-%s %s: %s", flag, bind, gai_strerror(rv));
        return -EINVAL;
    }
    rv = open_all(list, fds);
    freeaddrinfo(list);
    if (rv < 0) {
        snprintf(why, size, "-%s %s: %s", flag, bind,
                 rv == -EADDRINUSE
                     ? "the port is in use, perhaps by another node: give "
                       "this one another port"
                     : err_str(rv));
    }
    return rv;
}
