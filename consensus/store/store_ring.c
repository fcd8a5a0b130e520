/* Why no record is ever taken for another one: each names the opening and the
 * block, which counts on from lap to lap, under one checksum. Records follow
 * each other without a gap, each is synced before the next one is written, and
 * a place is used again only when store.db durably has what was there. So
 * behind `kept` there is just what store.db lacks, and at most one record that
 * nobody was told of: whole, or torn and then the end.
 *
 * An invalid record is that torn end only if nothing shows that it was synced.
 * The header of any later record shows it, and so does store.mark.
 *
 * The record at `kept` stays: without it the file is not the store's own. */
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

#define RECORD_BLOCKS (RING_RECORD_BYTES / RING_BLOCK)
#define RING_BYTES ((off_t)RING_BLOCKS * RING_BLOCK)
/* What a reader takes in one go. */
#define PIECE_BLOCKS (4ull * RECORD_BLOCKS)
#define PIECE_BYTES ((size_t)PIECE_BLOCKS * RING_BLOCK)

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
    return (flags & O_CREAT) != 0 ? folder_sync_of(path) : 0;
}

/* Blocks that were never written cost more than those that were. Large writes
 * would give the file large folios, which slow down every small write. */
static int fill(int fd)
{
    enum { BYTES = 4 * RING_BLOCK };
    struct stat st;
    char *nothing;
    int rv = 0;

    if (fstat(fd, &st) != 0) {
        return -errno;
    }
    if (st.st_size >= RING_BYTES) {
        return 0;
    }
    nothing = must_alloc(BYTES);
    for (off_t at = 0; at < RING_BYTES && rv == 0; at += BYTES) {
        ssize_t n = pwrite(fd, nothing, BYTES, at);
        rv = n == BYTES ? 0 : n < 0 ? -errno : -ENOSPC;
    }
    if (rv == 0 && fsync(fd) != 0) {
        rv = -errno;
    }
    if (rv != 0) {
        (void)!ftruncate(fd, 0);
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

/* Behind a record. No record is cut in two by the file's end: all know where
 * that would be. */
static uint64_t next_after(uint64_t block, size_t len)
{
    uint64_t next = block + (len + RING_BLOCK - 1) / RING_BLOCK;

    return next % RING_BLOCKS > RING_BLOCKS - RECORD_BLOCKS
               ? next + RING_BLOCKS - next % RING_BLOCKS
               : next;
}

static off_t place_of(uint64_t block)
{
    return (off_t)(block % RING_BLOCKS) * RING_BLOCK;
}

static int write_out(const struct ring *r, size_t len)
{
    size_t all = (len + RING_BLOCK - 1) / RING_BLOCK * RING_BLOCK;
    ssize_t n = pwrite(r->fd, r->out, all, place_of(r->next));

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
        r->next = next_after(r->next, len);
    }
    return rv;
}

int ring_begin(struct ring *r, const char *folder, uint64_t starts)
{
    struct list nothing;
    int rv;

    *r = (struct ring){.starts = starts};
    rv = open_file(r, folder, O_CREAT);
    if (rv == 0) {
        rv = fill(r->fd);
    }
    if (rv == 0) {
        r->out = malloc(RING_RECORD_BYTES);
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

bool ring_has_room(const struct ring *r, size_t bytes)
{
    return r->open && !r->over &&
           bytes <= RING_RECORD_BYTES - RECORD_HEADER_BYTES &&
           r->next + RECORD_BLOCKS <= r->kept + RING_BLOCKS;
}

int ring_write(struct ring *r, const struct list *writes)
{
    int rv = add(r, writes);

    if (rv == 0) {
        return SQLITE_OK;
    }
    r->over = true; /* it may be there, or not */
    return rv == -ENOSPC || rv == -EDQUOT ? SQLITE_FULL : SQLITE_IOERR;
}

/* ---- reading ------------------------------------------------------------- */

int ring_find(struct ring *r, const char *folder, uint64_t starts,
              uint64_t kept)
{
    *r = (struct ring){
        .over = true, .starts = starts, .last = kept, .kept = kept};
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

static int read_piece(const struct ring *r, struct piece_of_ring *p,
                      uint64_t block)
{
    uint64_t left = RING_BLOCKS - block % RING_BLOCKS;
    ssize_t n;

    p->first = block;
    p->n = left < PIECE_BLOCKS ? left : PIECE_BLOCKS;
    n = pread(r->fd, p->bytes, p->n * RING_BLOCK, place_of(block));
    return n == (ssize_t)(p->n * RING_BLOCK) ? SQLITE_OK : SQLITE_IOERR;
}

/* The record that begins with this block; *len is 0 where there is none. */
static int find(const struct ring *r, struct piece_of_ring *p, uint64_t block,
                const uint8_t **record, size_t *len)
{
    struct record_place place = {r->starts, block};
    int rv = SQLITE_OK;

    if (block < p->first || block + RECORD_BLOCKS > p->first + p->n) {
        rv = read_piece(r, p, block);
    }
    if (rv == SQLITE_OK) {
        *record = p->bytes + (block - p->first) * RING_BLOCK;
        *len = record_length(&place, *record, RING_RECORD_BYTES);
    }
    return rv;
}

/* Returns SQLITE_CORRUPT if a record was begun after the block `end`. */
static int check_nothing_follows(const struct ring *r, struct piece_of_ring *p,
                                 uint64_t end)
{
    for (uint64_t block = end + 1; block < r->kept + RING_BLOCKS; block++) {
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
    struct piece_of_ring p = {.bytes = malloc(PIECE_BYTES)};
    uint64_t block = r->kept;
    const uint8_t *record;
    size_t len = 0;
    int rv;

    if (p.bytes == NULL) {
        out_of_memory(PIECE_BYTES);
    }
    while ((rv = find(r, &p, block, &record, &len)) == SQLITE_OK && len > 0) {
        r->last = block;
        block = next_after(block, len);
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

int ring_replay(const struct ring *r,
                int (*take)(void *data, const struct store_write *w),
                void *data, uint64_t *last)
{
    struct piece_of_ring p = {.bytes = malloc(PIECE_BYTES)};
    uint64_t end = r->last, block = r->kept;
    const uint8_t *record;
    size_t len = 0;
    int rv = p.bytes == NULL ? SQLITE_NOMEM : find(r, &p, block, &record, &len);

    if (rv == SQLITE_OK && len == 0) {
        rv = SQLITE_CORRUPT;
    }
    while (rv == SQLITE_OK && block != end) {
        uint64_t next = next_after(block, len);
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
