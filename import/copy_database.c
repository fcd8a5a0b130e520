/* SQLite must write beside a database to recover it, and even to read one in
 * WAL mode. So the files of an idle database are copied as they are, and SQLite
 * recovers the copy. Only a database in use is read through SQLite. */
#include "import/copy_database.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sqlite3.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/new_file.h"
#include "base/sidecar.h"
#include "import/named_file.h"
#include "vfs/shared/db_header.h"

#define BLOCK_BYTES (64u << 10)
#define STEP_PAGES 256
#define BUSY_MS 30000
#define ATTEMPTS_MAX 3
/* Every connection that reads a database locks these bytes. */
#define SHARED_LOCK_AT 0x40000002
#define SHARED_LOCK_BYTES 510

#define LOGS 2
static const char *const sidecars[LOGS + 1] = {SIDECAR_WAL, SIDECAR_JOURNAL,
                                               SIDECAR_SHM};

static void remove_sidecars(const char *path)
{
    char name[PATH_MAX];

    for (size_t i = 0; i < sizeof sidecars / sizeof *sidecars; i++) {
        unlink(sidecar_path(name, sizeof name, path, sidecars[i]));
    }
}

void copy_database_remove(const char *path)
{
    unlink(path);
    remove_sidecars(path);
}

/* Returns false if the copy is cancelled. */
static bool report(const struct database_copy *c, uint64_t done, uint64_t all)
{
    if (c->progress.show != NULL) {
        c->progress.show(c->progress.arg, done, all);
    }
    return c->cancelled == NULL || !c->cancelled();
}

/* After any truncation to zero, even of an empty file, ext4 writes the file to
 * the disk when it is closed. Most copies are deleted before that is needed. */
int copy_database_create(const char *path)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    struct stat st;

    if (fd < 0 || (fstat(fd, &st) == 0 && st.st_size == 0)) {
        return fd;
    }
    close(fd);
    return open(path, O_WRONLY | O_TRUNC | O_NOFOLLOW | O_CLOEXEC);
}

/* ---- through SQLite ------------------------------------------------------ */

static int copy_pages(const struct database_copy *c, sqlite3 *from, sqlite3 *to,
                      uint64_t page_size)
{
    sqlite3_backup *b = sqlite3_backup_init(to, "main", from, "main");
    int rv = b == NULL ? sqlite3_errcode(to) : SQLITE_OK;

    while (rv == SQLITE_OK &&
           (rv = sqlite3_backup_step(b, STEP_PAGES)) == SQLITE_OK) {
        uint64_t all = (uint64_t)sqlite3_backup_pagecount(b);
        uint64_t left = (uint64_t)sqlite3_backup_remaining(b);
        if (!report(c, (all - left) * page_size, all * page_size)) {
            rv = SQLITE_INTERRUPT;
        }
    }
    (void)sqlite3_backup_finish(b);
    return rv == SQLITE_DONE ? SQLITE_OK : rv;
}

static int open_and_run(const char *path, int flags, const char *sql,
                        sqlite3 **db)
{
    int rv = sqlite3_open_v2(path, db, flags, "unix");

    if (rv != SQLITE_OK) {
        return rv;
    }
    sqlite3_busy_timeout(*db, BUSY_MS);
    return sqlite3_exec(*db, sql, NULL, NULL, NULL);
}

/* The first read also opens the WAL and its index. */
static int begin_reading(const struct database_copy *c, sqlite3 **db)
{
    static const char sql[] = "BEGIN; PRAGMA schema_version";
    char resolved[PATH_MAX];
    int flags, rv;

    if (!c->is_named) {
        return open_and_run(c->from, SQLITE_OPEN_READONLY, sql, db);
    }
    flags = named_file_begin_sqlite(c->from, resolved);
    if (flags < 0) {
        return SQLITE_CANTOPEN;
    }
    rv = open_and_run(resolved, SQLITE_OPEN_READONLY | flags, sql, db);
    named_file_end_sqlite();
    return rv;
}

static const char *copy_snapshot(const struct database_copy *c,
                                 uint32_t page_size)
{
    sqlite3 *from = NULL, *to = NULL;
    int fd = copy_database_create(c->to), rv;

    if (fd < 0) {
        return strerror(errno);
    }
    close(fd);
    rv = begin_reading(c, &from);
    if (rv == SQLITE_OK) {
        rv = open_and_run(c->to, SQLITE_OPEN_READWRITE,
                          "PRAGMA journal_mode=OFF; PRAGMA synchronous=OFF",
                          &to);
    }
    rv = rv == SQLITE_OK ? copy_pages(c, from, to, page_size) : rv;
    sqlite3_close(to);
    sqlite3_close(from);
    return rv == SQLITE_OK ? NULL : sqlite3_errstr(rv);
}

