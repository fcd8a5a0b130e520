/* Most operations walk the local or the parked tree, and visit each database as
 * a pair of paths: the local one, and the parked one with the same relative
 * name. A single file is a tree with one entry. The walk skips files without a
 * SQLite header, excluded files, and uploads, which are SQLite files in a
 * mirrored directory that the cluster does not have as databases.
 *
 * An interrupted command must lose no database. A copy is therefore written
 * under a temporary name, synced and renamed, and a move deletes its source
 * only after that. A rename links the database and its WAL or journal to their
 * new names before it removes the old ones. */
#include "cli/hosting/paths/placement.h"

#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <glob.h>
#include <sqlite3.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/file_io.h"
#include "base/new_file.h"
#include "base/path.h"
#include "base/saved_file.h"
#include "base/sidecar.h"
#include "cli/hosting/host/install.h"
#include "cli/hosting/host/node_service.h"
#include "cli/hosting/paths/renamed.h"
#include "cli/internal.h"
#include "hosting/mirror/path.h"
#include "import/copy_database.h"
#include "vfs/file/folder_names.h"
#include "vfs/file/image/image.h"
#include "vfs/shared/db_header.h"
#include "vfs/shared/rights.h"
#include "vfs/shared/uploads.h"

#define NAME_BYTES (2 * PATH_MAX + 128)

/* A database and its logs. */
static const char *const parts[] = {"", SIDECAR_WAL, SIDECAR_JOURNAL};
#define PARTS (sizeof parts / sizeof *parts)

/* A copy keeps its file name when its database is renamed. */
static const char *parked_file(struct app_path path, const char *settings)
{
    const char *tops[] = {node_service_node()->databases,
                          app_path_top(settings)};
    struct strings names = renamed_names(path.name);
    const char *copy = names.count > 1 ? renamed_path(path.name) : NULL;
    char *file = kept_alloc(FOLDER_FILE_BYTES);

    for (size_t i = 0; copy != NULL && i < sizeof tops / sizeof *tops; i++) {
        if (path_is_within(copy, tops[i]) && strcmp(copy, path.path) != 0) {
            return copy + strlen(tops[i]) + 1;
        }
    }
    return folder_names_decode(names.items[0], file) ? file : names.items[0];
}

/* The copy of a file is still in the node's own directory if a command was
 * interrupted after it had changed -db-dir. */
static const char *parked_path(struct app_path path, const char *settings)
{
    const char *databases = node_service_node()->databases, *own, *file;

    if (path.name == NULL) {
        return databases;
    }
    file = parked_file(path, settings);
    own = kept_format("%s/%s", databases, file);
    return system_exists(own)
               ? own
               : kept_format("%s/%s", app_path_top(settings), file);
}

void placement_init(struct placement *p, struct app_path path,
                    const char *settings, const struct account *user)
{
    char saved[PATH_MAX];

    (void)saved_file_name("", SAVED_REPLACED, 1, saved);
    *p = (struct placement){.user = *user,
                            .is_directory = path.name == NULL,
                            .local = path.path,
                            .parked = parked_path(path, settings),
                            .saved = kept_format("%s", saved)};
}

void placement_exclude(struct placement *p, const char *settings)
{
    struct strings files = app_path_files(settings);

    for (unsigned i = 0; p->is_directory && i < files.count; i++) {
        struct app_path file = app_path_parse(files.items[i]);

        strings_add(&p->excluded, file.path);
        strings_add(&p->excluded, parked_path(file, settings));
    }
}

/* ---- walking ------------------------------------------------------------- */

static bool is_database(const char *path)
{
    int fd = path_open_file(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC, 0);
    uint8_t header[DB_HEADER_BYTES];

    return file_read_and_close(fd, header, sizeof header) == sizeof header &&
           db_header_has_magic(header);
}

/* The walk ends when `visit` returns false. */
typedef bool visit_cb(const struct placement *p, const char *local,
                      const char *parked);

struct walk {
    const struct placement *placement;
    const char *top;    /* This is placement.local or placement.parked. */
    const char *suffix; /* Only files with this suffix count. */
    visit_cb *visit;
};

