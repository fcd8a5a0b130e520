#include "cli/database_argument.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/json_fields.h"
#include "cli/commands.h"
#include "cli/database_label.h"
#include "vfs/file/folder_names.h"
#include "wire/follower_token.h"
#include "wire/ids.h"

bool database_argument_is(const struct call *c, int i)
{
    switch (c->command->databases) {
    case DATABASE_FIRST:
        return i == 0;
    case DATABASE_FIRST_OF_TWO:
        return i == 0 && c->argc == 2 && !c->all;
    case DATABASE_AFTER_LABEL:
        return i > 0 && !follower_name_is_pattern(c->argv[i]);
    case DATABASE_IN_ARCHIVE:
        /* The archive also knows deleted files, by their paths in -db-dir. */
        return i == 1 &&
               (folder_names_classify(c->argv[i]) != FOLDER_FILE_DATABASE ||
                access(c->argv[i], F_OK) == 0);
    default:
        return c->command->databases == DATABASE_ALL;
    }
}

/* The node shows paths without symbolic links. The file may be missing, and so
 * may its directory if the node is on another host. */
static void resolve(const char *path, char out[2 * PATH_MAX])
{
    const char *file = strrchr(path, '/');
    char directory[PATH_MAX], real[PATH_MAX];

    if (realpath(path, out) != NULL) {
        return;
    }
    snprintf(directory, sizeof directory, "%.*s", (int)(file - path), path);
    snprintf(out, 2 * (size_t)PATH_MAX, "%s%s",
             realpath(directory, real) != NULL ? real : directory, file);
}

static const char *name_at(const json_t *status, const char *path)
{
    char resolved[2 * PATH_MAX], room[32];
    const json_t *database;
    size_t i;

    resolve(path, resolved);
    json_array_foreach(json_object_get(status, "databases"), i, database)
    {
        if (strcmp(show_text(database, "path", room), resolved) == 0) {
            return field_string(database, "name");
        }
    }
    return NULL;
}

static const char *name_with_label(const json_t *status, const char *label)
{
    const json_t *database;
    size_t i;

    json_array_foreach(json_object_get(status, "databases"), i, database)
    {
        if (strcmp(database_label(field_text(database, "name")), label) == 0) {
            return field_string(database, "name");
        }
    }
    return NULL;
}

/* The command itself reports an invalid name that is no label either. */
static void resolve_label(struct call *c, int i, json_t **status)
{
    struct call quiet = *c;
    const char *name;

    quiet.quiet = true;
    *status = *status != NULL ? *status : http_get(&quiet, "/status", false);
    name = name_with_label(*status, c->argv[i]);
    c->argv[i] = name != NULL ? (char *)name : c->argv[i];
}

int database_arguments_resolve(struct call *c, json_t **status)
{
    for (int i = 0; i < c->argc; i++) {
        const char *name;

        if (db_name_valid(c->argv[i]) || !database_argument_is(c, i)) {
            continue;
        }
        if (strchr(c->argv[i], '/') == NULL) {
            resolve_label(c, i, status);
            continue;
        }
        if (*status == NULL &&
            (*status = http_get(c, "/status", false)) == NULL) {
            return 1;
        }
        name = name_at(*status, c->argv[i]);
        name = name != NULL ? name : name_with_label(*status, c->argv[i]);
        if (name == NULL) {
            cli_fail(
                "the node at %s has no database at %s. marmot list shows the "
                "names and paths, and marmot history URL shows the names in an "
                "archive",
                c->pane, c->argv[i]);
            /* These are the statuses of an invalid name. */
            return strcmp(c->command->name, "restore") == 0 ? 1 : 2;
        }
        c->argv[i] = (char *)name;
    }
    return 0;
}
