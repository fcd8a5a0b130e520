#include "wire/bulk.h"

#include <stdckdint.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/limits.h"

void fragment_encode(const struct fragment *f, struct buf *out)
{
    uint8_t header[FRAGMENT_HEADER_BYTES];

    put_le64(header, f->id);
    put_le32(header + 8, f->total);
    put_le32(header + 12, f->offset);
    header[16] = f->kind;
    buf_append(out, header, sizeof header);
    buf_append(out, f->bytes, f->len);
}

int fragment_decode(const void *bytes, size_t len, struct fragment *out)
{
    const uint8_t *p = bytes;
    struct fragment f;
    uint32_t end;

    if (len <= FRAGMENT_HEADER_BYTES) {
        return ERR_CORRUPT;
    }
    f = (struct fragment){.id = get_le64(p),
                          .total = get_le32(p + 8),
                          .offset = get_le32(p + 12),
                          .kind = p[16],
                          .bytes = p + FRAGMENT_HEADER_BYTES,
                          .len = len - FRAGMENT_HEADER_BYTES};
    if (f.total > PACKET_BYTES_MAX) {
        return ERR_TOO_BIG;
    }
    if (ckd_add(&end, f.offset, f.len) || end > f.total) {
        return ERR_CORRUPT;
    }
    *out = f;
    return 0;
}

void mark_encode(const struct mark *m, uint8_t out[MARK_BYTES])
{
    put_le64(out, m->position);
    put_le64(out + 8, m->in_flight);
    put_le64(out + 16, m->sent_us);
}

int mark_decode(const void *bytes, size_t len, struct mark *out)
{
    const uint8_t *p = bytes;

    if (len != MARK_BYTES) {
        return ERR_CORRUPT;
    }
    *out = (struct mark){.position = get_le64(p),
                         .in_flight = get_le64(p + 8),
                         .sent_us = get_le64(p + 16)};
    return 0;
}
