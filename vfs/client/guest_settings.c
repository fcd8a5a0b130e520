#include "vfs/client/guest_settings.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static struct guest_settings at_load;

static bool env_require(void)
{
    const char *value = secure_getenv("MARMOT_REQUIRE");

    return value != NULL && strcmp(value, "1") == 0;
}

static const char *env_log(void)
{
    const char *value = secure_getenv("MARMOT_LOG");

    return value != NULL && value[0] != '\0' ? value : NULL;
}

__attribute__((constructor)) static void read_settings(void)
{
    const char *log = env_log();

    if (marmot_preload_settings != NULL &&
        marmot_preload_settings() != &at_load) {
        at_load = *marmot_preload_settings();
    }
    at_load.require = at_load.require || env_require();
    if (at_load.log[0] == '\0' && log != NULL) {
        snprintf(at_load.log, sizeof at_load.log, "%s", log);
    }
}

const struct guest_settings *guest_settings_at_load(void)
{
    return &at_load;
}

bool guest_settings_require(void)
{
    return at_load.require || env_require();
}

const char *guest_settings_log(void)
{
    return at_load.log[0] != '\0' ? at_load.log : env_log();
}
