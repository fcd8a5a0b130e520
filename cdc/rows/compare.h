/* Is a row the same after the transaction? */
#ifndef ROWS_COMPARE_H
#define ROWS_COMPARE_H

#include <stdbool.h>

#include "cdc/rows/pages.h"
#include "cdc/rows/schema.h"

/* By its values, not by its bytes: a row that is older than a column lacks it,
 * and has its default. Columns that only one of the two tables has make no
 * difference, as long as the new ones hold their default. */
bool rows_same(const struct rows_table *const table[2],
               const struct rows_row *before, const struct rows_row *after);

/* Returns true if equal records mean equal rows in both versions of a table. */
bool rows_same_layout(const struct rows_table *const table[2]);

/* The value of column `i`, borrowed. `fields` are the `n` of the record. */
struct value rows_value(const struct rows_table *table, unsigned i,
                        const struct rows_row *row, const struct value *fields,
                        unsigned n);

#endif
