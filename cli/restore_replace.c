/* Replaces the content of a database with a validated file, for marmot restore
 * and marmot import.
 *
 * 1. While writers continue, a restore hashes the new content for the node, and
 *    copies the old content (restore_save.c).
 * 2. Take the write lock, and check that the name still means this database.
 * 3. If the database is not empty, an import fails, and a restore completes its
 *    copy. Because of the lock, no commit falls between the saved copy and the
 *    restore.
 * 4. Commit a file of up to 32 MiB as one ordinary transaction, through
 *    SQLite's backup API. A larger or encrypted file is staged: the node writes
 *    its pages (replication/commit/staged_restore.h), while the command polls
 *    the status and passes on an interrupt as a request to cancel.
 *
 * The result is unknown if the cluster does not confirm the commit, or if the
 * node stops reporting on a staged restore. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/file_io.h"
#include "base/probe.h"
#include "base/sidecar.h"
#include "cli/restore.h"
#include "cli/scratch.h"
#include "import/check_file.h"
#include "vfs/shared/db_header.h"
#include "vfs/shared/rights.h"
#include "wire/page.h"

#define AUTO_VACUUM_AT 52
#define TEXT_ENCODING_AT 56
#define USER_VERSION_AT 60
#define INCREMENTAL_VACUUM_AT 64
#define APPLICATION_ID_AT 68
#define STEP_PAGES 256
#define BUSY_MS 30000
#define REMOVE_BUSY_MS 5000
#define POLL_US 100000u
/* Larger files are staged, which sends only the pages that differ. */
#define ONE_TRANSACTION_BYTES_MAX (32u << 20)

static bool cannot_write(struct restore *r, int code)
{
    return restore_fail(
        r, "cannot write %s: %s. %s", r->name, sqlite3_errstr(code),
        code == SQLITE_READONLY
            ? "Run the command on a voter, as a user who can write the file"
            : "Check marmot status");
}

/* ---- the old content ----------------------------------------------------- */

static bool has_no_bytes(const char *path)
{
    struct stat st;
    int rv = probe_stat(path, &st);

    return rv == 0 ? st.st_size == 0 : rv == ERR_NOT_FOUND;
}

/* Returns the number of schema objects, or -1 if SQLite cannot read them. */
static int64_t count_objects(const struct restore *r)
{
    char wal[PATH_MAX + 8];
    sqlite3 *old = NULL;
    int64_t objects;

    if (has_no_bytes(r->path) &&
        has_no_bytes(sidecar_path(wal, sizeof wal, r->path, SIDECAR_WAL))) {
        return 0;
    }
    (void)sqlite3_open_v2(r->path, &old, SQLITE_OPEN_READWRITE, "marmot");
    sqlite3_busy_timeout(old, BUSY_MS);
    objects = restore_count_objects(old);
    sqlite3_close(old);
    return objects;
}

static bool protect_old(struct restore *r)
{
    int64_t objects = count_objects(r);

    if (objects == 0 || !r->request.importing) {
        return objects == 0 || restore_save_finish(r);
    }
    return restore_fail(
        r,
        "database %s %s. To replace it on all nodes, run `marmot restore %s "
        "%s`. To keep both, run `marmot import %s OTHER-NAME`",
        r->name,
        objects > 0 ? "already has tables"
                    : "has content that this host's SQLite cannot read",
        r->name, r->request.file, r->request.file);
}

/* ---- as one transaction -------------------------------------------------- */

/* Only the last step commits. GUARANTEES.md, "When COMMIT fails", says
 * which errors prove that it did not. */
static void commit_pages(struct restore *r, sqlite3_backup *b)
{
    bool commits = false;
    int rv = SQLITE_OK;

    while (rv == SQLITE_OK && !interrupt_is_pending()) {
        commits = sqlite3_backup_remaining(b) <= STEP_PAGES;
        rv = sqlite3_backup_step(b, STEP_PAGES) & 0xff;
    }
    if (rv == SQLITE_DONE) {
        r->result = RESULT_DONE;
    } else if (!commits || rv == SQLITE_BUSY || rv == SQLITE_ABORT ||
               rv == SQLITE_READONLY) {
        cannot_write(r, rv);
    } else {
        r->result = RESULT_UNKNOWN;
        restore_fail(r, "the cluster did not confirm the commit (%s)",
                     sqlite3_errstr(rv));
    }
}

/* ---- staged by the node -------------------------------------------------- */

static bool is_staged(const struct restore *r)
{
    /* SQLite's backup rewrites the header, which breaks an encrypted file. */
    return r->content.encrypted ||
           (uint64_t)r->content.pages * r->content.page_size >
               ONE_TRANSACTION_BYTES_MAX;
}

