#include "changes/rows/compare.h"

#include <stdlib.h>

struct value rows_value(const struct rows_table *table, unsigned i,
                        const struct rows_row *row, const struct value *fields,
                        unsigned n)
{
    const struct rows_column *c = &table->columns[i];
    struct value v;

    if (c->field == FIELD_ROWID) {
        return (struct value){.kind = VALUE_INTEGER, .integer = row->rowid};
    }
    v = (unsigned)c->field < n ? fields[c->field] : c->missing;
    if (c->real && v.kind == VALUE_INTEGER) {
        v.kind = VALUE_REAL;
        v.real = (double)v.integer;
    }
    return v;
}

/* Returns the index before the transaction of column `i`, or COLUMN_NEW. */
static int column_before(const struct rows_table *const table[2], unsigned i)
{
    return table[0] == table[1] ? (int)i : table[1]->columns[i].former;
}

bool rows_same_layout(const struct rows_table *const table[2])
{
    for (unsigned i = 0; table[0] != table[1] && i < table[1]->n_columns; i++) {
        const struct rows_column *now = &table[1]->columns[i], *then;
        if (now->former == COLUMN_NEW) {
            if (now->field < (int)table[0]->n_fields) {
                return false;
            }
            continue;
        }
        then = &table[0]->columns[now->former];
        if (now->field != then->field || now->real != then->real ||
            !value_equal(&now->missing, &then->missing)) {
            return false;
        }
    }
    return true;
}

static bool same_values(const struct rows_table *const table[2],
                        const struct rows_row *const row[2],
                        const struct value *const fields[2],
                        const unsigned n[2])
{
    for (unsigned i = 0; i < table[1]->n_columns; i++) {
        int k = column_before(table, i);
        struct value after = rows_value(table[1], i, row[1], fields[1], n[1]);
        struct value before =
            k != COLUMN_NEW
                ? rows_value(table[0], (unsigned)k, row[0], fields[0], n[0])
                : table[1]->columns[i].missing;
        if (!table[1]->columns[i].skipped && !value_equal(&before, &after)) {
            return false;
        }
    }
    return true;
}

bool rows_same(const struct rows_table *const table[2],
               const struct rows_row *before, const struct rows_row *after)
{
    const struct rows_row *const row[2] = {before, after};
    struct value *fields[2];
    unsigned n[2] = {0, 0};
    bool same;

    for (unsigned s = 0; s < 2; s++) {
        fields[s] = calloc(table[s]->n_fields + 1, sizeof **fields);
    }
    /* If memory runs out, the row counts as changed. At worst, this emits a
     * redundant event. */
    same = fields[0] != NULL && fields[1] != NULL;
    for (unsigned s = 0; same && s < 2; s++) {
        same = record_read(row[s]->bytes, row[s]->len, fields[s],
                           table[s]->n_fields, &n[s]) == 0;
    }
    same =
        same && same_values(table, row, (const struct value *const *)fields, n);
    free(fields[0]);
    free(fields[1]);
    return same;
}
