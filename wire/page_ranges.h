/* A short description of the pages that a large transaction writes.
 *
 * It is a list of ascending ranges, each with its first and its last page as
 * two 32-bit numbers. If the pages are too scattered, the ranges also cover
 * some pages between them. These functions do no I/O. */
#ifndef WIRE_PAGE_RANGES_H
#define WIRE_PAGE_RANGES_H

#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"

#define PAGE_RANGE_BYTES 8u
#define PAGE_RANGES_BYTES_MAX ((size_t)16384 * PAGE_RANGE_BYTES)

/* Appends one range. Returns 0 or out->err. */
int page_ranges_add(struct buf *out, uint32_t first, uint32_t last);

/* Appends at most PAGE_RANGES_BYTES_MAX that cover the ascending `numbers`.
 * Returns 0 or out->err. */
int page_ranges_encode(const uint32_t *numbers, uint32_t count,
                       struct buf *out);

/* Returns true if the ranges ascend, and lie within `db_pages`. */
bool page_ranges_valid(const uint8_t *bytes, size_t len, uint32_t db_pages);

#endif
