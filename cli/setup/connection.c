#include "cli/setup/connection.h"

#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/out_of_memory.h"
#include "cli/setup/drop_in.h"
#include "cli/setup/node_service.h"
#include "cli/setup/settings.h"

#define RECORD_PREFIX NODE_DROP_INS "/connect-"
#define RECORD_SUFFIX ".conf"

void connection_directory(const struct connection *c, char out[PATH_MAX])
{
    size_t len = connection_is_directory(c)
                     ? strlen(c->path)
                     : (size_t)(strrchr(c->path, '/') - c->path);

    snprintf(out, PATH_MAX, "%.*s", len > 0 ? (int)len : 1, c->path);
}

/* ---- the record ---------------------------------------------------------- */

static void record_path(const struct unit *unit, char out[PATH_MAX])
{
    snprintf(out, PATH_MAX, RECORD_PREFIX "%s" RECORD_SUFFIX, unit->name);
}

static void take_value(const char *text, const char *key, char *out,
                       size_t size)
{
    char *value = settings_get(text, key, "");

    snprintf(out, size, "%s", value != NULL ? value : "");
    free(value);
}

bool connection_read(const struct unit *unit, struct connection *out)
{
    char path[PATH_MAX], *text;

    record_path(unit, path);
    text = system_read_text(path);
    if (text == NULL) {
        return false;
    }
    out->unit = *unit;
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

    record_path(&c->unit, path);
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

    record_path(&c->unit, path);
    return system_remove(path);
}

struct connection *connection_list(unsigned *count)
{
    glob_t found = {0};
    struct connection *all;

    (void)glob(RECORD_PREFIX "*" RECORD_SUFFIX, 0, NULL, &found);
    all = must_alloc((found.gl_pathc + 1) * sizeof *all);
    *count = 0;
    for (size_t i = 0; i < found.gl_pathc; i++) {
        char *name = found.gl_pathv[i] + strlen(RECORD_PREFIX);
        struct unit unit;

        name[strlen(name) - strlen(RECORD_SUFFIX)] = '\0';
        *count +=
            unit_init(&unit, name) && connection_read(&unit, &all[*count]);
    }
    globfree(&found);
    return all;
}

bool connection_find_sibling(const struct connection *c, struct connection *out)
{
    unsigned count;
    struct connection *all = connection_list(&count);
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
    return is || strcmp(c->path, SETTINGS_DATABASES) == 0;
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
    all = settings_set(moved, "socket-dir", "", "/run/marmot");
    free(moved);
    return all;
}

char *connection_remove_from(const struct connection *c, const char *settings)
{
    return connection_is_directory(c)
               ? settings_set(settings, "db-dir", c->path, SETTINGS_DATABASES)
               : set_file(c, settings, false);
}
