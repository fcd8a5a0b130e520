#include "base/addresses.h"

#include <arpa/inet.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

static bool is_v6(const char *text)
{
    struct in6_addr ignored;

    return inet_pton(AF_INET6, text, &ignored) == 1;
}

bool address_with_port(const char *text, const char *port,
                       char out[ADDRESS_MAX])
{
    char host[ADDRESS_MAX];
    bool has_colon = address_split(text, host) != NULL;
    size_t len = strlen(text);
    int n;

    if (is_v6(text) && !is_v6(host)) {
        n = snprintf(out, ADDRESS_MAX, "[%s]:%s", text, port);
    } else if (text[strspn(text, "0123456789")] != '\0' &&
               (!has_colon || text[len - 1] == ']')) {
        n = snprintf(out, ADDRESS_MAX, "%s:%s", text, port);
    } else { /* A bare number is more likely a port than a host. */
        n = snprintf(out, ADDRESS_MAX, "%s", text);
    }
    return n < ADDRESS_MAX;
}

const char *address_split(const char *text, char host[ADDRESS_MAX])
{
    const char *colon = strrchr(text, ':');
    size_t len = colon == NULL ? 0 : (size_t)(colon - text);

    if (len > 2 && text[0] == '[' && colon[-1] == ']') {
        text += 1;
        len -= 2;
    }
    host[0] = '\0';
    if (colon == NULL || len >= ADDRESS_MAX) {
        return NULL;
    }
    memcpy(host, text, len);
    host[len] = '\0';
    return colon + 1;
}

const char *address_label(uint64_t id, const char *address,
                          char out[NODE_LABEL_BYTES])
{
    char host[ADDRESS_MAX];
    const char *port = address == NULL ? NULL : address_split(address, host);

    if (port == NULL) {
        snprintf(out, NODE_LABEL_BYTES, "node %" PRIu64, id);
    } else {
        snprintf(out, NODE_LABEL_BYTES, "node %" PRIu64 " (%s)", id,
                 strcmp(port, PEER_PORT) == 0 ? host : address);
    }
    return out;
}

/* Returns true if `full` is `part`, or `part` followed by a domain. */
static bool extends(const char *full, const char *part)
{
    size_t len = strlen(part);
    bool numeric = full[strspn(full, "0123456789.")] == '\0';

    return strncasecmp(full, part, len) == 0 &&
           (full[len] == '\0' || (full[len] == '.' && !numeric));
}

bool address_matches(const char *address, const char *name)
{
    char host[ADDRESS_MAX], typed[ADDRESS_MAX], typed_host[ADDRESS_MAX];
    const char *port = address_split(address, host), *typed_port;

    if (port == NULL || !address_with_port(name, port, typed)) {
        return false;
    }
    typed_port = address_split(typed, typed_host);
    return typed_port != NULL && strcmp(port, typed_port) == 0 &&
           (extends(host, typed_host) || extends(typed_host, host));
}

bool address_is_repeated(const struct addrinfo *list,
                         const struct addrinfo *one)
{
    for (; list != one; list = list->ai_next) {
        if (list->ai_addrlen == one->ai_addrlen &&
            memcmp(list->ai_addr, one->ai_addr, one->ai_addrlen) == 0) {
            return true;
        }
    }
    return false;
}
