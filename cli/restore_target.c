/* Finds, creates and opens the target of a restore or import: the database
 * whose content is replaced.
 *
 * 1. Look up the name in the node's status. If the node does not know it, an
 *    import chooses a new path in -db-dir. The marker, which is the node's
 *    socket beside the database or in -db-dir, must exist on this host. Root
 *    then acts as the node's user (acting.h).
 * 2. If the cluster does not have the database yet, create an empty file
 *    that other processes cannot read.
 * 3. Open the file through the client library, as an application does, and
 *    check that the library reaches the node that gave the status.
 *
 * If the restore fails, a target that the command has created is removed again,
 * unless another program has added tables to it. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/err.h"
#include "base/file_io.h"
#include "base/inode.h"
#include "base/json_fields.h"
#include "base/match.h"
#include "base/path.h"
#include "base/probe.h"
#include "base/sidecar.h"
#include "cli/backup_directory.h"
#include "cli/library.h"
#include "cli/restore.h"
#include "cli/scratch.h"
#include "import/acting.h"
#include "vfs/file/folder_names.h"
#include "vfs/shared/slot_word.h"

#define BUSY_STEP_US 10000u
#define BUSY_MS 30000u
#define REMOVE_BUSY_MS 5000

bool restore_fail(struct restore *r, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    vsnprintf(r->why, sizeof r->why, format, args);
    va_end(args);
    return false;
}

/* ---- finding ------------------------------------------------------------- */

static bool take_existing(struct restore *r, const json_t *database)
{
    char room[32];

    snprintf(r->name, sizeof r->name, "%s", show_text(database, "name", room));
    snprintf(r->path, sizeof r->path, "%s", show_text(database, "path", room));
    sidecar_path(r->marker, sizeof r->marker, r->path, SIDECAR_SOCKET);
    r->page_size =
        (uint32_t)show_number(json_object_get(database, "copy"), "page_size");
    r->in_cluster = json_is_string(json_object_get(database, "uuid"));
    return true;
}

static bool take_new(struct restore *r, const char *directory)
{
    const char *file = r->request.relative_path, *name = r->request.name;

    if (file == NULL) {
        return restore_fail(
            r,
            "the node at %s has no database %s. To create it, or to bring back "
            "a dropped one, run marmot import FILE %s",
            r->call->pane, name, name);
    }
    if (directory == NULL) {
        return restore_fail(
            r,
            "the node has no database %s, and no -db-dir to create one in. "
            "Name one of the databases in `marmot list`, or first run `marmot "
            "attach NAME=PATH` on every node",
            name);
    }
    if (folder_names_classify(file) != FOLDER_FILE_DATABASE ||
        snprintf(r->path, sizeof r->path, "%s/%s", directory, file) >=
            (int)sizeof r->path) {
        return restore_fail(r,
                            "%s cannot be the name of a database in %s. Give "
                            "another name, as in marmot import FILE NAME",
                            file, directory);
    }
    snprintf(r->marker, sizeof r->marker, "%s/" FOLDER_SOCKET, directory);
    return true;
}

static bool may_contain(const char *directory, const char *file,
                        const char *suffix)
{
    char path[2 * PATH_MAX];

    snprintf(path, sizeof path, "%s/%s%s", directory, file, suffix);
    return probe_path(path) != ERR_NOT_FOUND;
}

static bool has_backup(const char *directory, const char *file)
{
    return may_contain(directory, file, "") ||
           may_contain(directory, file, ".gz");
}

/* A backup is matched by its name, and otherwise by its path. After renames,
 * those can select two databases for one backup, or one for two backups. */
static bool check_unambiguous(struct restore *r, const char *directory)
{
    const struct restore_request *q = &r->request;
    const char *current =
        directory != NULL ? path_below(r->path, directory) : NULL;
    char other[DB_NAME_MAX + 1];

    if (q->backups == NULL || current == NULL ||
        strcmp(current, q->relative_path) == 0 ||
        folder_names_classify(current) != FOLDER_FILE_DATABASE) {
        return true;
    }
    folder_names_encode(current, other);
    if (may_contain(directory, q->relative_path, "") ||
        (strcmp(other, q->name) != 0 &&
         (has_backup(q->backups, other) ||
          has_backup(q->backups, backup_directory_file(other))))) {
        return restore_fail(r,
                            "%s is a backup of the file %s, but the name %s "
                            "now belongs to %s. Choose the database with "
                            "marmot restore DB FILE",
                            q->file, q->relative_path, q->name, r->path);
    }
    return true;
}

static bool is_own_source(const struct restore *r)
{
    struct stat from;

    return stat(r->request.file, &from) == 0 && inode_is_at(&from, r->path);
}

