/* Which databases a node keeps: attach, detach, drop. */
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/limits.h"
#include "cli/database_label.h"
#include "cli/internal.h"

static int print_done(const struct call *c, const char *name, const char *text)
{
    if (c->json) {
        printf("{\"database\": \"%s\"}\n", name);
    } else {
        printf("%s: %s\n", database_label(name), text);
    }
    return 0;
}

static int post(const struct call *c, const char *path)
{
    json_t *answer = http_post(c, path);

    json_decref(answer);
    return answer == NULL ? 1 : 0;
}

/* The node may have another working directory. */
static void make_absolute(const char *path, char *out)
{
    char here[PATH_MAX];

    if (path[0] != '/' && getcwd(here, sizeof here) != NULL) {
        snprintf(out, 2UL * PATH_MAX, "%s/%s", here, path);
    } else {
        snprintf(out, 2UL * PATH_MAX, "%s", path);
    }
}

int databases_attach(const struct call *c)
{
    char absolute[2 * PATH_MAX];
    char query[6 * PATH_MAX + DB_NAME_MAX + 32], name[DB_NAME_MAX + 1];
    const char *equals = c->argc == 1 ? strchr(c->argv[0], '=') : NULL;

    if (equals == NULL || equals == c->argv[0] || equals[1] == '\0' ||
        equals - c->argv[0] > DB_NAME_MAX) {
        cli_fail("usage: marmot attach NAME=PATH");
        return 2;
    }
    snprintf(name, sizeof name, "%.*s", (int)(equals - c->argv[0]), c->argv[0]);
    make_absolute(equals + 1, absolute);
    http_path_query(query, sizeof query, "attach", name, absolute);
    return post(c, query) != 0
               ? 1
               : print_done(
                     c, name,
                     "attached on this node. Check that marmot list shows it "
                     "as ready, and attach it on the other nodes as well");
}

static int usage_name(const struct call *c, const char *command)
{
    if (c->argc == 1 && c->argv[0][0] != '\0' &&
        strlen(c->argv[0]) <= DB_NAME_MAX) {
        return 0;
    }
    cli_fail("usage: marmot %s NAME", command);
    return 2;
}

int databases_detach(const struct call *c)
{
    char path[DB_NAME_MAX + 32];

    if (usage_name(c, "detach") != 0) {
        return 2;
    }
    snprintf(path, sizeof path, "/detach/%s", c->argv[0]);
    return post(c, path) != 0
               ? 1
               : print_done(c, c->argv[0],
                            "detached on this node. The file is now a plain "
                            "SQLite database and is no longer replicated");
}

static bool is_confirmed(const char *name)
{
    char line[PATH_MAX];

    fprintf(
        stderr,
        "This removes database %s from all nodes. Each node renames its file "
        "to\nPATH.dropped-TIME. Type the name of the database to continue: ",
        database_label(name));
    if (fgets(line, sizeof line, stdin) == NULL) {
        return false;
    }
    line[strcspn(line, "\n")] = '\0';
    return strcmp(line, name) == 0 || strcmp(line, database_label(name)) == 0;
}

int databases_drop(const struct call *c)
{
    char path[DB_NAME_MAX + 32];

    if (usage_name(c, "drop") != 0) {
        return 2;
    }
    if (!call_has(c, "yes") && !is_confirmed(c->argv[0])) {
        return cli_fail("nothing was done");
    }
    snprintf(path, sizeof path, "/drop/%s%s", c->argv[0],
             call_has(c, "online") ? "?online=1" : "");
    return post(c, path) != 0 ? 1
                              : print_done(c, c->argv[0],
                                           "dropped. Each node renames its "
                                           "file to PATH.dropped-TIME");
}
