/* Writing an image: a plain file of ours, opened by hand, since SQLite knows
 * nothing of it until it takes the database's place (image_install.c). */
#include "vfs/file/image/image.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/err.h"
#include "base/path.h"
#include "base/probe.h"
#include "vfs/file/apply.h"
#include "vfs/file/base_files.h"
#include "vfs/file/image/image_internal.h"
#include "vfs/file/locked_files.h"
#include "vfs/file/restricted.h"
#include "vfs/shared/rights.h"
#include "vfs/shared/wal_format.h"
#include "wire/entry.h"

int image_room(const char *path, uint64_t bytes)
{
    char folder[PATH_MAX];
    struct statvfs fs;

    path_directory(path, folder);
    if (statvfs(folder, &fs) != 0) {
        return errno == ENOSYS ? 0 : -errno;
    }
    /* Some file systems report no size. The writes then find a full disk. */
    return fs.f_blocks > 0 && (uint64_t)fs.f_bavail * fs.f_frsize < bytes
               ? ERR_FULL
               : 0;
}

static int give_new_rights(int fd, const char *path,
                           const struct file_access *restricted)
{
    char folder[PATH_MAX];
    struct stat st;

    path_directory(path, folder);
    return stat(folder, &st) != 0 ? -errno
                                  : restricted_give_new(fd, &st, restricted);
}

int image_take_owner(int fd, const char *path,
                     const struct file_access *restricted)
{
    return probe_path(path) != ERR_NOT_FOUND
               ? rights_copy(fd, path, RIGHTS_SAME)
               : give_new_rights(fd, path, restricted);
}

int image_sync_folder(const char *path)
{
    char folder[PATH_MAX];
    int fd, err;

    path_directory(path, folder);
    fd = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return -errno;
    }
    err = fsync(fd) != 0 ? -errno : 0;
    close(fd);
    return err;
}

int image_write(int fd, const void *bytes, size_t len, uint64_t offset)
{
    const uint8_t *at = bytes;

    while (len > 0) {
        ssize_t n = pwrite(fd, at, len, (off_t)offset);
        if (n < 0 && errno == EINTR) {
            continue;
        }
        if (n <= 0) {
            bool full = n == 0 || errno == ENOSPC || errno == EDQUOT;
            return full ? ERR_FULL : -errno;
        }
        at += n;
        len -= (size_t)n;
        offset += (uint64_t)n;
    }
    return 0;
}

int image_read(int fd, void *bytes, size_t len, uint64_t offset)
{
    uint8_t *at = bytes;

    while (len > 0) {
        ssize_t n = pread(fd, at, len, (off_t)offset);
        if (n < 0 && errno == EINTR) {
            continue;
        }
        if (n <= 0) {
            return n == 0 ? ERR_SHORT : -errno;
        }
        at += n;
        len -= (size_t)n;
        offset += (uint64_t)n;
    }
    return 0;
}

void image_unlock(int fd)
{
    struct flock all = {.l_type = F_UNLCK};

    (void)fcntl(fd, F_OFD_SETLK, &all);
}

/* Have room for the whole size, so that a full disk shows now. */
static int reserve(struct image_writer *w)
{
    off_t size = (off_t)w->pages * w->page_size;
    struct stat st;
    uint64_t there;
    int err;

    if (fstat(w->fd, &st) != 0) {
        return -errno;
    }
    there = (uint64_t)st.st_blocks * 512;
    err = (uint64_t)size > there ? image_room(w->path, (uint64_t)size - there)
                                 : 0;
    if (err != 0) {
        return err;
    }
    if (st.st_size > size && ftruncate(w->fd, size) != 0) {
        return -errno;
    }
    if (fallocate(w->fd, 0, 0, size) == 0) {
        return 0;
    }
    if (errno == ENOSPC || errno == EDQUOT) {
        return ERR_FULL;
    }
    /* Not every file system can reserve. */
    return ftruncate(w->fd, size) != 0 ? -errno : 0;
}

