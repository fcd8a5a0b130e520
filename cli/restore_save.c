/* Saves the content that a restore replaces, without a long pause of writers.
 *
 * 1. Begin a read transaction. Until it ends, SQLite keeps every frame of the
 *    WAL that is not in the database file yet.
 * 2. Copy the database file to a scratch file, the *draft*, and replay those
 *    frames into it. This also repairs pages that a checkpoint wrote meanwhile.
 * 3. With the write lock, replay the last commits and rename the draft.
 *
 * If the WAL cannot be followed, as after the node has replaced the file, step
 * 3 copies the whole database instead. */
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/file_io.h"
#include "base/inode.h"
#include "base/new_file.h"
#include "base/paced_sync.h"
#include "base/saved_file.h"
#include "cli/restore.h"
#include "cli/scratch.h"
#include "import/copy_database.h"
#include "vfs/shared/db_header.h"
#include "vfs/shared/rights.h"
#include "vfs/shared/wal_format.h"

#define BUSY_MS 5000
#define HEADER_TRIES 1000
#define HEADER_WAIT_US 1000
/* Each round replays the commits that were made during the previous one. */
#define REPLAY_ROUNDS 3

static bool cannot_save(struct restore *r, const char *problem)
{
    return restore_fail(r,
                        "cannot save the current content of %s beside %s: %s. "
                        "Check the disk space and the permissions of that "
                        "directory",
                        r->name, r->path, problem);
}

/* The header is invalid while a writer updates it. */
static int read_index(struct restore_draft *d, struct wal_index_header *h)
{
    int rv = ERR_CORRUPT;

    for (int i = 0; i < HEADER_TRIES && rv == ERR_CORRUPT; i++) {
        if ((rv = wal_index_read(&d->index, h)) == ERR_CORRUPT) {
            usleep(HEADER_WAIT_US);
        }
    }
    return rv;
}

static bool begin_reading(struct restore *r)
{
    struct restore_draft *d = &r->draft;
    uint8_t header[DB_HEADER_BYTES];
    sqlite3_file *file = NULL;

    r->fd = open(r->path, O_RDONLY | O_CLOEXEC);
    if (pread(r->fd, header, sizeof header, 0) != sizeof header ||
        !db_header_is_wal(header) ||
        db_header_page_size(header) != r->page_size ||
        sqlite3_open_v2(r->path, &d->reader, SQLITE_OPEN_READONLY, "unix") !=
            SQLITE_OK ||
        sqlite3_busy_timeout(d->reader, BUSY_MS) != SQLITE_OK ||
        sqlite3_exec(d->reader, "BEGIN; PRAGMA schema_version", NULL, NULL,
                     NULL) != SQLITE_OK) {
        return false;
    }
    sqlite3_file_control(d->reader, "main", SQLITE_FCNTL_FILE_POINTER, &file);
    wal_index_init(&d->index, file);
    if (wal_index_map(&d->index) != 0 || read_index(d, &d->replayed) != 0) {
        return false;
    }
    d->replayed.frames = wal_index_backfilled(&d->index);
    return true;
}

static int copy_file(struct restore *r)
{
    struct progress progress = {.what = "save", .name = r->name};
    uint8_t block[WAL_PAGE_SIZE_MAX];
    struct stat st;
    int rv = fstat(r->fd, &st) == 0 ? 0 : -errno;
    ssize_t got = 1;

    for (off_t at = 0; rv == 0 && got > 0 && at < st.st_size; at += got) {
        progress_show(&progress, (uint64_t)at, (uint64_t)st.st_size);
        got = pread(r->fd, block, sizeof block, at);
        rv = got < 0 ? -errno : file_write_all(r->draft.fd, block, (size_t)got);
        rv = interrupt_is_pending() ? -ECANCELED : rv;
    }
    progress_end(&progress);
    return rv;
}

