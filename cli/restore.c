/* marmot restore DB FILE. A small file is restored as an ordinary transaction:
 * SQLite's backup writes its pages over the database through the library that
 * applications use, so the node sees one commit. */
#include "cli/restore.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/probe.h"
#include "base/saved_file.h"
#include "cli/check_file.h"

#define STEP_PAGES 256
#define BUSY_MS 30000
/* Larger files are staged, which sends only the pages that differ. */
#define ONE_TRANSACTION_BYTES_MAX (32u << 20)

/* ---- where the database is ----------------------------------------------- */

void restore_note_node(const json_t *status, struct restore *r)
{
    const json_t *node = json_object_get(status, "node");

    r->node = show_number(node, "id");
    r->node_stages = json_is_true(json_object_get(node, "staged_restore"));
}

int restore_locate(const struct call *c, struct restore *r)
{
    json_t *document = http_status_of(c, r->name);
    const json_t *d = status_database(document, r->name);
    const char *path = json_string_value(json_object_get(d, "path"));
    char marker[PATH_MAX + 16];
    int rv = 0;

    if (document == NULL) {
        return 1;
    }
    if (path == NULL || strlen(path) >= sizeof r->path) {
        rv = cli_fail("the node at %s has no database %s", c->pane, r->name);
    } else {
        restore_note_node(document, r);
        snprintf(r->path, sizeof r->path, "%s", path);
        snprintf(marker, sizeof marker, "%s-marmot", path);
        if (access(marker, F_OK) != 0) {
            rv = cli_fail(
                "%s: %s. Run the command on the host of the node that it asks",
                marker, strerror(errno));
        }
    }
    json_decref(document);
    return rv;
}

/* ---- the library --------------------------------------------------------- */

static int find_library(char *out, size_t size)
{
    const char *given = getenv("MARMOT_LIBRARY");

    if (given != NULL) {
        snprintf(out, size, "%s", given);
        return 0;
    }
    return library_find("libmarmot.so", out, size) == 0
               ? 0
               : cli_fail(
                     "libmarmot.so is not beside this program: name it in "
                     "MARMOT_LIBRARY");
}

static int load_library(struct restore *r)
{
    char library[PATH_MAX + 64];
    char *why = NULL;

    if (find_library(library, sizeof library) != 0) {
        return 1;
    }
    if (sqlite3_open(":memory:", &r->loader) != SQLITE_OK ||
        sqlite3_db_config(r->loader, SQLITE_DBCONFIG_ENABLE_LOAD_EXTENSION, 1,
                          NULL) != SQLITE_OK ||
        sqlite3_load_extension(r->loader, library, NULL, &why) != SQLITE_OK) {
        cli_fail("%s: %s", library,
                 why != NULL ? why : sqlite3_errmsg(r->loader));
        sqlite3_free(why);
        return 1;
    }
    return 0;
}

/* ---- copying ------------------------------------------------------------- */

static int open_target(struct restore *r)
{
    struct stat from, to;

    if (stat(r->file, &from) == 0 && stat(r->path, &to) == 0 &&
        from.st_dev == to.st_dev && from.st_ino == to.st_ino) {
        return cli_fail("%s is the replicated file itself; nothing was changed",
                        r->file);
    }
    if (sqlite3_open_v2(r->path, &r->to,
                        SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE,
                        "marmot") != SQLITE_OK) {
        return cli_fail("%s: %s", r->path, sqlite3_errmsg(r->to));
    }
    sqlite3_busy_timeout(r->to, BUSY_MS);
    return 0;
}

/* The path may mean another node's database here than where the pane is. */
static int check_node(struct restore *r)
{
    sqlite3_stmt *s = NULL;
    const char *said = NULL;
    char start[64], name[DB_NAME_MAX + 16];
    int rv = 0;

    snprintf(start, sizeof start, "node=%" PRIu64 " ", r->node);
    if (sqlite3_prepare_v2(r->to, "PRAGMA marmot_status", -1, &s, NULL) ==
            SQLITE_OK &&
        sqlite3_step(s) == SQLITE_ROW) {
        said = (const char *)sqlite3_column_text(s, 0);
    }
    if (said != NULL && r->name[0] == '\0' && strstr(said, " db=") != NULL) {
        const char *given = strstr(said, " db=") + 4;
        snprintf(r->name, sizeof r->name, "%.*s", (int)strcspn(given, " "),
                 given);
    }
    snprintf(name, sizeof name, " db=%s ", r->name);
    if (said == NULL || strncmp(said, start, strlen(start)) != 0 ||
        strstr(said, name) == NULL) {
        rv = cli_fail(
            "%s on this host does not belong to the node that was asked (%s); "
            "nothing was changed. Run the command on that node's host",
            r->path, said == NULL ? sqlite3_errmsg(r->to) : said);
    }
    sqlite3_finalize(s);
    return rv;
}