static bool is_upload(const struct placement *p, const char *local,
                      const char *parked)
{
    for (unsigned i = 0; i < p->mirrored.count; i++) {
        if (path_is_within(local, p->mirrored.items[i])) {
            return !is_database(parked);
        }
    }
    return false;
}

static bool visit_file(const struct walk *w, const char *path)
{
    size_t len = strlen(path), suffix = strlen(w->suffix), top = strlen(w->top);
    char local[NAME_BYTES], parked[NAME_BYTES];
    int rest;

    if (len < top + suffix || strcmp(path + len - suffix, w->suffix) != 0) {
        return true;
    }
    rest = (int)(len - suffix - top);
    snprintf(local, sizeof local, "%s%.*s", w->placement->local, rest,
             path + top);
    snprintf(parked, sizeof parked, "%s%.*s", w->placement->parked, rest,
             path + top);
    return (rest > 0 &&
            folder_names_classify(local + strlen(w->placement->local) + 1) !=
                FOLDER_FILE_DATABASE) ||
           strings_has(&w->placement->excluded, path) || !is_database(path) ||
           is_upload(w->placement, local, parked) ||
           w->visit(w->placement, local, parked);
}

static bool walk(void *arg)
{
    const struct walk *w = arg;
    char top[NAME_BYTES];
    const FTSENT *e;
    bool going = true;
    FTS *tree;

    snprintf(top, sizeof top, "%s%s", w->top,
             w->placement->is_directory ? "" : w->suffix);
    tree = fts_open((char *[]){top, NULL}, FTS_PHYSICAL | FTS_NOCHDIR, NULL);
    while (tree != NULL && going && (e = fts_read(tree)) != NULL) {
        going = e->fts_info != FTS_F || visit_file(w, e->fts_path);
    }
    if (tree != NULL) {
        fts_close(tree);
    }
    return tree != NULL && going;
}

static bool each(const struct placement *p, const char *top, visit_cb *visit)
{
    return system_call_as(&p->user, walk, &(struct walk){p, top, "", visit});
}

/* ---- examining ----------------------------------------------------------- */

static bool end_walk(const struct placement *p, const char *local,
                     const char *parked)
{
    (void)p;
    (void)local;
    (void)parked;
    return false;
}

bool placement_has_local(struct placement *p)
{
    return !each(p, p->local, end_walk);
}

bool placement_has_parked(struct placement *p)
{
    return strcmp(p->local, p->parked) != 0 && !each(p, p->parked, end_walk);
}

static bool may_write(const struct placement *p, const char *local,
                      const char *parked)
{
    (void)p;
    (void)parked;
    return access(local, R_OK | W_OK) == 0;
}

static bool may_write_all(void *arg)
{
    const struct placement *p = arg;
    const char *directory =
        p->is_directory ? p->local : kept_directory(p->local);

    return (access(directory, R_OK | W_OK | X_OK) == 0 || errno == ENOENT) &&
           (access(p->local, R_OK | W_OK) == 0 || errno == ENOENT) &&
           walk(&(struct walk){p, p->local, "", may_write});
}

bool placement_is_writable(struct placement *p)
{
    return system_call_as(&p->user, may_write_all, p);
}

/* A file that cannot be read may have tables. */
static bool has_no_tables(const char *path)
{
    sqlite3_stmt *s = NULL;
    sqlite3 *db = NULL;
    bool none =
        sqlite3_open_v2(path, &db, SQLITE_OPEN_READONLY, NULL) == SQLITE_OK &&
        sqlite3_prepare_v2(db, "SELECT 1 FROM sqlite_schema", -1, &s, NULL) ==
            SQLITE_OK &&
        sqlite3_step(s) == SQLITE_DONE;

    sqlite3_finalize(s);
    sqlite3_close(db);
    return none;
}

static bool agrees(const struct placement *p, const char *local,
                   const char *parked)
{
    char difference[512] = "";
    int rv;

    if (has_no_tables(local)) {
        return true;
    }
    if (!is_database(parked)) {
        return p->imports ||
               system_fail("%s is on this host, but not in the cluster", local);
    }
    rv = image_same_content(local, parked, difference, sizeof difference);
    return rv == 0 ||
           system_fail(
               rv == ERR_MISMATCH
                   ? "%s differs from the cluster's database (%s)"
                   : "cannot compare %s with the cluster's database: %s",
               local, rv == ERR_MISMATCH ? difference : err_str(rv));
}

