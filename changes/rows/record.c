#include "changes/rows/record.h"

#include <math.h>
#include <string.h>

#include "base/err.h"
#include "changes/rows/btree.h"

uint64_t record_content_bytes(uint64_t type)
{
    static const uint8_t fixed[] = {
        0, 1, 2, 3, 4, 6, 8, 8, 0, 0, RECORD_OMITTED_BYTES, 0};

    return type < 12 ? fixed[type] : (type - 12) / 2;
}

static uint64_t big_endian(const uint8_t *bytes, size_t len, uint64_t start)
{
    uint64_t v = start;

    for (size_t i = 0; i < len; i++) {
        v = v << 8 | bytes[i];
    }
    return v;
}

static struct value field(uint64_t type, const uint8_t *at, size_t len)
{
    struct value v = {.bytes = at, .len = len};

    if (type >= 12) {
        v.kind = type % 2 ? VALUE_TEXT : VALUE_BLOB;
    } else if (type == RECORD_TYPE_OMITTED) {
        v.kind = VALUE_OMITTED;
    } else if (type == 7) {
        uint64_t bits = big_endian(at, 8, 0);
        memcpy(&v.real, &bits, 8);
        v.kind = isnan(v.real) ? VALUE_NULL : VALUE_REAL; /* as SQLite does */
    } else if (type != 0) {
        v.kind = VALUE_INTEGER;
        v.integer = type >= 8 ? (int64_t)type - 8
                              : (int64_t)big_endian(
                                    at, len, at[0] & 128 ? UINT64_MAX : 0);
    }
    return v;
}

/* The fields of a record, one after the other. */
struct walk {
    const uint8_t *types, *types_end, *content, *end;
};

static int walk_begin(const uint8_t *bytes, size_t len, struct walk *w)
{
    uint64_t head;
    const uint8_t *types = varint_read(bytes, bytes + len, &head);

    if (types == NULL || head > len || bytes + head < types) {
        return ERR_CORRUPT;
    }
    *w = (struct walk){types, bytes + head, bytes + head, bytes + len};
    return 0;
}

static int walk_next(struct walk *w, uint64_t *type, size_t *len)
{
    uint64_t n;
    const uint8_t *next = varint_read(w->types, w->types_end, type);

    if (next == NULL || *type == 11) {
        return ERR_CORRUPT;
    }
    n = record_content_bytes(*type);
    if (n > (uint64_t)(w->end - w->content)) {
        return ERR_CORRUPT;
    }
    w->types = next;
    w->content += n;
    *len = (size_t)n;
    return 0;
}

int record_read(const uint8_t *bytes, size_t len, struct value *values,
                unsigned max, unsigned *n)
{
    struct walk w;
    uint64_t type;
    size_t size;
    unsigned count = 0;
    int rv = walk_begin(bytes, len, &w);

    while (rv == 0 && w.types < w.types_end) {
        rv = walk_next(&w, &type, &size);
        if (rv == 0 && count < max) {
            values[count] = field(type, w.content - size, size);
        }
        count++;
    }
    if (rv == 0) {
        *n = count;
    }
    return rv;
}

bool value_equal(const struct value *a, const struct value *b)
{
    if (a->kind != b->kind) {
        return false;
    }
    switch (a->kind) {
    case VALUE_NULL:
        return true;
    case VALUE_INTEGER:
        return a->integer == b->integer;
    case VALUE_REAL:
        return memcmp(&a->real, &b->real, sizeof a->real) == 0;
    default:
        return a->len == b->len && memcmp(a->bytes, b->bytes, a->len) == 0;
    }
}