static int failed(struct restore *r, int rv)
{
    int64_t here = query_number(r->to, "PRAGMA page_size");
    int64_t there = query_number(r->from, "PRAGMA page_size");

    if (rv == SQLITE_READONLY && here > 0 && there > 0 && here != there) {
        return cli_fail("%s has pages of %" PRId64
                        " bytes, the database of "
                        "%" PRId64
                        ": rewrite it first, by `PRAGMA "
                        "journal_mode=DELETE; PRAGMA page_size=%" PRId64
                        "; VACUUM` in a copy; nothing was changed",
                        r->label, there, here, here);
    }
    return cli_fail("%s: %s; nothing was changed", r->name, sqlite3_errstr(rv));
}

/* A node that was behind may have known the name of the past. With the write
 * lock it is not behind any more. */
static int check_name(const struct call *c, const struct restore *r)
{
    struct restore now = {.node = 0};
    int rv;

    memcpy(now.name, r->name, sizeof now.name);
    rv = restore_locate(c, &now);
    if (rv == 0 && strcmp(now.path, r->path) != 0) {
        rv = cli_fail(
            "%s has just become the name of %s; nothing was changed, "
            "try again",
            r->name, now.path);
    }
    return rv;
}

/* ---- saving the old content ---------------------------------------------- */

/* Creates r->saved with the permissions of the database. Returns a descriptor,
 * or -1 with errno. */
