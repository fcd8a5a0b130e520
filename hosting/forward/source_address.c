#include "hosting/forward/source_address.h"

#include <errno.h>
#include <ifaddrs.h>
#include <string.h>
#include <sys/socket.h>

/* A listener on all addresses reports IPv4 addresses in IPv6 form. */
static union tcp_address unmapped(const union tcp_address *a)
{
    union tcp_address plain = {.v4.sin_family = AF_INET};

    if (a->any.sa_family != AF_INET6 ||
        !IN6_IS_ADDR_V4MAPPED(&a->v6.sin6_addr)) {
        return *a;
    }
    memcpy(&plain.v4.sin_addr, &a->v6.sin6_addr.s6_addr[12],
           sizeof plain.v4.sin_addr);
    return plain;
}

static bool is_loopback(const union tcp_address *address)
{
    union tcp_address a = unmapped(address);

    return a.any.sa_family == AF_INET
               ? ntohl(a.v4.sin_addr.s_addr) >> IN_CLASSA_NSHIFT ==
                     IN_LOOPBACKNET
               : IN6_IS_ADDR_LOOPBACK(&a.v6.sin6_addr);
}

/* A link-local address would tie the socket to its interface. */
static bool try_bind(int fd, sa_family_t family, const union tcp_address *own)
{
    union tcp_address a = unmapped(own);

    if (a.any.sa_family != family || is_loopback(&a) ||
        (family == AF_INET6 && IN6_IS_ADDR_LINKLOCAL(&a.v6.sin6_addr))) {
        return false;
    }
    a.v4.sin_port = 0; /* Both families have the port at this offset. */
    return bind(fd, &a.any, sizeof a) == 0;
}

static int bind_any_interface(int fd, sa_family_t family)
{
    struct ifaddrs *all;
    bool bound = false;

    if (getifaddrs(&all) != 0) {
        return -errno;
    }
    for (const struct ifaddrs *i = all; i != NULL && !bound; i = i->ifa_next) {
        union tcp_address a = {0};

        if (i->ifa_addr != NULL && i->ifa_addr->sa_family == family) {
            memcpy(&a, i->ifa_addr,
                   family == AF_INET ? sizeof a.v4 : sizeof a.v6);
            bound = try_bind(fd, family, &a);
        }
    }
    freeifaddrs(all);
    return bound ? 0 : -EADDRNOTAVAIL;
}

int source_address_bind(int fd, const union tcp_address *server, int client)
{
    const int on = 1;
    union tcp_address peer = {0}, own = {0};
    socklen_t len = sizeof peer;

    /* Unlike getpeername(), this also works after the client has reset the
     * connection, when its request can still be read. It needs the exact size.
     */
    if (getsockname(client, &own.any, &len) != 0 ||
        getsockopt(client, SOL_SOCKET, SO_PEERNAME, &peer, &len) != 0) {
        return -errno;
    }
    if (!is_loopback(server) || is_loopback(&peer)) {
        return 0;
    }
    /* connect() then chooses the port, as it does for an unbound socket. */
    (void)setsockopt(fd, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &on, sizeof on);
    return try_bind(fd, server->any.sa_family, &own)
               ? 0
               : bind_any_interface(fd, server->any.sa_family);
}
