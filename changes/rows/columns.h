/* Uses SQLite to parse a CREATE TABLE statement.
 *
 * SQLite refuses to execute a statement that names functions or collations
 * which only the application has, but accepts it in a stored schema. The
 * statement is therefore inserted into the schema of an empty in-memory
 * database. No user data is involved. */
#ifndef ROWS_COLUMNS_H
#define ROWS_COLUMNS_H

#include "changes/rows/schema.h"

/* Implements rows_reader.columns; `data` is unused. Returns 0, -ENOMEM, or
 * ERR_CORRUPT if this SQLite cannot parse the statement. */
int rows_columns(void *data, enum text_encoding encoding, struct rows_table *t);

#endif
