/* marmot import FILE [NAME]: a restore into a database that has no tables yet,
 * which is created if the node has -db-dir. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/restore.h"

static const char *base_name(const char *path)
{
    const char *slash = strrchr(path, '/');

    return slash == NULL ? path : slash + 1;
}

/* Creates an empty file that belongs to the node's user. The group can write
 * it if the group can write the directory. Other users get no more access than
 * they have to the original. */
static int create_empty(const struct restore *r, const char *directory)
{
    char socket[PATH_MAX + 16];
    struct stat dir, node, original;
    mode_t mode;
    int fd;

    snprintf(socket, sizeof socket, "%s/.marmot", directory);
    if (stat(directory, &dir) != 0 || stat(socket, &node) != 0) {
        return cli_fail(
            "cannot find the node's directory %s: %s. Run marmot import on "
            "the node's host, as root or as the node's user",
            directory, strerror(errno));
    }
    mode = 0600 | (dir.st_mode & 0060);
    mode |= stat(r->file, &original) == 0 ? original.st_mode & 0004 : 0;
    fd = open(r->path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0) {
        return errno == EEXIST
                   ? 0
                   : cli_fail("cannot create %s: %s", r->path, strerror(errno));
    }
    if (fchown(fd, node.st_uid, dir.st_gid) != 0 &&
        fchown(fd, (uid_t)-1, dir.st_gid) != 0) {
        mode &= 0604; /* The group is not the directory's. */
    }
    (void)fchmod(fd, mode);
    close(fd);
    return 0;
}

static int no_place_for(const char *name)
{
    return cli_fail(
        "the node has no database %s, and no -db-dir to create one in. Name "
        "one of the databases in `marmot list`, or first run `marmot attach "
        "%s=PATH` on every node",
        name, name);
}

/* Without NAME, a node that has one database and no -db-dir means that one. */
static void choose_only_database(const struct call *c, struct restore *r)
{
    json_t *status = http_get(c, "/status?limit=2", false);
    const json_t *databases = json_object_get(status, "databases");
    char room[32];

    if (json_array_size(databases) == 1) {
        snprintf(r->name, sizeof r->name, "%s",
                 show_text(json_array_get(databases, 0), "name", room));
    }
    json_decref(status);
}

static int find_target(const struct call *c, const json_t *status,
                       const char *name, struct restore *r)
{
    const char *directory = json_string_value(
        json_object_get(json_object_get(status, "node"), "db_dir"));

    if (status_database(status, name) != NULL) {
        snprintf(r->name, sizeof r->name, "%s", name);
    } else if (directory == NULL && c->argc == 1) {
        choose_only_database(c, r);
    }
    if (r->name[0] != '\0') {
        return restore_locate(c, r);
    }
    if (directory == NULL) {
        return no_place_for(name);
    }
    if (snprintf(r->path, sizeof r->path, "%s/%s", directory, name) >=
        (int)sizeof r->path) {
        return cli_fail("the name %s is too long", name);
    }
    restore_note_node(status, r);
    return create_empty(r, directory);
}

int import_command(const struct call *c)
{
    struct restore r = {.importing = true};
    const char *name = c->argc == 2   ? c->argv[1]
                       : c->argc == 1 ? base_name(c->argv[0])
                                      : "";
    json_t *status;
    int rv;

    if (name[0] == '\0' || name[0] == '.' || strchr(name, '/') != NULL) {
        cli_fail(
            "usage: marmot import FILE [NAME], where NAME has no slash and "
            "does not start with a dot");
        return 2;
    }
    r.file = r.label = c->argv[0];
    status = http_status_of(c, name);
    rv = status == NULL ? 1 : restore_open_source(&r);
    rv = rv == 0 ? find_target(c, status, name, &r) : rv;
    rv = rv == 0 ? restore_run(c, &r) : rv;
    json_decref(status);
    restore_close(&r);
    return rv;
}
