/* What lies at a path, before the node takes charge of it. */
#include <errno.h>
#include <fcntl.h>
#include <sqlite3.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/err.h"
#include "base/probe.h"
#include "base/sidecar.h"
#include "base/sqlite_check.h"
#include "vfs/file/apply.h"
#include "vfs/file/base_files.h"
#include "vfs/file/image/image_internal.h"
#include "vfs/file/locked_files.h"
#include "vfs/shared/creation_mark.h"
#include "vfs/shared/db_header.h"
#include "vfs/shared/sqlite_code.h"

/* Is there a first byte in `path` + `suffix`, and is it `nonzero`? The latter
 * is how SQLite knows a journal that may be hot: one that is done with is cut
 * or begins with 0. Returns 1, 0 or -errno. */
static int begins(const char *path, const char *suffix, bool nonzero)
{
    char *name = sqlite3_mprintf("%s%s", path, suffix);
    uint8_t start[DB_HEADER_BYTES] = {0};
    struct stat st;
    int got = name == NULL ? -ENOMEM : probe_stat(name, &st);

    if (got == 0 && S_ISREG(st.st_mode) && st.st_size > 0) {
        got = unlocked_file_read(name, start, sizeof start);
    }
    sqlite3_free(name);
    if (got == ERR_NOT_FOUND || got == -ENOENT || got == -ENAMETOOLONG) {
        return 0;
    }
    return got <= 0 ? got : !nonzero || start[0] != 0;
}

static bool all_zero(const uint8_t *bytes, size_t len)
{
    while (len > 0 && bytes[len - 1] == 0) {
        len--;
    }
    return len == 0;
}

int file_classify(const char *path, enum file_kind *kind, uint32_t *page_size)
{
    uint8_t header[DB_HEADER_BYTES] = {0};
    int got = unlocked_file_read(path, header, sizeof header);
    uint32_t size;
    int rollback;

    *page_size = 0;
    if (got == -ENOENT) {
        *kind = FILE_MISSING;
        return 0;
    }
    if (got < 0 && got != -EINVAL) {
        return got;
    }
    if (got == 0 || creation_mark_is_in(header)) {
        *kind = FILE_EMPTY;
        return 0;
    }
    /* An install in place that was cut short: page 1 comes last. */
    if (got == DB_HEADER_BYTES && all_zero(header, sizeof header)) {
        int installing = begins(path, IMAGE_SUFFIX, false);
        if (installing < 0) {
            return installing;
        }
        *kind = installing ? FILE_EMPTY : FILE_NOT_SQLITE;
        return 0;
    }
    size = got == DB_HEADER_BYTES ? db_header_page_size(header) : 0;
    if (size == 0 || !db_header_is_plain(header)) {
        *kind = FILE_NOT_SQLITE;
        return 0;
    }
    rollback =
        db_header_is_wal(header) ? begins(path, SIDECAR_JOURNAL, true) : 1;
    if (rollback < 0) {
        return rollback;
    }
    *page_size = size;
    *kind = rollback ? FILE_ROLLBACK : FILE_WAL;
    return 0;
}

int file_expect_answer(sqlite3 *db, const char *sql, const char *want)
{
    sqlite3_stmt *stmt = NULL;
    int rc = sqlite3_prepare_v2(db, sql, -1, &stmt, NULL), err;

    if (rc == SQLITE_OK) {
        rc = sqlite3_step(stmt);
    }
    err = sqlite_code_err(rc);
    if (rc == SQLITE_ROW) {
        const char *text = (const char *)sqlite3_column_text(stmt, 0);
        err = text != NULL && strcmp(text, want) == 0 ? 0 : ERR_BUSY;
    }
    sqlite3_finalize(stmt);
    return err;
}

int file_close_connection(sqlite3 *db, int err)
{
    if (err == ERR_CORRUPT && db != NULL) {
        err = sqlite_code_err(sqlite_cause(db, SQLITE_CORRUPT));
    }
    sqlite3_close(db);
    return err;
}

