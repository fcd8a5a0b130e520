/* Pages of SQLite's b-trees as bytes (its file format, sections 1.5 and 1.6).
 *
 * These pure functions accept untrusted bytes, and return ERR_CORRUPT for an
 * inconsistent page. All results are borrowed from the page. */
#ifndef ROWS_BTREE_H
#define ROWS_BTREE_H

#include <stddef.h>
#include <stdint.h>

#define BTREE_DEPTH_MAX 20u /* SQLite's own bound */

enum btree_kind {
    BTREE_INDEX_INTERIOR = 2,
    BTREE_TABLE_INTERIOR = 5,
    BTREE_INDEX_LEAF = 10,
    BTREE_TABLE_LEAF = 13
};

struct btree_page {
    const uint8_t *bytes;
    uint32_t usable; /* bytes of a page that SQLite uses */
    unsigned at;     /* where the header is: 100 on page 1 */
    enum btree_kind kind;
    unsigned cells;
};

struct btree_cell {
    uint32_t child;       /* The left child, on an interior page. */
    int64_t rowid;        /* Only table b-trees have a rowid. */
    const uint8_t *bytes; /* The record, or NULL if the cell has none. */
    uint64_t len;         /* The size of the whole record. */
    uint32_t local;       /* Bytes of the record on this page. */
    uint32_t overflow;    /* The first overflow page, or 0. */
};

/* Returns 0, or ERR_CORRUPT if this is not a b-tree page. */
int btree_page_read(const uint8_t *bytes, uint32_t number, uint32_t usable,
                    struct btree_page *page);

static inline bool btree_is_interior(const struct btree_page *page)
{
    return page->kind == BTREE_INDEX_INTERIOR ||
           page->kind == BTREE_TABLE_INTERIOR;
}

/* Reads cell `i`. On an interior page, i == page->cells yields the right-most
 * child, without a record. Returns 0 or ERR_CORRUPT. */
int btree_cell_read(const struct btree_page *page, unsigned i,
                    struct btree_cell *cell);

/* Reads an SQLite varint of 1 to 9 bytes. Returns the address after it, or NULL
 * if the varint extends past `end`. */
const uint8_t *varint_read(const uint8_t *at, const uint8_t *end,
                           uint64_t *value);

#endif
