#include "node/large/parts_file.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/failpoint.h"
#include "base/listing.h"
#include "base/new_file.h"
#include "base/paced_sync.h"

#define SUFFIX ".parts"
#define SUFFIX_NEW ".parts.new"
#define HEADER_BYTES 12u
/* A file leaves as much space free as it has taken, up to this amount. */
#define RESERVE_BYTES (128u << 20)

char *parts_file_path(const struct parts_file *f, bool is_complete,
                      char out[PARTS_PATH_BYTES])
{
    snprintf(out, PARTS_PATH_BYTES,
             "%s/%016" PRIx64 "%016" PRIx64 "-%" PRIu64 "-%016" PRIx64 "%s",
             f->directory, __builtin_bswap64(get_le64(f->id.db.b)),
             __builtin_bswap64(get_le64(f->id.db.b + 8)), f->id.txid, f->id.key,
             is_complete ? SUFFIX : SUFFIX_NEW);
    return out;
}

bool parts_file_parse_name(const char *name, struct parts_id *id,
                           bool *is_complete)
{
    struct parts_file f = {.directory = ""};
    char path[PARTS_PATH_BYTES];
    uint64_t high, low;

    if (sscanf(name, "%16" SCNx64 "%16" SCNx64 "-%" SCNu64 "-%16" SCNx64, &high,
               &low, &f.id.txid, &f.id.key) != 4) {
        return false;
    }
    put_le64(f.id.db.b, __builtin_bswap64(high));
    put_le64(f.id.db.b + 8, __builtin_bswap64(low));
    *id = f.id;
    *is_complete = strcmp(name, parts_file_path(&f, true, path) + 1) == 0;
    return *is_complete ||
           strcmp(name, parts_file_path(&f, false, path) + 1) == 0;
}

/* ---- writing ------------------------------------------------------------- */

static bool has_space(const struct parts_file *f, size_t len)
{
    struct statvfs fs;

    return statvfs(f->directory, &fs) != 0 || fs.f_blocks == 0 ||
           (uint64_t)fs.f_bavail * fs.f_frsize >=
               len + MIN(f->end, RESERVE_BYTES);
}

static int write_at_end(struct parts_file *f, int fd, const void *bytes,
                        size_t len)
{
    ssize_t written = pwrite(fd, bytes, len, (off_t)f->end);

    if (written != (ssize_t)len) {
        return written < 0 ? -errno : -ENOSPC;
    }
    f->end += len;
    return 0;
}

int parts_file_append(struct parts_file *f, struct piece bytes, bool is_part)
{
    char path[PARTS_PATH_BYTES];
    int fd, rv = 0;

    if (FAILPOINT_ERROR("parts.append", true, false) ||
        !has_space(f, bytes.len)) {
        return -ENOSPC;
    }
    fd = open(parts_file_path(f, false, path),
              O_WRONLY | O_CLOEXEC | (f->end == 0 ? O_CREAT | O_TRUNC : 0),
              0600);
    if (fd < 0) {
        return -errno;
    }
    if (is_part) {
        uint8_t header[HEADER_BYTES];

        put_le32(header, (uint32_t)bytes.len);
        put_le64(header + 4, XXH3_64bits(bytes.bytes, bytes.len));
        rv = write_at_end(f, fd, header, sizeof header);
    }
    rv = rv != 0 ? rv : write_at_end(f, fd, bytes.bytes, bytes.len);
    if (rv == 0 && f->end - f->synced >= UNSYNCED_BYTES_MAX) {
        rv = fdatasync(fd) != 0 ? -errno : 0;
        f->synced = f->end;
    }
    close(fd);
    return rv;
}

int parts_file_finish(struct parts_file *f)
{
    char path[PARTS_PATH_BYTES], final[PARTS_PATH_BYTES];
    int fd = open(parts_file_path(f, false, path), O_WRONLY | O_CLOEXEC);
    int rv = fd < 0 || fsync(fd) != 0 ? -errno : 0;

    if (fd >= 0) {
        close(fd);
    }
    if (rv == 0 && rename(path, parts_file_path(f, true, final)) != 0) {
        rv = -errno;
    }
    return rv != 0 ? rv : folder_sync_of(final);
}

/* ---- reading ------------------------------------------------------------- */

int parts_file_read(const struct parts_file *f, uint64_t offset, void *out,
                    size_t len)
{
    char path[PARTS_PATH_BYTES];
    int fd = open(parts_file_path(f, false, path), O_RDONLY | O_CLOEXEC), rv;
    ssize_t got;

    /* In this order, a concurrent rename cannot hide the file. */
    if (fd < 0) {
        fd = open(parts_file_path(f, true, path), O_RDONLY | O_CLOEXEC);
    }
    if (fd < 0) {
        return -errno;
    }
    got = pread(fd, out, len, (off_t)offset);
    rv = got < 0 ? -errno : got == (ssize_t)len ? 0 : ERR_CORRUPT;
    close(fd);
    return rv;
}

static int find_parts(struct payload *file, struct piece *parts, uint32_t count)
{
    const uint8_t *at = file->bytes;
    size_t left = file->len;

    for (uint32_t i = 0; i < count; i++) {
        if (left < HEADER_BYTES || get_le32(at) > left - HEADER_BYTES) {
            return ERR_CORRUPT;
        }
        parts[i] = (struct piece){file, at + HEADER_BYTES, get_le32(at)};
        if (XXH3_64bits(parts[i].bytes, parts[i].len) != get_le64(at + 4)) {
            return ERR_CORRUPT;
        }
        at += HEADER_BYTES + parts[i].len;
        left -= HEADER_BYTES + parts[i].len;
        piece_idle(parts[i]);
    }
    return left == 0 ? 0 : ERR_CORRUPT;
}

int parts_file_load(const struct parts_file *f, struct piece *parts,
                    uint32_t count, struct payload **mapping)
{
    char path[PARTS_PATH_BYTES];
    int fd = open(parts_file_path(f, true, path), O_RDONLY | O_CLOEXEC), rv;
    struct payload *file = fd < 0 ? NULL : payload_map(fd);

    rv = file == NULL ? -errno : find_parts(file, parts, count);
    if (fd >= 0) {
        close(fd);
    }
    if (rv == 0) {
        *mapping = file;
    } else if (file != NULL) {
        payload_unref(file);
    }
    return rv;
}

void parts_file_remove_all(const char *directory)
{
    struct parts_id id;
    bool is_complete;

    for_each_entry (e, directory, NULL) {
        if (parts_file_parse_name(e.name, &id, &is_complete)) {
            (void)unlinkat(e.fd, e.name, 0);
        }
    }
}
