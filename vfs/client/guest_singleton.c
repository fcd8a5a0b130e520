#include "vfs/client/guest_singleton.h"

#include <stdlib.h>

static struct session_singleton own;

__attribute__((constructor)) void guest_singleton_read(void)
{
    const char *value = secure_getenv(SINGLETON_VARIABLE);
    struct session_singleton read = {0};
    struct session_message m;
    char *end;

    if (marmot_preload_generation != NULL && marmot_preload_generation(&m)) {
        own = m.singleton;
    }
    if (value != NULL) {
        read.generation = strtoull(value, &end, 10);
        if (*end == ':' && uuid_parse(end + 1, &read.db)) {
            own = read;
        }
    }
}

bool guest_singleton_message(struct session_message *m)
{
    *m = (struct session_message){.kind = SESSION_GENERATION, .singleton = own};
    return own.generation != 0;
}