int file_convert_to_wal(const char *path)
{
    sqlite3 *db = NULL;
    int err = sqlite_code_err(
        sqlite3_open_v2(path, &db, SQLITE_OPEN_READWRITE, base_vfs()->zName));

    if (err == 0) {
        err = file_expect_answer(db, "PRAGMA journal_mode=WAL", "wal");
    }
    err = file_close_connection(db, err);
    return err == ERR_READONLY ? base_why_readonly(path) : err;
}

/* All of SQLite's locks at once, or none: asked for one after the other, as
 * SQLite does, the first would refuse a program the next one. They are at these
 * bytes of every database file, and the creation lock follows them. */
static int lock_all(int fd)
{
    struct flock all = {.l_type = F_WRLCK,
                        .l_whence = SEEK_SET,
                        .l_start = 0x40000000,
                        .l_len = CREATION_LOCK_AT + 1 - 0x40000000};

    if (fcntl(fd, F_SETLK, &all) == 0) {
        return 0;
    }
    return errno == EAGAIN || errno == EACCES ? ERR_BUSY : -errno;
}

int file_trim_install(const char *path, uint32_t bytes)
{
    enum file_kind kind;
    uint32_t page_size;
    struct stat st;
    int fd, err = probe_stat(path, &st);

    if (err != 0 || st.st_size <= bytes) {
        return err == ERR_NOT_FOUND ? 0 : err;
    }
    /* A file that cannot be read may be such a remnant, unless it is open here.
     */
    err = file_classify(path, &kind, &page_size);
    if (err != 0 || kind != FILE_EMPTY) {
        return err == ERR_BUSY ? 0 : err;
    }
    fd = unlocked_file_open(path, O_RDWR);
    if (fd < 0) {
        return fd;
    }
    err = lock_all(fd);
    if (err == 0 && (ftruncate(fd, bytes) != 0 || fsync(fd) != 0)) {
        err = -errno;
    }
    close(fd);
    return err;
}

int file_undo_install(const char *path)
{
    return file_trim_install(path, 0);
}

bool file_is_unfinished(const char *path)
{
    uint8_t header[DB_HEADER_BYTES] = {0};

    return unlocked_file_read(path, header, sizeof header) > 0 &&
           creation_mark_is_in(header);
}

int file_discard_unfinished(const char *path)
{
    return file_is_unfinished(path) ? file_trim_install(path, 0) : 0;
}

/* 1: a database in rollback mode, whose header is now in `header`. */
static int is_rollback(int fd, uint8_t header[DB_HEADER_BYTES])
{
    int err = image_read(fd, header, DB_HEADER_BYTES, 0);

    return err != 0 ? err
                    : db_header_is_plain(header) && header[18] == 1 &&
                          header[19] == 1;
}

/* By the change counter, and the copy of it that says whether the number of
 * pages is right, programs see that what they remember of page 1 is old. */
static int switch_header(int fd)
{
    uint8_t header[DB_HEADER_BYTES];
    int rv = is_rollback(fd, header);

    if (rv != 1) {
        return rv;
    }
    header[18] = header[19] = 2;
    db_header_count_change(header);
    return image_write(fd, header, sizeof header, 0);
}

/* Programs hold a lock on a file in WAL mode for as long as they have it open,
 * so it is asked for only when there is something to do. */
static int switch_alone(int fd, const char *journal, uint64_t until_us)
{
    uint8_t header[DB_HEADER_BYTES];
    int rv;

    do {
        rv = is_rollback(fd, header);
        if (rv != 1) {
            return rv;
        }
        rv = lock_all(fd);
    } while (rv == ERR_BUSY && clock_us() < until_us);
    if (rv == 0) {
        rv = begins(journal, "", true);
    }
    return rv == 0 ? switch_header(fd) : rv < 0 ? rv : 0;
}

int file_switch_to_wal(const char *path, uint64_t for_us)
{
    uint64_t until_us = clock_us() + for_us;
    char *journal = sqlite3_mprintf("%s-journal", path);
    int fd = journal == NULL ? -ENOMEM : unlocked_file_open(path, O_RDWR);
    int err = fd;

    if (fd >= 0) {
        err = switch_alone(fd, journal, until_us);
        close(fd); /* and with it the locks */
    }
    sqlite3_free(journal);
    return err;
}
