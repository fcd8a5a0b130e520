#include "vfs/chain/guest_replay.h"

#include <stdlib.h>

#include "vfs/client/guest_sqlite.h"

struct replay {
    sqlite3_value **values; /* It has one row after the other. */
    size_t count, capacity;
    size_t columns; /* It is 0 while the rows are being copied. */
    size_t row;     /* The index of the current row's first value. */
    int changes;
};

struct pointer_table guest_replays;
_Thread_local struct guest_replay_count guest_replay_count;

void guest_replay_end(sqlite3_stmt *statement)
{
    struct replay *r = pointer_table_take(&guest_replays, statement);

    if (r != NULL && r->columns > 0) {
        sqlite3 *connection = sqlite3_db_handle(statement);

        guest_replay_count = (struct guest_replay_count){
            connection, r->changes, sqlite3_total_changes(connection)};
    }
    if (r != NULL) {
        for (size_t i = 0; i < r->count; i++) {
            sqlite3_value_free(r->values[i]);
        }
        free((void *)r->values);
        free(r);
    }
}

/* ---- copying ------------------------------------------------------------- */

static bool append(struct replay *r, const sqlite3_value *value)
{
    if (r->count == r->capacity) {
        size_t capacity = 2 * r->capacity + 8;
        void *larger =
            reallocarray((void *)r->values, capacity, sizeof(sqlite3_value *));

        if (larger == NULL) {
            return false;
        }
        r->values = (sqlite3_value **)larger;
        r->capacity = capacity;
    }
    r->values[r->count] = sqlite3_value_dup(value);
    return r->values[r->count++] != NULL;
}

static bool copy_row(struct replay *r, sqlite3_stmt *statement, int columns)
{
    bool copied = true;

    for (int i = 0; copied && i < columns; i++) {
        copied = append(r, sqlite3_column_value(statement, i));
    }
    return copied;
}

/* The entry is added first, so that nothing can fail after the commit. If
 * memory is short, the interrupt rolls the statement back. */
int guest_replay_begin(sqlite3_stmt *statement,
                       int (*run)(step_fn *step, sqlite3_stmt *), step_fn *step)
{
    sqlite3 *connection = sqlite3_db_handle(statement);
    int columns = sqlite3_column_count(statement), rc = SQLITE_ROW;
    struct replay *r;

    if (columns == 0 || sqlite3_stmt_readonly(statement) ||
        !sqlite3_get_autocommit(connection)) {
        return SQLITE_ROW;
    }
    r = calloc(1, sizeof *r);
    if (r != NULL && !pointer_table_add(&guest_replays, statement, r)) {
        free(r);
        r = NULL;
    }
    sqlite3_mutex_enter(sqlite3_db_mutex(connection));
    while (rc == SQLITE_ROW) {
        if (r == NULL || !copy_row(r, statement, columns)) {
            sqlite3_interrupt(connection);
        }
        rc = run(step, statement);
    }
    sqlite3_mutex_leave(sqlite3_db_mutex(connection));
    /* A failed statement may have been reset, which has freed `r`. */
    if (rc != SQLITE_DONE || r == NULL) {
        guest_replay_end(statement);
        return rc;
    }
    r->columns = (size_t)columns;
    r->changes = sqlite3_changes(connection);
    return SQLITE_ROW;
}

/* ---- replaying ----------------------------------------------------------- */

static struct replay *find(const sqlite3_stmt *statement)
{
    struct replay *r = pointer_table_get(&guest_replays, statement);

    return r != NULL && r->columns > 0 ? r : NULL;
}

int guest_replay_step(sqlite3_stmt *statement)
{
    struct replay *r = find(statement);

    if (r == NULL) {
        return 0;
    }
    r->row += r->columns;
    if (r->row < r->count) {
        return SQLITE_ROW;
    }
    guest_replay_end(statement);
    return SQLITE_DONE;
}

sqlite3_value *guest_replay_value(sqlite3_stmt *statement, int column)
{
    const struct replay *r = find(statement);

    return r != NULL && column >= 0 && (size_t)column < r->columns
               ? r->values[r->row + (size_t)column]
               : NULL;
}

int guest_replay_columns(sqlite3_stmt *statement)
{
    const struct replay *r = find(statement);

    return r != NULL ? (int)r->columns : 0;
}

/* The total shows whether another thread has used the connection since. */
long long guest_replay_changes(sqlite3 *connection, long long reported)
{
    const struct guest_replay_count *c = &guest_replay_count;

    return c->connection == connection && connection != NULL &&
                   c->total == sqlite3_total_changes(connection)
               ? c->changes
               : reported;
}
