/* Putting an image in the database's place.
 *
 *   nothing at the path   the image is linked there: it appears whole
 *   an empty file         others may have it open: filled in place under an
 *                         EXCLUSIVE lock, page 1 last. The image releases the
 *                         disk space of each piece that has been copied. After
 *                         a crash, the file has a zero page 1, which SQLite
 *                         rejects, and the image beside it, so file_classify
 *                         counts it as empty again
 *   an unused placeholder the image is renamed over it (image_placeholder.c)
 *   same page size, WAL   one WAL transaction: open readers go on, and a power
 *                         loss leaves the old or the new content. If an open
 *                         connection could keep a stale schema, the file is
 *                         saved and the image linked, and the connection fails
 *   anything else         SQLite folds the -wal in, holds the file
 *                         EXCLUSIVE, and the image is renamed over it. A
 *                         connection to the old file fails (image_retire.c)
 *
 * The image's own descriptor is closed before it becomes the database: closing
 * it later would drop the locks that this process has on it by then. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/err.h"
#include "base/failpoint.h"
#include "base/out_of_memory.h"
#include "base/path.h"
#include "base/sidecar.h"
#include "vfs/file/apply_internal.h"
#include "vfs/file/base_files.h"
#include "vfs/file/db_handle.h"
#include "vfs/file/displace.h"
#include "vfs/file/hash_file.h"
#include "vfs/file/image/image.h"
#include "vfs/file/image/image_internal.h"
#include "vfs/file/retired_index.h"
#include "vfs/file/wal_owner.h"
#include "vfs/shared/creation_mark.h"
#include "vfs/shared/db_header.h"
#include "vfs/shared/sqlite_code.h"
#include "vfs/shared/wal_format.h"

static uint64_t image_bytes(const struct image_writer *w)
{
    return (uint64_t)w->pages * w->page_size;
}

static void close_image(struct image_writer *w)
{
    if (w->fd >= 0) {
        close(w->fd);
        w->fd = -1;
    }
}

/* A -wal or -journal without its database would be taken for the new one's. The
 * first reader may come before the node opens the database, so an empty -wal
 * and -shm take their place. */
static int renew_sidecars(const struct image_writer *w)
{
    static const char *const suffixes[] = {SIDECAR_JOURNAL, SIDECAR_WAL};
    int rv;

    placeholder_unbar(w->path);
    rv = wal_owner_save_foreign(w->path);
    if (rv != 0) {
        return rv;
    }
    for (int i = 0; i < 2; i++) {
        char *name = sqlite3_mprintf("%s%s", w->path, suffixes[i]);
        int err = name == NULL ? -ENOMEM : unlink(name) != 0 ? -errno : 0;
        sqlite3_free(name);
        if (err != 0 && err != -ENOENT) {
            return err;
        }
    }
    rv = retired_index_unlink(w->path);
    if (rv == 0) {
        base_files_make_sidecars(w->path, w->temp);
    }
    return rv;
}

/* ---- where no database is ------------------------------------------------ */

void image_writer_save_hashes(struct image_writer *w, const char *hash_file)
{
    sqlite3_free(w->hash_file);
    w->hash_file = sqlite3_mprintf("%s", hash_file);
}

static void save_hashes(const struct image_writer *w, const char *database,
                        const uint64_t *hashes)
{
    if (w->hash_file != NULL) {
        (void)hash_file_write(w->hash_file, database, w->page_size, hashes,
                              w->pages);
    }
}

static int sync_data(int fd)
{
    return fdatasync(fd) == 0 ? 0 : errno == ENOSPC ? ERR_FULL : ERR_IO;
}

static int copy_run(const struct image_writer *w, int fd, uint32_t first,
                    uint32_t count, uint8_t *run)
{
    uint64_t at = (uint64_t)(first - 1) * w->page_size;
    size_t len = (size_t)count * w->page_size;
    int err = image_read(w->fd, run, len, at);

    return err != 0 ? err : image_write(fd, run, len, at);
}

/* Punches a hole for the pages from `first` to `last`. The writer forgets them,
 * so after a failed install they must be received again. */
