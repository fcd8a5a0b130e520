/* Checks how the caller's environment and user fit the library and the node. */
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/environment.h"
#include "cli/doctor.h"

#define LIBRARY_NAME "libmarmot"
#define MAPS_BYTES 65536

/* The loader has its own search rules, and this program may be static. So a
 * small program is started with the entry, and prints what it has mapped.
 * Returns false also if that does not show anything. */
static bool is_unloadable(const char *entry)
{
    static char maps[MAPS_BYTES];
    char setting[PATH_MAX + 16];
    char *const argv[] = {"/usr/bin/env", setting, "cat", "/proc/self/maps",
                          NULL};

    snprintf(setting, sizeof setting, "LD_PRELOAD=%s", entry);
    return doctor_run(argv, maps, sizeof maps) == 0 &&
           strstr(maps, "/ld-") != NULL &&
           strstr(maps, "/" LIBRARY_NAME) == NULL;
}

void doctor_preload(struct doctor *d, const char *library)
{
    const char *former = getenv(ENVIRONMENT_FORMER_PRELOAD);
    const char *rest = former != NULL ? former : getenv("LD_PRELOAD");
    char entry[PATH_MAX], todo[PATH_MAX + 128];

    snprintf(todo, sizeof todo,
             "set LD_PRELOAD=%s, or start the program with marmot run",
             library);
    while (rest != NULL && *rest != '\0') {
        size_t len = strcspn(rest, ": ");

        snprintf(entry, sizeof entry, "%.*s", (int)len, rest);
        if (strstr(basename(entry), LIBRARY_NAME) != NULL &&
            is_unloadable(entry)) {
            d->unloadable = true;
            doctor_say(d, FINDING_NOT, entry, todo,
                       "LD_PRELOAD names this library, but the loader cannot "
                       "find or load it, so programs run without Marmot");
        }
        rest += len + (rest[len] != '\0');
    }
    unsetenv(ENVIRONMENT_FORMER_PRELOAD);
}

static const char *user_name(uid_t user, char out[64])
{
    const struct passwd *entry = getpwuid(user);

    if (entry != NULL) {
        snprintf(out, 64, "%s", entry->pw_name);
    } else {
        snprintf(out, 64, "%u", (unsigned)user);
    }
    return out;
}

void doctor_users(struct doctor *d)
{
    struct call quiet = *d->call;
    char node[64], own[64];
    json_t *info;
    uid_t user;

    quiet.quiet = true;
    info = http_get(&quiet, "/info", false);
    user = (uid_t)show_number(info, "uid");
    if (json_is_integer(json_object_get(info, "uid")) && user != geteuid()) {
        doctor_say(d, FINDING_NOTE, d->call->pane,
                   "to avoid these limits, run the node as the program's user",
                   "the node runs as user %s, and this command as %s. A "
                   "program with another user than the node cannot chmod the "
                   "copies that the node creates, keep databases in private "
                   "directories, or combine PrivateUsers=yes with UMask=0077",
                   user_name(user, node), user_name(geteuid(), own));
    }
    json_decref(info);
}
