/* Relates the tables and columns after a transaction to those before it. */
#ifndef ROWS_PAIR_H
#define ROWS_PAIR_H

#include "changes/rows/schema.h"

/* Sets `former` and `rename_order` in `after`, and `kept` in `before`.
 *
 * A table continues the table that had its name, unless that table was renamed.
 * A rename is recognized only if the new name is free at that point. If a table
 * takes the name of a dropped table, or two tables swap names, the pairs follow
 * the names, and the rows that differ are reported. */
void rows_schema_pair(struct rows_schema *before, struct rows_schema *after);

/* Returns true if the rows of two paired tables can be compared one by one. */
bool rows_same_identity(const struct rows_table *before,
                        const struct rows_table *after);

#endif
