/* The sum is kept equal to the XOR of `hashes` at all times. */
#include "vfs/file/checksum.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/err.h"
#include "base/out_of_memory.h"
#include "vfs/file/apply_internal.h"
#include "wire/entry.h"

/* Read this much at a time when scanning. */
#define SCAN_BYTES (256u << 10)
#define STEP_BYTES (16u << 20)

void checksum_init(struct checksum *c)
{
    *c = (struct checksum){.hashes = NULL};
}

void checksum_close(struct checksum *c)
{
    free(c->hashes);
    checksum_init(c);
}

static int grow(struct checksum *c, uint32_t pages)
{
    if (pages > c->capacity) {
        uint64_t room = pages + (uint64_t)pages / 2 + 64;
        uint64_t *grown = realloc(c->hashes, room * sizeof *grown);
        if (grown == NULL) {
            return -ENOMEM;
        }
        c->hashes = grown;
        c->capacity = room > UINT32_MAX ? UINT32_MAX : (uint32_t)room;
    }
    memset(c->hashes + c->pages, 0,
           (size_t)(pages - c->pages) * sizeof *c->hashes);
    c->pages = pages;
    return 0;
}

int checksum_set(struct checksum *c, uint32_t number, uint64_t hash)
{
    if (number == 0) {
        return ERR_CORRUPT;
    }
    if (number > c->pages) {
        int err = grow(c, number);
        if (err != 0) {
            return err;
        }
    }
    c->sum ^= c->hashes[number - 1] ^ hash;
    c->hashes[number - 1] = hash;
    return 0;
}

int checksum_resize(struct checksum *c, uint32_t pages)
{
    if (pages > c->pages) {
        return grow(c, pages);
    }
    for (uint32_t i = pages; i < c->pages; i++) {
        c->sum ^= c->hashes[i];
    }
    c->pages = pages;
    return 0;
}

uint64_t checksum_preview(const struct checksum *c, const uint32_t *numbers,
                          const uint64_t *hashes, uint32_t count,
                          uint32_t db_pages)
{
    uint64_t sum = c->sum;

    for (uint32_t i = db_pages; i < c->pages; i++) {
        sum ^= c->hashes[i];
    }
    for (uint32_t i = 0; i < count; i++) {
        if (numbers[i] == 0 || numbers[i] > db_pages) {
            continue;
        }
        sum ^= hashes[i];
        if (numbers[i] <= c->pages) {
            sum ^= c->hashes[numbers[i] - 1];
        }
    }
    return sum;
}

/* ---- the hash file ------------------------------------------------------- */

int checksum_load(struct checksum *c, struct apply *a, const char *path)
{
    uint32_t pages;
    int err = hash_file_open(a, path, &pages);

    err = err != 0 ? err : checksum_resize(c, pages);
    err = err != 0 ? err : hash_file_read(a, c->hashes, pages);
    for (uint32_t i = 0; i < c->pages; i++) {
        c->sum ^= c->hashes[i];
    }
    if (err != 0) {
        checksum_close(c);
    }
    return err;
}

/* `c` has the WAL's version of a page, which may never reach the file. */
static int store_beside_wal(const struct checksum *c, struct apply *a)
{
    uint8_t *in_wal = must_alloc(c->pages / NBBY + 1);
    uint32_t page;
    int err = 0;

    for (uint32_t frame = wal_index_backfilled(&a->index);
         err == 0 && frame < a->h.frames; frame++) {
        err = wal_index_page(&a->index, frame + 1, &page);
        if (err == 0 && page - 1 < c->pages) {
            setbit(in_wal, page - 1);
        }
    }
    err = err != 0 ? err : hash_file_store(a, c->hashes, c->pages, in_wal);
    free(in_wal);
    return err;
}

int checksum_save(const struct checksum *c, struct apply *a)
{
    int err = apply_sync_file(a, a->files.db);

    if (err == 0 &&
        (wal_index_read(&a->index, &a->h) != 0 || !apply_is_expected(a) ||
         stamp_compare(a) != FOREIGN_NONE || apply_pages(a) != c->pages)) {
        err = ERR_FOREIGN;
    }
    err = err != 0 ? err : apply_check_identity(a);
    err = err != 0 ? err : store_beside_wal(c, a);
    if (err != 0) {
        hash_file_discard(a);
    }
    return err;
}

/* ---- scans --------------------------------------------------------------- */

static int forget_wal_pages(struct checksum *c, struct apply *a)
{
    uint32_t number;
    int err = 0;

    for (uint32_t frame = 1; err == 0 && frame <= a->h.frames; frame++) {
        err = wal_index_page(&a->index, frame, &number);
        if (err == 0 && number - 1 < c->pages) {
            err = checksum_set(c, number, 0);
        }
    }
    return err;
}

int checksum_scan_begin(struct checksum_scan *s, struct checksum *c,
                        struct apply *a)
{
    int err = c->pages > 0 ? forget_wal_pages(c, a) : 0;

    *s = (struct checksum_scan){.page_size = apply_page_size(a)};
    err = err != 0 ? err : page_reader_open(a, &s->reader);
    err = err != 0 ? err : checksum_resize(c, page_reader_count(s->reader));
    if (err != 0) {
        checksum_scan_end(s);
    }
    return err;
}

/* Returns how many of the next pages lack a hash, up to SCAN_BYTES. */
static uint32_t run_length(const struct checksum_scan *s,
                           const struct checksum *c)
{
    uint32_t most = MIN(c->pages - s->done, SCAN_BYTES / s->page_size), n = 0;

    while (n < most && c->hashes[s->done + n] == 0) {
        n++;
    }
    return n;
}

int checksum_scan_step(struct checksum_scan *s, struct checksum *c)
{
    uint32_t size = s->page_size;
    uint8_t *images = malloc(SCAN_BYTES);
    int err = images == NULL ? -ENOMEM : 0;

    for (size_t read = 0;
         err == 0 && s->done < c->pages && read < STEP_BYTES;) {
        uint32_t first = s->done + 1, count = run_length(s, c);

        err = count == 0 ? 0 : page_reader_run(s->reader, first, count, images);
        for (uint32_t i = 0; i < count && err == 0; i++) {
            err = checksum_set(
                c, first + i,
                page_hash(first + i, images + (size_t)i * size, size));
        }
        s->done += MAX(count, 1);
        read += (size_t)count * size;
    }
    free(images);
    if (err != 0 || s->done == c->pages) {
        checksum_scan_end(s);
    }
    return err;
}

void checksum_scan_end(struct checksum_scan *s)
{
    if (s->reader != NULL) {
        page_reader_close(s->reader);
        s->reader = NULL;
    }
}

int checksum_scan(struct checksum *c, struct apply *a)
{
    struct checksum_scan s;
    struct checksum found;
    int err;

    checksum_init(&found);
    err = checksum_scan_begin(&s, &found, a);
    while (s.reader != NULL) {
        err = checksum_scan_step(&s, &found);
    }
    if (err != 0) {
        checksum_close(&found);
        return err;
    }
    checksum_close(c);
    *c = found;
    return 0;
}
