/* A *record* holds a batch of log writes in whole blocks, and never wraps
 * around the end of the file. Records are later replayed into store.db, and
 * `kept` is the block of the last record that store.db has. The store's *start*
 * is a number that grows each time the store is opened.
 *
 * A record cannot be mistaken for another, because its checksum covers the
 * store's start and the block number, which keeps growing when the ring wraps.
 * Records are consecutive, each is synced before the next is written, and a
 * block is reused only when store.db durably has its content. So the records
 * after `kept` are exactly what store.db lacks, plus at most one unacknowledged
 * record. That record is either complete, or torn and thus the end.
 *
 * An invalid record is that torn end only if nothing shows that it was synced.
 * The header of any later record shows it, and so does store.mark.
 *
 * The record at `kept` is preserved, because it proves that the file belongs to
 * the store. */
#include "consensus/store/store_ring.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/failpoint.h"
#include "base/new_file.h"
#include "base/out_of_memory.h"

static size_t record_bytes_max(const struct ring *r)
{
    return r->shape.record_blocks * RING_BLOCK;
}

/* ---- the file ------------------------------------------------------------ */

static int open_file(struct ring *r, const char *folder, int flags)
{
    char path[PATH_MAX];
    int n = snprintf(path, sizeof path, "%s/store.ring", folder);

    if (n <= 0 || n >= PATH_MAX) {
        return -ENAMETOOLONG;
    }
    r->fd = open(path, O_RDWR | O_CLOEXEC | flags, 0600);
    if (r->fd < 0) {
        return -errno;
    }
    r->open = true;
    /* Read-ahead would give the file large folios, as large writes would. */
    (void)posix_fadvise(r->fd, 0, 0, POSIX_FADV_RANDOM);
    return (flags & O_CREAT) != 0 ? folder_sync_of(path) : 0;
}

/* Blocks that were never written cost more than those that were. Large writes
 * would give the file large folios, which slow down every small write. */
static int fill(int fd, off_t size)
{
    enum { BYTES = 4 * RING_BLOCK };
    struct stat st;
    char *nothing;
    int rv = 0;

    if (fstat(fd, &st) != 0) {
        return -errno;
    }
    if (st.st_size >= size) {
        return st.st_size == size || ftruncate(fd, size) == 0 ? 0 : -errno;
    }
    nothing = must_alloc(BYTES);
    for (off_t at = st.st_size; at < size && rv == 0; at += BYTES) {
        off_t len = size - at < BYTES ? size - at : BYTES;
        ssize_t n = pwrite(fd, nothing, (size_t)len, at);
        rv = n == len ? 0 : n < 0 ? -errno : -ENOSPC;
    }
    if (rv == 0 && fsync(fd) != 0) {
        rv = -errno;
    }
    if (rv != 0) {
        (void)!ftruncate(fd, st.st_size);
    }
    free(nothing);
    return rv;
}

void ring_close(struct ring *r)
{
    if (r->open) {
        close(r->fd);
        free(r->out);
        r->open = false;
        r->out = NULL;
    }
}

/* ---- writing ------------------------------------------------------------- */

/* Returns the block of the following record. Readers and the writer skip the
 * same blocks at the end of the file, so that no record wraps around. */
static uint64_t next_after(const struct ring *r, uint64_t block, size_t len)
{
    uint64_t next = block + (len + RING_BLOCK - 1) / RING_BLOCK;
    uint64_t left = r->shape.blocks - next % r->shape.blocks;

    return left < r->shape.record_blocks ? next + left : next;
}

static off_t place_of(const struct ring *r, uint64_t block)
{
    return (off_t)(block % r->shape.blocks) * RING_BLOCK;
}

static int write_out(const struct ring *r, size_t len)
{
    size_t all = (len + RING_BLOCK - 1) / RING_BLOCK * RING_BLOCK;
    ssize_t n = pwrite(r->fd, r->out, all, place_of(r, r->next));

    FAILPOINT("store.ring");
    if (n != (ssize_t)all) {
        return n >= 0 ? -ENOSPC : -errno;
    }
    return fdatasync(r->fd) != 0 ? -errno : 0;
}

static int add(struct ring *r, const struct list *writes)
{
    struct record_place place = {r->starts, r->next};
    size_t len = record_encode(&place, writes, r->out);
    int rv = write_out(r, len);

    if (rv == 0) {
        r->last = r->next;
        r->next = next_after(r, r->next, len);
    }
    return rv;
}

int ring_begin(struct ring *r, const char *folder, struct ring_shape shape,
               uint64_t starts)
{
    struct list nothing;
    int rv;

    *r = (struct ring){.shape = shape, .starts = starts};
    rv = open_file(r, folder, O_CREAT);
    if (rv == 0) {
        rv = fill(r->fd, (off_t)(shape.blocks * RING_BLOCK));
    }
    if (rv == 0) {
        r->out = malloc(record_bytes_max(r));
        rv = r->out == NULL ? -ENOMEM : 0;
    }
    if (rv == 0) {
        list_init(&nothing);
        rv = add(r, &nothing);
    }
    if (rv != 0) {
        ring_close(r);
    }
    return rv;
}

size_t ring_record_capacity(const struct ring *r)
{
    return r->open ? record_bytes_max(r) - RECORD_HEADER_BYTES : 0;
}

