/* In SQLite's file format, a row is stored as a record: a header with one
 * serial type for each value, which gives the value's kind and size, followed
 * by the values. The b-tree cell holds the start of the record, and a chain of
 * overflow pages holds the rest.
 *
 * A record that fits in its cell is borrowed from the page, and a longer one is
 * copied into one buffer. If it exceeds ROW_BYTES_MAX, a binary search over the
 * header finds the largest value size at which the record fits. Each larger
 * value is replaced by its hash, and gets the serial type RECORD_TYPE_OMITTED.
 * A comparison of two records therefore still detects a change in that
 * value. */
#include "changes/rows/row.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "base/bytes.h"
#include "base/err.h"
#include "changes/rows/record.h"

#define RECORD_BYTES_MAX INT32_MAX /* SQLite's own limits */
#define HEADER_BYTES_MAX 98307u

/* A sequential reader of one record. */
struct stream {
    const struct rows_pages *pages;
    enum rows_side side;
    const uint8_t *at;
    size_t left;   /* This many bytes are available at `at`. */
    uint32_t next; /* The overflow page that follows them. */
    uint8_t *image;
};

/* Copies the next `len` bytes to `out`, or hashes them if `out` is NULL. */
static int stream_read(struct stream *s, uint64_t len, uint8_t *out,
                       XXH3_state_t *hash)
{
    while (len > 0) {
        size_t n;
        if (s->left == 0) {
            int rv = rows_page(s->pages, s->side, s->next, s->image);
            if (rv != 0) {
                return rv;
            }
            s->next = get_be32(s->image);
            s->at = s->image + 4;
            s->left = s->pages->usable - 4;
        }
        n = len < s->left ? (size_t)len : s->left;
        if (out != NULL) {
            memcpy(out, s->at, n);
            out += n;
        } else {
            XXH3_128bits_update(hash, s->at, n);
        }
        s->at += n;
        s->left -= n;
        len -= n;
    }
    return 0;
}

static int stream_hash(struct stream *s, uint64_t len,
                       uint8_t out[RECORD_OMITTED_BYTES])
{
    XXH3_state_t *state = XXH3_createState();
    XXH128_hash_t hash;
    int rv;

    if (state == NULL) {
        return -ENOMEM;
    }
    XXH3_128bits_reset(state);
    rv = stream_read(s, len, NULL, state);
    hash = XXH3_128bits_digest(state);
    memcpy(out, &hash, RECORD_OMITTED_BYTES);
    XXH3_freeState(state);
    return rv;
}

static int reserve(struct rows_row *row, size_t size)
{
    uint8_t *own;

    if (size <= row->own_size) {
        return 0;
    }
    own = realloc(row->own, size);
    if (own == NULL) {
        return -ENOMEM;
    }
    row->own = own;
    row->own_size = size;
    return 0;
}

/* ---- oversized records --------------------------------------------------- */

/* The serial types of a record, in a copy of its header. */
struct types {
    uint8_t *first, *end;
};

/* Returns the size of the values that are at most `limit` bytes long, or
 * UINT64_MAX if the header is corrupt. */
static uint64_t kept_bytes(struct types t, uint64_t limit)
{
    uint64_t sum = 0, type;

    for (const uint8_t *at = t.first; at < t.end;) {
        at = varint_read(at, t.end, &type);
        if (at == NULL || record_content_bytes(type) > RECORD_BYTES_MAX) {
            return UINT64_MAX;
        }
        sum += record_content_bytes(type) <= limit ? record_content_bytes(type)
                                                   : RECORD_OMITTED_BYTES;
    }
    return sum;
}

/* Returns the largest value size at which the record fits. The lower bound
 * always fits, because the size of the header limits the number of fields. */
static uint64_t value_limit(struct types t)
{
    uint64_t low = RECORD_OMITTED_BYTES, high = ROW_BYTES_MAX;

    while (low < high) {
        uint64_t middle = high - (high - low) / 2;
        if (kept_bytes(t, middle) <= ROW_BYTES_MAX) {
            low = middle;
        } else {
            high = middle - 1;
        }
    }
    return low;
}

/* Reads the values and appends them to the header. The serial type of an
 * omitted value is overwritten with a varint of the same length. */
static int read_values(struct stream *s, struct types t, uint64_t limit)
{
    uint8_t *out = t.end;
    int rv = 0;

    for (uint8_t *at = t.first; rv == 0 && at < t.end;) {
        uint64_t type;
        size_t width = (size_t)(varint_read(at, t.end, &type) - at);
        uint64_t len = record_content_bytes(type);
        if (len <= limit) {
            rv = stream_read(s, len, out, NULL);
            out += len;
        } else {
            rv = stream_hash(s, len, out);
            out += RECORD_OMITTED_BYTES;
            memset(at, 0x80, width - 1);
            at[width - 1] = RECORD_TYPE_OMITTED;
        }
        at += width;
    }
    return rv;
}

static int load_oversized(struct stream *s, uint64_t len, struct rows_row *row)
{
    const uint8_t *first;
    uint64_t header, limit;
    size_t skip;
    struct types t;
    int rv;

    first = varint_read(s->at, s->at + s->left, &header);
    skip = first == NULL ? 0 : (size_t)(first - s->at);
    if (first == NULL || header < skip || header > HEADER_BYTES_MAX) {
        return ERR_CORRUPT;
    }
    rv = reserve(row, HEADER_BYTES_MAX + ROW_BYTES_MAX);
    if (rv == 0) {
        rv = stream_read(s, header, row->own, NULL);
    }
    if (rv != 0) {
        return rv;
    }
    t = (struct types){row->own + skip, row->own + header};
    if (kept_bytes(t, RECORD_BYTES_MAX) != len - header) {
        return ERR_CORRUPT;
    }
    limit = value_limit(t);
    row->len = (size_t)(header + kept_bytes(t, limit));
    return read_values(s, t, limit);
}

/* ---- all records --------------------------------------------------------- */

int rows_row_load(const struct rows_pages *pages, enum rows_side side,
                  const struct btree_cell *cell, struct rows_row *row)
{
    struct stream s = {.pages = pages,
                       .side = side,
                       .at = cell->bytes,
                       .left = cell->local,
                       .next = cell->overflow};
    int rv;

    if (cell->len > RECORD_BYTES_MAX ||
        cell->len > (uint64_t)pages->count[side] * pages->page_size) {
        return ERR_CORRUPT;
    }
    row->rowid = cell->rowid;
    row->len = (size_t)cell->len;
    row->bytes = cell->bytes;
    if (cell->local == cell->len) {
        return 0;
    }
    s.image = malloc(pages->page_size);
    if (s.image == NULL) {
        return -ENOMEM;
    }
    if (cell->len > ROW_BYTES_MAX) {
        rv = load_oversized(&s, cell->len, row);
    } else {
        rv = reserve(row, row->len);
        rv = rv != 0 ? rv : stream_read(&s, cell->len, row->own, NULL);
    }
    row->bytes = row->own;
    free(s.image);
    return rv;
}

void rows_row_close(struct rows_row *row)
{
    free(row->own);
    *row = (struct rows_row){0};
}
