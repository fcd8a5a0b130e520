#include "cli/setup/placement.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <fts.h>
#include <glob.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/new_file.h"
#include "base/saved_file.h"
#include "base/sidecar.h"
#include "cli/copy_database.h"
#include "cli/internal.h"
#include "cli/setup/install.h"
#include "cli/setup/node_service.h"
#include "cli/setup/settings.h"
#include "vfs/file/folder_names.h"
#include "vfs/file/image/image.h"
#include "vfs/shared/db_header.h"
#include "vfs/shared/rights.h"
#include "wire/mirror_control.h"

#define NAME_BYTES (2 * PATH_MAX + 128)
/* The node ignores a file with this suffix. */
#define DRAFT_SUFFIX "-marmot.marmot-image"

/* A database and its logs. */
static const char *const parts[] = {"", SIDECAR_WAL, SIDECAR_JOURNAL};
#define PARTS (sizeof parts / sizeof *parts)

void placement_init(struct placement *p, const struct connection *c,
                    const char *settings, const struct account *user)
{
    char *top = settings_get(settings, "db-dir", "");
    char file[FOLDER_FILE_BYTES], saved[PATH_MAX];

    *p = (struct placement){.user = *user,
                            .is_directory = connection_is_directory(c)};
    snprintf(p->local, sizeof p->local, "%s", c->path);
    if (p->is_directory) {
        snprintf(p->parked, sizeof p->parked, "%s",
                 node_service_node()->databases);
    } else {
        snprintf(p->parked, sizeof p->parked, "%s/%s",
                 top != NULL ? top : node_service_node()->databases,
                 folder_names_decode(c->name, file) ? file : c->name);
    }
    (void)saved_file_name("", SAVED_REPLACED, 1, saved);
    snprintf(p->saved, sizeof p->saved, "%.60s", saved);
    free(top);
}

/* ---- walking ------------------------------------------------------------- */

static bool is_database(const char *path)
{
    int fd = open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    uint8_t header[DB_HEADER_BYTES];
    bool is = fd >= 0 && read(fd, header, sizeof header) == sizeof header &&
              db_header_has_magic(header);

    if (fd >= 0) {
        close(fd);
    }
    return is;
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
           !is_database(path) || w->visit(w->placement, local, parked);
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

/* In an application's directory, only its name tells a parked database from the
 * application's own: srv-shop-shop.db begins with a directory of the root. */
static bool is_parked(const char *path)
{
    const char *file = strrchr(path, '/') + 1;
    size_t len = strcspn(file, "-");
    char first[PATH_MAX];

    snprintf(first, sizeof first, "/%.*s", (int)len, file);
    return fnmatch("*" MIRROR_DB_SUFFIX, file, 0) != 0 &&
           (strncmp(path, node_service_node()->databases,
                    strlen(node_service_node()->databases)) == 0 ||
            (file[len] == '-' && system_exists(first)));
}

bool placement_find_unconnected(const struct placement *p,
                                char name[DB_NAME_MAX + 1])
{
    char *all = system_format(
        "%.*s/*", (int)(strrchr(p->parked, '/') - p->parked), p->parked);
    char *namesakes = system_format("%s-%s", all, strrchr(p->local, '/') + 1);
    glob_t found = {0};
    bool has = false;

    (void)glob(all, 0, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        const char *path = found.gl_pathv[i];

        if (fnmatch(namesakes, path, 0) == 0 || (!has && is_parked(path))) {
            has |= is_database(path) &&
                   folder_names_encode(strrchr(path, '/') + 1, name);
        }
    }
    globfree(&found);
    free(namesakes);
    free(all);
    return has;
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
    char directory[PATH_MAX];

    snprintf(directory, sizeof directory, "%s", p->local);
    if (!p->is_directory) {
        strrchr(directory, '/')[1] = '\0';
    }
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
        char path[PATH_MAX] = "";

        if (readlink(found.gl_pathv[i], path, sizeof path - 1) > 0 &&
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
                                    .progress = &progress};
    mode_t directory = make_parents(to);
    const char *why;
    struct stat st = {0};

    snprintf(draft, sizeof draft, "%s" DRAFT_SUFFIX, to);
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

bool placement_unpark(struct placement *p)
{
    return each(p, p->parked, unpark);
}

static bool park(const struct placement *p, const char *local,
                 const char *parked)
{
    (void)p;
    return !announce(system_is_dry_run() ? "Would copy" : "Copying", local,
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
                                            "-db-subdirs", "-db-dir", p->local)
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
    return each(p, p->local, delete_local);
}
