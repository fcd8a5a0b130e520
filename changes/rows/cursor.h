/* Iterates over the rows in some parts of a table's b-tree, in tree order. */
#ifndef ROWS_CURSOR_H
#define ROWS_CURSOR_H

#include <stdint.h>

#include "changes/rows/pages.h"
#include "changes/rows/tree.h"

/* Where a row is. */
struct row_place {
    uint32_t page;
    uint16_t cell;
};

struct row_cursor {
    const struct rows_pages *pages;
    enum rows_side side;
    const struct tree_parts *parts;
    uint32_t next_part;
    bool whole; /* tree_part.whole of the current part. */
    uint32_t left;
    unsigned depth;
    struct {
        uint8_t *image; /* kept for the next page at this depth */
        struct btree_page page;
        uint32_t number;
        unsigned next;
    } level[BTREE_DEPTH_MAX];

    /* The current row, which is borrowed until the next step. */
    bool valid;
    struct btree_cell cell;
    struct row_place place;
};

/* Positions the cursor before the first row. The parts must outlive it. */
void row_cursor_init(struct row_cursor *c, const struct rows_pages *pages,
                     enum rows_side side, const struct tree_parts *parts);
void row_cursor_close(struct row_cursor *c);

/* Returns 0 or an error. c->valid is false after the last row. */
int row_cursor_next(struct row_cursor *c);

#endif
