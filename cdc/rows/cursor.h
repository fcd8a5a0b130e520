/* The rows of some parts of a table's tree, in the order of the tree. */
#ifndef ROWS_CURSOR_H
#define ROWS_CURSOR_H

#include <stdbool.h>
#include <stdint.h>

#include "cdc/rows/pages.h"
#include "cdc/rows/tree.h"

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
    bool whole; /* the part that it is in */
    uint32_t left;
    unsigned depth;
    struct {
        uint8_t *image; /* kept for the next page at this depth */
        struct btree_page page;
        uint32_t number;
        unsigned next;
    } level[BTREE_DEPTH_MAX];

    /* The row that it is at, borrowed until the next step. */
    bool valid;
    struct btree_cell cell;
    struct row_place place;
};

/* Before the first row. The parts must stay. */
void row_cursor_init(struct row_cursor *c, const struct rows_pages *pages,
                     enum rows_side side, const struct tree_parts *parts);
void row_cursor_close(struct row_cursor *c);

/* Returns 0, and c->valid is false at the end; or an error. */
int row_cursor_next(struct row_cursor *c);

#endif