bool ring_has_room(const struct ring *r)
{
    return r->open && !r->over &&
           r->next + r->shape.record_blocks <= r->kept + r->shape.blocks;
}

int ring_write(struct ring *r, const struct list *writes)
{
    int rv = add(r, writes);

    if (rv == 0) {
        return SQLITE_OK;
    }
    r->over = true; /* The record may or may not be on disk. */
    return rv == -ENOSPC || rv == -EDQUOT ? SQLITE_FULL : SQLITE_IOERR;
}

/* ---- reading ------------------------------------------------------------- */

int ring_find(struct ring *r, const char *folder, struct ring_shape shape,
              uint64_t starts, uint64_t kept)
{
    *r = (struct ring){.shape = shape,
                       .over = true,
                       .starts = starts,
                       .last = kept,
                       .kept = kept};
    return open_file(r, folder, 0);
}

uint64_t ring_waiting(const struct ring *r)
{
    return r->last == r->kept ? 0 : r->next - r->kept;
}

struct piece_of_ring {
    uint64_t first, n; /* blocks */
    uint8_t *bytes;
};

/* A piece is as large as the largest record. */
static int read_piece(const struct ring *r, struct piece_of_ring *p,
                      uint64_t block)
{
    uint64_t left = r->shape.blocks - block % r->shape.blocks;
    size_t have = 0;

    p->first = block;
    p->n = left < r->shape.record_blocks ? left : r->shape.record_blocks;
    /* A read also stops short before a bad sector. Only the next read tells
     * that from a truncated file. */
    while (have < p->n * RING_BLOCK) {
        ssize_t n = pread(r->fd, p->bytes + have, p->n * RING_BLOCK - have,
                          place_of(r, block) + (off_t)have);
        if (n <= 0) {
            return n < 0 ? SQLITE_IOERR : SQLITE_CORRUPT;
        }
        have += (size_t)n;
    }
    return SQLITE_OK;
}

/* Returns the length of the record at `block` if the piece has all of it. */
static size_t length_in(const struct ring *r, const struct piece_of_ring *p,
                        uint64_t block)
{
    struct record_place place = {r->starts, block};
    uint64_t at = block - p->first;

    return at < p->n ? record_length(&place, p->bytes + at * RING_BLOCK,
                                     (p->n - at) * RING_BLOCK)
                     : 0;
}

/* Finds the record that begins at this block. *len is 0 if there is none. */
static int find(const struct ring *r, struct piece_of_ring *p, uint64_t block,
                const uint8_t **record, size_t *len)
{
    *len = length_in(r, p, block);
    if (*len == 0) {
        int rv = read_piece(r, p, block);
        if (rv != SQLITE_OK) {
            return rv;
        }
        *len = length_in(r, p, block);
    }
    *record = p->bytes + (block - p->first) * RING_BLOCK;
    return SQLITE_OK;
}

/* Returns SQLITE_CORRUPT if a record was begun after the block `end`. */
static int check_nothing_follows(const struct ring *r, struct piece_of_ring *p,
                                 uint64_t end)
{
    for (uint64_t block = end + 1; block < r->kept + r->shape.blocks; block++) {
        struct record_place place = {r->starts, block};
        if (block >= p->first + p->n) {
            int rv = read_piece(r, p, block);
            if (rv != SQLITE_OK) {
                return rv;
            }
        }
        if (record_begins(&place, p->bytes + (block - p->first) * RING_BLOCK)) {
            return SQLITE_CORRUPT;
        }
    }
    return SQLITE_OK;
}

int ring_verify(struct ring *r, uint64_t synced, uint64_t *bad_block)
{
    struct piece_of_ring p = {.bytes = malloc(record_bytes_max(r))};
    uint64_t block = r->kept;
    const uint8_t *record;
    size_t len = 0;
    int rv;

    if (p.bytes == NULL) {
        out_of_memory(record_bytes_max(r));
    }
    while ((rv = find(r, &p, block, &record, &len)) == SQLITE_OK && len > 0) {
        r->last = block;
        block = next_after(r, block, len);
    }
    if (rv == SQLITE_OK) {
        rv = block == r->kept || block <= synced
                 ? SQLITE_CORRUPT
                 : check_nothing_follows(r, &p, block);
    }
    *bad_block = block;
    free(p.bytes);
    return rv;
}

int ring_replay(const struct ring *r, uint64_t blocks,
                int (*take)(void *data, const struct store_write *w),
                void *data, uint64_t *last)
{
    struct piece_of_ring p = {.bytes = malloc(record_bytes_max(r))};
    uint64_t end = r->last, block = r->kept;
    const uint8_t *record;
    size_t len = 0;
    int rv = p.bytes == NULL ? SQLITE_NOMEM : find(r, &p, block, &record, &len);

    if (rv == SQLITE_OK && len == 0) {
        rv = SQLITE_CORRUPT;
    }
    while (rv == SQLITE_OK && block != end && block - r->kept < blocks) {
        uint64_t next = next_after(r, block, len);
        rv = find(r, &p, next, &record, &len);
        if (rv == SQLITE_OK && len == 0) {
            rv = SQLITE_CORRUPT;
        }
        if (rv == SQLITE_OK) {
            rv = record_decode(record, len, take, data);
        }
        block = next;
    }
    *last = block;
    free(p.bytes);
    return rv;
}

void ring_keep(struct ring *r, uint64_t last)
{
    r->kept = last;
}
