/* A database before and after a transaction, page by page. */
#ifndef ROWS_PAGES_H
#define ROWS_PAGES_H

#include <stddef.h>
#include <stdint.h>

#include "changes/rows/btree.h"

enum rows_side { ROWS_BEFORE, ROWS_AFTER };

struct rows_pages {
    void *data;
    /* Reads page `number` of that side into `image`. Returns 0, or an error
     * that ends the decoding. */
    int (*get)(void *data, enum rows_side side, uint32_t number,
               uint8_t *image);
    uint32_t count[2]; /* pages of each side; 0: no database yet */
    uint32_t page_size;
    uint32_t usable; /* page_size minus the reserved bytes. */
};

/* Like `get`, but for an untrusted page number. Returns ERR_CORRUPT if there is
 * no such page. */
int rows_page(const struct rows_pages *pages, enum rows_side side,
              uint32_t number, uint8_t *image);

/* Sets `usable` from page 1 of that side. Some extensions reserve the last
 * bytes of each page. */
int rows_pages_measure(struct rows_pages *pages, enum rows_side side);

/* Reads a page and parses it as a b-tree page, which borrows `image`. */
int rows_btree_page(const struct rows_pages *pages, enum rows_side side,
                    uint32_t number, uint8_t *image, struct btree_page *page);

#endif
