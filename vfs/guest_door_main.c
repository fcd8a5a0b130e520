/* Once a database is in WAL mode its file is locked SHARED and never more: that
 * would be a change of the journal mode, or the end of the WAL.
 *
 * An empty one gets its first transaction in rollback mode, from SQLite as
 * always, so with the program's page size, encoding and auto_vacuum:
 *
 *   SHARED     the node says that the file is not only waiting for content
 *   RESERVED   the node grants the lock
 *   EXCLUSIVE  SQLite writes its pages into the file
 *   sync       all of them are there: they are taken out of the file and
 *              proposed, with page 1 saying WAL mode; when they are accepted,
 *              they are written
 *   SHARED     the lock is given back, and the node told. With synchronous=OFF
 *              this is the first that is seen of a commit, and where it fails
 *
 * SQLite compares a counter in page 1 before it reads again: it is one higher
 * then, so SQLite finds WAL mode. A program that keeps its lock goes on in
 * rollback mode, and what it writes is refused. */
#include "vfs/guest_door_main.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/err.h"
#include "vfs/db_header.h"
#include "vfs/guest_create.h"
#include "vfs/guest_door.h"
#include "vfs/guest_door_file.h"
#include "vfs/guest_log.h"

/* Where SQLite locks (os.h). */
#define PENDING 0x40000000
#define RESERVED (PENDING + 1)
#define SHARED_FIRST (PENDING + 2)

/* In page 1 (https://sqlite.org/fileformat2.html#the_database_header). */
#define PAGE_SIZE_AT 16
#define HEADER_BYTES 100

static const uint8_t journal_magic[8] = {0xd9, 0xd5, 0x05, 0xf9,
                                         0x20, 0xa1, 0x63, 0xd7};

bool guest_door_is_first_lock(const struct flock *l)
{
    return l->l_type == F_RDLCK && l->l_start == PENDING && l->l_len == 1;
}

static void journal_name(const struct guest_db *db, char name[PATH_MAX + 16])
{
    snprintf(name, PATH_MAX + 16, "%s-journal", db->path);
}

/* Would the next who opens the file roll back what is in it? */
static bool is_hot(const struct guest_db *db)
{
    char name[PATH_MAX + 16];
    uint8_t head[sizeof journal_magic];
    bool hot;
    int fd;

    journal_name(db, name);
    fd = open(name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    if (fd < 0) {
        return false;
    }
    hot = read(fd, head, sizeof head) == (ssize_t)sizeof head &&
          memcmp(head, journal_magic, sizeof head) == 0;
    close(fd);
    return hot;
}

static int read_page_size(struct guest_db *db, uint32_t *size)
{
    uint8_t header[HEADER_BYTES];

    if (db->main->pMethods->xRead(db->main, header, sizeof header, 0) !=
        SQLITE_OK) {
        return ERR_IO;
    }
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
    uint8_t *page;
    int err = read_page_size(db, &size);

    page = err == 0 ? malloc(size) : NULL;
    if (page == NULL) {
        return err == 0 ? -ENOMEM : err;
    }
    for (int64_t at = 0; at < bytes && err == 0; at += size) {
        err =
            io->xRead(db->main, page, (int)size, at) == SQLITE_OK ? 0 : ERR_IO;
        if (at == 0 && err == 0) {
            db_header_count_change(page);
        }
        if (err == 0) {
            err = guest_new_write(&db->fresh, page, size, at);
        }
    }
    free(page);
    return err;
}

/* Nobody may roll back what the cluster has: the journal is emptied before the
 * pages are written. Without one this is SQLite's journal in memory. */
static int commit_pages(struct guest_db *db)
{
    struct door_file journal;
    char name[PATH_MAX + 16];
    int rc;

    journal_name(db, name);
    door_file_init(&journal, NULL);
    journal.fd = open(name, O_WRONLY | O_CLOEXEC | O_NOFOLLOW);
    db->journal = journal.fd < 0 ? NULL : &journal.base;
    rc = guest_create_commit(db);
    db->journal = NULL;
    if (journal.fd >= 0) {
        close(journal.fd);
    }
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
    guest_new_begin(&db->fresh);
    err = take_pages(db, bytes);
    rc = db->main->pMethods->xTruncate(db->main, 0);
    if (err != 0) {
        guest_log(SQLITE_IOERR, "%s: its first transaction cannot be read: %s",
                  db->path, err_str(err));
        return SQLITE_IOERR;
    }
    return rc == SQLITE_OK ? commit_pages(db) : rc;
}

int guest_door_main_sync(struct guest_db *db)
{
    return !db->fresh.active || db->fresh.accepted ||
                   commit_first(db) == SQLITE_OK
               ? DOOR_PASS
               : -EIO;
}

int guest_door_main_write(const struct guest_db *db)
{
    return !db->managed || (db->fresh.active && !db->fresh.accepted) ? DOOR_PASS
                                                                     : -EIO;
}

/* SQLite gives back the lock under which it wrote. */
static int end_first(struct guest_db *db)
{
    int rc = db->fresh.accepted || is_hot(db) ? SQLITE_OK : commit_first(db);

    guest_create_unlock(db);
    return rc == SQLITE_OK ? DOOR_PASS : -EIO;
}

static int begin_first(struct guest_db *db)
{
    return guest_create_lock(db) == SQLITE_OK ? DOOR_PASS : -EAGAIN;
}

static int begin_to_read(struct guest_db *db)
{
    return !guest_db_managed_empty(db) || guest_create_read(db) == SQLITE_OK
               ? DOOR_PASS
               : -EAGAIN;
}

int guest_door_main(struct guest_db *db, const struct flock *l)
{
    if (db->fresh.active) {
        if (l->l_type == F_RDLCK && l->l_start == SHARED_FIRST) {
            return end_first(db);
        }
        if (l->l_type == F_UNLCK) {
            guest_create_unlock(db); /* it has failed */
        }
        return DOOR_PASS;
    }
    if (guest_door_is_first_lock(l)) {
        return begin_to_read(db);
    }
    if (l->l_type != F_WRLCK || (!guest_db_managed_empty(db) && !db->managed)) {
        return DOOR_PASS;
    }
    return l->l_start == RESERVED ? begin_first(db) : -EAGAIN;
}
