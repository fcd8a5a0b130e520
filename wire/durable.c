#include "wire/durable.h"

#include <string.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/limits.h"

int durable_encode(const struct durable *d, struct buf *out)
{
    uint8_t *p = buf_room(out, DURABLE_BYTES);

    if (p == NULL) {
        return out->err;
    }
    memcpy(p, d->db.b, 16);
    put_le64(p + 16, d->synced);
    put_le64(p + 24, d->compacted);
    put_le64(p + 32, d->wanted);
    put_le32(p + 40, d->state);
    buf_added(out, DURABLE_BYTES);
    return 0;
}

int durable_count(const void *bytes, size_t len)
{
    const uint8_t *p = bytes;

    if (len % DURABLE_BYTES != 0 || len / DURABLE_BYTES > GROUP_DATABASES_MAX) {
        return ERR_CORRUPT;
    }
    for (size_t at = 0; at < len; at += DURABLE_BYTES) {
        if (get_le32(p + at + 40) > DURABLE_NOT_HOSTED) {
            return ERR_CORRUPT;
        }
    }
    return (int)(len / DURABLE_BYTES);
}

void durable_decode(const void *bytes, unsigned i, struct durable *out)
{
    const uint8_t *p = (const uint8_t *)bytes + (size_t)i * DURABLE_BYTES;

    memcpy(out->db.b, p, 16);
    out->synced = get_le64(p + 16);
    out->compacted = get_le64(p + 24);
    out->wanted = get_le64(p + 32);
    out->state = get_le32(p + 40);
}
