#include "node/archive/spool.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/err.h"
#include "wire/page.h"

/* More page data than this goes to a disk, and less stays in memory. */
#define SPOOL_MEMORY_BYTES (8u << 20)
#define RUN_BYTES (512u << 10)
/* The Raft log shares the disk, and commits must not fail for the archive. */
#define DISK_RESERVE_BYTES (256u << 20)

bool spool_is_large(uint32_t pages, uint32_t page_size)
{
    return (uint64_t)pages * page_size > SPOOL_MEMORY_BYTES;
}

static int open_file(const struct spool *spool)
{
    char path[PATH_MAX + 32];
    int fd;

    if (!spool_is_large(spool->count, spool->header.page_size)) {
        return memfd_create("archive", MFD_CLOEXEC);
    }
    snprintf(path, sizeof path, "%s/archive-XXXXXX", spool->directory);
    fd = mkostemp(path, O_CLOEXEC);
    if (fd >= 0) {
        unlink(path);
    }
    return fd;
}

static int flush(struct spool *spool, struct buf *out)
{
    struct storage_source *file = &spool->file;
    struct statvfs fs;
    int rv;

    if (file->bytes > SPOOL_MEMORY_BYTES && fstatvfs(file->fd, &fs) == 0 &&
        fs.f_blocks != 0 &&
        (uint64_t)fs.f_bavail * fs.f_frsize < DISK_RESERVE_BYTES) {
        return -ENOSPC;
    }
    rv = storage_write_at(file->fd, out->data, out->len, file->bytes);
    file->bytes += out->len;
    buf_reset(out);
    return rv;
}

static uint32_t number_at(const struct spool *spool, uint32_t i)
{
    return spool->numbers != NULL ? spool->numbers[i] : i + 1;
}

/* Writes the consecutive pages from index *at on, and advances *at. */
static int write_run(struct spool *spool, struct ltx_writer *w, uint32_t *at,
                     uint8_t *images, struct buf *out)
{
    uint32_t size = spool->header.page_size, first = number_at(spool, *at);
    uint32_t count = 1;
    int rv;

    while (*at + count < spool->count && count < RUN_BYTES / size &&
           number_at(spool, *at + count) == first + count) {
        count++;
    }
    rv = page_reader_run(spool->reader, first, count, images);
    for (uint32_t i = 0; rv == 0 && i < count; i++) {
        const uint8_t *image = images + (size_t)i * size;
        uint64_t hash = page_hash(first + i, image, size);

        spool->sum ^= hash;
        if (spool->hashes != NULL && hash != spool->hashes[*at + i]) {
            spool->corrupt_page = first + i;
            return ERR_MISMATCH;
        }
        rv = ltx_write_page(w, first + i, image, out);
    }
    *at += count;
    return rv == 0 && out->len >= RUN_BYTES ? flush(spool, out) : rv;
}

static int write_file(struct spool *spool, struct storage *s)
{
    uint8_t *images = malloc(RUN_BYTES);
    struct ltx_writer w;
    struct buf out;
    int rv;

    buf_init(&out, SIZE_MAX / 2);
    rv = ltx_write_header(&w, &spool->header, &out);
    for (uint32_t at = 0; rv == 0 && at < spool->count;) {
        rv = images == NULL ? -ENOMEM : storage_sleep(s, 0);
        rv = rv == 0 ? write_run(spool, &w, &at, images, &out) : rv;
    }
    if (rv == 0 && spool->hashes == NULL && spool->sum != spool->header.node) {
        rv = ERR_MISMATCH;
    }
    rv = rv == 0 ? ltx_write_end(&w, &out) : rv;
    rv = rv == 0 ? flush(spool, &out) : rv;
    ltx_writer_close(&w);
    buf_close(&out);
    free(images);
    return rv;
}

int spool_write(struct spool *spool, struct storage *s)
{
    int rv;

    spool->file = (struct storage_source){.fd = open_file(spool),
                                          .time_ms = spool->header.time_ms};
    rv = spool->file.fd < 0 ? -errno : write_file(spool, s);
    if (rv == ERR_MISMATCH) {
        return storage_fail(
            s, rv,
            "page %u of the local file is corrupt, and is being "
            "repaired",
            spool->corrupt_page);
    }
    if (rv == -ENOSPC) {
        return storage_fail(s, rv,
                            "%s needs disk space for a compressed copy of the "
                            "database, and 256 MiB more. Free some space",
                            spool->directory);
    }
    return rv == 0 ? 0
                   : storage_fail(s, rv, "cannot prepare the upload in %s: %s",
                                  spool->directory, err_str(rv));
}
