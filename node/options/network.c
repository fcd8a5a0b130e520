/* What an address on the command line stands for. */
#include <netdb.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/addresses.h"
#include "consensus/transport/address.h"
#include "node/options/network.h"

/* 127.0.0.0/8, as a number: a name may begin like that. */
static bool is_loopback_number(const char *host)
{
    return strncmp(host, "127.", 4) == 0 &&
           host[strspn(host, "0123456789.")] == '\0';
}

bool options_is_loopback(const char *address)
{
    char host[ADDRESS_MAX];

    return address_split(address, host) != NULL &&
           (is_loopback_number(host) || strcmp(host, "localhost") == 0 ||
            strcmp(host, "::1") == 0);
}

bool options_is_wildcard(const char *address)
{
    char host[ADDRESS_MAX];

    return address_split(address, host) != NULL &&
           (host[0] == '\0' || strcmp(host, "0.0.0.0") == 0 ||
            strcmp(host, "::") == 0);
}

bool options_host_name(const char *bind, char *out)
{
    const struct addrinfo hints = {.ai_flags = AI_CANONNAME};
    struct addrinfo *found = NULL;
    char name[ADDRESS_MAX - 8] = "", wildcard[ADDRESS_MAX], full[ADDRESS_MAX];
    struct address parsed;
    bool ok;

    if (!options_is_wildcard(bind) || gethostname(name, sizeof name - 1) != 0) {
        return false;
    }
    if (getaddrinfo(name, NULL, &hints, &found) == 0) {
        if (found->ai_canonname != NULL && strchr(found->ai_canonname, '.')) {
            snprintf(name, sizeof name, "%s", found->ai_canonname);
        }
        freeaddrinfo(found);
    }
    snprintf(full, sizeof full, "%s:%s", name, address_split(bind, wildcard));
    ok = address_parse(full, &parsed) == 0 && !options_is_loopback(full);
    if (ok) {
        memcpy(out, full, sizeof full);
    }
    return ok;
}
