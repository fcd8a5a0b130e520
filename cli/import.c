/* The arguments of marmot restore and marmot import. An import is a restore
 * into a database that has no tables yet. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/err.h"
#include "base/match.h"
#include "base/path.h"
#include "base/probe.h"
#include "cli/archive/archive.h"
#include "cli/backup_directory.h"
#include "cli/restore.h"
#include "wire/ids.h"

static bool cut_suffix(char *name, const char *suffix)
{
    bool found = ends_with(name, suffix);

    if (found) {
        name[strlen(name) - strlen(suffix)] = '\0';
    }
    return found;
}

/* Restores `file` under `name`, and creates the database if necessary. */
static int restore_as(const struct call *c, const char *file, const char *name,
                      bool importing)
{
    char directory[PATH_MAX], path[FOLDER_FILE_BYTES];
    char encoded[DB_NAME_MAX + 1];
    struct restore_request request = {.name = name,
                                      .relative_path = path,
                                      .backups = c->all ? c->argv[0] : NULL,
                                      .file = file,
                                      .importing = importing};
    int rv;

    rv = backup_directory_get_path(path_directory(file, directory), name, path);
    if (rv != 0 && strcmp(file, "-") != 0) {
        return cli_fail("cannot read %s/.%s.path: %s", directory, name,
                        err_str(rv));
    }
    if (!db_name_valid(name) && folder_names_encode(path, encoded)) {
        request.name = encoded;
    }
    return restore_run(c, &request);
}

struct walk {
    struct call call;
    bool importing;
    int count, failed;
    json_t *directories; /* These are visited in turn, after the top one. */
};

/* `below` is empty, or a relative path that ends in a slash. One failure does
 * not keep the other databases from being restored. */
static void restore_below(struct walk *w, const char *below)
{
    char file[2 * PATH_MAX], name[PATH_MAX];
    struct dirent **entries = NULL;
    struct stat st;
    int count;

    snprintf(file, sizeof file, "%s/%s", w->call.argv[0], below);
    count = backup_directory_list(file, &entries);
    if (count < 0) {
        w->count++;
        w->failed += cli_fail("cannot read %s: %s", file, strerror(errno));
    }
    for (int i = 0; i < count; i++) {
        snprintf(name, sizeof name, "%s%s", below, entries[i]->d_name);
        snprintf(file, sizeof file, "%s/%s", w->call.argv[0], name);
        free(entries[i]);
        if (lstat(file, &st) == 0 && S_ISDIR(st.st_mode)) {
            snprintf(file, sizeof file, "%s/", name);
            if (json_array_append_new(w->directories,
                                      json_string_nocheck(file)) != 0) {
                w->failed += cli_fail("cannot list %s: out of memory", name);
            }
            continue;
        }
        (void)cut_suffix(name, ".gz");
        w->count++;
        w->failed += cut_suffix(name, ".part")
                         ? cli_fail("%s is an incomplete backup", file)
                         : restore_as(&w->call, file, name, w->importing);
    }
    free(entries);
}

static int restore_directory(const struct call *c, bool importing)
{
    struct walk w = {.call = *c, .importing = importing};

    w.call.all = true;
    w.directories = json_array();
    restore_below(&w, "");
    for (size_t i = 0; i < json_array_size(w.directories); i++) {
        restore_below(&w, json_string_value(json_array_get(w.directories, i)));
    }
    json_decref(w.directories);
    if (w.count == 0) {
        return cli_fail("%s has no backups", c->argv[0]);
    }
    return w.failed == 0 ? 0
                         : cli_fail("%d of %d databases failed; see above",
                                    w.failed, w.count);
}

/* A node that has one database and no -db-dir imports into that database.
 * Otherwise the file gives the name. Returns 0 or the exit status. */
static int choose_name(const struct call *c, char name[FOLDER_FILE_BYTES])
{
    json_t *status = http_get(c, "/status?limit=2", false);
    const json_t *databases = json_object_get(status, "databases");
    const json_t *node = json_object_get(status, "node");
    char room[32];

    if (status == NULL) {
        return 1;
    }
    if (json_array_size(databases) == 1 &&
        !json_is_string(json_object_get(node, "db_dir"))) {
        snprintf(name, FOLDER_FILE_BYTES, "%s",
                 show_text(json_array_get(databases, 0), "name", room));
    } else {
        snprintf(name, FOLDER_FILE_BYTES, "%s", path_name(c->argv[0]));
        (void)cut_suffix(name, ".gz");
        if (strcmp(name, "-") == 0 || cut_suffix(name, ".sql")) {
            name[0] = '\0';
        }
    }
    json_decref(status);
    return 0;
}

int import_command(const struct call *c)
{
    char chosen[FOLDER_FILE_BYTES] = "";
    const char *name = c->argc == 2 && !c->all ? c->argv[1] : chosen;
    struct stat st;

    if (c->argc == 1 &&
        (c->all || (stat(c->argv[0], &st) == 0 && S_ISDIR(st.st_mode)))) {
        return restore_directory(c, true);
    }
    if (c->argc == 1 && choose_name(c, chosen) != 0) {
        return 1;
    }
    if (name[0] == '\0' || name[0] == '.' || name[0] == '/') {
        cli_fail(
            "usage: marmot import FILE [NAME], or marmot import -all DIR. NAME "
            "does not start with a dot or a slash, and is required for an SQL "
            "dump and for the standard input");
        return 2;
    }
    return restore_as(c, c->argv[0], name, true);
}

static bool names_backup_directory(const struct call *c)
{
    return c->argc == (c->all ? 1 : 2) && !call_selects_state(c) &&
           !call_has(c, "o") && backup_directory_detect(c->argv[c->argc - 1]);
}

/* Backups of version 1.3.0 always have the name. Only the node knows the label
 * of a hashed name. */
static void find_backup(const struct call *c, char file[PATH_MAX])
{
    struct call quiet = *c;

    quiet.quiet = true;
    snprintf(file, PATH_MAX, "%s/%s", c->argv[1], c->argv[0]);
    if (probe_path(file) == ERR_NOT_FOUND) {
        json_decref(http_status_of(&quiet, c->argv[0]));
        snprintf(file, PATH_MAX, "%s/%s", c->argv[1],
                 backup_directory_file(c->argv[0]));
    }
}

int restore_command(const struct call *c)
{
    bool from_backups = names_backup_directory(c);
    char file[PATH_MAX];

    if (from_backups && c->all) {
        return restore_directory(c, false);
    }
    if (!from_backups && restore_is_from_archive(c)) {
        return restore_from_archive(c);
    }
    if (c->argc != 2) {
        cli_fail("usage: marmot restore DB FILE (marmot list shows the names)");
        return 2;
    }
    if (from_backups) {
        find_backup(c, file);
    }
    return restore_run(
        c, &(struct restore_request){.name = c->argv[0],
                                     .file = from_backups ? file : c->argv[1]});
}