/* A failure is harmless, because the node reads the pages that have no hash. */
static void write_hashes(const struct restore *r)
{
    uint8_t image[PAGE_SIZE_MAX], hash[sizeof(uint64_t)];
    uint32_t size = r->content.page_size;
    char path[PATH_MAX + sizeof IMPORT_HASHES_SUFFIX];
    FILE *from = fopen(r->file, "re"), *to = NULL;
    int fd =
        open(sidecar_path(path, sizeof path, r->file, IMPORT_HASHES_SUFFIX),
             O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);

    if (from != NULL && fd >= 0 && (to = fdopen(fd, "w")) != NULL) {
        (void)rights_copy(fd, r->path, RIGHTS_SAME);
        for (uint32_t n = 1; !ferror(to) && !interrupt_is_pending() &&
                             fread(image, size, 1, from) == 1;
             n++) {
            put_le64(hash, page_hash(n, image, size));
            fwrite(hash, sizeof hash, 1, to);
        }
        fclose(to);
    } else {
        close_if_open(fd);
    }
    if (from != NULL) {
        fclose(from);
    }
}

/* Returns the database of `status` that has the restore `id`, or NULL. */
static const json_t *restoring_database(const json_t *status, uint64_t id)
{
    json_t *database;
    size_t i;

    json_array_foreach(json_object_get(status, "databases"), i, database)
    {
        if (show_number(json_object_get(database, "restore"), "id") == id) {
            return database;
        }
    }
    return NULL;
}

/* Returns a reference to the node's report on the restore `id`, or NULL.
 * Updates r->name if the database has been renamed. */
static json_t *find_restore(struct restore *r, uint64_t id)
{
    json_t *status = http_status_of(r->call, r->name), *restore = NULL;
    const json_t *database = restoring_database(status, id);
    char room[32];

    if (status != NULL && database == NULL) {
        json_decref(status);
        status = http_get(r->call, "/status", false);
        database = restoring_database(status, id);
    }
    if (database != NULL) {
        snprintf(r->name, sizeof r->name, "%s",
                 show_text(database, "name", room));
        restore = json_incref(json_object_get(database, "restore"));
    } else if (status != NULL) {
        restore_fail(r,
                     "%s was dropped, detached or moved during the restore, "
                     "or the node restarted. The node's log says which",
                     r->name);
    }
    json_decref(status);
    return restore;
}

/* The node blocks writers from the request on. Returns the id of the restore,
 * or 0. */
