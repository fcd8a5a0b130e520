#include "changes/rows/text.h"

#include "base/bytes.h"
#include "base/err.h"
#include "base/utf8.h"

static bool is_utf8(const uint8_t *bytes, size_t len)
{
    size_t at = 0, n = 1;
    uint32_t c;

    while (at < len && n > 0) {
        n = utf8_decode(bytes + at, len - at, &c);
        at += n;
    }
    return n > 0;
}

static size_t encode(uint32_t c, uint8_t *out)
{
    if (c < 0x80) {
        out[0] = (uint8_t)c;
        return 1;
    }
    if (c < 0x800) {
        out[0] = (uint8_t)(0xc0 | c >> 6);
        out[1] = (uint8_t)(0x80 | (c & 0x3f));
        return 2;
    }
    if (c < 0x10000) {
        out[0] = (uint8_t)(0xe0 | c >> 12);
        out[1] = (uint8_t)(0x80 | (c >> 6 & 0x3f));
        out[2] = (uint8_t)(0x80 | (c & 0x3f));
        return 3;
    }
    out[0] = (uint8_t)(0xf0 | c >> 18);
    out[1] = (uint8_t)(0x80 | (c >> 12 & 0x3f));
    out[2] = (uint8_t)(0x80 | (c >> 6 & 0x3f));
    out[3] = (uint8_t)(0x80 | (c & 0x3f));
    return 4;
}

static uint32_t unit(const uint8_t *p, enum text_encoding encoding)
{
    return encoding == TEXT_UTF16_LE ? get_le16(p) : get_be16(p);
}

/* Two units make a character when the first is a high surrogate. */
static int from_utf16(const uint8_t *bytes, size_t len,
                      enum text_encoding encoding, struct buf *out)
{
    size_t start = out->len;
    uint8_t utf8[4];

    for (size_t i = 0; i + 1 < len; i += 2) {
        uint32_t c = unit(bytes + i, encoding);
        if (c >= 0xd800 && c < 0xdc00 && i + 3 < len) {
            uint32_t low = unit(bytes + i + 2, encoding);
            c = low >= 0xdc00 && low < 0xe000
                    ? 0x10000 + ((c - 0xd800) << 10) + (low - 0xdc00)
                    : 0xd800;
            i += 2;
        }
        if (c >= 0xd800 && c < 0xe000) {
            out->len = start;
            return ERR_CORRUPT;
        }
        if (buf_append(out, utf8, encode(c, utf8)) != 0) {
            return out->err;
        }
    }
    if (len % 2 != 0) {
        out->len = start;
        return ERR_CORRUPT;
    }
    return 0;
}

int text_to_utf8(const uint8_t *bytes, size_t len, enum text_encoding encoding,
                 struct buf *out)
{
    if (encoding != TEXT_UTF8) {
        return from_utf16(bytes, len, encoding, out);
    }
    return is_utf8(bytes, len) ? buf_append(out, bytes, len) : ERR_CORRUPT;
}

int text_to_utf8_lenient(const uint8_t *bytes, size_t len,
                         enum text_encoding encoding, struct buf *out)
{
    size_t step = encoding == TEXT_UTF8 ? 1 : 2;

    if (text_to_utf8(bytes, len, encoding, out) != ERR_CORRUPT) {
        return out->err;
    }
    for (size_t at = 0; at + step <= len;) {
        uint8_t utf8[4];
        size_t n = step; /* Find the length of the next valid character. */
        while (n <= 4 && at + n <= len &&
               text_to_utf8(bytes + at, n, encoding, out) == ERR_CORRUPT) {
            n += step;
        }
        if (n > 4 || at + n > len) {
            buf_append(out, utf8, encode(step == 1 ? bytes[at] : 0xfffd, utf8));
            n = step;
        }
        at += n;
    }
    return out->err;
}
