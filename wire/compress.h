/* lz4 blocks of known size, bounded on both sides. */
#ifndef WIRE_COMPRESS_H
#define WIRE_COMPRESS_H

#include <stddef.h>
#include <stdint.h>

/* The most bytes that a block of `len` bytes may take compressed; what does not
 * get that small is not worth the work of unpacking it. */
static inline size_t compress_max(size_t len)
{
    return len - len / 16;
}

/* The values are lz4's accelerations. The XOR of two versions of a page has
 * few matches besides runs of zeros. A writer waits for the encoding, so these
 * values trade 1 to 3% of a large commit's size for speed. */
enum compress_speed { COMPRESS_PAGE = 2, COMPRESS_CHANGE = 16 };

/* Compress `len` bytes into `out`, which has room for compress_max(len).
 * Returns the compressed length, 0 when it would be larger than that. */
size_t compress_block(const void *bytes, size_t len, enum compress_speed speed,
                      void *out);

/* Returns 0, or ERR_CORRUPT when the block does not give exactly `out_len`
 * bytes; `out` may then hold part of them. */
int decompress_block(const void *bytes, size_t len, void *out, size_t out_len);

#endif
