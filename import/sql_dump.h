/* Builds a database from SQL text, such as the output of sqlite3's .dump. */
#ifndef IMPORT_SQL_DUMP_H
#define IMPORT_SQL_DUMP_H

#include <sqlite3.h>
#include <stddef.h>
#include <stdint.h>

struct sql_dump;

/* Returns true if a file that begins with this string looks like a dump. */
bool sql_dump_detect(const char *start);

/* `path` is an empty file, and the only one that the statements can reach. A
 * `page_size` of 0 leaves the choice to SQLite. Returns NULL without memory. */
struct sql_dump *sql_dump_begin(const char *path, uint32_t page_size);

/* Runs the statements that these bytes complete. Returns false after a failure,
 * which sql_dump_end() explains. */
bool sql_dump_feed(struct sql_dump *d, const char *bytes, size_t len);

/* Frees `d`. Returns 0, or ERR_MISMATCH with a text in `why` that completes the
 * sentence "FILE ...". `omitted` may be NULL, and receives a mask of the header
 * values that the dump has not set: user_version and application_id. */
int sql_dump_end(struct sql_dump *d, unsigned *omitted, char *why, size_t size);

/* Returns 0 if the dump may replace `target`, ERR_MISMATCH if that would reset
 * an omitted value, or ERR_IO if `target` cannot be read. `why` is as above. */
int sql_dump_check_target(unsigned omitted, sqlite3 *target, char *why,
                          size_t size);

#endif
