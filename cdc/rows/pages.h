/* A database before and after a transaction, page by page. */
#ifndef ROWS_PAGES_H
#define ROWS_PAGES_H

#include <stddef.h>
#include <stdint.h>

#include "cdc/rows/btree.h"

enum rows_side { ROWS_BEFORE, ROWS_AFTER };

struct rows_pages {
    void *data;
    /* Page `number` as it is on that side into `image`. Returns 0 or an error,
     * which ends the decoding. */
    int (*get)(void *data, enum rows_side side, uint32_t number,
               uint8_t *image);
    uint32_t count[2]; /* pages of each side; 0: no database yet */
    uint32_t page_size;
    uint32_t usable; /* of a page: page_size less what is reserved */
};

/* The same, for any number that a file may hold: ERR_CORRUPT when there is no
 * such page. */
int rows_page(const struct rows_pages *pages, enum rows_side side,
              uint32_t number, uint8_t *image);

/* Learn from page 1 of that side what is usable: some extensions keep the last
 * bytes of each page for themselves. */
int rows_pages_measure(struct rows_pages *pages, enum rows_side side);

/* And as the page of a b-tree, which borrows `image`. */
int rows_btree_page(const struct rows_pages *pages, enum rows_side side,
                    uint32_t number, uint8_t *image, struct btree_page *page);

#endif