static void release_pages(struct image_writer *w, uint32_t first, uint32_t last)
{
    if (fallocate(w->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                  (off_t)(first - 1) * w->page_size,
                  (off_t)(last - first + 1) * w->page_size) != 0 &&
        errno == EOPNOTSUPP) {
        return;
    }
    for (uint32_t n = first; n <= last; n++) {
        (void)checksum_set(&w->sum, n, 0);
    }
}

static int write_in_place(struct image_writer *w, int fd)
{
    uint32_t step = IMAGE_RUN_BYTES / w->page_size, piece = 2;
    size_t hash_bytes = w->pages * sizeof *w->sum.hashes;
    uint64_t *hashes =
        memcpy(must_alloc(hash_bytes), w->sum.hashes, hash_bytes);
    uint8_t *run = malloc(IMAGE_RUN_BYTES);
    int err = run == NULL ? -ENOMEM : 0;

    for (uint32_t n = 2; n <= w->pages && err == 0; n += step) {
        uint32_t left = w->pages - n + 1;

        if (n - piece == IMAGE_SYNC_BYTES / w->page_size) {
            release_pages(w, piece, n - 1);
            piece = n;
            err = sync_data(fd);
        }
        if (err == 0) {
            err = copy_run(w, fd, n, left < step ? left : step, run);
        }
    }
    err = err != 0 ? err : sync_data(fd);
    err = err != 0 ? err : copy_run(w, fd, 1, 1, run);
    err = err != 0 ? err : sync_data(fd);
    if (err == 0) {
        save_hashes(w, path_of_fd(fd).text, hashes);
    }
    free(hashes);
    free(run);
    return err;
}

/* Nobody may have written a page 1 since it was looked at. */
static int still_empty(int fd)
{
    uint8_t start[WAL_PAGE_SIZE_MIN] = {0};
    int err = pread(fd, start, sizeof start, 0) < 0 ? -errno : 0;

    for (size_t i = 0; i < sizeof start && err == 0; i++) {
        err = start[i] != 0 ? ERR_BUSY : 0;
    }
    return creation_mark_is_in(start) ? 0 : err;
}

/* The caller releases the lock. */
static int lock_and_fill(struct image_writer *w, int fd)
{
    struct flock all = {
        .l_type = F_WRLCK, .l_start = DB_LOCKS_AT, .l_len = DB_LOCKS_BYTES};
    int err = fcntl(fd, F_OFD_SETLK, &all) == 0 ? still_empty(fd) : ERR_BUSY;

    if (err != 0) {
        return err;
    }
    /* The zero page must be durable before the placeholder loses its -wal. This
     * also removes the pages of an interrupted install. */
    err = ftruncate(fd, w->page_size) != 0 ? -errno : sync_data(fd);
    err = err != 0 ? err : renew_sidecars(w);
    err = err != 0 ? err : write_in_place(w, fd);
    if (err != 0 && ftruncate(fd, 0) == 0) {
        (void)sync_data(fd);
    }
    return err;
}

static int fill_empty(struct image_writer *w)
{
    int fd = open(w->path, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0644);
    int err = fd < 0 ? -errno : lock_and_fill(w, fd);

    if (fd >= 0) {
        image_unlock(fd);
        close(fd);
    }
    return err;
}

static int place_new(struct image_writer *w)
{
    int err = renew_sidecars(w);

    if (err != 0) {
        return err;
    }
    save_hashes(w, w->temp, w->sum.hashes);
    FAILPOINT("image.link");
    if (w->placeholder.is_seized) {
        err = displace_empty(w->temp, w->path, w->placeholder.identity);
        if (err != 0) {
            return err;
        }
    } else if (link(w->temp, w->path) != 0) {
        /* Somebody has just created it, or the file system has no links. */
        return errno == EEXIST ? ERR_BUSY : fill_empty(w);
    }
    FAILPOINT("image.linked");
    w->placed = true;
    close_image(w);
    placeholder_release(w);
    return image_sync_folder(w->path);
}

/* A rename needs neither time nor disk space, but would strand the programs
 * that are waiting for the content. */
static int replace_placeholder(struct image_writer *w)
{
    return placeholder_seize(w) ? place_new(w)
                                : lock_and_fill(w, w->placeholder.fd);
}

/* Saves the database with its -wal and retires its index, whichever programs
 * have it open. */
