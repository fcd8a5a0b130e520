#include "vfs/chain/guest_replay.h"

#include <stdlib.h>

#include "vfs/chain/guest_spill.h"
#include "vfs/client/guest_sqlite.h"

/* The rows beyond this many bytes go to a temporary database. */
constexpr size_t MEMORY_BYTES = 1 << 20;
constexpr size_t VALUE_BYTES = 128; /* A copy costs about this much more. */

struct replay {
    sqlite3_value **values; /* It has one row after the other. */
    struct guest_spill spill;
    size_t bytes;
    size_t count, capacity;
    size_t columns; /* It is 0 while the rows are being copied. */
    size_t row;     /* The index of the current row's first value. */
    int changes;
};

struct pointer_table guest_replays;
struct pointer_table guest_replay_counts;

struct count {
    int changes;
    int total; /* A new connection may get the address of a closed one. */
};

void guest_replay_forget_changes(const sqlite3 *connection,
                                 sqlite3_stmt *statement)
{
    if (statement == NULL || !sqlite3_stmt_readonly(statement)) {
        free(pointer_table_take(&guest_replay_counts, connection));
    }
}

static void note_changes(sqlite3 *connection, int changes)
{
    struct count *c;

    guest_replay_forget_changes(connection, NULL);
    if (sqlite3_changes(connection) == changes ||
        (c = malloc(sizeof *c)) == NULL) {
        return;
    }
    *c = (struct count){changes, sqlite3_total_changes(connection)};
    if (!pointer_table_add(&guest_replay_counts, connection, c)) {
        free(c);
    }
}

void guest_replay_end(sqlite3_stmt *statement)
{
    struct replay *r = pointer_table_take(&guest_replays, statement);

    if (r == NULL) {
        return;
    }
    if (r->columns > 0) {
        note_changes(sqlite3_db_handle(statement), r->changes);
    }
    for (size_t i = 0; i < r->count; i++) {
        sqlite3_value_free(r->values[i]);
    }
    guest_spill_close(&r->spill);
    free((void *)r->values);
    free(r);
}

/* ---- copying ------------------------------------------------------------- */

static bool append(struct replay *r, sqlite3_value *value)
{
    int type = sqlite3_value_type(value);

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
    r->bytes += VALUE_BYTES;
    if (type == SQLITE_TEXT || type == SQLITE_BLOB) {
        r->bytes += (size_t)sqlite3_value_bytes(value);
    }
    return r->values[r->count++] != NULL;
}

static bool copy_row(struct replay *r, sqlite3_stmt *statement, int columns)
{
    bool copied = true;

    if (r->bytes >= MEMORY_BYTES) {
        return guest_spill_add(&r->spill, statement);
    }
    for (int i = 0; copied && i < columns; i++) {
        copied = append(r, sqlite3_column_value(statement, i));
    }
    return copied;
}

/* The entry is added first, so that nothing can fail after the commit. If
 * memory or temporary space is short, the interrupt rolls the statement back.
 */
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
    guest_sqlite_enter(connection);
    while (rc == SQLITE_ROW) {
        if (r == NULL || !copy_row(r, statement, columns)) {
            sqlite3_interrupt(connection);
        }
        rc = run(step, statement);
    }
    guest_sqlite_leave(connection);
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
    int rc;

    if (r == NULL) {
        return 0;
    }
    r->row += r->columns;
    if (r->row < r->count) {
        return SQLITE_ROW;
    }
    rc = r->spill.rows != NULL ? sqlite3_step(r->spill.rows) : SQLITE_DONE;
    if (rc != SQLITE_ROW) {
        guest_replay_end(statement);
    }
    return rc;
}

sqlite3_value *guest_replay_value(sqlite3_stmt *statement, int column)
{
    const struct replay *r = find(statement);

    if (r == NULL || column < 0 || (size_t)column >= r->columns) {
        return NULL;
    }
    return r->row < r->count ? r->values[r->row + (size_t)column]
                             : sqlite3_column_value(r->spill.rows, column);
}

int guest_replay_columns(sqlite3_stmt *statement)
{
    const struct replay *r = find(statement);

    return r != NULL ? (int)r->columns : 0;
}

long long guest_replay_changes(sqlite3 *connection, long long reported)
{
    const struct count *c = pointer_table_get(&guest_replay_counts, connection);

    return c != NULL && c->total == sqlite3_total_changes(connection)
               ? c->changes
               : reported;
}
