/* Describes a page as edits of its previous image.
 *
 * An insert into a b-tree page adds a cell and shifts the cell pointers behind
 * it. An XOR of the two images contains all those pointers, while a patch only
 * says that they have moved. Layout: FORMATS.md, "Log entries". */
#ifndef WIRE_PAGE_PATCH_H
#define WIRE_PAGE_PATCH_H

#include <stddef.h>
#include <stdint.h>

/* A page that needs a longer patch is better compressed. */
static inline size_t page_patch_max(uint32_t page_size)
{
    return page_size / 8;
}

/* Writes the patch to `out`, which has room for page_patch_max() bytes. Returns
 * its length, or 0 if it does not fit. */
size_t page_patch_encode(const uint8_t *before, const uint8_t *image,
                         uint32_t page_size, uint8_t *out);

/* Turns `image` from the previous image into the new one. Returns 0, or
 * ERR_CORRUPT; `image` may then hold anything. */
int page_patch_apply(const uint8_t *patch, size_t len, uint8_t *image,
                     uint32_t page_size);

#endif
