/* Checks a database file before it is used as a backup or restored. */
#ifndef IMPORT_CHECK_FILE_H
#define IMPORT_CHECK_FILE_H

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

/* Opens a file that no program uses, and creates nothing beside it. Returns an
 * SQLite result code. The caller closes *db in any case. */
int open_immutable(const char *path, sqlite3 **db);

/* Runs check_file() on such a file. If the file is encrypted or this SQLite
 * cannot parse its schema, the function warns and returns 0. */
int check_path(const char *path, char *why, size_t size);

/* Receives what a check has read from the main file. If it returns false, the
 * check fails soon. */
typedef bool (*check_read_cb)(void *arg, const uint8_t *bytes, size_t len,
                              uint64_t offset);

/* Checks only the structure of the database at `path` with its -wal. SQLite
 * reads every page in use, and then those of the tables again. Returns as
 * check_file(), or ERR_BUSY. */
int check_structure_at(const char *path, check_read_cb on_read, void *arg,
                       char *why, size_t size);

#endif
