#include "replication/commit/overlay.h"

#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"

uint32_t overlay_number(const struct overlay *o, uint32_t i)
{
    return get_le32(o->numbers + 4 * (size_t)i);
}

static uint8_t *image_at(const struct overlay *o, uint32_t i)
{
    return o->images + (size_t)i * o->page_size;
}

/* Returns the page's index, or o->count if it is absent. */
static uint32_t find(const struct overlay *o, uint32_t number)
{
    uint32_t i = 0;

    while (i < o->count && overlay_number(o, i) != number) {
        i++;
    }
    return i;
}

static bool grow(struct overlay *o)
{
    uint32_t capacity = o->capacity == 0 ? 4 : 2 * o->capacity;
    size_t bytes = (size_t)capacity * o->page_size;
    uint8_t *images = capacity <= CHAIN_PAGES_MAX && bytes <= CHAIN_BYTES_MAX
                          ? realloc(o->images, bytes)
                          : NULL;

    if (images == NULL) {
        return false;
    }
    o->images = images;
    o->capacity = capacity;
    return true;
}

static void set(struct overlay *o, uint32_t i, uint32_t number,
                const uint8_t *image, uint64_t hash, uint64_t txid)
{
    put_le32(o->numbers + 4 * (size_t)i, number);
    memcpy(image_at(o, i), image, o->page_size);
    o->hashes[i] = hash;
    o->txids[i] = txid;
}

bool overlay_add(struct overlay *o, const struct session_propose *m,
                 const uint64_t *hashes, uint64_t txid)
{
    if (m->count > CHAIN_PAGES_MAX) {
        return false;
    }
    o->page_size = m->page_size;
    for (uint32_t i = 0; i < m->count; i++) {
        uint32_t number = get_le32(m->numbers + 4 * (size_t)i);
        uint32_t at = find(o, number);
        if (number > m->db_pages) {
            continue;
        }
        if (at == o->capacity && !grow(o)) {
            return false;
        }
        o->count += at == o->count;
        set(o, at, number, m->images + (size_t)i * m->page_size, hashes[i],
            txid);
    }
    return true;
}

void overlay_forget(struct overlay *o, uint64_t txid)
{
    for (uint32_t i = o->count; i-- > 0;) {
        uint32_t last = o->count - 1;
        if (o->txids[i] > txid) {
            continue;
        }
        if (i != last) {
            set(o, i, overlay_number(o, last), image_at(o, last),
                o->hashes[last], o->txids[last]);
        }
        o->count--;
    }
}

const uint8_t *overlay_get(const struct overlay *o, uint32_t number)
{
    uint32_t at = find(o, number);

    return at < o->count ? image_at(o, at) : NULL;
}

void overlay_clear(struct overlay *o)
{
    free(o->images);
    o->images = NULL;
    o->count = o->capacity = 0;
}
