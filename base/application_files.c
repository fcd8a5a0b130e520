#include "base/application_files.h"

#include <stdio.h>
#include <string.h>

#define ALPHANUMERIC \
    "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
#define CONFIG_SUFFIX ".conf"

const char *application_state_name(enum application_state state)
{
    static const char *const names[APPLICATION_STATES] = {
        [APPLICATION_UNKNOWN] = "unknown", [APPLICATION_WAITING] = "waiting",
        [APPLICATION_STANDBY] = "standby", [APPLICATION_STARTING] = "starting",
        [APPLICATION_RUNNING] = "running", [APPLICATION_IMPAIRED] = "impaired",
        [APPLICATION_FAILED] = "failed",   [APPLICATION_STOPPED] = "stopped"};

    return names[state < APPLICATION_STATES ? state : APPLICATION_UNKNOWN];
}

bool application_name_valid(const char *name)
{
    size_t len = strspn(name, ALPHANUMERIC "-_.");

    return strspn(name, ALPHANUMERIC) > 0 && name[len] == '\0' &&
           len <= APPLICATION_NAME_MAX;
}

bool database_may_hold_files(const char *name)
{
    const char *suffix = strrchr(name, '.');

    return suffix != NULL && strcmp(suffix, MIRROR_DB_SUFFIX) == 0;
}

void application_directory(const char *config, char out[PATH_MAX])
{
    const char *dot = strrchr(config, '.');
    size_t len = dot != NULL && strcmp(dot, CONFIG_SUFFIX) == 0
                     ? (size_t)(dot - config)
                     : strlen(config);

    snprintf(out, PATH_MAX, "%.*s.applications", (int)len, config);
}
