/* Pairs the rows before and after a transaction in tables whose identity is not
 * the rowid.
 *
 * A row with the same content on both sides has not changed. Of the other rows,
 * those with the same primary key are a pair, or those with the same rowid if
 * the table has no key. */
#ifndef ROWS_MATCH_H
#define ROWS_MATCH_H

#include <stddef.h>
#include <stdint.h>

#include "changes/rows/cursor.h"
#include "changes/rows/schema.h"

struct matched_row {
    uint64_t key[2]; /* The hash of the primary key, or else the rowid. */
    union {
        uint64_t content[2];     /* The hash of the record, until pairing. */
        struct row_place before; /* The old version, if `updated` is set. */
    };
    int64_t rowid;
    struct row_place place;
    uint8_t side; /* enum rows_side */
    bool updated;
};

struct matching {
    struct matched_row *list;
    size_t n, size;
    /* matching_add() ignores a row unless the first `slice_bits` bits of its
     * key's hash equal `slice`. */
    unsigned slice_bits;
    uint64_t slice;
    struct value *fields; /* Scratch space for one record. */
    unsigned n_fields;
};

void matching_close(struct matching *m);

/* Returns 0, -ENOMEM or ERR_CORRUPT. */
int matching_add(struct matching *m, enum rows_side side,
                 const struct rows_table *table, const struct rows_row *row,
                 struct row_place place);

/* Calls `pair` for each row that exists on only one side or differs between the
 * sides; the missing side is NULL. Empties `m`. A nonzero result of `pair` ends
 * the iteration.
 *
 * With BY_KEY the deletes come first, because keys that differ may be equal
 * under a collation. */
typedef int (*matching_cb)(void *arg, const struct row_place *before,
                           const struct row_place *after);
int matching_resolve(struct matching *m, enum rows_identity identity,
                     bool same_layout, matching_cb pair, void *arg);

#endif
