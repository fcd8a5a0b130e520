/* Rows are matched by 128-bit hashes of their key and of their record, so only
 * the hashes, the rowid and the location of each row are kept in memory. After
 * the caller has added the rows of both sides, pairing has three steps:
 *
 * 1. If the table's record layout is unchanged, sort the rows by content, and
 *    remove each old row together with an equal new one.
 * 2. Sort the rest by key. An old and a new row with the same key are an
 *    update. Any other old row is a delete, and any other new row an insert.
 * 3. Report the results to the caller, which loads the rows again.
 *
 * A slice is the set of keys whose hashes begin with the same bits. If the rows
 * do not fit in memory, the caller matches one slice at a time. */
#include "changes/rows/match.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "changes/rows/compare.h"

void matching_close(struct matching *m)
{
    free(m->list);
    free(m->fields);
    *m = (struct matching){0};
}

static void hash(const void *bytes, size_t len, uint64_t out[2])
{
    XXH128_hash_t h = XXH3_128bits(bytes, len);

    out[0] = h.high64;
    out[1] = h.low64;
}

static void hash_value(const struct value *v, uint64_t out[2])
{
    uint64_t number, state[5] = {out[0], out[1], v->kind};

    if (v->kind == VALUE_INTEGER) {
        state[3] = (uint64_t)v->integer;
    } else if (v->kind == VALUE_REAL) {
        memcpy(&number, &v->real, sizeof number);
        state[3] = number;
    } else {
        hash(v->bytes, v->len, &state[3]);
    }
    hash(state, sizeof state, out);
}

/* A rowid table allows any number of rows with NULL in their primary key, so
 * the rowid stands in for a NULL. */
static int hash_key(struct matching *m, const struct rows_table *table,
                    const struct rows_row *row, uint64_t out[2])
{
    unsigned n;
    int rv;

    if (m->n_fields <= table->n_fields) {
        struct value *grown =
            realloc(m->fields, (table->n_fields + 1) * sizeof *grown);
        if (grown == NULL) {
            return -ENOMEM;
        }
        m->fields = grown;
        m->n_fields = table->n_fields + 1;
    }
    rv = record_read(row->bytes, row->len, m->fields, table->n_fields, &n);
    for (unsigned i = 0; rv == 0 && i < table->n_columns; i++) {
        if (table->columns[i].key) {
            struct value v = rows_value(table, i, row, m->fields, n);
            if (v.kind == VALUE_NULL) {
                v.bytes = (const uint8_t *)&row->rowid;
                v.len = sizeof row->rowid;
            }
            hash_value(&v, out);
        }
    }
    return rv;
}

int matching_add(struct matching *m, enum rows_side side,
                 const struct rows_table *table, const struct rows_row *row,
                 struct row_place place)
{
    struct matched_row added = {
        .rowid = row->rowid, .place = place, .side = (uint8_t)side};

    if (table->identity == BY_KEY) {
        int rv = hash_key(m, table, row, added.key);
        if (rv != 0) {
            return rv;
        }
    } else {
        /* Flipping the sign bit preserves the order of rowids. */
        added.key[0] = (uint64_t)row->rowid ^ 1ull << 63;
    }
    if (m->slice_bits > 0 && added.key[0] >> (64 - m->slice_bits) != m->slice) {
        return 0;
    }
    hash(row->bytes, row->len, added.content);
    if (m->n == m->size) {
        size_t size = m->size ? 2 * m->size : 64;
        struct matched_row *list = realloc(m->list, size * sizeof *list);
        if (list == NULL) {
            return -ENOMEM;
        }
        m->list = list;
        m->size = size;
    }
    m->list[m->n++] = added;
    return 0;
}

static int compare_two(const uint64_t a[2], const uint64_t b[2])
{
    if (a[0] != b[0]) {
        return a[0] < b[0] ? -1 : 1;
    }
    return a[1] == b[1] ? 0 : a[1] < b[1] ? -1 : 1;
}

static int by_key(const void *left, const void *right)
{
    const struct matched_row *a = left, *b = right;
    int c = compare_two(a->key, b->key);

    return c != 0 ? c : a->side - b->side;
}

static int by_content(const void *left, const void *right)
{
    const struct matched_row *a = left, *b = right;
    int c = compare_two(a->content, b->content);

    return c != 0 ? c : by_key(left, right);
}

/* Removes each pair of rows that have the same content on opposite sides. */
static void cancel_equal(struct matching *m)
{
    size_t kept = 0, end;

    qsort(m->list, m->n, sizeof *m->list, by_content);
    for (size_t i = 0; i < m->n; i = end) {
        size_t count[2] = {0, 0}, both;
        for (end = i; end < m->n && compare_two(m->list[i].content,
                                                m->list[end].content) == 0;
             end++) {
            count[m->list[end].side]++;
        }
        both = count[0] < count[1] ? count[0] : count[1];
        count[0] = count[1] = both;
        for (size_t k = i; k < end; k++) {
            size_t *left = &count[m->list[k].side];
            if (*left > 0) {
                --*left;
            } else {
                m->list[kept++] = m->list[k];
            }
        }
    }
    m->n = kept;
}

/* Merges the two versions of each key into one element. */
static void join_sides(struct matching *m)
{
    size_t kept = 0;

    qsort(m->list, m->n, sizeof *m->list, by_key);
    for (size_t i = 0; i < m->n; i++) {
        struct matched_row row = m->list[i];
        const struct matched_row *next = &m->list[i + 1];
        if (row.side == ROWS_BEFORE && i + 1 < m->n &&
            next->side == ROWS_AFTER && compare_two(row.key, next->key) == 0) {
            struct row_place before = row.place;
            row = m->list[++i];
            row.before = before;
            row.updated = true;
        }
        m->list[kept++] = row;
    }
    m->n = kept;
}

static int deletes_first(const void *left, const void *right)
{
    const struct matched_row *a = left, *b = right;

    if (a->side != b->side) {
        return a->side - b->side;
    }
    if (a->rowid != b->rowid) {
        return a->rowid < b->rowid ? -1 : 1;
    }
    return compare_two(a->key, b->key);
}

int matching_resolve(struct matching *m, enum rows_identity identity,
                     bool same_layout, matching_cb pair, void *arg)
{
    int rv = 0;

    if (m->n == 0) {
        return 0;
    }
    if (same_layout) {
        cancel_equal(m);
    }
    join_sides(m);
    if (identity == BY_KEY) {
        qsort(m->list, m->n, sizeof *m->list, deletes_first);
    }
    for (size_t i = 0; rv == 0 && i < m->n; i++) {
        const struct matched_row *row = &m->list[i];
        rv = row->side == ROWS_BEFORE
                 ? pair(arg, &row->place, NULL)
                 : pair(arg, row->updated ? &row->before : NULL, &row->place);
    }
    m->n = 0;
    return rv;
}
