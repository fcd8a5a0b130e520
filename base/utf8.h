/* Decodes UTF-8. */
#ifndef BASE_UTF8_H
#define BASE_UTF8_H

#include <stddef.h>
#include <stdint.h>

#define UTF8_BYTES_MAX 4

/* Returns the length of the character that begins with `first`, or 0 if no
 * character does. */
static inline size_t utf8_length(uint8_t first)
{
    return first < 0x80             ? 1
           : (first & 0xe0) == 0xc0 ? 2
           : (first & 0xf0) == 0xe0 ? 3
           : (first & 0xf8) == 0xf0 ? 4
                                    : 0;
}

/* Decodes the first character of `len` bytes, where `len` is at least 1.
 * Returns its length, or 0 if it is invalid. Overlong forms, surrogates and
 * values beyond U+10FFFF are invalid. */
static inline size_t utf8_decode(const void *bytes, size_t len, uint32_t *out)
{
    static const uint32_t least[] = {0, 0, 0x80, 0x800, 0x10000};
    const uint8_t *p = bytes;
    size_t n = utf8_length(*p);
    uint32_t c = n == 1 ? *p : *p & (0x7fu >> n);

    if (n == 0 || n > len) {
        return 0;
    }
    for (size_t i = 1; i < n; i++) {
        if ((p[i] & 0xc0) != 0x80) {
            return 0;
        }
        c = c << 6 | (p[i] & 0x3fu);
    }
    if (c < least[n] || c > 0x10ffff || (c >= 0xd800 && c < 0xe000)) {
        return 0;
    }
    *out = c;
    return n;
}

#endif
