/* A change of the database either adds frames to the WAL or writes to the file.
 * The WAL's salt and running checksum reveal the former. The file's ctime
 * reveals the latter, because no program can set it:
 *
 * - Times are compared for equality, so a change of the clock does not matter.
 * - A write within the same tick of the clock would keep the ctime. The locks
 *   are therefore held until that tick is over.
 * - A write through a mapping sets the ctime only if the page is clean, so the
 *   file is synced first. Some file systems, such as tmpfs, never set it.
 * - A restored file has a new ctime, and a restored volume has an older one. A
 *   volume that was captured during a checkpoint still has that WAL.
 * - fdatasync() does not store the ctime. After a power cut, the node's own
 *   checkpoints could thus be on the disk under the old ctime. The hash file is
 *   therefore removed durably before the node writes again.
 *
 * The hash file is not synced, because its checksum reveals a partial one. No
 * time reveals a failing disk, so the caller verifies the pages later. */
#include "vfs/file/hash_file.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <string.h>
#include <sys/statfs.h>
#include <time.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/file_io.h"
#include "base/new_file.h"
#include "base/probe.h"
#include "vfs/file/apply_internal.h"
#include "vfs/file/db_handle.h"

#define MAGIC "marmot-hashes-1\n"
#define HASH_BYTES 8u
#define BLOCK_HASHES 8192u
/* The longest tick of Linux is 10 ms. */
#define TICK_WAITS 25
#define TICK_WAIT_US 1000
#define ZFS_MAGIC 0x2fc12fc1
#define BCACHEFS_MAGIC 0xca451a4e

/* The offsets in the header. */
enum {
    AT_INODE = 16,
    AT_SIZE = 24,
    AT_MODIFIED = 32,
    AT_CHANGED = 40,
    AT_PAGE_SIZE = 48,
    AT_PAGES = 52,
    AT_WAL = 56, /* The rest is zero if the WAL adds nothing to the file. */
    AT_FRAMES = 64,
    AT_WAL_CHECKSUM = 68,
    HEADER_BYTES = 76
};

/* The state of one pass over the hash file. */
struct stream {
    int fd;
    uint64_t digest; /* It covers the bytes so far. */
    uint8_t block[BLOCK_HASHES * HASH_BYTES];
};

/* ---- the fingerprint ----------------------------------------------------- */

static uint64_t nanoseconds(const struct timespec *t)
{
    return (uint64_t)t->tv_sec * 1000000000u + (uint64_t)t->tv_nsec;
}

/* Returns ERR_FOREIGN unless the files are as the node has left them. */
static int stat_unchanged(struct apply *a, struct stat *st)
{
    if (!db_handle_stat(a->files.db, st)) {
        return ERR_IO;
    }
    if (wal_index_read(&a->index, &a->h) != 0 || !apply_is_expected(a) ||
        stamp_compare(a) != FOREIGN_NONE) {
        return ERR_FOREIGN;
    }
    return apply_check_identity(a);
}

/* A WAL that is checkpointed completely counts as none, because it may be
 * removed. If a program adds to it, the fingerprint includes it. */
static void put_fingerprint(const struct apply *a, const struct stat *st,
                            uint8_t header[HEADER_BYTES])
{
    struct wal_state wal;

    memset(header, 0, HEADER_BYTES);
    memcpy(header, MAGIC, AT_INODE);
    put_le64(header + AT_INODE, st->st_ino);
    put_le64(header + AT_SIZE, (uint64_t)st->st_size);
    put_le64(header + AT_MODIFIED, nanoseconds(&st->st_mtim));
    put_le64(header + AT_CHANGED, nanoseconds(&st->st_ctim));
    put_le32(header + AT_PAGE_SIZE, apply_page_size(a));
    put_le32(header + AT_PAGES, apply_pages(a));
    wal_index_state(&a->h, &wal);
    if (wal_index_backfilled(&a->index) < wal.frame) {
        memcpy(header + AT_WAL, wal.salt, sizeof wal.salt);
        put_le32(header + AT_FRAMES, wal.frame);
        put_le32(header + AT_WAL_CHECKSUM, wal.cksum[0]);
        put_le32(header + AT_WAL_CHECKSUM + 4, wal.cksum[1]);
    }
}

/* These file systems take their times from this kernel's clock, and set them
 * for writes through a mapping. */
static bool has_reliable_times(const char *path)
{
    static const uint32_t types[] = {
        EXT4_SUPER_MAGIC, XFS_SUPER_MAGIC, BTRFS_SUPER_MAGIC,    ZFS_MAGIC,
        F2FS_SUPER_MAGIC, BCACHEFS_MAGIC,  OVERLAYFS_SUPER_MAGIC};
    struct statfs fs;

    if (statfs(path, &fs) != 0) {
        return false;
    }
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        if ((uint32_t)fs.f_type == types[i]) {
            return true;
        }
    }
    return false;
}

/* Returns true once a write would get a later time than `changed`. A time
 * without a fraction means that the file system stores whole seconds. */