/* A read-only replica would keep the new name as an empty database. */
static bool check_may_create(struct restore *r, const json_t *status)
{
    const json_t *peers = json_object_get(status, "peers");
    char room[32];

    for (size_t i = 0; i < json_array_size(peers); i++) {
        const json_t *peer = json_array_get(peers, i);
        if (field_is_true(peer, "self") &&
            json_is_false(json_object_get(peer, "write_through")) &&
            strcmp(show_text(peer, "role", room), "replica") == 0) {
            return restore_fail(r,
                                "cannot create %s on a read-only replica. Run "
                                "the command on a voter",
                                r->request.name);
        }
    }
    return true;
}

/* The status cannot be trusted to name the node's user, so the kernel is asked.
 * It does not know a node in another container that shares the volume. */
bool restore_act_as_node(const struct call *c, const char *path)
{
    uid_t user = 0;
    int rv = geteuid() == 0 ? http_find_user(c, &user) : 0;

    if (rv == -EREMOTE) {
        user = acting_find_owner(path, false);
    } else if (rv != 0) {
        cli_fail(
            "cannot tell which user runs the node at %s. Run the command as "
            "that user",
            c->pane);
        return false;
    }
    if (!acting_begin(user)) {
        return false;
    }
    acting_reach_reported(path);
    return true;
}

bool restore_find_target(struct restore *r)
{
    json_t *status = http_status_of(r->call, r->request.name);
    const json_t *node = json_object_get(status, "node");
    const json_t *database = status_database(status, r->request.name);
    const char *directory = field_string(node, "db_dir");
    bool found;

    if (status == NULL) {
        return restore_fail(r, "cannot look up %s", r->request.name);
    }
    r->node = show_number(node, "id");
    found = database != NULL
                ? take_existing(r, database) && check_unambiguous(r, directory)
                : take_new(r, directory) && check_may_create(r, status);
    json_decref(status);
    if (found && access(r->marker, F_OK) != 0) {
        return restore_fail(r,
                            "%s: %s. Run the command on the host of the node "
                            "that it asks, as root or as the node's user",
                            r->marker, strerror(errno));
    }
    if (found && is_own_source(r)) {
        return restore_fail(r, "%s is the replicated file itself",
                            r->request.file);
    }
    if (found && !restore_act_as_node(
                     r->call, r->name[0] != '\0' ? r->path : r->marker)) {
        return restore_fail(r, "cannot write %s", r->path);
    }
    return found;
}

/* A node that was behind may have known an old name. With the write lock, it is
 * not behind any more. */
bool restore_check_name(struct restore *r)
{
    json_t *status = http_status_of(r->call, r->name);
    char room[32];
    const json_t *database = status_database(status, r->name);
    const char *path = show_text(database, "path", room);
    bool same = strcmp(path, r->path) == 0;

    if (status == NULL) {
        restore_fail(r, "cannot look up %s", r->name);
    } else if (database == NULL) {
        restore_fail(r, "the node has no database %s any more", r->name);
    } else if (!same) {
        restore_fail(r, "%s has just become the name of %s", r->name, path);
    }
    json_decref(status);
    return same;
}

/* ---- creating ------------------------------------------------------------ */

/* Takes `fd`. If the group cannot be set, it gets no access. */
static void give_to_node(int fd, const struct stat *owner, mode_t mode)
{
    if (fchown(fd, owner->st_uid, owner->st_gid) != 0 &&
        fchown(fd, (uid_t)-1, owner->st_gid) != 0) {
        mode &= ~(mode_t)S_IRWXG;
    }
    (void)fchmod(fd, mode);
    close(fd);
}

/* A failure shows when the file is created. */
static void create_parents(const char *path, size_t from,
                           const struct stat *owner)
{
    char parent[PATH_MAX];
    int fd;

    for (const char *at = path + from; (at = strchr(at, '/')) != NULL; at++) {
        snprintf(parent, sizeof parent, "%.*s", (int)(at - path), path);
        if (mkdir(parent, 0700) == 0 &&
            (fd = open(parent, O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)) >= 0) {
            give_to_node(fd, owner, owner->st_mode & 07777);
        }
    }
}

/* The file belongs to the node's user. The group can read and write it if the
 * group can write the socket's directory, and could thus replace the file.
 * Otherwise nobody gets more access than the source gives. */
static bool create_empty(struct restore *r)
{
    struct stat owner, node, source;
    char directory[PATH_MAX];
    mode_t mode;
    int fd;

    if (stat(path_directory(r->marker, directory), &owner) != 0 ||
        stat(r->marker, &node) != 0) {
        return restore_fail(r, "%s: %s", r->marker, strerror(errno));
    }
    owner.st_uid = node.st_uid;
    create_parents(r->path, (size_t)path_prefix_length(r->marker), &owner);
    fd = restore_create_locked(r->path);
    if (fd < 0) {
        return errno == EEXIST || restore_fail(r, "cannot create %s: %s",
                                               r->path, strerror(errno));
    }
    acting_suspend();
    mode = stat(r->request.file, &source) == 0 ? source.st_mode & 0044 : 0;
    acting_resume();
    mode = (mode & (owner.st_mode | S_IROTH)) | 0600;
    mode |= (owner.st_mode & S_IWGRP) != 0 ? 0060 : 0;
    give_to_node(fd, &owner, r->request.mode != 0 ? r->request.mode : mode);
    /* A path that the node already hosts is not removed after a failure. */
    r->created = r->name[0] == '\0';
    return true;
}

