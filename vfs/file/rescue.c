/* Descriptors outlive names: as long as this process has the files open, pages
 * can be read as ever, whatever became of the paths. They are copied into a new
 * file, which then takes the path. So no file is put in order beneath programs
 * that have a part of the old ones open, and a part of what came after. */
#include "vfs/file/rescue.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/probe.h"
#include "base/sidecar.h"
#include "base/untimed_stat.h"
#include "vfs/file/apply_internal.h"
#include "vfs/file/cut_file.h"
#include "vfs/file/db_handle.h"
#include "vfs/file/displace.h"
#include "vfs/file/image/image.h"
#include "vfs/file/image/image_internal.h"
#include "vfs/shared/sqlite_code.h"

enum { DATABASE, WAL, SHM };
static const char *const suffixes[IDENTITIES] = {"", SIDECAR_WAL, SIDECAR_SHM};

/* ---- what is at the paths ------------------------------------------------ */

/* Returns 0, ERR_NOT_FOUND or -errno. */
static int look_at(const struct apply *a, int which, struct stat *st)
{
    int flags = which == DATABASE ? AT_SYMLINK_NOFOLLOW : 0;
    char name[PATH_MAX + 8];

    snprintf(name, sizeof name, "%s%s", a->files.name, suffixes[which]);
    return untimed_stat(name, flags, st) == 0 ? 0 : probe_error(errno);
}

static bool is_ours(const struct apply *a, int which, const struct stat *st)
{
    return st->st_dev == a->identity[which].device &&
           st->st_ino == a->identity[which].inode;
}

/* A symbolic link may lead to our file. Programs that follow it use the -wal
 * beside its target, not ours. */
static enum paths_are look_at_other(const struct apply *a)
{
    struct stat st;
    int err = probe_stat(a->files.name, &st);

    if (err != 0) {
        return err == ERR_NOT_FOUND ? PATHS_GONE : PATHS_UNKNOWN;
    }
    if (is_ours(a, DATABASE, &st)) {
        return PATHS_BESIDE;
    }
    return st.st_size == 0 ? PATHS_EMPTY : PATHS_OTHER;
}

enum paths_are rescue_look(const struct apply *a)
{
    struct stat st;
    off_t wal_size = 0;
    int err = look_at(a, DATABASE, &st);

    if (err != 0) {
        return err == ERR_NOT_FOUND ? PATHS_GONE : PATHS_UNKNOWN;
    }
    if (!is_ours(a, DATABASE, &st)) {
        return look_at_other(a);
    }
    for (int i = WAL; i <= SHM; i++) {
        err = look_at(a, i, &st);
        if (err != 0 && err != ERR_NOT_FOUND) {
            return PATHS_UNKNOWN;
        }
        if (err != 0 || !is_ours(a, i, &st)) {
            return PATHS_BESIDE;
        }
        wal_size = i == WAL ? st.st_size : wal_size;
    }
    return st.st_size < WAL_INDEX_BLOCK_BYTES || cut_file_lost(&a->index) ||
                   cut_file_lost(&a->checkpoint_index) ||
                   late_log_was_found(a) || apply_wal_is_cut(a, wal_size)
               ? PATHS_BESIDE
               : PATHS_OURS;
}

/* ---- keeping aside ------------------------------------------------------- */

void rescue_identify(const struct apply *a, struct file_identity *out)
{
    *out = a->identity[DATABASE];
}

static int move_log(const struct apply *a, const char *aside,
                    const char *suffix)
{
    char from[PATH_MAX + 16], to[PATH_MAX + 16];

    sidecar_path(from, sizeof from, a->files.name, suffix);
    sidecar_path(to, sizeof to, aside, suffix);
    return rename(from, to) == 0 || errno == ENOENT ? 0 : -errno;
}

/* The saved file gets the log that a program has delivered, but not our WAL. */
int rescue_move_aside(const struct apply *a, char *aside)
{
    struct file_identity saved;
    struct stat st;
    int wal = look_at(a, WAL, &st);
    int err = wal == 0 || wal == ERR_NOT_FOUND
                  ? aside_by_link(a->files.name, aside, &saved)
                  : wal;

    if (err == 0 && wal == 0 && (a->late_log.wal || !is_ours(a, WAL, &st))) {
        err = move_log(a, aside, SIDECAR_WAL);
    }
    if (err == 0 && a->late_log.journal) {
        err = move_log(a, aside, SIDECAR_JOURNAL);
    }
    if (err == 0) {
        err = displace_remove(a->files.name, saved);
    }
    return err != 0 ? err : image_sync_folder(a->files.name);
}

