/* The node whose pane is asked: does it keep databases here, and may this user
 * write to them? Its databases are looked at by their paths, on this host. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/sidecar.h"
#include "cli/config.h"
#include "cli/doctor.h"

/* Returns true, after reporting it, if the user is denied access to `path`. */
static bool is_denied(struct doctor *d, const char *path, int mode,
                      const char *what)
{
    if (access(path, mode) == 0 || errno != EACCES) {
        return false;
    }
    d->denied = true;
    doctor_say(
        d, FINDING_NOT, path,
        "add the user to the group of the database and its directory (with the "
        "package: adduser USER marmot), then restart the program",
        "permission denied: this user cannot write %s", what);
    return true;
}

static void look_at_files(struct doctor *d, const char *name, const char *path)
{
    char marker[PATH_MAX + 16], what[DB_NAME_MAX + 16];
    struct stat st;
    int mode;

    sidecar_path(marker, sizeof marker, path, SIDECAR_SOCKET);
    snprintf(what, sizeof what, "database %s", name);
    /* With -socket-dir, the marker is a regular file that is only read. */
    mode = stat(marker, &st) == 0 && S_ISREG(st.st_mode) ? R_OK : R_OK | W_OK;
    if (is_denied(d, path, R_OK | W_OK, what) ||
        is_denied(d, marker, mode, what)) {
        return;
    }
    if (stat(marker, &st) != 0) {
        doctor_say(d, FINDING_NOTE, marker,
                   "run this on the node's host, or pass -pane",
                   "%s: database %s is not managed on this host",
                   strerror(errno), name);
    } else if (!S_ISSOCK(st.st_mode) && !S_ISREG(st.st_mode)) {
        doctor_say(d, FINDING_NOTE, marker, NULL,
                   "is not a socket, so %s is not managed", name);
    } else {
        doctor_say(d, FINDING_NOTE, marker, NULL, "database %s is managed",
                   name);
    }
}

static const char *path_of(const json_t *database)
{
    const char *path = json_string_value(json_object_get(database, "path"));

    return path != NULL && strlen(path) < PATH_MAX ? path : NULL;
}

static bool is_argument(const struct doctor *d, const json_t *database)
{
    const char *path = path_of(database);
    char resolved[PATH_MAX];

    for (int i = 1; path != NULL && i < d->call->argc; i++) {
        const char *word = d->call->argv[i];
        if (strcmp(word, path) == 0 ||
            (realpath(word, resolved) != NULL && strcmp(resolved, path) == 0)) {
            return true;
        }
    }
    return false;
}

static void look_at_database(struct doctor *d, const json_t *database)
{
    const char *name = json_string_value(json_object_get(database, "name"));
    const char *path = path_of(database);
    const char *why = json_string_value(
        json_object_get(json_object_get(database, "writing"), "locked_why"));

    if (name == NULL || path == NULL) {
        return;
    }
    look_at_files(d, name, path);
    if (why != NULL && why[0] != '\0') {
        doctor_say(d, FINDING_NOTE, path, NULL,
                   "cannot be written at the moment: %s", why);
    }
}

/* If the command line names some of the databases, only those matter. */
static void look_at_databases(struct doctor *d, const json_t *databases)
{
    const char *dir = d->call->config->db_dir;
    const json_t *one;
    bool named = false;
    size_t i;

    json_array_foreach(databases, i, one)
    {
        named = named || is_argument(d, one);
    }
    json_array_foreach(databases, i, one)
    {
        if (!named || is_argument(d, one)) {
            look_at_database(d, one);
        }
    }
    if (json_array_size(databases) == 0 && dir[0] != '\0') {
        (void)is_denied(d, dir, W_OK | X_OK, "to the database directory");
    }
}

/* The warnings name the files that the node does not replicate. */
static void repeat_warnings(struct doctor *d, const json_t *health)
{
    const json_t *one;
    size_t i;

    json_array_foreach(json_object_get(health, "warnings"), i, one)
    {
        if (json_is_string(one)) {
            doctor_say(d, FINDING_NOTE, d->call->pane, NULL, "%s",
                       json_string_value(one));
        }
    }
}

void doctor_node(struct doctor *d)
{
    struct call quiet = *d->call;
    json_t *document;
    const json_t *databases;

    quiet.quiet = true;
    document = http_get(&quiet, "/status", false);
    databases = json_object_get(document, "databases");
    look_at_databases(d, databases);
    if (document == NULL) {
        doctor_say(d, FINDING_NOTE, d->call->pane,
                   "start the node, or name its pane with -pane",
                   "no node answers there (or not without AUTH_KEY)");
        return;
    }
    if (json_array_size(databases) == 0) {
        doctor_say(d, FINDING_NOTE, d->call->pane, "marmot attach NAME=PATH",
                   "the node hosts no database");
    }
    repeat_warnings(d, json_object_get(document, "health"));
    json_decref(document);
}
