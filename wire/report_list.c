/* A list has the databases of one shard at most, so a sorted array is enough.
 */
#include "wire/report_list.h"

#include <stdckdint.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/limits.h"
#include "base/out_of_memory.h"

#define HEAD_BYTES 16u
#define UUID_BYTES sizeof(struct uuid)

void report_list_close(struct report_list *l)
{
    free(l->reports);
    *l = (struct report_list){0};
}

static uint64_t hash_of(const struct report *r)
{
    return XXH3_64bits(r->bytes, sizeof r->bytes);
}

/* Returns the index of the first record that is not before `db`. */
static unsigned place_of(const struct report_list *l, const void *db)
{
    unsigned low = 0, high = l->count;

    while (low < high) {
        unsigned middle = low + (high - low) / 2;
        if (memcmp(l->reports[middle].bytes, db, UUID_BYTES) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

struct report *report_list_find(const struct report_list *l,
                                const struct uuid *db)
{
    unsigned at = place_of(l, db->b);

    return at < l->count && uuid_equal(&l->reports[at].db, db) ? &l->reports[at]
                                                               : NULL;
}

bool report_list_put(struct report_list *l, const void *record, size_t size)
{
    struct report new = {.bytes = {0}};
    unsigned at = place_of(l, record);

    memcpy(new.bytes, record, size);
    if (at < l->count && uuid_equal(&l->reports[at].db, &new.db)) {
        if (memcmp(l->reports[at].bytes, new.bytes, sizeof new.bytes) == 0) {
            return false;
        }
        l->digest ^= hash_of(&l->reports[at]);
    } else {
        if (l->count == l->capacity) {
            l->capacity += l->capacity / 2 + 4;
            l->reports = must_grow(l->reports, l->capacity * sizeof new);
        }
        memmove(&l->reports[at + 1], &l->reports[at],
                (l->count++ - at) * sizeof new);
    }
    l->reports[at] = new;
    l->digest ^= hash_of(&new);
    return true;
}

bool report_list_remove(struct report_list *l, const struct uuid *db)
{
    struct report *r = report_list_find(l, db);

    if (r == NULL) {
        return false;
    }
    l->digest ^= hash_of(r);
    l->count--;
    memmove(r, r + 1, (size_t)(l->reports + l->count - r) * sizeof *r);
    return true;
}

int report_list_encode(const struct report_list *l, size_t size,
                       struct buf *out)
{
    for (unsigned i = 0; i < l->count; i++) {
        (void)buf_append(out, l->reports[i].bytes, size);
    }
    return out->err;
}

int report_changes_encode(const struct report_list *l, uint8_t kind,
                          size_t size, const struct report_list *changed,
                          struct buf *out)
{
    uint8_t head[HEAD_BYTES] = {kind, (uint8_t)size};
    uint32_t present = 0;

    for (unsigned i = 0; i < changed->count; i++) {
        present += report_list_find(l, &changed->reports[i].db) != NULL;
    }
    put_le32(head + 4, present);
    put_le64(head + 8, l->digest);
    (void)buf_append(out, head, sizeof head);
    for (unsigned i = 0; i < changed->count; i++) {
        const struct report *r = report_list_find(l, &changed->reports[i].db);
        if (r != NULL) {
            (void)buf_append(out, r->bytes, size);
        }
    }
    for (unsigned i = 0; i < changed->count; i++) {
        if (report_list_find(l, &changed->reports[i].db) == NULL) {
            (void)buf_append(out, changed->reports[i].bytes, UUID_BYTES);
        }
    }
    return out->err;
}

int report_changes_decode(const void *bytes, size_t len,
                          struct report_changes *out)
{
    const uint8_t *p = bytes;
    size_t size, count, rest;

    if (len < HEAD_BYTES) {
        return ERR_CORRUPT;
    }
    size = p[1];
    count = get_le32(p + 4);
    if (size < UUID_BYTES || size > REPORT_BYTES_MAX ||
        count > GROUP_DATABASES_MAX ||
        ckd_sub(&rest, len, HEAD_BYTES + count * size)) {
        return ERR_CORRUPT;
    }
    if (rest % UUID_BYTES != 0 || rest / UUID_BYTES > GROUP_DATABASES_MAX) {
        return ERR_CORRUPT;
    }
    *out = (struct report_changes){.kind = p[0],
                                   .size = size,
                                   .digest = get_le64(p + 8),
                                   .records = p + HEAD_BYTES,
                                   .removed = p + len - rest,
                                   .n_records = (unsigned)count,
                                   .n_removed = (unsigned)(rest / UUID_BYTES)};
    return 0;
}