/* ---- copying ------------------------------------------------------------- */

/* From the WAL wherever it has the page: whoever closed another file at the
 * path may have written our frames into that, and noted them as written back.
 */
static int read_page(struct apply *a, const struct wal_index_header *h,
                     bool cut, uint32_t number, uint8_t *image)
{
    uint32_t size = a->files.page_size, frame = 0;
    sqlite3_file *file = a->files.db;
    sqlite3_int64 at = (sqlite3_int64)(number - 1) * size;
    int rc, err = 0;

    if (h->frames > 0 && !cut) {
        err = wal_index_find(&a->index, 1, h->frames, number, &frame);
    }
    if (err != 0) {
        return err;
    }
    if (frame != 0) {
        file = a->files.wal;
        at = (sqlite3_int64)(wal_frame_offset(size, frame) +
                             WAL_FRAME_HEADER_BYTES);
    }
    rc = file->pMethods->xRead(file, image, (int)size, at);
    return rc == SQLITE_IOERR_SHORT_READ ? 0 : sqlite_code_err(rc);
}

static int copy_pages(struct apply *a, bool indexed, struct image_writer *w)
{
    uint8_t *image = malloc(w->page_size);
    int err = image == NULL ? -ENOMEM : indexed ? apply_load(a) : 0;
    /* The file may have every page of a WAL that was cut. */
    bool cut = !indexed || (err == 0 && apply_wal_is_cut(a, 0));

    for (uint32_t n = 1; n <= w->pages && err == 0; n++) {
        err = read_page(a, &a->h, cut, n, image);
        if (err == 0) {
            err = image_writer_page(w, n, image);
        }
    }
    free(image);
    return err;
}

/* Follows the WAL up to frame `limit`, and puts its pages into `w` unless that
 * is NULL. Sets the frames and pages of `h` to those of the last commit. */
static int replay_wal(struct apply *a, uint32_t limit, struct image_writer *w,
                      struct wal_index_header *h)
{
    sqlite3_file *wal = a->files.wal;
    uint32_t size = a->files.page_size, len = WAL_FRAME_HEADER_BYTES + size;
    uint8_t *bytes = malloc(len);
    struct wal_cursor at = {.frame = 0};
    struct wal_frame f;
    int rc, err = 0;

    if (bytes == NULL) {
        return -ENOMEM;
    }
    rc = wal->pMethods->xRead(wal, bytes, WAL_HEADER_BYTES, 0);
    if (rc != SQLITE_OK || wal_cursor_begin(&at, bytes) != 0 ||
        at.page_size != size) {
        limit = 0;
    }
    while (err == 0 && at.frame < limit) {
        rc = wal->pMethods->xRead(
            wal, bytes, (int)len,
            (sqlite3_int64)wal_frame_offset(size, at.frame + 1));
        if (rc != SQLITE_OK || wal_cursor_next(&at, bytes, len, &f) != 0) {
            break;
        }
        if (f.db_pages != 0) {
            h->frames = f.number;
            h->db_pages = f.db_pages;
        }
        if (w != NULL && f.page <= w->pages) {
            err = image_writer_page(w, f.page, f.image);
        }
    }
    free(bytes);
    return err != 0 || rc == SQLITE_IOERR_SHORT_READ ? err
                                                     : sqlite_code_err(rc);
}

/* The copy's owner keeps access, because the node must open it again. */
static int copy_rights(const struct apply *a, int fd)
{
    struct stat st;
    int err = db_handle_copy_rights(a->files.db, fd);

    if (err == 0 && fstat(fd, &st) == 0 && (st.st_mode & 0600) != 0600) {
        (void)fchmod(fd, (st.st_mode & 0777) | 0600);
    }
    return err;
}

/* The copy gets the permissions of the open file. If `indexed` is
 * false, it gets no pages from the WAL. */
static int copy(struct apply *a, uint32_t pages, bool indexed,
                struct image_writer **out)
{
    static const struct file_access private = {.mode = 0600};
    struct image_writer *w;
    bool is_public = db_handle_is_public(a->files.db);
    int err;

