/* Once a database is in WAL mode its file is locked SHARED at most. A stronger
 * lock would change the journal mode or delete the WAL.
 *
 * SQLite writes the first transaction of an empty database in rollback mode as
 * usual, and thus with the program's page size, encoding and auto_vacuum:
 *
 *   SHARED     the node says that the file is not only waiting for content
 *   RESERVED   the node grants the lock
 *   EXCLUSIVE  SQLite writes its pages into the file, in which the mark
 *              of an unfinished file covers the start of page 1
 *   sync       all of them are there: they are taken out of the file and
 *              proposed, with page 1 saying WAL mode; when they are accepted,
 *              they are written
 *   SHARED     the lock is given back, and the node told
 *
 * With synchronous=OFF there is no sync, and with locking_mode=EXCLUSIVE no
 * unlock either. So unless the journal shows that a sync will follow, the
 * transaction is proposed at its last write. SQLite writes page 1 only during a
 * commit, then the other pages in order, and page 1 has the number of pages.
 *
 * SQLite compares a counter in page 1 before it reads again. The counter has
 * been incremented, so SQLite finds WAL mode. A program that keeps its lock
 * goes on in rollback mode, and what it writes is refused. */
#include "shim/syscall/syscall_db_main.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/failpoint.h"
#include "base/file_io.h"
#include "shim/syscall/syscall_db.h"
#include "shim/syscall/syscall_db_file.h"
#include "vfs/client/guest_create.h"
#include "vfs/client/guest_log.h"
#include "vfs/client/guest_report.h"
#include "vfs/shared/creation_mark.h"
#include "vfs/shared/db_header.h"

/* In page 1 (https://sqlite.org/fileformat2.html#the_database_header). */
#define PAGE_SIZE_AT 16
#define PAGES_AT 28
#define HEADER_BYTES 100

static const uint8_t journal_magic[8] = {0xd9, 0xd5, 0x05, 0xf9,
                                         0x20, 0xa1, 0x63, 0xd7};

bool syscall_db_is_first_lock(const struct flock *l)
{
    return l->l_type == F_RDLCK && l->l_start == SYSCALL_PENDING &&
           l->l_len == 1;
}

bool syscall_db_is_file_lock(const struct flock *l)
{
    return l->l_start >= SYSCALL_PENDING && l->l_start <= SYSCALL_SHARED_FIRST;
}

static void journal_name(const struct guest_db *db, char name[PATH_MAX + 16])
{
    snprintf(name, PATH_MAX + 16, "%s-journal", db->path);
}

/* Returns true if the journal is hot, so that the next program would roll the
 * file back. *records is its count of records. */
static bool read_journal(const struct guest_db *db, uint32_t *records)
{
    char name[PATH_MAX + 16];
    uint8_t head[sizeof journal_magic + 4] = {0};
    bool hot;

    journal_name(db, name);
    hot = file_read_start(name, O_NOFOLLOW, head, sizeof head) == sizeof head &&
          memcmp(head, journal_magic, sizeof journal_magic) == 0;
    *records = get_be32(head + sizeof journal_magic);
    return hot;
}

static bool is_hot(const struct guest_db *db)
{
    uint32_t records;

    return read_journal(db, &records);
}

/* SQLite writes a count of -1 if it is not going to sync. */
static bool will_sync(const struct guest_db *db)
{
    uint32_t records;

    return read_journal(db, &records) && records != UINT32_MAX;
}

static int read_page_size(struct guest_db *db, const uint8_t *covered,
                          uint32_t *size)
{
    uint8_t header[HEADER_BYTES];

    if (db->main->pMethods->xRead(db->main, header, sizeof header, 0) !=
        SQLITE_OK) {
        return ERR_IO;
    }
    memcpy(header, covered, sizeof CREATION_MARK);
    if (!guest_create_accepts(db, header)) {
        return ERR_READONLY;
    }
    *size = get_be16(header + PAGE_SIZE_AT);
    *size = *size == 1 ? WAL_PAGE_SIZE_MAX : *size;
    return wal_page_size_ok(*size) ? 0 : ERR_CORRUPT;
}

