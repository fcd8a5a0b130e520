#include "base/addresses.h"

#include <string.h>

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