static int vacate_and_place(struct image_writer *w, char aside[PATH_MAX])
{
    int err = image_vacate(w->path, aside);

    return err != 0 ? err : place_new(w);
}

/* ---- replacing in place -------------------------------------------------- */

/* Add the pages of one run that differ from the database's. */
static int apply_run(struct image_writer *w, struct apply *a,
                     struct page_reader *old, uint32_t first, uint32_t count,
                     uint8_t *images)
{
    uint32_t had = page_reader_count(old);
    uint8_t *before = images + IMAGE_RUN_BYTES;
    uint32_t both = first > had ? 0 : had - first + 1;
    int err = image_read(w->fd, images, (size_t)count * w->page_size,
                         (uint64_t)(first - 1) * w->page_size);

    both = both < count ? both : count;
    if (err == 0 && both > 0) {
        err = page_reader_run(old, first, both, before);
    }
    for (uint32_t i = 0; i < count && err == 0; i++) {
        const uint8_t *image = images + (size_t)i * w->page_size;
        bool same = i < both &&
                    memcmp(image, before + (image - images), w->page_size) == 0;
        /* Page 1 always: a transaction needs a page to end with. */
        if (!same || first + i == 1) {
            err = apply_page(a, first + i, image);
        }
    }
    return err;
}

static int apply_image(struct image_writer *w, struct apply *a,
                       struct page_reader *old)
{
    uint32_t step = IMAGE_RUN_BYTES / w->page_size;
    uint8_t *images = malloc(2 * (size_t)IMAGE_RUN_BYTES);
    struct wal_state state;
    int err = images == NULL ? -ENOMEM : apply_begin(a, w->pages);

    for (uint32_t n = 1; n <= w->pages && err == 0; n += step) {
        uint32_t left = w->pages - n + 1;
        err = apply_run(w, a, old, n, left < step ? left : step, images);
    }
    if (err == 0) {
        err = apply_commit(a, &state);
    }
    if (err != 0) {
        apply_abort(a);
    }
    free(images);
    return err;
}

/* The WAL can take up the whole image, and the file grow to its size. */
static int check_room(const struct image_writer *w, const struct apply *a,
                      bool keep_aside)
{
    uint64_t old = (uint64_t)apply_pages(a) * w->page_size;
    uint64_t grows = image_bytes(w) > old ? image_bytes(w) - old : 0;
    uint64_t log = wal_frame_offset(w->page_size, w->pages + 1);

    return image_room(w->path, log + grows + (keep_aside ? old : 0));
}

static int replace_opened(struct image_writer *w, struct apply *a,
                          bool keep_aside, char aside[PATH_MAX])
{
    struct page_reader *old;
    int err = check_room(w, a, keep_aside);

    if (err == 0) {
        err = page_reader_open(a, &old);
    }
    if (err != 0) {
        return err;
    }
    if (keep_aside) {
        err = aside_by_copy(w, old, aside);
        FAILPOINT("image.aside");
    }
    if (err == 0) {
        err = apply_image(w, a, old);
        if (err != 0 && keep_aside) {
            unlink(aside);
        }
    }
    if (err != 0) {
        aside[0] = '\0';
    }
    page_reader_close(old);
    return err;
}

static int replace_and_sync(struct image_writer *w, struct apply *a,
                            char aside[PATH_MAX])
{
    int err = replace_opened(w, a, aside_is_needed(w, a), aside);

    FAILPOINT("image.applied");
    if (err != 0) {
        return err;
    }
    w->placed = true;
    return apply_sync(a);
}

/* A connection reads the schema again only if the file's schema cookie differs
 * from the one that it saw last, and it may have been idle through any number
 * of changes. Each change raises the cookie, so a greater one is safe, and so
 * is the same cookie with the same schema. A smaller cookie can grow to a value
 * that a connection remembers. */
static bool may_leave_stale_schema(const struct image_writer *w,
                                   struct apply *a)
{
    uint8_t old[WAL_PAGE_SIZE_MAX], new[DB_HEADER_BYTES];
    uint32_t old_cookie, new_cookie;