    /* An attempt that failed may already have retired the index. */
    if (indexed && wal_index_is_retired(&a->index)) {
        return ERR_CORRUPT;
    }
    err = image_writer_create(a->files.name, apply_page_size(a), pages,
                              is_public ? NULL : &private, &w);
    if (err != 0) {
        return err;
    }
    err = copy_rights(a, w->fd);
    if (err == 0) {
        err = copy_pages(a, indexed, w);
    }
    if (err != 0) {
        image_writer_cancel(w);
        return err;
    }
    *out = w;
    return 0;
}

static int copy_without_index(struct apply *a, struct image_writer **out)
{
    struct wal_index_header h = {.frames = 0};
    struct image_writer *w;
    uint32_t pages = 0;
    int err = replay_wal(a, UINT32_MAX, NULL, &h);

    err = err != 0 ? err : apply_count_pages(a, &h, &pages);
    err = err != 0 ? err : copy(a, pages, false, &w);
    if (err != 0) {
        return err;
    }
    err = replay_wal(a, h.frames, w, &h);
    if (err != 0) {
        image_writer_cancel(w);
        return err;
    }
    *out = w;
    return 0;
}

/* An overwritten -shm can look valid and describe another WAL. It holds no
 * data, so it must not cost what may be the only copy of the database. */
static int copy_version(struct apply *a, uint64_t checksum,
                        struct image_writer **out)
{
    struct image_writer *w;
    int err = copy(a, apply_pages(a), true, &w);

    if (err != 0) {
        return err == ERR_CORRUPT ? copy_without_index(a, out) : err;
    }
    if (w->sum.sum != checksum) {
        image_writer_cancel(w);
        return copy_without_index(a, out);
    }
    *out = w;
    return 0;
}

int rescue_keep(struct apply *a, char *aside)
{
    struct image_writer *w;
    int err = copy(a, apply_pages(a), true, &w);

    if (err != 0) {
        return err;
    }
    err = fsync(w->fd) != 0 ? -errno : aside_take(w, aside);
    image_writer_cancel(w);
    return err;
}

/* ---- taking the path ----------------------------------------------------- */

/* Has anybody written beside our WAL? The file alone is an older state of what
 * we have. */
static bool written_beside(const struct apply *a)
{
    struct stat st;
    int err = look_at(a, WAL, &st);

    if (err != 0) {
        return err != ERR_NOT_FOUND; /* In doubt, the files are saved. */
    }
    return !is_ours(a, WAL, &st) && st.st_size > (off_t)WAL_HEADER_BYTES;
}

static int take_path(struct apply *a, struct image_writer *w, uint64_t checksum,
                     char *aside)
{
    enum paths_are what;
    int err = 0;

    if (w->sum.sum != checksum) {
        return ERR_MISMATCH;
    }
    /* This takes long, and the paths must not change unnoticed after the look.
     */
    if (fsync(w->fd) != 0) {
        return -errno;
    }
    what = rescue_look(a);
    if (what == PATHS_UNKNOWN) {
        return ERR_IO;
    }
    if (what == PATHS_OTHER || (what == PATHS_BESIDE &&
                                (late_log_was_found(a) || written_beside(a)))) {
        err = rescue_move_aside(a, aside);
        what = PATHS_GONE;
    }
    err = err != 0 ? err : late_log_save_wal(a);
    if (err != 0) {
        return err;
    }
    return what == PATHS_GONE || what == PATHS_EMPTY
               ? image_writer_install(w, checksum, IMAGE_NEW, NULL)
               : image_take_path(w, checksum, a->identity[DATABASE]);
}

/* The path was resolved at the open, so a link there is new. The image would
 * follow it, and replace the file that the user has moved away. */
static int remove_link(const struct apply *a)
{
    enum paths_are what = rescue_look(a);
    struct stat st;

    if ((what != PATHS_BESIDE && what != PATHS_GONE) ||
        lstat(a->files.name, &st) != 0 || !S_ISLNK(st.st_mode)) {
        return 0;
    }
    return unlink(a->files.name) == 0 ? 0 : -errno;
}

int rescue_restore(struct apply *a, uint64_t checksum, char *aside)
{
    struct image_writer *w;
    int err = remove_link(a);

    aside[0] = '\0';
    err = err != 0 ? err : copy_version(a, checksum, &w);
    if (err != 0) {
        return err;
    }
    err = take_path(a, w, checksum, aside);
    if (err != 0) {
        image_writer_cancel(w);
    }
    image_retire(a->files.name, aside);
    return err;
}

void rescue_clear(const struct apply *a)
{
    base_files_unlink_sidecars(&a->files, a->identity);
}
