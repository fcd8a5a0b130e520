#include "base/addresses.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>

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