static int create_saved(struct restore *r, const struct stat *like)
{
    int fd = -1;

    errno = EEXIST;
    for (unsigned i = 1; fd < 0 && errno == EEXIST && i <= SAVED_ATTEMPTS_MAX;
         i++) {
        if (saved_file_name(r->path, SAVED_REPLACED, i, r->saved) != 0) {
            errno = ENAMETOOLONG;
            return -1;
        }
        fd = open(r->saved, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    }
    /* If the owner cannot be set, the copy stays private to the caller. */
    if (fd >= 0 && fchown(fd, like->st_uid, like->st_gid) == 0) {
        (void)fchmod(fd, like->st_mode & 0666);
    }
    return fd;
}

/* Returns an SQLite result code. The commit syncs the file and its directory.
 */
static int write_saved(const struct restore *r, sqlite3 *old)
{
    struct progress progress = {.what = "save", .name = r->name};
    uint64_t page_size = (uint64_t)query_number(old, "PRAGMA page_size");
    sqlite3 *out = NULL;
    sqlite3_backup *b;
    int rv = sqlite3_open_v2(r->saved, &out, SQLITE_OPEN_READWRITE, "unix");

    if (rv == SQLITE_OK) {
        b = sqlite3_backup_init(out, "main", old, "main");
        rv = b == NULL ? sqlite3_errcode(out)
                       : restore_copy_pages(b, page_size, &progress);
    }
    sqlite3_close(out);
    return rv == SQLITE_DONE ? SQLITE_OK : rv;
}

static int save_old(struct restore *r, sqlite3 *old)
{
    const char *why = NULL;
    struct stat st;
    int fd, rv;

    if (stat(r->path, &st) != 0 || (fd = create_saved(r, &st)) < 0) {
        why = strerror(errno);
    } else {
        close(fd);
        rv = write_saved(r, old);
        if (rv != SQLITE_OK) {
            why = sqlite3_errstr(rv);
            unlink(r->saved);
        }
    }
    return why == NULL ? 0
                       : cli_fail(
                             "cannot save the current content of %s beside %s: "
                             "%s; nothing was changed. Check the disk space "
                             "and the permissions of that directory",
                             r->name, r->path, why);
}

static bool has_no_bytes(const char *path)
{
    struct stat st;
    int rv = probe_stat(path, &st);

    return rv == 0 ? st.st_size == 0 : rv == ERR_NOT_FOUND;
}

static bool is_empty(const struct restore *r)
{
    char wal[PATH_MAX + 8];

    snprintf(wal, sizeof wal, "%s-wal", r->path);
    return has_no_bytes(r->path) && has_no_bytes(wal);
}

static int refuse_import(const struct restore *r)
{
    return cli_fail(
        "database %s already has tables; nothing was changed. To replace it "
        "on all nodes, run `marmot restore %s %s`. To keep both, run `marmot "
        "import %s OTHER-NAME`",
        r->name, r->name, r->file, r->file);
}

/* The caller holds the write lock, so no commit can fall between this copy and
 * the restore. */
static int protect_old(struct restore *r)
{
    sqlite3 *old = NULL;
    int64_t objects;
    int rv;

    if (is_empty(r)) {
        return 0;
    }
    (void)sqlite3_open_v2(r->path, &old, SQLITE_OPEN_READWRITE, "marmot");
    sqlite3_busy_timeout(old, BUSY_MS);
    objects = query_number(old, "SELECT count(*) FROM sqlite_master");
    if (objects == 0) {
        rv = 0;
    } else if (objects < 0 && r->importing) {
        rv = cli_fail("cannot read %s: %s; nothing was changed", r->path,
                      sqlite3_errmsg(old));
    } else {
        rv = r->importing ? refuse_import(r) : save_old(r, old);
    }
    sqlite3_close(old);
    return rv;
}

static int confirm(const struct call *c, const struct restore *r)
{
    char line[DB_NAME_MAX + 8] = "";

    if (c->yes || r->importing || !isatty(STDIN_FILENO) ||
        !isatty(STDERR_FILENO)) {
        return 0;
    }
    fprintf(stderr,
            "This replaces database %s on all nodes with %s.\nThe current "
            "content is saved as %s.before-marmot-TIME.\nType the name of the "
            "database to continue: ",
            r->name, r->label, r->path);
    if (fgets(line, sizeof line, stdin) != NULL) {
        line[strcspn(line, "\n")] = '\0';
    }
    return strcmp(line, r->name) == 0
               ? 0
               : cli_fail("not confirmed; nothing was changed");
}

/* The restore has happened, so a node that cannot log it is not an error. */
static void log_on_node(const struct call *c, const struct restore *r)
{
    char path[3 * sizeof r->saved + DB_NAME_MAX + 32];
    struct call quiet = *c;

    http_path_query(path, sizeof path, "restored", r->name, r->saved);
    quiet.quiet = true;
    json_decref(http_post(&quiet, path));
}

/* ---- replacing ----------------------------------------------------------- */

int restore_copy_pages(sqlite3_backup *b, uint64_t page_size,
                       struct progress *progress)
{
    int rv;

    while ((rv = sqlite3_backup_step(b, STEP_PAGES)) == SQLITE_OK) {
        uint64_t all = (uint64_t)sqlite3_backup_pagecount(b);
        uint64_t left = (uint64_t)sqlite3_backup_remaining(b);
        progress_show(progress, (all - left) * page_size, all * page_size);
    }
    progress_end(progress);
    (void)sqlite3_backup_finish(b);
    return rv;
}

int restore_lock(const struct call *c, struct restore *r, sqlite3 *from,
                 sqlite3_backup **out)
{
    sqlite3_backup *b = sqlite3_backup_init(r->to, "main", from, "main");
    int rv;

    if (b == NULL) {
        return failed(r, sqlite3_errcode(r->to));
    }
    rv = sqlite3_backup_step(b, 0);
    if (rv == SQLITE_OK && check_name(c, r) == 0 && protect_old(r) == 0) {
        *out = b;
        return 0;
    }
    (void)sqlite3_backup_finish(b);
    return rv == SQLITE_OK ? 1 : failed(r, rv);
}

int restore_in_one_transaction(const struct call *c, struct restore *r,
                               sqlite3 *from)
{
    uint64_t page_size = (uint64_t)query_number(from, "PRAGMA page_size");
    sqlite3_backup *b = NULL;
    int rv;

    if (restore_lock(c, r, from, &b) != 0) {
        return 1;
    }
    rv = restore_copy_pages(b, page_size, &r->progress);
    if (rv == SQLITE_READONLY && r->saved[0] != '\0') {
        unlink(r->saved); /* The restore has certainly not happened. */
    }
    return rv == SQLITE_DONE ? 0 : failed(r, rv);
}

static void print_done(const struct call *c, struct restore *r)
{
    sqlite3_stmt *s = NULL;
    const char *position = "?";
    json_t *said;

    if (sqlite3_prepare_v2(r->to, "PRAGMA marmot_position", -1, &s, NULL) ==
            SQLITE_OK &&
        sqlite3_step(s) == SQLITE_ROW) {
        position = (const char *)sqlite3_column_text(s, 0);
    }
    if (c->json) {
        said = json_pack("{s:s, s:s, s:s, s:s?}", "database", r->name,
                         "position", position, "file", r->label, "saved",
                         r->saved[0] != '\0' ? r->saved : NULL);
        json_object_update(said, (json_t *)r->more);
        show_json(said);
        json_decref(said);
    } else {
        printf("%s: has the content of %s, at position %s\n", r->name, r->label,
               position);
        if (r->importing) {
            printf("%s: programs open it as %s\n", r->name, r->path);
        }
        if (r->saved[0] != '\0') {
            printf("%s: the previous content is saved as %s\n", r->name,
                   r->saved);
        }
    }
    sqlite3_finalize(s);
}

/* Opens a read transaction, so that a file in use is restored as it is now. */
int restore_open_source(struct restore *r)
{
    char why[512];
    int64_t pages;

    if (sqlite3_open_v2(r->file, &r->from, SQLITE_OPEN_READONLY, NULL) !=
        SQLITE_OK) {
        return cli_fail("%s: %s", r->file, sqlite3_errmsg(r->from));
    }
    sqlite3_busy_timeout(r->from, BUSY_MS);
    (void)sqlite3_exec(r->from, "BEGIN", NULL, NULL, NULL);
    progress_note("checking", r->label);
    if (check_file(r->from, why, sizeof why) != 0) {
        return cli_fail("%s %s; nothing was changed", r->label, why);
    }
    pages = query_number(r->from, "PRAGMA page_count");
    if (pages < 0) {
        return cli_fail("cannot read %s: %s; nothing was changed", r->label,
                        sqlite3_errmsg(r->from));
    }
    return pages > 0 ? 0
                     : cli_fail("%s is empty; nothing was changed", r->label);
}

static int replace(const struct call *c, struct restore *r)
{
    uint64_t bytes = (uint64_t)query_number(r->from, "PRAGMA page_count") *
                     (uint64_t)query_number(r->from, "PRAGMA page_size");

    if (bytes > ONE_TRANSACTION_BYTES_MAX && r->node_stages) {
        return restore_staged(c, r);
    }
    if (bytes > TXN_BYTES_MAX) {
        return cli_fail(
            "%s is larger than 1 GiB, which earlier releases cannot restore; "
            "nothing was changed. Upgrade all nodes first",
            r->label);
    }
    return restore_in_one_transaction(c, r, r->from);
}

int restore_run(const struct call *c, struct restore *r)
{
    int rv = load_library(r);

    r->progress = (struct progress){.what = r->importing ? "import" : "restore",
                                    .name = r->name};
    rv = rv == 0 ? open_target(r) : rv;
    rv = rv == 0 ? check_node(r) : rv;
    rv = rv == 0 ? confirm(c, r) : rv;
    rv = rv == 0 ? replace(c, r) : rv;
    if (rv == 0 && !r->importing) {
        log_on_node(c, r);
    }
    if (rv == 0) {
        print_done(c, r);
    }
    return rv;
}

void restore_close(struct restore *r)
{
    sqlite3_close(r->to);
    sqlite3_close(r->from);
    sqlite3_close(r->loader);
}

int restore_file(const struct call *c, const char *name, const char *file,
                 const char *label, const json_t *more)
{
    struct restore r = {.file = file, .label = label, .more = more};
    int rv;

    if (!database_name_valid(name)) {
        return cli_fail("the node at %s has no database %s", c->pane, name);
    }
    snprintf(r.name, sizeof r.name, "%s", name);
    rv = restore_locate(c, &r);
    rv = rv == 0 ? restore_open_source(&r) : rv;
    rv = rv == 0 ? restore_run(c, &r) : rv;
    restore_close(&r);
    return rv;
}

int restore_command(const struct call *c)
{
    if (restore_is_from_archive(c)) {
        return restore_from_archive(c);
    }
    if (c->argc != 2) {
        cli_fail("usage: marmot restore DB FILE (marmot list shows the names)");
        return 2;
    }
    return restore_file(c, c->argv[0], c->argv[1], c->argv[1], NULL);
}