    if (apply_read(a, 1, old) != 0 ||
        image_read(w->fd, new, sizeof new, 0) != 0 ||
        db_header_is_encrypted(old) || db_header_is_encrypted(new)) {
        return true;
    }
    old_cookie = get_be32(old + DB_SCHEMA_AT);
    new_cookie = get_be32(new + DB_SCHEMA_AT);
    return new_cookie == old_cookie ? !image_same_schema(w->path, w->temp)
                                    : new_cookie < old_cookie;
}

/* Afterwards, `a` may no longer have the files at the path. */
static int replace_open_file(struct image_writer *w, struct apply *a,
                             char aside[PATH_MAX])
{
    bool complete;
    int err;

    if (!may_leave_stale_schema(w, a)) {
        return replace_and_sync(w, a, aside);
    }
    if (base_files_lock_exclusive(&a->files)) {
        err = replace_and_sync(w, a, aside);
        base_files_unlock_exclusive(&a->files);
        return err;
    }
    /* The saved file then usually does not depend on its -wal. */
    (void)apply_checkpoint_all(a, &complete);
    return vacate_and_place(w, aside);
}

static int replace_in_place(struct image_writer *w, char aside[PATH_MAX])
{
    struct apply *a;
    int err = apply_open(w->path, &a);

    if (err != 0) {
        return err;
    }
    err = replace_open_file(w, a, aside);
    /* The image is in force once it is in the WAL: a checkpoint that does not
     * get through is no failure of the install. */
    (void)apply_close(a, err == 0 && apply_check_identity(a) == 0);
    return err;
}

/* ---- replacing by rename ------------------------------------------------- */

static int rename_over(struct image_writer *w, struct file_identity old)
{
    int err = renew_sidecars(w);

    if (err == 0) {
        close_image(w);
        FAILPOINT("image.rename");
        err = displace_with(w->temp, w->path, old);
        w->placed = err == 0;
        FAILPOINT("image.renamed");
    }
    return err;
}

/* The database's connection holds it EXCLUSIVE and there is no -wal. */
static int save_and_rename_over(struct image_writer *w, char aside[PATH_MAX])
{
    struct file_identity saved;
    int err = aside_by_link(w->path, aside, &saved);

    if (err != 0) {
        return err;
    }
    err = rename_over(w, saved);
    if (err != 0) {
        unlink(aside);
        aside[0] = '\0';
    }
    return err;
}

/* Fold the -wal in and take the file EXCLUSIVE, by SQLite. */
static int take_exclusive(sqlite3 *db)
{
    int err = sqlite_code_err(
        sqlite3_exec(db, "PRAGMA locking_mode=EXCLUSIVE", NULL, NULL, NULL));

    if (err == 0) {
        err = file_expect_answer(db, "PRAGMA journal_mode=DELETE", "delete");
    }
    if (err == 0) {
        err = sqlite_code_err(
            sqlite3_exec(db, "BEGIN EXCLUSIVE", NULL, NULL, NULL));
    }
    return err;
}

static int replace_by_rename(struct image_writer *w, bool was_wal,
                             char aside[PATH_MAX])
{
    sqlite3 *db = NULL;
    int err = sqlite_code_err(sqlite3_open_v2(
        w->path, &db, SQLITE_OPEN_READWRITE, base_vfs()->zName));

    if (err == 0) {
        err = take_exclusive(db);
    }
    if (err == 0) {
        err = save_and_rename_over(w, aside);
        sqlite3_exec(db, "ROLLBACK", NULL, NULL, NULL);
    }
    if (err != 0 && was_wal) {
        /* As it was, where SQLite got as far as changing it. */
        sqlite3_exec(db, "PRAGMA journal_mode=WAL", NULL, NULL, NULL);
    }
    err = file_close_connection(db, err);
    return err != 0 ? err : image_sync_folder(w->path);
}

/* If a file in rollback mode was copied over a database, the connections to
 * that database hold a shared lock until they are closed, which may be never.
 * So only a writer delays this. SQLite refuses later writes to the saved file.
 *
 * The path is vacated first, so that no program can pair the old file's -wal
 * with the new file. */
static int evict(struct image_writer *w, char aside[PATH_MAX])
{
    sqlite3 *db = NULL;
    int err = sqlite_code_err(sqlite3_open_v2(
        w->path, &db, SQLITE_OPEN_READWRITE, base_vfs()->zName));

    if (err == 0) {
        err = sqlite_code_err(
            sqlite3_exec(db, "BEGIN IMMEDIATE", NULL, NULL, NULL));
    }
    if (err == 0) {
        err = image_vacate(w->path, aside);
    }
    err = file_close_connection(db, err);
    return err != 0 ? err : place_new(w);
}