bool placement_agrees(struct placement *p)
{
    return each(p, p->local, agrees);
}

static bool is_local_database(const struct placement *p, const char *path)
{
    size_t len = strlen(p->local);

    return strncmp(path, p->local, len) == 0 &&
           path[len] == (p->is_directory ? '/' : '\0') && is_database(path);
}

bool placement_check_unused(struct placement *p)
{
    glob_t found = {0};
    bool unused = true;

    if (system_is_dry_run()) {
        return true;
    }
    (void)glob("/proc/[0-9]*/fd/*", GLOB_NOSORT, NULL, &found);
    for (size_t i = 0; unused && i < found.gl_pathc; i++) {
        const char *pid = found.gl_pathv[i] + strlen("/proc/");
        char path[PATH_MAX];

        if (path_read_link(found.gl_pathv[i], path) &&
            is_local_database(p, path)) {
            unused = system_fail(
                "process %.*s has %s open. Stop it, and try again. If it is "
                "another service, connect that one afterwards",
                (int)strcspn(pid, "/"), pid, path);
        }
    }
    globfree(&found);
    return unused;
}

/* ---- changing ------------------------------------------------------------ */

static bool restore(const struct placement *p, const char *local,
                    const char *parked)
{
    char difference[512];

    (void)p;
    return !is_database(parked) || has_no_tables(local) ||
           image_same_content(local, parked, difference, sizeof difference) ==
               0 ||
           system_run(NULL, WORDS(install_program(), "restore", "-yes", parked,
                                  local));
}

bool placement_restore_local(struct placement *p)
{
    return each(p, p->local, restore);
}

/* Prints what happens to `from`. Returns true unless this is a dry run. */
static bool announce(const char *verb, const char *from, const char *to)
{
    printf("%s %s to %s\n", verb, from, to);
    return !system_is_dry_run();
}

static void remove_database(const char *path)
{
    static const char *const suffixes[] = {
        "",          SIDECAR_WAL,  SIDECAR_JOURNAL,
        SIDECAR_SHM, SIDECAR_SLOT, SIDECAR_SOCKET};
    char name[NAME_BYTES];

    for (size_t i = 0; i < sizeof suffixes / sizeof *suffixes; i++) {
        (void)unlink(sidecar_path(name, sizeof name, path, suffixes[i]));
    }
}

/* All parts have their new names before any loses its old one. */
static bool rename_database(const char *from, const char *to)
{
    char old[NAME_BYTES], new[NAME_BYTES];

    for (size_t i = PARTS; i-- > 0;) {
        if (link(sidecar_path(old, sizeof old, from, parts[i]),
                 sidecar_path(new, sizeof new, to, parts[i])) != 0 &&
            errno != ENOENT) {
            return system_fail("cannot rename %s to %s: %s", old, new,
                               strerror(errno));
        }
    }
    if (folder_sync_of(to) != 0) {
        return system_fail("cannot sync the directory of %s", to);
    }
    remove_database(from);
    return true;
}

static bool save(const struct placement *p, const char *local,
                 const char *parked)
{
    char saved[NAME_BYTES];

    snprintf(saved, sizeof saved, "%s%s", local, p->saved);
    return (p->imports && !is_database(parked)) ||
           !announce(system_is_dry_run() ? "Would rename" : "Renaming", local,
                     saved) ||
           rename_database(local, saved);
}

bool placement_save_local(struct placement *p)
{
    return each(p, p->local, save);
}

static bool unsave(const struct placement *p, const char *local,
                   const char *parked)
{
    char saved[NAME_BYTES];

    (void)parked;
    snprintf(saved, sizeof saved, "%s%s", local, p->saved);
    return !announce("Renaming", saved, local) || rename_database(saved, local);
}

bool placement_unsave_local(struct placement *p)
{
    return system_call_as(&p->user, walk,
                          &(struct walk){p, p->local, p->saved, unsave});
}