/* A program on this host may have created the file that will be filled. If the
 * node may not change that file, the program's choice stands. */
static void restrict_empty_file(const char *path,
                                const struct file_access *restricted)
{
    char folder[PATH_MAX];
    struct stat st, directory;
    int fd = open(path, O_PATH | O_NOFOLLOW | O_CLOEXEC);

    if (fd < 0) {
        return;
    }
    path_directory(path, folder);
    if (fstat(fd, &st) == 0 && S_ISREG(st.st_mode) && st.st_size == 0 &&
        (st.st_mode & S_IROTH) != 0 && stat(folder, &directory) == 0) {
        (void)restricted_give(fd, &directory, restricted);
    }
    close(fd);
}

static int create_temp(struct image_writer *w,
                       const struct file_access *restricted)
{
    bool is_reserved = w->placeholder.is_own && placeholder_is_at_path(w);
    bool replaces = !is_reserved && probe_path(w->path) != ERR_NOT_FOUND;
    /* What SQLite would make; but nobody may look into what replaces a private
     * file, not even for a moment. */
    mode_t mode =
        replaces || (restricted != NULL && restricted->mode != 0) ? 0600 : 0644;
    int err = file_undo_install(w->path);

    if (err != 0) {
        return err;
    }
    if (replaces && restricted != NULL && restricted->mode != 0) {
        restrict_empty_file(w->path, restricted);
    }
    /* Never by truncating: it may be the database itself under a second name,
     * left by a death between link and unlink. */
    if (unlink(w->temp) != 0 && errno != ENOENT) {
        return -errno;
    }
    w->fd =
        open(w->temp, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC | O_NOFOLLOW, mode);
    if (w->fd < 0) {
        return -errno;
    }
    err = replaces      ? rights_copy(w->fd, w->path, RIGHTS_SAME)
          : is_reserved ? give_new_rights(w->fd, w->path, restricted)
                        : image_take_owner(w->fd, w->path, restricted);
    if (err == 0 && is_reserved) {
        (void)rights_copy(w->placeholder.fd, w->temp, RIGHTS_SAME);
    }
    if (replaces && err == -ENOENT) {
        return ERR_BUSY; /* The file has just been deleted. */
    }
    return err != 0 ? err : reserve(w);
}

static int writer_new(const char *path, uint32_t page_size, uint32_t pages,
                      struct image_writer **out)
{
    struct image_writer *w;
    int err;

    if (!wal_page_size_ok(page_size) || pages == 0) {
        return ERR_CORRUPT;
    }
    w = calloc(1, sizeof *w);
    if (w == NULL) {
        return -ENOMEM;
    }
    w->fd = w->placeholder.fd = -1;
    w->page_size = page_size;
    w->pages = pages;
    checksum_init(&w->sum);
    err = base_files_name(path, &w->path);
    if (err == 0) {
        w->temp = sqlite3_mprintf("%s%s", w->path, IMAGE_SUFFIX);
        err = w->temp == NULL ? -ENOMEM : 0;
    }
    if (err != 0) {
        image_writer_keep(w);
        return err;
    }
    placeholder_exchange(w);
    *out = w;
    return 0;
}

int image_writer_create(const char *path, uint32_t page_size, uint32_t pages,
                        const struct file_access *restricted,
                        struct image_writer **out)
{
    struct image_writer *w;
    int err = writer_new(path, page_size, pages, &w);

    if (err != 0) {
        return err;
    }
    err = create_temp(w, restricted);
    if (err != 0) {
        image_writer_cancel(w);
        return err;
    }
    *out = w;
    return 0;
}

int image_writer_open(const char *path, uint32_t page_size, uint32_t pages,
                      struct image_writer **out)
{
    return image_writer_create(path, page_size, pages, NULL, out);
}

/* ---- going on ------------------------------------------------------------ */