static bool await_next_tick(const struct timespec *changed)
{
    struct timespec now;

    for (int i = 0; i < TICK_WAITS && changed->tv_nsec != 0; i++) {
        if (clock_gettime(CLOCK_REALTIME_COARSE, &now) == 0 &&
            nanoseconds(&now) > nanoseconds(changed)) {
            return true;
        }
        usleep(TICK_WAIT_US);
    }
    return false;
}

/* ---- writing ------------------------------------------------------------- */

static uint32_t block_length(uint32_t done, uint32_t pages)
{
    return pages - done < BLOCK_HASHES ? pages - done : BLOCK_HASHES;
}

static int write_block(struct stream *s, size_t len)
{
    s->digest = XXH3_64bits_withSeed(s->block, len, s->digest);
    return file_write_all(s->fd, s->block, len);
}

/* s->block holds the header. */
static int write_content(struct stream *s, const struct checksum *c)
{
    int rv = write_block(s, HEADER_BYTES);

    for (uint32_t done = 0, n; rv == 0 && done < c->pages; done += n) {
        n = block_length(done, c->pages);
        for (size_t i = 0; i < n; i++) {
            put_le64(s->block + i * HASH_BYTES, c->hashes[done + i]);
        }
        rv = write_block(s, (size_t)n * HASH_BYTES);
    }
    put_le64(s->block, s->digest);
    return rv != 0 ? rv : write_block(s, HASH_BYTES);
}

int hash_file_write(const char *path, struct apply *a, const struct checksum *c)
{
    struct stream s = {.digest = 0};
    struct stat st;
    int rv = has_reliable_times(a->files.name) ? 0 : -ENOTSUP;

    rv = rv != 0 ? rv : apply_sync_file(a, a->files.db);
    rv = rv != 0 ? rv : stat_unchanged(a, &st);
    if (rv != 0) {
        return rv;
    }
    if (!await_next_tick(&st.st_ctim)) {
        return -ENOTSUP;
    }
    put_fingerprint(a, &st, s.block);
    if (get_le32(s.block + AT_PAGES) != c->pages) {
        return ERR_FOREIGN;
    }
    s.fd =
        open(path, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (s.fd < 0) {
        return -errno;
    }
    rv = write_content(&s, c);
    close(s.fd);
    if (rv != 0) {
        unlink(path);
    }
    return rv;
}

/* ---- reading ------------------------------------------------------------- */

static int read_block(struct stream *s, size_t len)
{
    ssize_t n = read(s->fd, s->block, len);

    if (n != (ssize_t)len) {
        return n < 0 ? -errno : ERR_CORRUPT;
    }
    s->digest = XXH3_64bits_withSeed(s->block, len, s->digest);
    return 0;
}

static int read_hashes(struct stream *s, struct checksum *c)
{
    uint64_t digest;
    int rv = 0;

    for (uint32_t done = 0, n; rv == 0 && done < c->pages; done += n) {
        n = block_length(done, c->pages);
        rv = read_block(s, (size_t)n * HASH_BYTES);
        for (uint32_t i = 0; rv == 0 && i < n; i++) {
            rv = checksum_set(c, done + i + 1,
                              get_le64(s->block + (size_t)i * HASH_BYTES));
        }
    }
    digest = s->digest;
    rv = rv != 0 ? rv : read_block(s, HASH_BYTES);
    return rv == 0 && get_le64(s->block) != digest ? ERR_CORRUPT : rv;
}

static int read_content(struct stream *s, struct apply *a, struct checksum *c)
{
    uint8_t now[HEADER_BYTES];
    struct stat st;
    int rv = read_block(s, HEADER_BYTES);

    if (rv == 0 && memcmp(s->block, MAGIC, AT_INODE) != 0) {
        rv = ERR_CORRUPT;
    }
    rv = rv != 0 ? rv : stat_unchanged(a, &st);
    if (rv != 0) {
        return rv;
    }
    put_fingerprint(a, &st, now);
    if (memcmp(s->block, now, HEADER_BYTES) != 0) {
        return ERR_FOREIGN;
    }
    rv = checksum_resize(c, get_le32(now + AT_PAGES));
    return rv != 0 ? rv : read_hashes(s, c);
}

int hash_file_take(const char *path, struct apply *a, struct checksum *c)
{
    struct stream s = {.fd = open(path, O_RDONLY | O_NOFOLLOW | O_CLOEXEC)};
    struct checksum found;
    int rv = s.fd >= 0 ? 0 : probe_error(errno);

    if (rv == ERR_NOT_FOUND) {
        return rv;
    }
    if (unlink(path) != 0) {
        rv = -errno;
    } else {
        int synced = folder_sync_of(path);

        rv = rv != 0 ? rv : synced;
    }
    checksum_init(&found);
    rv = rv != 0 ? rv : read_content(&s, a, &found);
    close_if_open(s.fd);
    if (rv != 0) {
        checksum_close(&found);
        return rv;
    }
    checksum_close(c);
    *c = found;
    return 0;
}