/* Take what SQLite has written out of the file. */
static int take_pages(struct guest_db *db, int64_t bytes)
{
    const sqlite3_io_methods *io = db->main->pMethods;
    uint32_t size = 0;
    uint8_t *page, covered[sizeof CREATION_MARK];
    int err;

    memcpy(covered, db->fresh.covered, sizeof covered);
    guest_new_begin(&db->fresh, db->path);
    err = read_page_size(db, covered, &size);
    page = err == 0 ? malloc(size) : NULL;
    if (page == NULL) {
        return err == 0 ? -ENOMEM : err;
    }
    for (int64_t at = 0; at < bytes && err == 0; at += size) {
        err =
            io->xRead(db->main, page, (int)size, at) == SQLITE_OK ? 0 : ERR_IO;
        if (at == 0 && err == 0) {
            memcpy(page, covered, sizeof covered);
            db_header_count_change(page);
        }
        if (err == 0) {
            err = guest_new_write(&db->fresh, page, size, at);
        }
    }
    free(page);
    return err;
}

static void set_creation_lock(const struct guest_db *db, short type)
{
    const struct syscall_file *file = (const struct syscall_file *)db->main;
    struct flock l = {.l_type = type, .l_start = CREATION_LOCK_AT, .l_len = 1};

    (void)syscall(SYS_fcntl, file->fd, F_SETLK, &l);
}

/* A replicated commit must never be rolled back, so the journal is emptied
 * before the pages are written. If there is no journal file, SQLite keeps its
 * journal in memory. */
static int commit_pages(struct guest_db *db)
{
    struct syscall_file journal;
    char name[PATH_MAX + 16];
    int rc;

    journal_name(db, name);
    syscall_file_init(&journal, NULL);
    journal.fd = open(name, O_WRONLY | O_CLOEXEC | O_NOFOLLOW);
    if (journal.fd < 0 && errno != ENOENT) {
        guest_log(SQLITE_IOERR, "cannot open %s: %s", name, err_str(-errno));
        return SQLITE_IOERR;
    }
    db->journal = journal.fd < 0 ? NULL : &journal.base;
    set_creation_lock(db, F_WRLCK);
    rc = guest_create_commit(db);
    set_creation_lock(db, F_UNLCK);
    db->journal = NULL;
    close_if_open(journal.fd);
    return rc;
}

static int commit_first(struct guest_db *db)
{
    sqlite3_int64 bytes = 0;
    int rc = db->main->pMethods->xFileSize(db->main, &bytes);
    int err;

    if (rc != SQLITE_OK || bytes == 0) {
        return rc;
    }
    FAILPOINT("guest.taking");
    err = take_pages(db, bytes);
    rc = db->main->pMethods->xTruncate(db->main, 0);
    if (err != 0) {
        guest_log(SQLITE_IOERR,
                  "%s: its first transaction cannot be copied: %s", db->path,
                  err_str(err));
        return SQLITE_IOERR;
    }
    return rc == SQLITE_OK ? commit_pages(db) : rc;
}

int syscall_db_main_sync(struct guest_db *db)
{
    return !db->fresh.active || db->fresh.accepted ||
                   commit_first(db) == SQLITE_OK
               ? SYSCALL_PASS
               : -EIO;
}

/* Returns the size that the database has after the commit, from `page` if that
 * is page 1 and from the file otherwise. Returns 0 before the commit. */
static int64_t final_size(struct guest_db *db, const uint8_t *page, size_t len,
                          int64_t offset)
{
    uint8_t pages[4];

    if (offset == 0) {
        memcpy(pages, page + PAGES_AT, sizeof pages);
    } else if (db->main->pMethods->xRead(db->main, pages, sizeof pages,
                                         PAGES_AT) != SQLITE_OK) {
        return 0;
    }
    return (int64_t)get_be32(pages) * (int64_t)len;
}

