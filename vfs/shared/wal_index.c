/* Shared memory in blocks of 32 KiB. A block maps frames to pages by an array,
 * page number of frame, and pages to frames by a hash table with linear
 * probing, whose values are 1-based places in the array. The first block gives
 * up 136 bytes to the headers and so holds 34 frames less.
 *
 * Readers look only at frames up to the mxFrame of the header that they copied
 * when they began, and need no lock for that. Hence the order: entries first,
 * header copy 1, barrier, header copy 0. Whoever dies in between leaves entries
 * above mxFrame, which readers ignore and the next writer clears, or two
 * different header copies, after which the index is rebuilt from the WAL.
 */
#include "vfs/shared/wal_index.h"

#include <assert.h>
#include <errno.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "base/failpoint.h"
#include "vfs/shared/sqlite_code.h"
#include "vfs/shared/wal_format.h"
#include "vfs/shared/wal_index_block.h"

#define SUMMED_BYTES 40
#define RETIRED_VERSION 0x74726d6du /* No SQLite has this version. */

static_assert(sizeof(struct wal_index_header) == 48, "SQLite's layout");
static_assert(sizeof(struct wal_index_info) == 40, "SQLite's layout");
static_assert(2 * sizeof(struct wal_index_header) +
                      offsetof(struct wal_index_info, guard) ==
                  WAL_INDEX_GUARD_AT,
              "sessions look there");
static_assert(HASH_OFFSET + (size_t)HASH_SLOTS * 2 == BLOCK_BYTES,
              "SQLite's layout");

void wal_index_init(struct wal_index *x, sqlite3_file *db)
{
    *x = (struct wal_index){.db = db};
}

void wal_index_close(struct wal_index *x)
{
    free((void *)x->blocks);
    *x = (struct wal_index){.db = NULL};
}

int wal_index_map_block(struct wal_index *x, uint32_t number)
{
    volatile void *block = NULL;
    int rc;

    if (number < x->count && x->blocks[number] != NULL) {
        return 0;
    }
    if (number >= x->count) {
        void *grown =
            realloc((void *)x->blocks, sizeof *x->blocks * (number + 1));
        if (grown == NULL) {
            return -ENOMEM;
        }
        x->blocks = grown;
        while (x->count <= number) {
            x->blocks[x->count++] = NULL;
        }
    }
    rc = x->db->pMethods->xShmMap(x->db, (int)number, BLOCK_BYTES, 1, &block);
    if (rc == SQLITE_OK && block == NULL) {
        return ERR_IO;
    }
    x->blocks[number] = block;
    if (number == 0) {
        x->first = block;
    }
    return sqlite_code_err(rc);
}

static int block_at(struct wal_index *x, uint32_t number, struct block *b)
{
    int err = wal_index_map_block(x, number);

    if (err == 0) {
        *b = block_in(x->blocks[number], number);
    }
    return err;
}

int wal_index_map(struct wal_index *x)
{
    return wal_index_map_block(x, 0);
}

volatile struct wal_index_info *wal_index_info(const struct wal_index *x)
{
    return (
        volatile struct wal_index_info *)((volatile uint8_t *)x->first +
                                          2 * sizeof(struct wal_index_header));
}

static void header_checksum(const struct wal_index_header *h, uint32_t sum[2])
{
    sum[0] = sum[1] = 0;
    wal_checksum(wal_native_big_endian(), (const uint8_t *)h, SUMMED_BYTES,
                 sum);
}

int wal_index_read(const struct wal_index *x, struct wal_index_header *h)
{
    const uint8_t *shared = (const uint8_t *)x->first;
    struct wal_index_header first, second;
    uint32_t sum[2];

    memcpy(&first, shared, sizeof first);
    x->db->pMethods->xShmBarrier(x->db);
    memcpy(&second, shared + sizeof first, sizeof second);
    header_checksum(&first, sum);
    if (memcmp(&first, &second, sizeof first) != 0 || !first.is_init ||
        sum[0] != first.checksum[0] || sum[1] != first.checksum[1]) {
        return ERR_CORRUPT;
    }
    if (first.version != WAL_FORMAT_VERSION) {
        return ERR_VERSION;
    }
    *h = first;
    return 0;
}

