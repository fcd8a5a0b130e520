#include "changes/rows/pages.h"

#include <errno.h>
#include <stdlib.h>

#include "base/err.h"

/* The offset in page 1 of the number of reserved bytes per page. */
#define RESERVED_AT 20

int rows_page(const struct rows_pages *pages, enum rows_side side,
              uint32_t number, uint8_t *image)
{
    if (number == 0 || number > pages->count[side]) {
        return ERR_CORRUPT;
    }
    return pages->get(pages->data, side, number, image);
}

int rows_pages_measure(struct rows_pages *pages, enum rows_side side)
{
    uint8_t *image = malloc(pages->page_size);
    int rv = image == NULL ? -ENOMEM : rows_page(pages, side, 1, image);

    if (rv == 0) {
        pages->usable = pages->page_size - image[RESERVED_AT];
    }
    free(image);
    return rv;
}

int rows_btree_page(const struct rows_pages *pages, enum rows_side side,
                    uint32_t number, uint8_t *image, struct btree_page *page)
{
    int rv = rows_page(pages, side, number, image);

    return rv != 0 ? rv : btree_page_read(image, number, pages->usable, page);
}