/* What an earlier writer left: a file of its own, under one name only. */
static int open_left(struct image_writer *w, uint32_t *pages)
{
    struct stat st;

    w->fd = unlocked_file_open(w->temp, O_RDWR | O_NOFOLLOW);
    if (w->fd < 0) {
        return ERR_NOT_FOUND;
    }
    if (fstat(w->fd, &st) != 0 || st.st_nlink != 1 || st.st_size == 0) {
        close(w->fd);
        w->fd = -1;
        return ERR_NOT_FOUND;
    }
    *pages = st.st_size / w->page_size < w->pages
                 ? (uint32_t)(st.st_size / w->page_size)
                 : w->pages;
    /* An interrupted install holds the disk space of the image's holes. */
    (void)file_trim_install(w->path, w->page_size);
    return reserve(w);
}

/* Note the hashes of `pages` pages that are there. */
static int hash_left(struct image_writer *w, uint32_t pages)
{
    uint32_t step = IMAGE_RUN_BYTES / w->page_size;
    uint8_t *run = malloc(IMAGE_RUN_BYTES);
    int err = run == NULL ? -ENOMEM : 0;

    for (uint32_t n = 1; n <= pages && err == 0; n += step) {
        uint32_t count = pages - n + 1 < step ? pages - n + 1 : step;
        err = image_read(w->fd, run, (size_t)count * w->page_size,
                         (uint64_t)(n - 1) * w->page_size);
        for (uint32_t i = 0; i < count && err == 0; i++) {
            err = checksum_set(
                &w->sum, n + i,
                page_hash(n + i, run + (size_t)i * w->page_size, w->page_size));
        }
    }
    free(run);
    return err;
}

/* Begin with the pages of the database that is here. */
static int copy_old(struct image_writer *w, struct apply *old)
{
    uint32_t step = IMAGE_RUN_BYTES / w->page_size, pages;
    uint8_t *run = malloc(IMAGE_RUN_BYTES);
    struct page_reader *r = NULL;
    int err = run == NULL ? -ENOMEM : page_reader_open(old, &r);

    pages = err != 0 ? 0 : page_reader_count(r);
    pages = pages < w->pages ? pages : w->pages;
    for (uint32_t n = 1; n <= pages && err == 0; n += step) {
        uint32_t count = pages - n + 1 < step ? pages - n + 1 : step;
        err = page_reader_run(r, n, count, run);
        for (uint32_t i = 0; i < count && err == 0; i++) {
            err = image_writer_page(w, n + i, run + (size_t)i * w->page_size);
        }
    }
    if (r != NULL) {
        page_reader_close(r);
    }
    free(run);
    return err;
}

int image_writer_resume(const char *path, uint32_t page_size, uint32_t pages,
                        const struct file_access *restricted, struct apply *old,
                        struct image_writer **out)
{
    struct image_writer *w;
    uint32_t there = 0;
    int err = writer_new(path, page_size, pages, &w);

    if (err != 0) {
        return err;
    }
    err = open_left(w, &there);
    if (err == ERR_NOT_FOUND) {
        err = create_temp(w, restricted);
        if (err == 0) {
            err = checksum_resize(&w->sum, pages);
        }
        if (err == 0 && old != NULL && apply_page_size(old) == page_size) {
            err = copy_old(w, old);
        }
    } else if (err == 0) {
        err = checksum_resize(&w->sum, pages);
        if (err == 0) {
            err = hash_left(w, there);
        }
    }
    if (err != 0) {
        image_writer_keep(w);
        return err;
    }
    placeholder_hold(w, (uint64_t)pages * page_size > IMAGE_INSTANT_BYTES);
    *out = w;
    return 0;
}

/* The temporary file gives the placeholder its permissions, and marks it. */
int image_writer_await(const char *path, struct image_writer **out)
{
    struct image_writer *w;
    struct stat left;
    int err = writer_new(path, WAL_PAGE_SIZE_MIN, 1, &w);

    if (err != 0) {
        return err;
    }
    image_remove_placeholder(w->path);
    if (stat(w->temp, &left) != 0 || left.st_size <= WAL_PAGE_SIZE_MIN) {
        err = create_temp(w, NULL);
    }
    if (err != 0) {
        image_writer_cancel(w);
        return err;
    }
    placeholder_hold(w, true);
    *out = w;
    return 0;
}