/* A new directory inherits its mode. Returns the mode of the last directory. */
static mode_t make_parents(const char *path)
{
    char parent[NAME_BYTES];
    mode_t mode = 0755;
    struct stat st;

    umask(002);
    for (const char *at = path + 1; (at = strchr(at, '/')) != NULL; at++) {
        snprintf(parent, sizeof parent, "%.*s", (int)(at - path), path);
        (void)mkdir(parent, S_IRWXU | (mode & 0777));
        mode = stat(parent, &st) == 0 ? st.st_mode : mode;
    }
    return mode;
}

/* Unless a database is private, its directory decides whether the group may
 * write it, as for a copy that the node creates. */
static mode_t mode_in(mode_t directory, mode_t mode)
{
    return (mode & S_IROTH) == 0
               ? mode & 0777
               : rights_of_new(directory & ~(mode_t)S_IWOTH, mode & 0755);
}

/* Replaces `to` atomically with one file that has all commits of `from`. */
static bool copy(const char *from, const char *to)
{
    struct progress progress = {.what = "copy", .name = from};
    char draft[NAME_BYTES], log[NAME_BYTES];
    const struct database_copy c = {.from = from,
                                    .to = draft,
                                    .fd = open(from, O_RDONLY | O_CLOEXEC),
                                    .progress = {progress_show, &progress}};
    mode_t directory = make_parents(to);
    const char *why;
    struct stat st = {0};

    snprintf(draft, sizeof draft, "%s" SIDECAR_DRAFT, to);
    why = c.fd >= 0 && fstat(c.fd, &st) == 0 ? copy_database(&c)
                                             : strerror(errno);
    progress_end(&progress);
    if (why == NULL) {
        int fd = open(draft, O_RDONLY | O_CLOEXEC);

        for (size_t i = 1; i < PARTS; i++) {
            (void)unlink(sidecar_path(log, sizeof log, to, parts[i]));
        }
        if (fd < 0 || fchmod(fd, mode_in(directory, st.st_mode)) != 0 ||
            fsync(fd) != 0 || rename(draft, to) != 0 ||
            folder_sync_of(to) != 0) {
            why = strerror(errno);
        }
        close(fd);
    }
    copy_database_remove(draft);
    close(c.fd);
    return why == NULL ||
           system_fail("cannot copy %s to %s: %s", from, to, why);
}

/* A local database can only be the result of an interrupted move. */
static bool unpark(const struct placement *p, const char *local,
                   const char *parked)
{
    (void)p;
    if (!announce(system_is_dry_run() ? "Would move" : "Moving", parked,
                  local)) {
        return true;
    }
    if (!is_database(local) && !copy(parked, local)) {
        return false;
    }
    remove_database(parked);
    return true;
}

/* A database without pages has an empty file, or only the node's socket. */
static bool remove_empty(void *arg)
{
    const char *path = arg;
    struct stat st;

    if (lstat(path, &st) == 0 ? S_ISREG(st.st_mode) && st.st_size == 0
                              : errno == ENOENT) {
        remove_database(path);
    }
    return true;
}

bool placement_unpark(struct placement *p)
{
    if (strcmp(p->local, p->parked) == 0) {
        return true; /* Its directory has become the -db-dir. */
    }
    return each(p, p->parked, unpark) &&
           (p->is_directory || system_is_dry_run() ||
            system_call_as(&p->user, remove_empty, (void *)p->parked));
}

static bool park(const struct placement *p, const char *local,
                 const char *parked)
{
    return (p->is_directory && uploads_include(local)) ||
           !announce(system_is_dry_run() ? "Would copy" : "Copying", local,
                     parked) ||
           copy(local, parked);
}

bool placement_park(struct placement *p)
{
    return each(p, p->local, park);
}

/* Without -raft-path, -cleanup leaves the node's log alone. */
bool placement_release(struct placement *p)
{
    return !system_exists(p->local) ||
           system_run(&p->user, p->is_directory
                                    ? WORDS(install_program(), "-cleanup",
                                            "-db-dir", p->local)
                                    : WORDS(install_program(), "-cleanup",
                                            "-db-path", p->local));
}

static bool delete_local(const struct placement *p, const char *local,
                         const char *parked)
{
    (void)p;
    if (is_database(parked)) {
        remove_database(local);
    }
    return true;
}

bool placement_delete_local(struct placement *p)
{
    return system_is_dry_run() || each(p, p->local, delete_local);
}
