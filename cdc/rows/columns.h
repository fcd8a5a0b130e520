/* What a CREATE TABLE statement says, as SQLite itself reads it.
 *
 * Executed, a statement is refused when it names functions or collations that
 * only its application has. As part of a stored schema it is taken: so it is
 * put into an empty database in memory. No data is near. */
#ifndef ROWS_COLUMNS_H
#define ROWS_COLUMNS_H

#include "cdc/rows/schema.h"

/* For struct rows_reader; `data` is not used. -ENOMEM, or ERR_CORRUPT: this
 * SQLite cannot read the statement. */
int rows_columns(void *data, enum text_encoding encoding, struct rows_table *t);

#endif
