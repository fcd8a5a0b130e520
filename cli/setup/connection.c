#include "cli/setup/connection.h"

#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/out_of_memory.h"
#include "cli/setup/drop_in.h"
#include "cli/setup/node_service.h"
#include "cli/setup/settings.h"

#define RECORD_PREFIX "/connect-"
#define RECORD_SUFFIX ".conf"

void connection_directory(const struct connection *c, char out[PATH_MAX])
{
    size_t len = connection_is_directory(c)
                     ? strlen(c->path)
                     : (size_t)(strrchr(c->path, '/') - c->path);

    snprintf(out, PATH_MAX, "%.*s", len > 0 ? (int)len : 1, c->path);
}

/* ---- the record ---------------------------------------------------------- */

/* A unit's name cannot contain a plus sign. */
static void record_path(const struct connection *c, char out[PATH_MAX])
{
    char number[16] = "";

    if (c->number > 0) {
        snprintf(number, sizeof number, "+%u", c->number);
    }
    snprintf(out, PATH_MAX, "%s" RECORD_PREFIX "%s%s" RECORD_SUFFIX,
             node_service_node()->drop_ins, c->unit.name, number);
}

static void take_value(const char *text, const char *key, char *out,
                       size_t size)
{
    char *value = settings_get(text, key, "");

    snprintf(out, size, "%s", value != NULL ? value : "");
    free(value);
}

/* `out` has its unit and its number already. */
static bool read_record(struct connection *out)
{
    char path[PATH_MAX], *text;

    record_path(out, path);
    text = system_read_text(path);
    if (text == NULL) {
        return false;
    }
    take_value(text, "X-MarmotPath", out->path, sizeof out->path);
    take_value(text, "X-MarmotName", out->name, sizeof out->name);
    out->singleton = strstr(text, "\nX-MarmotSingleton=yes") != NULL;
    free(text);
    return out->path[0] == '/';
}

bool connection_write(const struct connection *c)
{
    char path[PATH_MAX], directory[PATH_MAX], *text;
    bool done;

    record_path(c, path);
    connection_directory(c, directory);
    text = system_format(
        DROP_IN_MARK
        ", and marmot disconnect needs it.\n"
        "[Unit]\nX-MarmotPath=%s\nX-MarmotName=%s\nX-MarmotSingleton=%s\n"
        "RequiresMountsFor=%s\n\n[Service]\nReadWritePaths=-%s\n",
        c->path, c->name, c->singleton ? "yes" : "no", directory, directory);
    done = system_write(path, text);
    free(text);
    return done;
}

bool connection_remove(const struct connection *c)
{
    char path[PATH_MAX];

    record_path(c, path);
    return system_remove(path);
}

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct connection *)a)->name,
                  ((const struct connection *)b)->name);
}

struct connection *connection_list(const struct unit *unit, unsigned *count)
{
    glob_t found = {0};
    struct connection *all;
    char pattern[PATH_MAX];

    snprintf(pattern, sizeof pattern, "%s" RECORD_PREFIX "*" RECORD_SUFFIX,
             node_service_node()->drop_ins);
    (void)glob(pattern, 0, NULL, &found);
    all = must_alloc((found.gl_pathc + 1) * sizeof *all);
    *count = 0;
    for (size_t i = 0; i < found.gl_pathc; i++) {
        char *rest = strrchr(found.gl_pathv[i], '/') + strlen(RECORD_PREFIX);
        struct connection *c = &all[*count];
        const char *name;

        rest[strlen(rest) - strlen(RECORD_SUFFIX)] = '\0';
        name = strsep(&rest, "+");
        c->number = rest != NULL ? (unsigned)strtoul(rest, NULL, 10) : 0;
        *count += (unit == NULL || strcmp(name, unit->name) == 0) &&
                  unit_init(&c->unit, name) && read_record(c);
    }
    globfree(&found);
    qsort(all, *count, sizeof *all, by_name);
    return all;
}

bool connection_find_sibling(const struct connection *c, struct connection *out)
{
    unsigned count;
    struct connection *all = connection_list(NULL, &count);
    bool found = false;

    for (unsigned i = 0; i < count; i++) {
        if (strcmp(all[i].unit.name, c->unit.name) != 0 &&
            strcmp(all[i].path, c->path) == 0 && (!found || all[i].singleton)) {
            *out = all[i];
            found = true;
        }
    }
    free(all);
    return found;
}

/* ---- the configuration --------------------------------------------------- */

bool connection_is_below_top(const struct connection *c, const char *settings)
{
    char *top = settings_get(settings, "db-dir", "");
    size_t len = top != NULL ? strlen(top) : 0;
    bool is =
        top != NULL && strncmp(c->path, top, len) == 0 && c->path[len] == '/';

    free(top);
    return is || strcmp(c->path, node_service_node()->databases) == 0;
}

bool connection_is_in(const struct connection *c, const char *settings)
{
    bool is_directory = connection_is_directory(c);
    char *line =
        system_format("%s%s%s", c->name, is_directory ? "" : "=", c->path);
    char *value =
        settings_get(settings, is_directory ? "db-dir" : "db-path", line);
    bool is = value != NULL && strcmp(value, line) == 0;

    free(value);
    free(line);
    return is || connection_is_below_top(c, settings);
}

static char *set_file(const struct connection *c, const char *settings,
                      bool present)
{
    char *line = system_format("%s=%s", c->name, c->path);
    char *changed =
        settings_set(settings, "db-path", line, present ? line : NULL);

    free(line);
    return changed;
}

/* Sockets in the directory would break an application's own backup of it. */
char *connection_add_to(const struct connection *c, const char *settings)
{
    char *moved, *all;

    if (!connection_is_directory(c)) {
        return set_file(c, settings, true);
    }
    moved = settings_set(settings, "db-dir", "", c->path);
    all = settings_set(moved, "socket-dir", "", node_service_node()->sockets);
    free(moved);
    return all;
}

char *connection_remove_from(const struct connection *c, const char *settings)
{
    return connection_is_directory(c)
               ? settings_set(settings, "db-dir", c->path,
                              node_service_node()->databases)
               : set_file(c, settings, false);
}
