/* A SQLite connection that caches its statements (see also failure.h). */
#ifndef HOSTING_MIRROR_SQL_H
#define HOSTING_MIRROR_SQL_H

#include <sqlite3.h>
#include <stddef.h>
#include <stdint.h>

#include "hosting/mirror/failure.h"

#define SQL_STATEMENTS_MAX 64

struct sql {
    sqlite3 *db; /* It is NULL while the connection is closed. */
    const char *path;
    struct failure *failure;
    bool corrupt; /* SQLite has found the file to be corrupt. */
    sqlite3_stmt *current;
    struct {
        const char *text;
        sqlite3_stmt *statement;
    } cache[SQL_STATEMENTS_MAX];
};

/* Borrows `path` and `failure`. `flags` and `vfs` are those of SQLite. */
bool sql_open(struct sql *s, const char *path, int flags, const char *vfs,
              struct failure *failure);
/* Opens `name`, and calls it `path` in messages. */
bool sql_open_as(struct sql *s, const char *name, const char *path, int flags,
                 const char *vfs, struct failure *failure);
void sql_close(struct sql *s);

/* Runs one statement, whose text must be a literal. Each letter of `types`
 * binds a parameter: i is an int64_t, t is a string, and b is a pointer and a
 * size_t. Returns the first row, which is valid until the next call, or NULL.
 */
sqlite3_stmt *sql_run(struct sql *s, const char *text, const char *types, ...);

/* Returns the row after the one that was returned last, or NULL. */
sqlite3_stmt *sql_next(struct sql *s);

/* Runs statements that have no parameters, without caching them. */
void sql_script(struct sql *s, const char *text);

/* Commits an open transaction, or rolls it back after a failure. Returns true
 * if nothing has failed. */
bool sql_end(struct sql *s);

/* Returns 0 if `row` is NULL. */
static inline int64_t sql_integer(sqlite3_stmt *row, int column)
{
    return row != NULL ? sqlite3_column_int64(row, column) : 0;
}

static inline const char *sql_text(sqlite3_stmt *row, int column)
{
    const unsigned char *text = sqlite3_column_text(row, column);

    return text != NULL ? (const char *)text : "";
}

static inline int64_t sql_random(void)
{
    int64_t value;

    sqlite3_randomness(sizeof value, &value);
    return value;
}

#endif