void image_writer_end_wait(struct image_writer *w, struct image_writer *heir)
{
    if (heir != NULL && heir->placeholder.fd < 0) {
        heir->placeholder = w->placeholder;
        w->placeholder.fd = -1;
    }
    if (heir == NULL && w->fd >= 0) {
        image_writer_cancel(w);
    } else {
        image_writer_keep(w);
    }
}

int image_writer_resize(struct image_writer *w, uint32_t pages)
{
    uint32_t before = w->pages;
    int err;

    if (pages == 0) {
        return ERR_CORRUPT;
    }
    w->pages = pages;
    err = reserve(w);
    if (err == 0) {
        err = checksum_resize(&w->sum, pages);
    }
    if (err != 0) {
        w->pages = before;
    }
    return err;
}

/* ---- pages --------------------------------------------------------------- */

static int sync_if_due(struct image_writer *w)
{
    if (w->unsynced_bytes < IMAGE_SYNC_BYTES) {
        return 0;
    }
    w->unsynced_bytes = 0;
    if (fdatasync(w->fd) == 0) {
        return 0;
    }
    return errno == ENOSPC || errno == EDQUOT ? ERR_FULL : -errno;
}

int image_writer_page(struct image_writer *w, uint32_t number,
                      const uint8_t *image)
{
    int err;

    if (number == 0 || number > w->pages) {
        return ERR_CORRUPT;
    }
    if (number == wal_lock_page(w->page_size)) {
        return 0;
    }
    err = image_write(w->fd, image, w->page_size,
                      (uint64_t)(number - 1) * w->page_size);
    if (err == 0) {
        w->unsynced_bytes += w->page_size;
        err = checksum_set(&w->sum, number,
                           page_hash(number, image, w->page_size));
    }
    return err != 0 ? err : sync_if_due(w);
}

int image_writer_read(struct image_writer *w, uint32_t number, uint8_t *image)
{
    if (number == 0 || number > w->sum.pages ||
        w->sum.hashes[number - 1] == 0) {
        return ERR_NOT_FOUND;
    }
    return image_read(w->fd, image, w->page_size,
                      (uint64_t)(number - 1) * w->page_size);
}

const struct checksum *image_writer_sum(const struct image_writer *w)
{
    return &w->sum;
}

uint32_t image_writer_page_size(const struct image_writer *w)
{
    return w->page_size;
}

/* ---- the end ------------------------------------------------------------- */

void image_writer_keep(struct image_writer *w)
{
    if (!w->placed && !w->placeholder.is_seized && placeholder_is_at_path(w)) {
        placeholder_exchange(w);
    }
    placeholder_release(w);
    if (w->fd >= 0) {
        close(w->fd);
    }
    sqlite3_free(w->temp);
    sqlite3_free(w->hash_file);
    if (w->path != NULL) {
        sqlite3_free_filename(w->path);
    }
    checksum_close(&w->sum);
    free(w);
}

void image_writer_cancel(struct image_writer *w)
{
    if (w->temp != NULL && file_undo_install(w->path) == 0) {
        unlink(w->temp);
    }
    image_writer_keep(w);
}

bool image_is_linked(const char *path, const struct stat *file)
{
    char temp[PATH_MAX + sizeof IMAGE_SUFFIX];
    struct stat st;

    snprintf(temp, sizeof temp, "%s%s", path, IMAGE_SUFFIX);
    return lstat(temp, &st) == 0 && st.st_dev == file->st_dev &&
           st.st_ino == file->st_ino;
}

void image_forget(const char *path)
{
    char temp[PATH_MAX + sizeof IMAGE_SUFFIX];

    snprintf(temp, sizeof temp, "%s%s", path, IMAGE_SUFFIX);
    if (access(temp, F_OK) == 0 && file_undo_install(path) == 0) {
        image_remove_placeholder(path);
        unlink(temp);
    }
}
