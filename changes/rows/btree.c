#include "changes/rows/btree.h"

#include "base/bytes.h"
#include "base/err.h"

const uint8_t *varint_read(const uint8_t *at, const uint8_t *end,
                           uint64_t *value)
{
    uint64_t v = 0;

    for (unsigned i = 0; i < 8; i++, at++) {
        if (at >= end) {
            return NULL;
        }
        v = v << 7 | (*at & 127u);
        if (*at < 128) {
            *value = v;
            return at + 1;
        }
    }
    if (at >= end) {
        return NULL;
    }
    *value = v << 8 | *at;
    return at + 1;
}

static unsigned header_bytes(const struct btree_page *page)
{
    return btree_is_interior(page) ? 12 : 8;
}

int btree_page_read(const uint8_t *bytes, uint32_t number, uint32_t usable,
                    struct btree_page *page)
{
    struct btree_page p = {
        .bytes = bytes, .usable = usable, .at = number == 1 ? 100 : 0};
    unsigned kind = bytes[p.at];

    if (kind != BTREE_INDEX_INTERIOR && kind != BTREE_TABLE_INTERIOR &&
        kind != BTREE_INDEX_LEAF && kind != BTREE_TABLE_LEAF) {
        return ERR_CORRUPT;
    }
    p.kind = kind;
    p.cells = get_be16(bytes + p.at + 3);
    if (p.at + header_bytes(&p) + 2 * p.cells > usable) {
        return ERR_CORRUPT;
    }
    *page = p;
    return 0;
}

/* How much of a record stays on the page: the formulas of section 1.6. */
static uint32_t local_bytes(const struct btree_page *page, uint64_t len)
{
    uint32_t usable = page->usable;
    uint32_t least = (usable - 12) * 32 / 255 - 23;
    uint32_t most = page->kind == BTREE_TABLE_LEAF
                        ? usable - 35
                        : (usable - 12) * 64 / 255 - 23;
    uint32_t part;

    if (len <= most) {
        return (uint32_t)len;
    }
    part = least + (uint32_t)((len - least) % (usable - 4));
    return part <= most ? part : least;
}

static int record_read_place(const struct btree_page *page, const uint8_t *at,
                             struct btree_cell *c)
{
    const uint8_t *end = page->bytes + page->usable;
    size_t room;

    at = varint_read(at, end, &c->len);
    if (at != NULL && page->kind == BTREE_TABLE_LEAF) {
        uint64_t rowid = 0;
        at = varint_read(at, end, &rowid);
        c->rowid = (int64_t)rowid;
    }
    if (at == NULL) {
        return ERR_CORRUPT;
    }
    c->bytes = at;
    c->local = local_bytes(page, c->len);
    room = (size_t)(end - at);
    if (c->local == c->len) {
        return c->local <= room ? 0 : ERR_CORRUPT;
    }
    if (c->local + 4 > room) {
        return ERR_CORRUPT;
    }
    c->overflow = get_be32(at + c->local);
    return 0;
}

int btree_cell_read(const struct btree_page *page, unsigned i,
                    struct btree_cell *cell)
{
    const uint8_t *end = page->bytes + page->usable, *at;
    unsigned first = page->at + header_bytes(page);
    struct btree_cell c = {0};
    int rv = 0;

    if (i == page->cells) {
        c.child = get_be32(page->bytes + page->at + 8);
        *cell = c;
        return 0;
    }
    at = page->bytes + get_be16(page->bytes + first + 2 * (size_t)i);
    if (at < page->bytes + first || at + 4 > end) {
        return ERR_CORRUPT;
    }
    if (btree_is_interior(page)) {
        c.child = get_be32(at);
        at += 4;
    }
    if (page->kind == BTREE_TABLE_INTERIOR) {
        uint64_t rowid;
        rv = varint_read(at, end, &rowid) == NULL ? ERR_CORRUPT : 0;
    } else {
        rv = record_read_place(page, at, &c);
    }
    if (rv == 0) {
        *cell = c;
    }
    return rv;
}
