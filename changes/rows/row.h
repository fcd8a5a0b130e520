/* Loads the record of a row from its cell and its overflow pages. */
#ifndef ROWS_ROW_H
#define ROWS_ROW_H

#include "changes/rows/pages.h"

/* The most bytes of one row that are kept in memory. */
#define ROW_BYTES_MAX (64u << 20)

struct rows_row {
    int64_t rowid;
    const uint8_t *bytes; /* The record, borrowed from the page or `own`. */
    size_t len;
    uint8_t *own; /* This buffer is reused for the next row. */
    size_t own_size;
};

/* Loads the row of `cell`. If the record exceeds ROW_BYTES_MAX, its largest
 * values become VALUE_OMITTED until the rest fits. `row` starts as zeros and
 * may be reused until rows_row_close(). Returns 0, ERR_CORRUPT, -ENOMEM or the
 * error of a page. */
int rows_row_load(const struct rows_pages *pages, enum rows_side side,
                  const struct btree_cell *cell, struct rows_row *row);
void rows_row_close(struct rows_row *row);

#endif
