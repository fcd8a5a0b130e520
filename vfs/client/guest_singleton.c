#include "vfs/client/guest_singleton.h"

#include <stdlib.h>

static struct session_singleton own;

static void read_variable(const char *name, bool is_helper)
{
    const char *value = secure_getenv(name);
    struct session_singleton read = {.ready = is_helper};
    char *end;

    if (value != NULL) {
        read.generation = strtoull(value, &end, 10);
        if (*end == ':' && uuid_parse(end + 1, &read.db)) {
            own = read;
        }
    }
}

__attribute__((constructor)) void guest_singleton_read(void)
{
    struct session_message m;

    if (marmot_preload_generation != NULL && marmot_preload_generation(&m)) {
        own = m.singleton;
    }
    read_variable(SINGLETON_VARIABLE, false);
}

void guest_singleton_read_helper(void)
{
    read_variable(SINGLETON_HELPER_VARIABLE, true);
}

bool guest_singleton_is_set(void)
{
    return own.generation != 0;
}

bool guest_singleton_message(struct session_message *m)
{
    *m = (struct session_message){.kind = SESSION_GENERATION, .singleton = own};
    return own.generation != 0;
}
