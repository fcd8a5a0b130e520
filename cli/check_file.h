/* Checks a database file before it is used as a backup or restored. */
#ifndef CLI_CHECK_FILE_H
#define CLI_CHECK_FILE_H

#include <sqlite3.h>
#include <stddef.h>
#include <stdint.h>

/* Runs the most thorough check that the schema allows without the
 * application's own collations and functions. Returns 0, ERR_CORRUPT, or ERR_IO
 * if an error prevented the check. `why` then continues a sentence about the
 * file: "is corrupt: ..." or "cannot be checked: ...". If the schema allows no
 * check, returns 0 and warns on stderr. */
int check_file(sqlite3 *db, char *why, size_t size);

/* Returns the first value of a query, or -1 if the query fails. */
int64_t query_number(sqlite3 *db, const char *sql);

#endif
