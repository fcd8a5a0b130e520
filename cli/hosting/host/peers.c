/* Every function that needs a host's addresses resolves its name again.
 *
 * To tell whether an address belongs to this machine, the module connects a UDP
 * socket to it, which sends nothing. The address is local if the kernel chooses
 * the same address as the source, or if it is an IPv4 loopback address.
 *
 * A host that has not answered is diagnosed with a TCP connection to its peer
 * port. If the host accepts it, its node may have another token. If it refuses,
 * no node runs there yet. Any other result points to a host that is down, or to
 * a firewall. */
#include "cli/hosting/host/peers.h"

#include <errno.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/addresses.h"
#include "base/file_io.h"
#include "hosting/systemd/strings.h"

#define CONNECT_MS 3000

struct peer_name {
    char address[ADDRESS_MAX], host[ADDRESS_MAX];
    const char *port; /* It points into `address`. */
};

/* Returns as getaddrinfo(). */
static int resolve(const char *text, struct peer_name *name,
                   struct addrinfo **out)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM,
                                   .ai_flags = AI_NUMERICSERV};

    name->port = address_with_port(text, PEER_PORT, name->address)
                     ? address_split(name->address, name->host)
                     : NULL;
    return name->port == NULL
               ? EAI_NONAME
               : getaddrinfo(name->host, name->port, &hints, out);
}

bool peers_check_name(const char *host)
{
    struct peer_name name;
    struct addrinfo *found;
    int rv = resolve(host, &name, &found);

    if (rv != 0) {
        return system_fail(
            "cannot resolve %s: %s. Correct the name, add it to DNS or "
            "/etc/hosts on every host, or use IP addresses",
            host, gai_strerror(rv));
    }
    freeaddrinfo(found);
    return true;
}

void peers_without_port(const char *host, char out[ADDRESS_MAX])
{
    if (address_with_port(host, PEER_PORT, out) && strchr(out, ':') != NULL) {
        *strrchr(out, ':') = '\0';
    } else {
        snprintf(out, ADDRESS_MAX, "%s", host);
    }
}

/* A route to an address of this machine has that address as its source. */
static bool is_local(const struct addrinfo *a)
{
    const struct sockaddr_in *v4 = (const void *)a->ai_addr;
    int fd = socket(a->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    union {
        struct sockaddr any;
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
    } source = {.v6 = {0}};
    socklen_t len = sizeof source;
    bool local = fd >= 0 && connect(fd, a->ai_addr, a->ai_addrlen) == 0 &&
                 getsockname(fd, &source.any, &len) == 0;

    close_if_open(fd);
    if (a->ai_family == AF_INET) {
        return local && (source.v4.sin_addr.s_addr == v4->sin_addr.s_addr ||
                         ntohl(v4->sin_addr.s_addr) >> 24 == IN_LOOPBACKNET);
    }
    return local &&
           IN6_ARE_ADDR_EQUAL(
               &source.v6.sin6_addr,
               &((const struct sockaddr_in6 *)(const void *)v4)->sin6_addr);
}

static bool is_own(const char *host)
{
    struct peer_name name;
    struct addrinfo *found;
    bool own = false;

    if (resolve(host, &name, &found) != 0) {
        return false;
    }
    for (const struct addrinfo *a = found; a != NULL; a = a->ai_next) {
        own = own || is_local(a);
    }
    freeaddrinfo(found);
    return own;
}

unsigned peers_find_own(const char *list, char out[ADDRESS_MAX])
{
    unsigned count = 0;

    for (list += strspn(list, ", "); *list != '\0';
         list += strspn(list, ", ")) {
        size_t len = strcspn(list, ", ");
        char host[ADDRESS_MAX];

        snprintf(host, sizeof host, "%.*s", (int)len, list);
        if (is_own(host) && count++ == 0) {
            memcpy(out, host, sizeof host);
        }
        list += len;
    }
    return count;
}

static bool has_address(const char *host, const struct addrinfo *wanted)
{
    struct peer_name name;
    struct addrinfo *found;
    bool has = false;

    if (resolve(kept_format("%s:" PEER_PORT, host), &name, &found) != 0) {
        return false;
    }
    for (const struct addrinfo *a = found; a != NULL; a = a->ai_next) {
        has = has || (a->ai_addrlen == wanted->ai_addrlen &&
                      memcmp(a->ai_addr, wanted->ai_addr, a->ai_addrlen) == 0);
    }
    freeaddrinfo(found);
    return has;
}

bool peers_is_other(const char *list, const char *ip)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM,
                                   .ai_flags = AI_NUMERICHOST};
    struct strings hosts = {0};
    struct addrinfo *wanted;
    bool is_other = false;

    if (getaddrinfo(ip, PEER_PORT, &hints, &wanted) != 0) {
        return false;
    }
    strings_add_split(&hosts, is_local(wanted) ? "" : list, ", ");
    for (unsigned i = 0; !is_other && i < hosts.count; i++) {
        char host[ADDRESS_MAX];

        peers_without_port(hosts.items[i], host);
        is_other = has_address(host, wanted);
    }
    freeaddrinfo(wanted);
    return is_other;
}

void peers_bind_for(const char *host, char out[ADDRESS_MAX])
{
    struct peer_name name;
    struct addrinfo *found;
    bool has_v4 = true;

    if (resolve(host, &name, &found) == 0) {
        has_v4 = false;
        for (const struct addrinfo *a = found; a != NULL; a = a->ai_next) {
            has_v4 = has_v4 || a->ai_family == AF_INET;
        }
        freeaddrinfo(found);
    }
    snprintf(out, ADDRESS_MAX, "%s:%s", has_v4 ? "0.0.0.0" : "[::]",
             name.port != NULL ? name.port : PEER_PORT);
}

/* Returns 0 or an errno. */
static int try_connect(const struct addrinfo *a)
{
    int fd =
        socket(a->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    struct pollfd p = {.fd = fd, .events = POLLOUT};
    int error = ETIMEDOUT;
    socklen_t len = sizeof error;

    if (fd < 0) {
        return errno;
    }
    if (connect(fd, a->ai_addr, a->ai_addrlen) != 0 && errno != EINPROGRESS) {
        error = errno;
    } else if (poll(&p, 1, CONNECT_MS) == 1) {
        (void)getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &len);
    }
    close(fd);
    return error;
}

void peers_explain_silence(const char *host)
{
    struct peer_name name;
    struct addrinfo *found;
    int error;

    if (resolve(host, &name, &found) != 0) {
        printf(
            "%s: this host cannot resolve the name. Add it to DNS or "
            "/etc/hosts.\n",
            host);
        return;
    }
    error = try_connect(found);
    freeaddrinfo(found);
    if (error == 0) {
        printf(
            "%s accepts connections on port %s, but not from this node. It "
            "may have another token.\n",
            name.host, name.port);
    } else if (error == ECONNREFUSED) {
        printf("%s has no node on port %s yet. Run marmot join there.\n",
               name.host, name.port);
    } else {
        printf(
            "%s is unreachable on TCP port %s: %s. Check that the host "
            "runs, and that the firewalls allow this port.\n",
            name.host, name.port, strerror(error));
    }
}
