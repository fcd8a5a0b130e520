#include "wire/copies.h"

#include <string.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/limits.h"

int copy_encode(const struct copy_report *c, struct buf *out)
{
    uint8_t *p = buf_room(out, COPY_BYTES);

    if (p == NULL) {
        return out->err;
    }
    memcpy(p, c->db.b, 16);
    put_le64(p + 16, c->position.txid);
    put_le64(p + 24, c->position.hash);
    put_le32(p + 32, c->lag_ms);
    put_le32(p + 36, c->state);
    buf_added(out, COPY_BYTES);
    return 0;
}

int copies_count(const void *bytes, size_t len)
{
    const uint8_t *p = bytes;

    if (len % COPY_BYTES != 0 || len / COPY_BYTES > GROUP_DATABASES_MAX) {
        return ERR_CORRUPT;
    }
    for (size_t at = 0; at < len; at += COPY_BYTES) {
        if (get_le32(p + at + 36) > COPY_REFUSED) {
            return ERR_CORRUPT;
        }
    }
    return (int)(len / COPY_BYTES);
}

void copy_decode(const void *bytes, unsigned i, struct copy_report *out)
{
    const uint8_t *p = (const uint8_t *)bytes + (size_t)i * COPY_BYTES;

    memcpy(out->db.b, p, 16);
    out->position.txid = get_le64(p + 16);
    out->position.hash = get_le64(p + 24);
    out->lag_ms = get_le32(p + 32);
    out->state = get_le32(p + 36);
}
