/* What an address on the command line stands for. */
#include <netdb.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/limits.h"
#include "consensus/transport/address.h"
#include "node/options/network.h"

static bool host_is(const char *address, const char *host)
{
    size_t len = strlen(host);

    return strncmp(address, host, len) == 0 && address[len] == ':';
}

/* 127.0.0.0/8, as a number: a name may begin like that. */
static bool is_loopback_number(const char *address)
{
    size_t len = strspn(address, "0123456789.");

    return strncmp(address, "127.", 4) == 0 && address[len] == ':';
}

bool options_is_loopback(const char *address)
{
    return is_loopback_number(address) || host_is(address, "localhost") ||
           host_is(address, "[::1]");
}

bool options_is_wildcard(const char *address)
{
    return host_is(address, "0.0.0.0") || host_is(address, "[::]") ||
           host_is(address, "");
}

bool options_host_name(const char *bind, char *out)
{
    const struct addrinfo hints = {.ai_flags = AI_CANONNAME};
    struct addrinfo *found = NULL;
    char name[ADDRESS_MAX - 8] = "", full[ADDRESS_MAX];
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
    snprintf(full, sizeof full, "%s%s", name, strrchr(bind, ':'));
    ok = address_parse(full, &parsed) == 0 && !options_is_loopback(full);
    if (ok) {
        memcpy(out, full, sizeof full);
    }
    return ok;
}