static uint64_t hand_over(struct restore *r)
{
    char path[3 * PATH_MAX + DB_NAME_MAX + 32];
    int fd = open(r->file, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    json_t *answer;
    uint64_t id;
    bool refused;

    if (fd >= 0) {
        (void)rights_copy(fd, r->path, RIGHTS_SAME);
        close(fd);
    }
    http_path_query(path, sizeof path, "restore", r->name, r->file);
    answer = http_post_outcome(r->call, path, &refused);
    unlink(r->file); /* The node has opened it by now, or never will. */
    id = show_number(answer, "restore");
    json_decref(answer);
    r->result = refused ? RESULT_NOT_DONE : RESULT_UNKNOWN;
    restore_fail(r,
                 refused ? "the node refused to restore %s"
                         : "the node stopped reporting on the restore of %s",
                 r->name);
    return id;
}

static void ask_to_cancel(const struct restore *r, uint64_t id)
{
    char path[DB_NAME_MAX + 64];
    struct call quiet = *r->call;
    json_t *answer;

    quiet.quiet = true;
    snprintf(path, sizeof path, "/restore/%s?cancel=%" PRIu64, r->name, id);
    answer = http_post(&quiet, path);
    if (answer == NULL) {
        cli_fail("the node did not cancel the restore, which continues");
    }
    json_decref(answer);
}

/* Returns true while the restore is running. */
static bool poll_once(struct restore *r, uint64_t id, struct progress *progress)
{
    json_t *restore = find_restore(r, id);
    char room[32];
    const char *state =
        restore != NULL ? show_text(restore, "state", room) : "";
    bool running = strcmp(state, "running") == 0;

    if (running) {
        progress_pages(progress, show_number(restore, "done"), r->content.pages,
                       r->content.page_size);
    } else if (state[0] != '\0') {
        r->result = strcmp(state, "done") == 0     ? RESULT_DONE
                    : strcmp(state, "failed") == 0 ? RESULT_NOT_DONE
                                                   : RESULT_UNKNOWN;
        restore_fail(r, "the restore of %s has stopped: %s", r->name,
                     show_text(restore, "why", room));
    }
    json_decref(restore);
    return running;
}

static void await_node(struct restore *r, uint64_t id)
{
    struct progress progress = {
        .what = r->request.importing ? "import" : "restore", .name = r->name};
    bool asked = false;

    while (poll_once(r, id, &progress)) {
        if (interrupt_is_pending() && !asked) {
            progress_end(&progress);
            ask_to_cancel(r, id);
            asked = true;
        } else {
            usleep(POLL_US);
        }
    }
    progress_end(&progress);
}

/* ---- both ---------------------------------------------------------------- */

/* A step of no pages takes the write lock without reading either schema. */
static bool lock(struct restore *r, const char *file, sqlite3 **from,
                 sqlite3_backup **b)
{
    int rv = open_immutable(file, from);

    if (rv == SQLITE_OK) {
        *b = sqlite3_backup_init(r->db, "main", *from, "main");
        rv = *b == NULL ? sqlite3_errcode(r->db) : sqlite3_backup_step(*b, 0);
    }
    return rv == SQLITE_OK || cannot_write(r, rv);
}

/* A stub of an earlier import is not blank, so it also outlasts this one. */
static bool is_blank(const struct restore *r)
{
    return query_number(r->db, "SELECT count(*) FROM sqlite_master") == 0 &&
           query_number(r->db, "PRAGMA user_version") == 0;
}

/* Gives a database without tables a stub, or an empty first page. Staging needs
 * that page, which also fixes the page size. */
static bool replace_blank(struct restore *r, bool is_stub)
{
    char file[PATH_MAX] = "";
    sqlite3_backup *b = NULL;
    sqlite3 *from = NULL;
    bool done = restore_write_blank(r, is_stub, file) &&
                lock(r, file, &from, &b) && restore_check_name(r);

    if (done && count_objects(r) == 0) {
        int rv = sqlite3_backup_step(b, -1) & 0xff;

        done = rv == SQLITE_DONE || cannot_write(r, rv);
        r->has_stub = done ? is_stub : true;
    }
    (void)sqlite3_backup_finish(b);
    sqlite3_close(from);
    scratch_remove(file);
    return done;
}

/* The reason for the failure of the restore stays. */
static void remove_stub(struct restore *r)
{
    char why[sizeof r->why];

    memcpy(why, r->why, sizeof why);
    sqlite3_busy_timeout(r->db, REMOVE_BUSY_MS);
    (void)replace_blank(r, false);
    memcpy(r->why, why, sizeof why);
}

/* The header stores the values of these pragmas. */
struct settings {
    bool known; /* It is false if the file is missing or encrypted. */
    uint32_t encoding, user_version, application_id, auto_vacuum;
};

static struct settings read_settings(const char *path)
{
    uint8_t header[DB_HEADER_BYTES];

    if (file_read_start(path, O_NOFOLLOW, header, sizeof header) !=
            sizeof header ||
        db_header_is_encrypted(header)) {
        return (struct settings){.known = false};
    }
    return (struct settings){
        .known = true,
        .encoding = get_be32(header + TEXT_ENCODING_AT),
        .user_version = get_be32(header + USER_VERSION_AT),
        .application_id = get_be32(header + APPLICATION_ID_AT),
        .auto_vacuum = get_be32(header + INCREMENTAL_VACUUM_AT) != 0
                           ? 2
                           : get_be32(header + AUTO_VACUUM_AT) != 0};
}

static void warn_of_reset(const struct restore *r, const char *pragma,
                          uint32_t old, uint32_t now)
{
    if (old != 0 && now == 0) {
        cli_fail(
            "warning: PRAGMA %s of %s was %d, and is now 0. If the source "
            "is an SQL dump, which omits this value, set it again",
            pragma, r->name, (int32_t)old);
    }
}

static void warn_of_settings(const struct restore *r,
                             const struct settings *now)
{
    struct settings old = read_settings(r->saved);

    if (r->result != RESULT_DONE || !now->known) {
        return;
    }
    warn_of_reset(r, "user_version", old.user_version, now->user_version);
    warn_of_reset(r, "application_id", old.application_id, now->application_id);
    warn_of_reset(r, "auto_vacuum", old.auto_vacuum, now->auto_vacuum);
    /* An SQLite connection keeps the text encoding that it has first read. */
    if (old.encoding != 0 && now->encoding != 0 &&
        old.encoding != now->encoding) {
        cli_fail(
            "warning: the text encoding of %s has changed, so statements on "
            "open connections fail. Restart the programs that use it, on all "
            "nodes",
            r->name);
    }
}

bool restore_prepare(struct restore *r)
{
    if (r->request.importing || r->page_size == 0) {
        return true;
    }
    if (is_staged(r)) {
        write_hashes(r);
    }
    return restore_save_begin(r);
}

void restore_replace(struct restore *r)
{
    uint64_t id = 0;
    bool staged = is_staged(r);
    struct settings settings = read_settings(r->file);
    sqlite3_backup *b = NULL;
    sqlite3 *from = NULL;

    if (staged && (r->page_size == 0 || is_blank(r)) &&
        !replace_blank(r, true)) {
        return;
    }
    if (lock(r, r->file, &from, &b) && restore_check_name(r) &&
        protect_old(r) && !interrupt_is_pending()) {
        if (staged) {
            id = hand_over(r);
        } else {
            commit_pages(r, b);
        }
    }
    (void)sqlite3_backup_finish(b);
    sqlite3_close(from);
    restore_save_discard(r);
    if (id != 0) {
        await_node(r, id);
    }
    if (r->result == RESULT_NOT_DONE && r->has_stub && !r->created) {
        remove_stub(r);
    }
    warn_of_settings(r, &settings);
}
