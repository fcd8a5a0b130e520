/* Keeping the database that an image replaces, as `P.before-marmot-<time>`. A
 * name is never used twice. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/log.h"
#include "base/paced_sync.h"
#include "base/saved_file.h"
#include "base/sidecar.h"
#include "vfs/file/apply.h"
#include "vfs/file/displace.h"
#include "vfs/file/image/image.h"
#include "vfs/file/image/image_internal.h"
#include "vfs/file/retired_index.h"
#include "vfs/shared/managed.h"

void image_writer_may_discard(struct image_writer *w, uint64_t checksum)
{
    w->expendable = checksum;
}

/* The content decides, because any file may have arrived at the path since the
 * caller looked. */
bool aside_is_needed(const struct image_writer *w, struct apply *a)
{
    struct checksum found;
    bool same;

    if (w->expendable == 0) {
        return true;
    }
    checksum_init(&found);
    same = checksum_scan(&found, a) == 0 && found.sum == w->expendable;
    checksum_close(&found);
    return !same;
}

static int link_as(const char *path, enum saved_reason kind,
                   char aside[PATH_MAX], struct file_identity *saved)
{
    int err = saved_file_make(path, path, kind, SAVED_BY_LINK, aside);
    struct stat st;

    if (err == 0 && stat(aside, &st) != 0) {
        err = -errno;
    }
    if (err != 0) {
        aside[0] = '\0';
        return err;
    }
    managed_unmark(aside); /* it is an ordinary file from now on */
    *saved = (struct file_identity){st.st_dev, st.st_ino};
    return 0;
}

int aside_by_link(const char *path, char aside[PATH_MAX],
                  struct file_identity *saved)
{
    return link_as(path, SAVED_REPLACED, aside, saved);
}

static int vacate_as(const char *path, enum saved_reason kind, char *aside)
{
    struct file_identity saved;
    char from[PATH_MAX + 16], to[PATH_MAX + 16];
    int err = link_as(path, kind, aside, &saved);

    if (err != 0) {
        return err;
    }
    sidecar_path(from, sizeof from, path, SIDECAR_WAL);
    sidecar_path(to, sizeof to, aside, SIDECAR_WAL);
    if (rename(from, to) != 0 && errno != ENOENT) {
        return -errno;
    }
    (void)retired_index_unlink(path);
    return displace_remove(path, saved);
}

int image_vacate(const char *path, char *aside)
{
    return vacate_as(path, SAVED_REPLACED, aside);
}

int image_vacate_dropped(const char *path, char *aside)
{
    return vacate_as(path, SAVED_DROPPED, aside);
}

void image_report_saved(const char *name, const char *aside)
{
    if (aside[0] != '\0') {
        log_warn("kept_aside",
                 "db=%s path=%s why=\"this file was at the path of the "
                 "database. To use its content, run marmot restore %s FILE\"",
                 name, aside, name);
    }
}

int aside_take(const struct image_writer *w, char aside[PATH_MAX])
{
    return saved_file_make(w->temp, w->path, SAVED_REPLACED, SAVED_BY_LINK,
                           aside);
}

static int copy_pages(struct page_reader *r, uint32_t page_size, int fd)
{
    uint32_t pages = page_reader_count(r), step = IMAGE_RUN_BYTES / page_size;
    uint8_t *run = malloc(IMAGE_RUN_BYTES);
    int err = run == NULL ? -ENOMEM : 0;

    for (uint32_t n = 1; n <= pages && err == 0; n += step) {
        uint32_t count = pages - n + 1 < step ? pages - n + 1 : step;
        err = page_reader_run(r, n, count, run);
        if (err == 0) {
            err = image_write(fd, run, (size_t)count * page_size,
                              (uint64_t)(n - 1) * page_size);
        }
    }
    if (err == 0) {
        err = file_sync_paced(fd);
    }
    free(run);
    return err;
}

/* The copy gets its name only when it is complete. */
int aside_by_copy(const struct image_writer *w, struct page_reader *r,
                  char aside[PATH_MAX])
{
    char temp[PATH_MAX + sizeof SAVING_SUFFIX];
    int fd, err;

    snprintf(temp, sizeof temp, "%s" SAVING_SUFFIX, w->path);
    unlink(temp);
    fd = open(temp, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0) {
        return -errno;
    }
    err = image_take_owner(fd, w->path, NULL);
    if (err == 0) {
        err = copy_pages(r, w->page_size, fd);
    }
    close(fd);
    if (err == 0) {
        err = saved_file_make(temp, w->path, SAVED_REPLACED, SAVED_BY_RENAME,
                              aside);
    }
    if (err != 0) {
        unlink(temp);
        return err;
    }
    err = image_sync_folder(aside);
    if (err != 0) {
        unlink(aside);
    }
    return err;
}

int image_copy(struct apply *a, const char *path)
{
    struct page_reader *r;
    int err = page_reader_open(a, &r), fd;

    if (err != 0) {
        return err;
    }
    fd = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    err = fd < 0 ? -errno : copy_pages(r, apply_page_size(a), fd);
    page_reader_close(r);
    if (fd >= 0) {
        close(fd);
    }
    return err;
}

int image_keep_aside(const char *path, struct apply *a, char *aside)
{
    struct image_writer w = {.path = path, .page_size = apply_page_size(a)};
    uint64_t bytes = (uint64_t)apply_pages(a) * w.page_size;
    struct page_reader *r;
    int err = image_room(path, bytes);

    if (err == 0) {
        err = page_reader_open(a, &r);
    }
    if (err == 0) {
        err = aside_by_copy(&w, r, aside);
        page_reader_close(r);
    }
    return err;
}
