#include "vfs/client/guest_uri.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "vfs/client/guest_report.h"
#include "vfs/client/guest_unopened.h"

#define SCHEME "/file:"

bool guest_uri_is_unparsed(const char *name)
{
    const char *query = strchr(name, '?');

    return query != NULL && (strstr(query, "?vfs=marmot") != NULL ||
                             strstr(query, "&vfs=marmot") != NULL);
}

/* SQLite has put the current directory before the URI. */
static void intended_path(const char *name, char path[PATH_MAX])
{
    const char *scheme = strstr(name, SCHEME);
    const char *rest = scheme != NULL ? scheme + strlen(SCHEME) : name;
    int kept = scheme != NULL && rest[0] != '/' ? (int)(scheme + 1 - name) : 0;

    snprintf(path, PATH_MAX, "%.*s%.*s", kept, name, (int)strcspn(rest, "?"),
             rest);
}

void guest_uri_report(const char *name, pid_t program, char *why)
{
    char path[PATH_MAX];

    snprintf(why, UNOPENED_WHY_BYTES,
             "the driver took a URI with vfs=marmot for a file name, so "
             "nothing would be replicated. Begin the name with file: and turn "
             "on the driver's option for URIs, or open the plain path under "
             "marmot run. %s: %s",
             access(name, F_OK) == 0
                 ? "Earlier commits went to this file; rename it to read them"
                 : "The name was",
             name);
    intended_path(name, path);
    guest_report_refusal(path, program, why);
}
