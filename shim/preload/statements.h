/* The interposed SQLite functions that return query results, for a caller that
 * knows which copy of SQLite owns the connection. */
#ifndef SHIM_PRELOAD_STATEMENTS_H
#define SHIM_PRELOAD_STATEMENTS_H

#include "shim/preload/copies.h"

struct table_result {
    char ***table;
    int *rows, *columns;
};

struct blob_address {
    const char *schema, *table, *column;
    long long row;
};

/* Each takes the place of the SQLite function with the same suffix. */
int statements_step(const struct copy_calls *c, struct sqlite3_stmt *statement);
int statements_exec(const struct copy_calls *c, struct sqlite3 *db,
                    const char *sql, row_fn *row, void *arg, char **message);
int statements_get_table(const struct copy_calls *c, struct sqlite3 *db,
                         const char *sql, struct table_result out,
                         char **message);
int statements_blob_open(const struct copy_calls *c, struct sqlite3 *db,
                         struct blob_address at, int writable,
                         struct sqlite3_blob **blob);
unsigned char *statements_serialize(const struct copy_calls *c,
                                    struct sqlite3 *db, const char *schema,
                                    long long *size, unsigned flags);

#endif
