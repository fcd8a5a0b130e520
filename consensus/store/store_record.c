#include "consensus/store/store_record.h"

#include <assert.h>
#include <sqlite3.h>
#include <xxhash.h>

#include "base/bytes.h"

/* Lower values are the types of Raft entries. */
enum { TRUNCATION = 16, TERM_AND_VOTE = 17 };

static_assert(RAFT_COMMAND == 1 && RAFT_BARRIER == 2 && RAFT_CHANGE == 3,
              "the numbers are on disks");

bool record_takes(const struct store_write *w)
{
    return w->kind == STORE_APPEND || w->kind == STORE_TRUNCATE ||
           w->kind == STORE_META;
}

size_t record_bytes(const struct store_write *w)
{
    size_t len = RECORD_WRITE_BYTES;

    if (w->kind == STORE_APPEND) {
        len *= w->n;
        for (unsigned i = 0; i < w->n; i++) {
            len += w->entries[i].buf.len;
        }
    }
    return len;
}

static uint8_t *put_write(uint8_t *to, uint32_t kind, uint32_t group,
                          uint64_t index, uint64_t term,
                          const struct raft_buffer *data)
{
    put_le32(to, kind);
    put_le32(to + 4, group);
    put_le64(to + 8, index);
    put_le64(to + 16, term);
    put_le32(to + 24, (uint32_t)data->len);
    to += RECORD_WRITE_BYTES;
    if (data->len > 0) {
        memcpy(to, data->base, data->len);
    }
    return to + data->len;
}

static uint8_t *put(uint8_t *to, const struct store_write *w)
{
    static const struct raft_buffer nothing;

    assert(record_takes(w));
    if (w->kind == STORE_TRUNCATE) {
        return put_write(to, TRUNCATION, w->group, w->index, 0, &nothing);
    }
    if (w->kind == STORE_META) {
        return put_write(to, TERM_AND_VOTE, w->group, w->vote, w->term,
                         &nothing);
    }
    for (unsigned i = 0; i < w->n; i++) {
        const struct raft_entry *e = &w->entries[i];
        to = put_write(to, e->type, w->group, w->index + i, e->term, &e->buf);
    }
    return to;
}

size_t record_encode(const struct record_place *place,
                     const struct list *writes, uint8_t *out)
{
    uint8_t *to = out + RECORD_HEADER_BYTES;

    for (const struct list *l = writes->next; l != writes; l = l->next) {
        to = put(to, LIST_ENTRY(l, struct store_write, link));
    }
    put_le64(out + 8, place->starts);
    put_le64(out + 16, place->block);
    put_le64(out + 24, (uint64_t)(to - out));
    put_le64(out, XXH3_64bits(out + 8, (size_t)(to - out) - 8));
    return (size_t)(to - out);
}

bool record_begins(const struct record_place *place, const uint8_t *bytes)
{
    return get_le64(bytes + 8) == place->starts &&
           get_le64(bytes + 16) == place->block;
}

size_t record_length(const struct record_place *place, const uint8_t *bytes,
                     size_t len)
{
    uint64_t said;

    if (len < RECORD_HEADER_BYTES || !record_begins(place, bytes)) {
        return 0;
    }
    said = get_le64(bytes + 24);
    return said >= RECORD_HEADER_BYTES && said <= len &&
                   get_le64(bytes) == XXH3_64bits(bytes + 8, said - 8)
               ? (size_t)said
               : 0;
}

/* Decodes one write. Returns its length including data, or 0 if it is
 * invalid. */
static size_t get(const uint8_t *from, size_t len, struct store_write *w,
                  struct raft_entry *e)
{
    uint32_t kind;

    if (len < RECORD_WRITE_BYTES ||
        get_le32(from + 24) > len - RECORD_WRITE_BYTES) {
        return 0;
    }
    kind = get_le32(from);
    *w = (struct store_write){.kind = kind == TRUNCATION      ? STORE_TRUNCATE
                                      : kind == TERM_AND_VOTE ? STORE_META
                                                              : STORE_APPEND,
                              .group = get_le32(from + 4),
                              .index = get_le64(from + 8),
                              .vote = get_le64(from + 8),
                              .term = get_le64(from + 16),
                              .entries = e,
                              .n = 1};
    *e = (struct raft_entry){
        .term = w->term,
        .type = (unsigned short)kind,
        .buf = {.base = (void *)(uintptr_t)(from + RECORD_WRITE_BYTES),
                .len = get_le32(from + 24)}};
    if (w->kind == STORE_APPEND &&
        (kind < RAFT_COMMAND || kind > RAFT_CHANGE)) {
        return 0;
    }
    return RECORD_WRITE_BYTES + e->buf.len;
}

int record_decode(const uint8_t *record, size_t len,
                  int (*take)(void *data, const struct store_write *w),
                  void *data)
{
    size_t at = RECORD_HEADER_BYTES, n;
    int rv = SQLITE_OK;

    while (at < len && rv == SQLITE_OK) {
        struct raft_entry e;
        struct store_write w;
        n = get(record + at, len - at, &w, &e);
        rv = n == 0 ? SQLITE_CORRUPT : take(data, &w);
        at += n;
    }
    return rv;
}