/* Returns false if the commit that starts with this page 1 must be refused. */
static bool may_commit(struct guest_db *db, const uint8_t *page, size_t len)
{
    if (!guest_create_accepts(db, page)) {
        return false;
    }
    if (db->fresh.written_end < final_size(db, page, len, 0) || will_sync(db)) {
        return true;
    }
    /* The cache has spilled the last page, so no write marks the end. */
    guest_report_refusal(
        db->path, db->program,
        "cannot replicate a first transaction that exceeds the page "
        "cache and is not synced. Commit a small transaction first");
    return false;
}

int syscall_db_main_write_first(struct guest_db *db, const void *bytes,
                                size_t len, int64_t offset)
{
    const sqlite3_io_methods *io = db->main->pMethods;
    int64_t end = offset + (int64_t)len;
    size_t skip = offset == 0 ? sizeof CREATION_MARK : 0;
    sqlite3_int64 size = 0;
    bool is_last;
    int rc;

    if (len > WAL_PAGE_SIZE_MAX || !wal_page_size_ok((uint32_t)len)) {
        return SYSCALL_PASS; /* SQLite extends the file */
    }
    if (offset < 0 || io->xFileSize(db->main, &size) != SQLITE_OK) {
        return -EIO;
    }
    if (size < db->fresh.written_end) { /* a rollback has truncated it */
        db->fresh.written_end = size;
    }
    if (offset == 0 && !may_commit(db, bytes, len)) {
        return -EIO;
    }
    rc = db->fresh.written_end == 0 ? guest_create_mark(db) : SQLITE_OK;
    if (rc != SQLITE_OK) {
        return rc == SQLITE_FULL ? -ENOSPC : -EIO;
    }
    if (end > db->fresh.written_end) {
        db->fresh.written_end = end;
    }
    is_last = end == final_size(db, bytes, len, offset) && !will_sync(db);
    if (!is_last && offset > 0) {
        return SYSCALL_PASS;
    }
    memcpy(db->fresh.covered, bytes, skip);
    rc = io->xWrite(db->main, (const uint8_t *)bytes + skip, (int)(len - skip),
                    offset + (int64_t)skip);
    return rc == SQLITE_OK && (!is_last || commit_first(db) == SQLITE_OK)
               ? SYSCALL_DONE
               : -EIO;
}

/* SQLite gives back the lock under which it wrote. */
static int end_first(struct guest_db *db)
{
    int rc = db->fresh.accepted || is_hot(db) ? SQLITE_OK : commit_first(db);

    guest_create_unlock(db);
    return rc == SQLITE_OK ? SYSCALL_PASS : -EIO;
}

static bool refuses_moved(const struct guest_db *db)
{
    if (!db->managed || !guest_db_has_moved(db)) {
        return false;
    }
    guest_log(SQLITE_IOERR,
              "%s was replaced or deleted after it was opened. Open it again",
              db->path);
    return true;
}

static int begin_first(struct guest_db *db)
{
    return guest_create_lock(db) == SQLITE_OK ? SYSCALL_PASS
           : refuses_moved(db)                ? -ESTALE
                                              : -EAGAIN;
}

static int begin_to_read(struct guest_db *db)
{
    /* SQLite would go on to open the -wal of the file that has the path now. */
    if (refuses_moved(db)) {
        return -ESTALE;
    }
    return !guest_db_managed_empty(db) || guest_create_read(db) == SQLITE_OK
               ? SYSCALL_PASS
               : -EAGAIN;
}

int syscall_db_main(struct guest_db *db, const struct flock *l)
{
    if (db->fresh.active) {
        if (l->l_type == F_RDLCK && l->l_start == SYSCALL_SHARED_FIRST) {
            return end_first(db);
        }
        if (l->l_type == F_UNLCK) {
            guest_create_unlock(db); /* it has failed */
        }
        return SYSCALL_PASS;
    }
    if (syscall_db_is_first_lock(l)) {
        return begin_to_read(db);
    }
    if (l->l_type != F_WRLCK || (!guest_db_managed_empty(db) && !db->managed)) {
        return SYSCALL_PASS;
    }
    if (l->l_start == SYSCALL_RESERVED) {
        return begin_first(db);
    }
    guest_checkpoint_at_close(
        db); /* SQLite asks for EXCLUSIVE when it closes. */
    return -EAGAIN;
}