bool wal_index_unchanged(const struct wal_index *x,
                         const struct wal_index_header *h)
{
    x->db->pMethods->xShmBarrier(x->db);
    return memcmp((const void *)x->first, h, sizeof *h) == 0;
}

void wal_index_retired_headers(struct wal_index_header out[2])
{
    out[0] =
        (struct wal_index_header){.version = RETIRED_VERSION, .is_init = 1};
    header_checksum(&out[0], out[0].checksum);
    out[1] = out[0];
}

bool wal_index_is_retired(const struct wal_index *x)
{
    return x->first != NULL &&
           ((const volatile struct wal_index_header *)x->first)->version ==
               RETIRED_VERSION;
}

void wal_index_publish(struct wal_index *x, struct wal_index_header *h)
{
    uint8_t *shared = (uint8_t *)x->first;

    h->is_init = 1;
    h->version = WAL_FORMAT_VERSION;
    header_checksum(h, h->checksum);
    x->db->pMethods->xShmBarrier(x->db);
    memcpy(shared + sizeof *h, h, sizeof *h);
    FAILPOINT("index.between_headers");
    x->db->pMethods->xShmBarrier(x->db);
    memcpy(shared, h, sizeof *h);
    x->db->pMethods->xShmBarrier(x->db);
}

int wal_index_reserve(struct wal_index *x, uint32_t frame)
{
    return wal_index_map_block(x, block_of(frame));
}

int wal_index_cleanup(struct wal_index *x, uint32_t committed)
{
    struct block b;
    int err;

    if (committed == 0) {
        return 0; /* the first entry of a block clears all of it */
    }
    err = block_at(x, block_of(committed), &b);
    if (err == 0) {
        block_cut(&b, committed - b.base);
    }
    return err;
}

int wal_index_append(struct wal_index *x, uint32_t committed, uint32_t frame,
                     uint32_t page)
{
    struct block b;
    int err = block_at(x, block_of(frame), &b);
    uint32_t place;

    if (err != 0) {
        return err;
    }
    place = frame - b.base;
    if (place == 1) {
        block_zero(&b);
    } else if (b.pages[place - 1] != 0) {
        if (frame <= committed) {
            return ERR_CORRUPT;
        }
        block_cut(&b, place - 1);
    }
    return block_put(&b, place, page);
}

int wal_index_find(struct wal_index *x, uint32_t min, uint32_t max,
                   uint32_t page, uint32_t *frame)
{
    uint32_t found = 0;

    if (max < min || max == 0) {
        *frame = 0;
        return 0;
    }
    for (uint32_t n = block_of(max) + 1; n-- > block_of(min) && found == 0;) {
        struct block b;
        int err = block_at(x, n, &b);
        if (err == 0) {
            err = block_find(&b, min, max, page, &found);
        }
        if (err != 0) {
            return err;
        }
    }
    *frame = found;
    return 0;
}

int wal_index_page(struct wal_index *x, uint32_t frame, uint32_t *page)
{
    struct block b;
    int err = block_at(x, block_of(frame), &b);

    if (err == 0) {
        *page = b.pages[frame - b.base - 1];
    }
    return err;
}

uint16_t wal_index_stored_page_size(uint32_t page_size)
{
    return (uint16_t)((page_size & 0xff00) | (page_size >> 16));
}

void wal_index_state(const struct wal_index_header *h, struct wal_state *s)
{
    memcpy(s->salt, h->salt, sizeof s->salt);
    s->frame = h->frames;
    s->cksum[0] = h->frame_checksum[0];
    s->cksum[1] = h->frame_checksum[1];
}

bool wal_state_equal(const struct wal_state *a, const struct wal_state *b)
{
    return memcmp(a->salt, b->salt, sizeof a->salt) == 0 &&
           a->frame == b->frame && a->cksum[0] == b->cksum[0] &&
           a->cksum[1] == b->cksum[1];
}
