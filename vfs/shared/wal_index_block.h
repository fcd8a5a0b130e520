/* One block of the wal-index, as the top of wal_index.c describes it. */
#ifndef VFS_WAL_INDEX_BLOCK_H
#define VFS_WAL_INDEX_BLOCK_H

#include <string.h>

#include "base/err.h"
#include "vfs/shared/wal_index.h"

#define BLOCK_BYTES WAL_INDEX_BLOCK_BYTES
#define BLOCK_FRAMES 4096u
#define HASH_SLOTS 8192u
#define HASH_FACTOR 383u
#define HASH_OFFSET ((size_t)BLOCK_FRAMES * 4)
#define HEADERS_BYTES 136u
#define FIRST_FRAMES (BLOCK_FRAMES - HEADERS_BYTES / 4)

/* One block, seen as its two tables. */
struct block {
    /* The page numbers of frames base+1, base+2, ... */
    volatile uint32_t *pages;
    volatile uint16_t *hash;
    uint32_t base;
    uint32_t frames; /* The block's capacity in frames. */
};

/* Maps x->blocks[number], and creates the block if it is missing. */
int wal_index_map_block(struct wal_index *x, uint32_t number);

static inline uint32_t block_of(uint32_t frame)
{
    return (frame + BLOCK_FRAMES - FIRST_FRAMES - 1) / BLOCK_FRAMES;
}

static inline struct block block_in(volatile void *bytes, uint32_t number)
{
    struct block b = {
        .pages = bytes,
        .hash = (volatile uint16_t *)((volatile uint8_t *)bytes + HASH_OFFSET),
        .base = FIRST_FRAMES + (number - 1) * BLOCK_FRAMES,
        .frames = BLOCK_FRAMES,
    };

    if (number == 0) {
        b.pages += HEADERS_BYTES / 4;
        b.base = 0;
        b.frames = FIRST_FRAMES;
    }
    return b;
}

static inline uint32_t hash_slot(uint32_t page)
{
    return (page * HASH_FACTOR) & (HASH_SLOTS - 1);
}

static inline uint32_t next_slot(uint32_t slot)
{
    return (slot + 1) & (HASH_SLOTS - 1);
}

static inline void block_zero(const struct block *b)
{
    memset((void *)b->pages, 0, (size_t)b->frames * 4);
    memset((void *)b->hash, 0, (size_t)HASH_SLOTS * 2);
}

/* Drop all entries after the first `keep`. */
static inline void block_cut(const struct block *b, uint32_t keep)
{
    for (uint32_t i = 0; i < HASH_SLOTS; i++) {
        if (b->hash[i] > keep) {
            __atomic_store_n(&b->hash[i], 0, __ATOMIC_RELAXED);
        }
    }
    memset((void *)(b->pages + keep), 0, (size_t)(b->frames - keep) * 4);
}

/* `place` is 1-based. The page array is written first, because a reader that
 * finds the hash entry then reads the array. */
static inline int block_put(const struct block *b, uint32_t place,
                            uint32_t page)
{
    uint32_t slot = hash_slot(page), left = place;

    while (b->hash[slot] != 0) {
        if (left-- == 0) {
            return ERR_CORRUPT;
        }
        slot = next_slot(slot);
    }
    b->pages[place - 1] = page;
    __atomic_store_n(&b->hash[slot], (uint16_t)place, __ATOMIC_RELEASE);
    return 0;
}

static inline int block_find(const struct block *b, uint32_t min, uint32_t max,
                             uint32_t page, uint32_t *frame)
{
    uint32_t slot = hash_slot(page), left = HASH_SLOTS, found = 0, place;

    while ((place = __atomic_load_n(&b->hash[slot], __ATOMIC_ACQUIRE)) != 0) {
        uint32_t at = b->base + place;
        if (place > b->frames || left-- == 0) {
            return ERR_CORRUPT;
        }
        if (at >= min && at <= max && b->pages[place - 1] == page &&
            at > found) {
            found = at;
        }
        slot = next_slot(slot);
    }
    *frame = found;
    return 0;
}

#endif
