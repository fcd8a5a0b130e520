/* Pages of SQLite's b-trees as bytes (its file format, sections 1.5 and 1.6).
 *
 * Pure functions over bytes that anybody may have written: what does not add up
 * is ERR_CORRUPT. Everything found is borrowed from the page. */
#ifndef ROWS_BTREE_H
#define ROWS_BTREE_H

#include <stdbool.h>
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
    uint32_t child;       /* of an interior page: what comes before this cell */
    int64_t rowid;        /* in tables */
    const uint8_t *bytes; /* of the record; NULL: the cell has none */
    uint64_t len;         /* of the whole record */
    uint32_t local;       /* of it, bytes that are here */
    uint32_t overflow;    /* the page that has more; 0: all is here */
};

/* Returns 0, or ERR_CORRUPT: not the page of a b-tree. */
int btree_page_read(const uint8_t *bytes, uint32_t number, uint32_t usable,
                    struct btree_page *page);

static inline bool btree_is_interior(const struct btree_page *page)
{
    return page->kind == BTREE_INDEX_INTERIOR ||
           page->kind == BTREE_TABLE_INTERIOR;
}

/* Cell `i`. For i == page->cells an interior page has its right-most child,
 * without a record. Returns 0 or ERR_CORRUPT. */
int btree_cell_read(const struct btree_page *page, unsigned i,
                    struct btree_cell *cell);

/* SQLite's integers of 1 to 9 bytes. Returns where the next byte is, or NULL
 * when it would not end before `end`. */
const uint8_t *varint_read(const uint8_t *at, const uint8_t *end,
                           uint64_t *value);

#endif