/* Adds the commits since the last call to the draft. */
static int replay(struct restore *r)
{
    struct restore_draft *d = &r->draft;
    uint8_t frame[WAL_FRAME_HEADER_BYTES + WAL_PAGE_SIZE_MAX];
    struct wal_index_header now;
    sqlite3_file *wal = NULL;
    int rv = read_index(d, &now);

    if (rv != 0) {
        return rv;
    }
    if (memcmp(now.salt, d->replayed.salt, sizeof now.salt) != 0) {
        d->replayed.frames = 0; /* The WAL has been reset. */
    }
    sqlite3_file_control(d->reader, "main", SQLITE_FCNTL_JOURNAL_POINTER, &wal);
    for (uint32_t n = d->replayed.frames + 1; n <= now.frames && rv == 0; n++) {
        if (wal->pMethods == NULL ||
            wal->pMethods->xRead(
                wal, frame, (int)(WAL_FRAME_HEADER_BYTES + r->page_size),
                (sqlite3_int64)wal_frame_offset(r->page_size, n)) != 0) {
            return ERR_IO;
        }
        rv = lseek(d->fd, (off_t)(get_be32(frame) - 1) * r->page_size,
                   SEEK_SET) < 0
                 ? -errno
                 : file_write_all(d->fd, frame + WAL_FRAME_HEADER_BYTES,
                                  r->page_size);
    }
    d->replayed = now;
    return rv;
}

void restore_save_discard(struct restore *r)
{
    struct restore_draft *d = &r->draft;

    wal_index_close(&d->index);
    sqlite3_close(d->reader);
    scratch_remove(d->path);
    close_if_open(d->fd);
    *d = (struct restore_draft){.fd = -1};
}

bool restore_save_begin(struct restore *r)
{
    struct restore_draft *d = &r->draft;
    int rv;

    if (!begin_reading(r)) {
        restore_save_discard(r);
        return true;
    }
    d->fd = scratch_create(r->path, d->path);
    rv = d->fd < 0 ? d->fd : copy_file(r);
    for (int i = 0; i < REPLAY_ROUNDS && rv == 0; i++) {
        rv = replay(r);
        rv = rv == 0 ? file_sync_paced(d->fd) : rv;
    }
    if (rv == ERR_VERSION) { /* The node has retired the file. */
        restore_save_discard(r);
        return true;
    }
    return rv == 0 || cannot_save(r, err_str(rv));
}

/* The size in the header excludes what an interrupted restore has staged. An
 * encrypted database may have no size there. */
static bool complete_draft(struct restore *r)
{
    struct restore_draft *d = &r->draft;
    uint8_t header[DB_HEADER_BYTES];
    uint32_t pages;

    if (d->reader == NULL || replay(r) != 0 ||
        pread(d->fd, header, sizeof header, 0) != sizeof header) {
        return false;
    }
    pages = db_header_pages(header);
    if (pages == 0 && d->replayed.frames > 0) {
        pages = d->replayed.db_pages;
    }
    return pages == 0 || ftruncate(d->fd, (off_t)pages * r->page_size) == 0;
}

/* Returns NULL, or the reason for the failure. */
static const char *copy_all(struct restore *r)
{
    struct progress progress = {.what = "save", .name = r->name};
    struct database_copy copy = {.from = r->path,
                                 .to = r->draft.path,
                                 .fd = r->fd,
                                 .progress = {progress_show, &progress},
                                 .cancelled = interrupt_is_pending};
    const char *problem;

    restore_save_discard(r);
    r->draft.fd = scratch_create(r->path, r->draft.path);
    problem = r->draft.fd < 0 ? err_str(r->draft.fd) : copy_database(&copy);
    progress_end(&progress);
    return problem;
}

static int name_draft(struct restore *r)
{
    char name[PATH_MAX];
    int rv;

    (void)rights_copy(r->draft.fd, r->path, RIGHTS_SAME);
    rv = file_sync_paced(r->draft.fd);
    if (rv == 0) {
        rv = saved_file_make(r->draft.path, r->path, SAVED_REPLACED,
                             SAVED_BY_RENAME, name);
    }
    if (rv == 0) {
        memcpy(r->saved, name, sizeof r->saved);
        rv = folder_sync_of(name);
    }
    return rv;
}

bool restore_save_finish(struct restore *r)
{
    const char *problem;
    struct stat st;
    int rv;

    if (fstat(r->fd, &st) != 0 || !inode_is_at(&st, r->path)) {
        restore_save_discard(r);
        close_if_open(r->fd);
        if ((r->fd = open(r->path, O_RDONLY | O_CLOEXEC)) < 0) {
            return cannot_save(r, strerror(errno));
        }
    }
    if (!complete_draft(r) && (problem = copy_all(r)) != NULL) {
        return cannot_save(r, problem);
    }
    rv = name_draft(r);
    restore_save_discard(r);
    return rv == 0 || cannot_save(r, err_str(rv));
}