/* ---- as files ------------------------------------------------------------ */

/* Returns 0, ERR_BUSY if the file has changed since `before`, or -errno. */
static int check_unchanged(int fd, const struct stat *before)
{
    struct stat now;

    if (fstat(fd, &now) != 0) {
        return -errno;
    }
    return now.st_size == before->st_size &&
                   now.st_mtim.tv_sec == before->st_mtim.tv_sec &&
                   now.st_mtim.tv_nsec == before->st_mtim.tv_nsec
               ? 0
               : ERR_BUSY;
}

static int copy_bytes(const struct database_copy *c, int from, const char *path,
                      struct stat *before)
{
    uint8_t block[BLOCK_BYTES];
    int to = fstat(from, before) == 0 ? copy_database_create(path) : -1, rv = 0;
    ssize_t got;

    if (to < 0) {
        return -errno;
    }
    for (off_t at = 0;
         rv == 0 && (got = pread(from, block, sizeof block, at)) != 0;
         at += got) {
        rv = got < 0 ? -errno : file_write_all(to, block, (size_t)got);
        if (!report(c, (uint64_t)at, (uint64_t)before->st_size)) {
            rv = -ECANCELED;
        }
    }
    return close(to) != 0 && rv == 0 ? -errno : rv;
}

/* SQLite keeps the logs beside the target of a symbolic link. */
static int copy_log(const struct database_copy *c, const char *suffix,
                    bool *found)
{
    char real[PATH_MAX], path[PATH_MAX + 16];
    struct stat before = {0};
    int fd = -1, rv;

    if (c->is_named && named_file_resolve(c->from, real)) {
        fd = named_file_open(sidecar_path(path, sizeof path, real, suffix),
                             O_RDONLY | O_CLOEXEC);
    } else if (!c->is_named && realpath(c->from, real) != NULL) {
        fd = open(sidecar_path(path, sizeof path, real, suffix),
                  O_RDONLY | O_CLOEXEC);
    }
    if (fd < 0) {
        return errno == ENOENT || errno == ENAMETOOLONG ? 0 : -errno;
    }
    *found = true;
    rv = copy_bytes(c, fd, sidecar_path(path, sizeof path, c->to, suffix),
                    &before);
    rv = rv == 0 ? check_unchanged(fd, &before) : rv;
    close(fd);
    return rv;
}

static int copy_files(const struct database_copy *c, bool *has_log)
{
    struct stat before = {0};
    int rv = copy_bytes(c, c->fd, c->to, &before);

    for (size_t i = 0; rv == 0 && i < LOGS; i++) {
        rv = copy_log(c, sidecars[i], has_log);
    }
    return rv == 0 ? check_unchanged(c->fd, &before) : rv;
}

/* The first read rolls back a hot journal, or recovers the WAL. */
static const char *recover(const char *path)
{
    sqlite3 *db = NULL;
    int rv =
        open_and_run(path, SQLITE_OPEN_READWRITE, "PRAGMA schema_version", &db);

    if (rv == SQLITE_OK) {
        rv = sqlite3_wal_checkpoint_v2(db, "main", SQLITE_CHECKPOINT_TRUNCATE,
                                       NULL, NULL);
    }
    sqlite3_close(db);
    remove_sidecars(path);
    return rv == SQLITE_OK ? NULL : sqlite3_errstr(rv);
}

/* On a file system without locks, only check_unchanged() notices a writer. */
static bool is_in_use(int fd)
{
    struct flock lock = {.l_type = F_WRLCK,
                         .l_start = SHARED_LOCK_AT,
                         .l_len = SHARED_LOCK_BYTES};

    return fcntl(fd, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
}

/* SQLite's backup rewrites the header, which would break an encrypted page. */
const char *copy_database(const struct database_copy *c)
{
    uint8_t header[DB_HEADER_BYTES] = {0};
    bool has_log = false;
    int rv = pread(c->fd, header, sizeof header, 0) < 0 ? -errno : ERR_BUSY;

    for (int i = 0; rv == ERR_BUSY && i < ATTEMPTS_MAX; i++) {
        remove_sidecars(c->to);
        if (!db_header_is_encrypted(header) && (i > 0 || is_in_use(c->fd))) {
            return copy_snapshot(c, db_header_page_size(header));
        }
        rv = copy_files(c, &has_log);
    }
    if (rv != 0) {
        return rv == ERR_BUSY ? "a program keeps writing to it" : err_str(rv);
    }
    return has_log ? recover(c->to) : NULL;
}
