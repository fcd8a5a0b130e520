#include "wire/visible.h"

#include <string.h>

#include "base/bytes.h"
#include "base/err.h"

int visible_encode(const struct visible *v, struct buf *out)
{
    uint8_t *p = buf_room(out, VISIBLE_BYTES);

    if (p == NULL) {
        return out->err;
    }
    memcpy(p, v->db.b, 16);
    put_le64(p + 16, v->value);
    put_le32(p + 24, v->kind);
    buf_added(out, VISIBLE_BYTES);
    return 0;
}

int visible_count(size_t len)
{
    if (len % VISIBLE_BYTES != 0 || len / VISIBLE_BYTES > VISIBLE_RECORDS_MAX) {
        return ERR_CORRUPT;
    }
    return (int)(len / VISIBLE_BYTES);
}

void visible_decode(const void *bytes, unsigned i, struct visible *out)
{
    const uint8_t *p = (const uint8_t *)bytes + (size_t)i * VISIBLE_BYTES;

    memcpy(out->db.b, p, 16);
    out->value = get_le64(p + 16);
    out->kind = get_le32(p + 24);
}
