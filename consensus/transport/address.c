#include "consensus/transport/address.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <errno.h>
#include <netdb.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/addresses.h"

struct lookup {
    struct address address;
    lookup_done done;
    void *data;
    int status;
    unsigned count;
    struct sockaddr_storage found[ADDRESS_FOUND_MAX];
};

static bool is_port(const char *text)
{
    size_t len = strspn(text, "0123456789");
    long port;

    if (len == 0 || len > 5 || text[len] != '\0' || text[0] == '0') {
        return false;
    }
    port = strtol(text, NULL, 10);
    return port <= 65535;
}

static bool is_v6(const char *host)
{
    struct sockaddr_in6 ignored;

    return uv_ip6_addr(host, 0, &ignored) == 0;
}

static bool is_name(const char *host)
{
    for (const char *c = host; *c != '\0'; c++) {
        if (!isalnum((unsigned char)*c) && strchr("._-", *c) == NULL) {
            return false;
        }
    }
    return host[0] != '\0';
}

int address_parse(const char *text, struct address *out)
{
    struct address a;
    const char *port = address_split(text, a.host);

    if (port == NULL || !is_port(port) ||
        !(text[0] == '[' ? is_v6(a.host) : is_name(a.host))) {
        return -EINVAL;
    }
    snprintf(a.port, sizeof a.port, "%.5s", port);
    *out = a;
    return 0;
}

int address_literal(const struct address *a, struct sockaddr_storage *out)
{
    struct sockaddr_storage ss;
    int port = atoi(a->port);

    memset(&ss, 0, sizeof ss);
    if (uv_ip4_addr(a->host, port, (struct sockaddr_in *)&ss) != 0) {
        memset(&ss, 0, sizeof ss);
        if (uv_ip6_addr(a->host, port, (struct sockaddr_in6 *)&ss) != 0) {
            return -EINVAL;
        }
    }
    *out = ss;
    return 0;
}

static const struct addrinfo hints = {
    .ai_family = AF_UNSPEC,
    .ai_socktype = SOCK_STREAM,
    .ai_flags = AI_NUMERICSERV,
};

static unsigned collect(const struct addrinfo *found,
                        struct sockaddr_storage out[ADDRESS_FOUND_MAX])
{
    unsigned count = 0;

    for (const struct addrinfo *a = found;
         a != NULL && count < ADDRESS_FOUND_MAX; a = a->ai_next) {
        if ((a->ai_family == AF_INET || a->ai_family == AF_INET6) &&
            !address_is_repeated(found, a)) {
            memset(&out[count], 0, sizeof out[count]);
            memcpy(&out[count], a->ai_addr, a->ai_addrlen);
            count++;
        }
    }
    return count;
}

/* Returns 0 or a code of getaddrinfo(). Every name under localhost is the
 * loopback address (RFC 6761), which not all resolvers know. */
static int resolve_name(const struct address *a,
                        struct sockaddr_storage out[ADDRESS_FOUND_MAX],
                        unsigned *count)
{
    struct addrinfo *found;
    const char *dot = strrchr(a->host, '.');
    bool is_local = dot != NULL && strcmp(dot, ".localhost") == 0;
    int rc =
        getaddrinfo(is_local ? "127.0.0.1" : a->host, a->port, &hints, &found);

    if (rc != 0) {
        return rc;
    }
    *count = collect(found, out);
    freeaddrinfo(found);
    return *count > 0 ? 0 : EAI_NODATA;
}

int address_resolve(const struct address *a,
                    struct sockaddr_storage out[ADDRESS_FOUND_MAX],
                    unsigned *count)
{
    int rc;

    if (address_literal(a, &out[0]) == 0) {
        *count = 1;
        return 0;
    }
    rc = resolve_name(a, out, count);
    if (rc != 0) {
        return rc == EAI_MEMORY ? -ENOMEM : -EADDRNOTAVAIL;
    }
    return 0;
}

static void look_up(void *job)
{
    struct lookup *l = job;

    l->status = resolve_name(&l->address, l->found, &l->count);
}

static void on_looked_up(void *job)
{
    const struct lookup *l = job;

    l->done(l->data, l->status, l->found, l->count);
}

int lookup_start(uv_loop_t *loop, const struct address *a, lookup_done done,
                 void *data, struct detached **out)
{
    const struct lookup l = {.address = *a, .done = done, .data = data};

    return detached_start(loop, &l, sizeof l, look_up, on_looked_up, out);
}

void address_text(const struct sockaddr_storage *a, char *out, size_t size)
{
    char host[INET6_ADDRSTRLEN];

    if (a->ss_family == AF_INET) {
        const struct sockaddr_in *v4 = (const struct sockaddr_in *)a;
        uv_ip4_name(v4, host, sizeof host);
        snprintf(out, size, "%s:%u", host, (unsigned)ntohs(v4->sin_port));
    } else if (a->ss_family == AF_INET6) {
        const struct sockaddr_in6 *v6 = (const struct sockaddr_in6 *)a;
        uv_ip6_name(v6, host, sizeof host);
        snprintf(out, size, "[%s]:%u", host, (unsigned)ntohs(v6->sin6_port));
    } else {
        snprintf(out, size, "?");
    }
}
