/* The restore of a large file. The command prepares a copy beside the database
 * and hands it to the node, which sends the pages that differ in many
 * transactions and then shows them at once (node/copy/staged_restore.h). */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/check_file.h"
#include "cli/restore.h"
#include "wire/restore.h"

#define POLL_US 100000u

#define COPY_PATH_BYTES (PATH_MAX + 32)

static int cannot_stage(const struct restore *r, const char *why)
{
    return cli_fail(
        "cannot copy %s into the directory of %s: %s; nothing was changed. "
        "Check the disk space and the permissions of that directory",
        r->label, r->path, why);
}

/* The node's user can read the copy, as it can read the database. */
static int create_copy(const struct restore *r, char path[COPY_PATH_BYTES])
{
    int directory = (int)(strrchr(r->path, '/') - r->path), fd;
    struct stat like;

    snprintf(path, COPY_PATH_BYTES, "%.*s/" RESTORE_FILE_PREFIX "XXXXXX",
             directory, r->path);
    if (stat(r->path, &like) != 0 || (fd = mkostemp(path, O_CLOEXEC)) < 0) {
        path[0] = '\0';
        return cannot_stage(r, strerror(errno));
    }
    if (fchown(fd, like.st_uid, like.st_gid) == 0 ||
        fchown(fd, (uid_t)-1, like.st_gid) == 0) {
        (void)fchmod(fd, like.st_mode & 0666);
    }
    close(fd);
    return 0;
}

static int write_copy(struct restore *r, const char *path)
{
    struct progress progress = {.what = "prepare", .name = r->name};
    sqlite3 *db = NULL;
    int rv = sqlite3_open_v2(path, &db, SQLITE_OPEN_READWRITE, "unix");
    sqlite3_backup *b;

    if (rv == SQLITE_OK) {
        rv = sqlite3_exec(db, "PRAGMA journal_mode=OFF; PRAGMA synchronous=OFF",
                          NULL, NULL, NULL);
    }
    if (rv == SQLITE_OK) {
        b = sqlite3_backup_init(db, "main", r->from, "main");
        rv = b == NULL
                 ? sqlite3_errcode(db)
                 : restore_copy_pages(
                       b, (uint64_t)query_number(r->from, "PRAGMA page_size"),
                       &progress);
    }
    sqlite3_close(db);
    return rv == SQLITE_DONE ? 0 : cannot_stage(r, sqlite3_errstr(rv));
}

/* A staged restore needs a database with a first page, which also fixes the
 * page size. */
static int initialize(const struct call *c, struct restore *r)
{
    sqlite3 *empty = NULL;
    char sql[96];
    int rv;

    snprintf(sql, sizeof sql,
             "PRAGMA page_size=%" PRId64 "; PRAGMA user_version=0",
             query_number(r->from, "PRAGMA page_size"));
    if (sqlite3_open("", &empty) != SQLITE_OK ||
        sqlite3_exec(empty, sql, NULL, NULL, NULL) != SQLITE_OK) {
        rv = cli_fail("cannot create a database: %s", sqlite3_errmsg(empty));
    } else {
        rv = restore_in_one_transaction(c, r, empty);
    }
    sqlite3_close(empty);
    return rv;
}

/* The node blocks writers from the request on. The write lock is released only
 * afterwards, so no commit falls between the saved copy and the restore. */
static int hand_over(const struct call *c, struct restore *r, const char *copy,
                     uint64_t *id)
{
    char path[3 * COPY_PATH_BYTES + DB_NAME_MAX + 32];
    sqlite3_backup *lock;
    json_t *answer;

    if (restore_lock(c, r, r->from, &lock) != 0) {
        return 1;
    }
    http_path_query(path, sizeof path, "restore", r->name, copy);
    answer = http_post(c, path);
    (void)sqlite3_backup_finish(lock);
    *id = show_number(answer, "restore");
    json_decref(answer);
    return answer == NULL;
}

static int outcome_unknown(const struct restore *r)
{
    return cli_fail(
        "the node stopped reporting on the restore of %s, which has happened "
        "either completely or not at all. Check the data, and repeat the "
        "command if needed",
        r->name);
}

/* Returns -1 while the restore goes on. */
static int poll_once(const struct call *c, struct restore *r, uint64_t id)
{
    json_t *status = http_status_of(c, r->name);
    const json_t *d = status_database(status, r->name);
    const json_t *restore = json_object_get(d, "restore");
    char room[32];
    const char *state = show_text(restore, "state", room);
    int rv = -1;

    if (show_number(restore, "id") != id || strcmp(state, "unknown") == 0) {
        progress_end(&r->progress);
        rv = outcome_unknown(r);
    } else if (strcmp(state, "running") == 0) {
        progress_pages(&r->progress, show_number(restore, "done"),
                       show_number(restore, "pages"),
                       show_number(json_object_get(d, "copy"), "page_size"));
    } else {
        progress_end(&r->progress);
        rv = strcmp(state, "done") == 0
                 ? 0
                 : cli_fail("cannot restore %s: %s; no rows were changed",
                            r->name, show_text(restore, "why", room));
    }
    json_decref(status);
    return rv;
}

int restore_staged(const struct call *c, struct restore *r)
{
    char path[COPY_PATH_BYTES];
    uint64_t id = 0;
    int rv = create_copy(r, path);

    rv = rv == 0 ? write_copy(r, path) : rv;
    if (rv == 0) {
        int64_t pages = query_number(r->to, "PRAGMA page_count");
        if (pages < 0) {
            rv = cli_fail("cannot read %s: %s; nothing was changed", r->path,
                          sqlite3_errmsg(r->to));
        } else if (pages == 0) {
            rv = initialize(c, r);
        }
    }
    rv = rv == 0 ? hand_over(c, r, path, &id) : rv;
    if (path[0] != '\0') {
        unlink(path); /* The node has it open by now. */
    }
    if (rv != 0) {
        return rv;
    }
    while ((rv = poll_once(c, r, id)) < 0) {
        usleep(POLL_US);
    }
    return rv;
}
