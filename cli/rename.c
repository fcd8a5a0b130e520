/* Another name for a database: ask, then look until it is called so. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "base/json_fields.h"
#include "base/limits.h"
#include "cli/database_label.h"
#include "cli/internal.h"
#include "wire/ids.h"

#define LOOK_MS 100
#define PATIENCE_MS 30000u
/* So long it has its old name and is not on its way: it was refused. */
#define REFUSED_MS 3000u

enum stage {
    STAGE_OTHER, /* it has the old name */
    STAGE_MOVING,
    STAGE_DONE,
    STAGE_NOT_HERE,
    STAGE_FAILED /* the node cannot be asked */
};

static enum stage stage_of(const json_t *database, const char *to)
{
    const json_t *copy = json_object_get(database, "copy");

    if (strcmp(field_text(database, "name"), to) == 0) {
        return STAGE_DONE;
    }
    return strcmp(field_text(copy, "state"), "moving") == 0 ? STAGE_MOVING
                                                            : STAGE_OTHER;
}

static enum stage look(const struct call *c, const char *uuid, const char *to)
{
    json_t *document = http_get(c, "/status", false);
    enum stage found = document == NULL ? STAGE_FAILED : STAGE_NOT_HERE;
    json_t *database;
    size_t i;

    json_array_foreach(json_object_get(document, "databases"), i, database)
    {
        if (strcmp(field_text(database, "uuid"), uuid) == 0) {
            found = stage_of(database, to);
        }
    }
    json_decref(document);
    return found;
}

/* "": this node does not keep it. */
static int find_uuid(const struct call *c, const char *name, char out[64])
{
    json_t *document = http_status_of(c, name);
    json_t *database;
    size_t i;

    out[0] = '\0';
    if (document == NULL) {
        return 1;
    }
    json_array_foreach(json_object_get(document, "databases"), i, database)
    {
        if (strcmp(field_text(database, "name"), name) == 0) {
            snprintf(out, 64, "%s", field_text(database, "uuid"));
        }
    }
    json_decref(document);
    return 0;
}

static enum stage wait_for(const struct call *c, const char *uuid,
                           const char *to)
{
    struct timespec pause = {.tv_nsec = LOOK_MS * 1000000L};
    uint64_t begun = clock_ms(), moving = begun;
    enum stage stage;

    do {
        nanosleep(&pause, NULL);
        stage = look(c, uuid, to);
        if (stage == STAGE_MOVING) {
            moving = clock_ms();
        }
    } while (clock_ms() - begun < PATIENCE_MS &&
             (stage == STAGE_MOVING ||
              (stage == STAGE_OTHER && clock_ms() - moving < REFUSED_MS)));
    return stage;
}

static int print_renamed(const struct call *c, const char *name, const char *to)
{
    if (c->json) {
        printf("{\"database\": \"%s\", \"renamed\": \"%s\"}\n", name, to);
    } else {
        printf(
            "%s: renamed to %s. The files keep their paths. Update any flags "
            "that use the old name\n",
            database_label(name), to);
    }
    return 0;
}

int rename_command(const struct call *c)
{
    char path[2 * DB_NAME_MAX + 32], uuid[64];
    json_t *answer;

    if (c->argc != 2 || !db_name_valid(c->argv[0]) ||
        !db_name_valid(c->argv[1])) {
        cli_fail(
            "usage: marmot rename OLD NEW (names of 1 to %d characters "
            "A-Z a-z 0-9 . _ -)",
            DB_NAME_MAX);
        return 2;
    }
    if (find_uuid(c, c->argv[0], uuid) != 0) {
        return 1;
    }
    snprintf(path, sizeof path, "/rename/%s?to=%s", c->argv[0], c->argv[1]);
    answer = http_post(c, path);
    if (answer == NULL) {
        return 1;
    }
    json_decref(answer);
    switch (uuid[0] == '\0' ? STAGE_DONE : wait_for(c, uuid, c->argv[1])) {
    case STAGE_DONE:
        return print_renamed(c, c->argv[0], c->argv[1]);
    case STAGE_NOT_HERE:
        return cli_fail(
            "%s is not hosted on this node. To confirm the rename, run marmot "
            "list on a node that hosts it",
            c->argv[0]);
    case STAGE_MOVING:
        return cli_fail(
            "the rename of %s is still in progress, and will complete "
            "automatically; see marmot status",
            c->argv[0]);
    case STAGE_OTHER:
        return cli_fail(
            "%s keeps its name: %s is now in use, or too few nodes were "
            "reachable",
            c->argv[0], c->argv[1]);
    default:
        return 1;
    }
}
