/* Compares a row before and after a transaction. */
#ifndef ROWS_COMPARE_H
#define ROWS_COMPARE_H

#include "changes/rows/pages.h"
#include "changes/rows/schema.h"

/* Compares values rather than bytes, because a row that predates a column lacks
 * that field and reads as its default. Columns that only one table has are
 * ignored, provided that new columns hold their default. */
bool rows_same(const struct rows_table *const table[2],
               const struct rows_row *before, const struct rows_row *after);

/* Returns true if equal records mean equal rows in both versions of a table. */
bool rows_same_layout(const struct rows_table *const table[2]);

/* Returns the borrowed value of column `i`, given the record's `n` fields. */
struct value rows_value(const struct rows_table *table, unsigned i,
                        const struct rows_row *row, const struct value *fields,
                        unsigned n);

#endif