/* ---- all together -------------------------------------------------------- */

/* Is it whole, a WAL-mode database, and safely on disk? */
static int check_image(struct image_writer *w, uint64_t checksum)
{
    uint8_t header[100];
    int err;

    if (w->sum.sum != checksum) {
        return ERR_MISMATCH;
    }
    err = image_read(w->fd, header, sizeof header, 0);
    if (err != 0) {
        return err;
    }
    if (!db_header_has_magic(header) || !db_header_is_wal(header) ||
        db_header_page_size(header) != w->page_size) {
        return ERR_CORRUPT;
    }
    err = fsync(w->fd) != 0 ? -errno : 0;
    FAILPOINT("image.install");
    return err;
}

/* A backup may still read the old content: then it is open here, as only a
 * database in WAL mode is. */
static int look(const struct image_writer *w, enum file_kind *kind,
                uint32_t *page_size)
{
    int err = file_classify(w->path, kind, page_size);
    struct base_files files;

    if (err != ERR_BUSY) {
        return err;
    }
    err = base_files_open(w->path, &files);
    if (err == 0) {
        *kind = FILE_WAL;
        *page_size = files.page_size;
        base_files_close(&files);
    }
    return err;
}

static int install(struct image_writer *w, enum image_over over,
                   char aside[PATH_MAX])
{
    enum file_kind kind;
    uint32_t page_size = 0;
    int err = look(w, &kind, &page_size);

    if (err != 0) {
        return err;
    }
    if (kind != FILE_EMPTY || !placeholder_is_at_path(w)) {
        placeholder_release(w); /* A program has changed the path. */
    }
    switch (kind) {
    case FILE_MISSING:
        return place_new(w);
    case FILE_EMPTY:
        return w->placeholder.fd >= 0 ? replace_placeholder(w) : fill_empty(w);
    case FILE_WAL:
    case FILE_ROLLBACK:
        if (over == IMAGE_NEW) {
            return -EEXIST;
        }
        if (kind == FILE_WAL && page_size == w->page_size) {
            return replace_in_place(w, aside);
        }
        /* The permissions may have changed since the transfer began. */
        err = image_take_owner(w->fd, w->path, NULL);
        if (err == 0) {
            err = replace_by_rename(w, kind == FILE_WAL, aside);
        }
        if (err == ERR_BUSY && kind == FILE_ROLLBACK) {
            err = evict(w, aside);
        }
        /* SQLite cannot lock a file whose schema it cannot read, for example
         * because the -wal belongs to another file. */
        return err == ERR_CORRUPT ? vacate_and_place(w, aside) : err;
    case FILE_NOT_SQLITE:
        break;
    }
    return ERR_CORRUPT;
}

int image_take_path(struct image_writer *w, uint64_t checksum,
                    struct file_identity old)
{
    int err = check_image(w, checksum);

    if (err == 0) {
        err = rename_over(w, old);
    }
    if (err == 0) {
        err = image_sync_folder(w->path);
    }
    if (err == 0) {
        image_writer_cancel(w);
    }
    return err;
}

int image_writer_install_over(struct image_writer *w, uint64_t checksum,
                              struct apply *a, char *aside)
{
    int err = check_image(w, checksum);

    aside[0] = '\0';
    if (err == 0) {
        err = replace_open_file(w, a, aside);
    }
    if (err == 0) {
        image_writer_cancel(w);
    }
    return err;
}

int image_writer_install(struct image_writer *w, uint64_t checksum,
                         enum image_over over, char *aside)
{
    char name[PATH_MAX] = "";
    int err = check_image(w, checksum);

    if (err == 0) {
        err = install(w, over, name);
    }
    if (aside != NULL) {
        snprintf(aside, PATH_MAX, "%s", name);
    }
    if (err == 0) {
        image_retire(w->path, name);
        image_writer_cancel(w);
    }
    return err;
}

bool image_writer_is_placed(const struct image_writer *w)
{
    return w->placed;
}