/* ---- opening ------------------------------------------------------------- */

static bool load_library(struct restore *r)
{
    char why[PATH_MAX + 512];
    bool loaded;

    acting_suspend();
    loaded = library_load_vfs(&r->loader, why, sizeof why);
    acting_resume();
    return loaded || restore_fail(r, "%s", why);
}

static int on_busy(void *arg, int count)
{
    static uint64_t until_ms;

    (void)arg;
    if (count == 0) {
        until_ms = clock_ms() + BUSY_MS;
    }
    usleep(BUSY_STEP_US);
    return clock_ms() < until_ms && !interrupt_is_pending();
}

/* The path may belong to another node on this host than the pane does. */
static bool check_node(struct restore *r)
{
    sqlite3_stmt *s = NULL;
    const char *said = NULL, *given;
    char start[64], name[DB_NAME_MAX + 16];
    bool ours;

    if (sqlite3_prepare_v2(r->db, "PRAGMA marmot_status", -1, &s, NULL) ==
            SQLITE_OK &&
        sqlite3_step(s) == SQLITE_ROW) {
        said = (const char *)sqlite3_column_text(s, 0);
    }
    said = said != NULL ? said : sqlite3_errmsg(r->db);
    if (r->name[0] == '\0' && (given = strstr(said, " db=")) != NULL) {
        snprintf(r->name, sizeof r->name, "%.*s", (int)strcspn(given + 4, " "),
                 given + 4);
    }
    snprintf(start, sizeof start, "node=%" PRIu64 " ", r->node);
    snprintf(name, sizeof name, " db=%s ", r->name);
    ours = starts_with(said, start) && strstr(said, name) != NULL;
    if (!starts_with(said, "node=")) {
        restore_fail(r,
                     "cannot reach the node through %s (%s). Check marmot "
                     "status, and repeat the command on the node's host",
                     r->path, said);
    } else if (!ours) {
        restore_fail(r,
                     "%s on this host does not belong to the node that was "
                     "asked (%s). Run the command on that node's host",
                     r->path, said);
    }
    sqlite3_finalize(s);
    return ours;
}

bool restore_open_target(struct restore *r)
{
    char socket[PATH_MAX + 16];

    if (!load_library(r) || (!r->in_cluster && !create_empty(r))) {
        return false;
    }
    if (sqlite3_open_v2(r->path, &r->db,
                        SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE,
                        "marmot") != SQLITE_OK) {
        restore_fail(r, "%s: %s", r->path, sqlite3_errmsg(r->db));
        if (r->created &&
            probe_path(sidecar_path(socket, sizeof socket, r->path,
                                    SIDECAR_SOCKET)) == ERR_NOT_FOUND) {
            r->created = unlink(r->path) != 0;
            restore_fail(r,
                         "the node does not replicate %s. Check its log, "
                         "and that the name does not match -db-exclude",
                         r->path);
        }
        return false;
    }
    sqlite3_busy_handler(r->db, on_busy, NULL);
    return check_node(r);
}

/* ---- removing ------------------------------------------------------------ */

/* The write lock keeps other programs from committing before the drop. */
static void drop_if_empty(struct restore *r, const struct call *quiet)
{
    char path[DB_NAME_MAX + 32];
    json_t *answer = NULL;
    int64_t objects;

    sqlite3_busy_timeout(r->db, REMOVE_BUSY_MS);
    if (sqlite3_exec(r->db, "BEGIN IMMEDIATE", NULL, NULL, NULL) != SQLITE_OK) {
        return;
    }
    objects = restore_count_objects(r->db);
    if (objects == 0) {
        snprintf(path, sizeof path, "/drop/%s?online=1", r->name);
        answer = http_post(quiet, path);
    }
    /* A database with tables belongs to another program. */
    r->created = answer == NULL && objects <= 0;
    r->has_stub = r->has_stub && r->created;
    json_decref(answer);
    (void)sqlite3_exec(r->db, "ROLLBACK", NULL, NULL, NULL);
}

void restore_remove_target(struct restore *r)
{
    struct call quiet = *r->call;
    const json_t *database;
    struct stat st;
    json_t *status;
    char room[32];

    if (!r->created || r->name[0] == '\0') {
        return;
    }
    quiet.quiet = true;
    status = http_status_of(&quiet, r->name);
    database = status_database(status, r->name);
    if (strcmp(show_text(database, "path", room), r->path) == 0) {
        if (json_is_string(json_object_get(database, "uuid"))) {
            drop_if_empty(r, &quiet);
        } else if (stat(r->path, &st) == 0 && st.st_size == 0) {
            r->created = unlink(r->path) != 0;
        }
    }
    json_decref(status);
}

void restore_close_target(struct restore *r)
{
    sqlite3_close(r->db);
    sqlite3_close(r->loader);
    close_if_open(r->fd);
}
