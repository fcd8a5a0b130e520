#include "vfs/client/guest_rollback.h"

#include <stddef.h>
#include <string.h>

#include "base/drivers.h"
#include "vfs/client/guest_db.h"
#include "vfs/client/guest_trace.h"
#include "vfs/shared/sql_words.h"

struct pointer_table guest_rollback_spares;

/* ---- statements ---------------------------------------------------------- */

/* Returns the text after the statement's first word, or NULL if that is not
 * `keyword`. */
static const char *after_first(sqlite3_stmt *statement, const char *keyword)
{
    const char *sql = sqlite3_sql(statement);

    if (sql == NULL) {
        return NULL;
    }
    for (sql = sql_skip_space(sql); *sql == ';';) {
        sql = sql_skip_space(sql + 1);
    }
    return sql_after_keyword(sql, keyword);
}

/* ROLLBACK TO does not count. */
static bool is_rollback(sqlite3_stmt *statement)
{
    const char *rest = after_first(statement, "rollback"), *further;

    if (rest == NULL) {
        return false;
    }
    further = sql_after_keyword(sql_skip_space(rest), "transaction");
    rest = sql_skip_space(further != NULL ? further : rest);
    return *rest == '\0' || *rest == ';';
}

/* These statements turn on autocommit before they reach the VFS. So does the
 * last RELEASE, but SQLite itself leaves a transaction open if that fails. */
static bool ends_transaction(sqlite3_stmt *statement)
{
    return after_first(statement, "commit") != NULL ||
           after_first(statement, "end") != NULL || is_rollback(statement);
}

static bool is_begin(sqlite3_stmt *statement)
{
    return after_first(statement, "begin") != NULL;
}

bool guest_rollback_is_explicit(sqlite3 *connection, sqlite3_stmt *statement)
{
    return !sqlite3_get_autocommit(connection) || ends_transaction(statement);
}

bool guest_rollback_has_keyword(sqlite3_stmt *statement, const char *keyword)
{
    return after_first(statement, keyword) != NULL;
}

/* ---- earning and losing -------------------------------------------------- */

/* Python's commit() and rollback() run these texts, and no program's BEGIN or
 * COMMIT is in the connection's cache of statements. In Python's default mode
 * that holds too, but there a BEGIN precedes the next change of rows. */
static bool is_python_without_autocommit(sqlite3_stmt *failed)
{
    sqlite3 *connection = sqlite3_db_handle(failed);

    for (sqlite3_stmt *s = sqlite3_next_stmt(connection, NULL); s != NULL;
         s = sqlite3_next_stmt(connection, s)) {
        if (s != failed && (is_begin(s) || ends_transaction(s))) {
            return false;
        }
    }
    return (strcmp(sqlite3_sql(failed), "COMMIT") == 0 ||
            strcmp(sqlite3_sql(failed), "ROLLBACK") == 0) &&
           driver_may_be_python_without_autocommit();
}

void guest_rollback_grant(struct guest_db *db, sqlite3_stmt *failed)
{
    bool at_end = failed != NULL && ends_transaction(failed);

    db->rollback = (struct guest_rollback){
        .lacks_begin = db->rollback.lacks_begin,
        .failed_at_end = at_end,
        .awaits_rollback = at_end && is_python_without_autocommit(failed)};
    (void)pointer_table_take(&guest_rollback_spares, *db->client.user);
    (void)pointer_table_add(&guest_rollback_spares, *db->client.user, db);
}

static bool rolls_back(int rc)
{
    return (rc & 0xff) == SQLITE_IOERR || (rc & 0xff) == SQLITE_FULL ||
           (rc & 0xff) == SQLITE_ABORT || (rc & 0xff) == SQLITE_READONLY;
}

/* Returns the COMMIT or ROLLBACK that is running, or NULL. */
static sqlite3_stmt *running_end(sqlite3 *connection)
{
    sqlite3_stmt *statement = NULL;

    do {
        statement = sqlite3_next_stmt(connection, statement);
    } while (statement != NULL &&
             !(sqlite3_stmt_busy(statement) && ends_transaction(statement)));
    return statement;
}

/* SQLite may keep the transaction, and undo only the statement. The next
 * statement then uses the spare rollback up. */
void guest_rollback_note_error(struct guest_db *db, int rc, bool is_interposed)
{
    sqlite3_stmt *end;

    if (db->client.user == NULL || !rolls_back(rc)) {
        return;
    }
    end = running_end(*db->client.user);
    if (!guest_rollback_is_explicit(*db->client.user, end) ||
        /* A refused write lock leaves the transaction open. */
        ((rc & 0xff) == SQLITE_READONLY &&
         !sqlite3_get_autocommit(*db->client.user))) {
        return;
    }
    guest_rollback_grant(db, end);
    if (!is_interposed) {
        guest_rollback_trace(*db->client.user);
    }
}

void guest_rollback_cancel(const struct guest_db *db)
{
    const struct guest_db *failed =
        db->client.user != NULL &&
                !pointer_table_is_empty(&guest_rollback_spares)
            ? pointer_table_get(&guest_rollback_spares, *db->client.user)
            : NULL;

    if (failed != NULL && !failed->rollback.failed_at_end) {
        (void)pointer_table_take(&guest_rollback_spares, *db->client.user);
    }
}

bool guest_rollback_refuses_write(struct guest_db *db)
{
    struct guest_rollback *r = &db->rollback;
    bool refuses = r->refuses_next;

    r->has_refused |= refuses;
    r->refuses_next = false;
    return refuses || r->is_aborted;
}

void guest_rollback_forget(const struct guest_db *db)
{
    pointer_table_remove_value(&guest_rollback_spares, db);
}

/* ---- using --------------------------------------------------------------- */

/* MARMOT_BEGIN=immediate would make a BEGIN wait for the write lock. */
static bool open_empty_transaction(sqlite3 *connection)
{
    return sqlite3_exec(connection, "SAVEPOINT marmot_rollback", NULL, NULL,
                        NULL) == SQLITE_OK;
}

/* Returns true if `statement` runs in an aborted transaction. Otherwise that
 * transaction is over, so a COMMIT fails and a BEGIN succeeds. */
static bool keep_aborted(struct guest_db *db, sqlite3_stmt *statement)
{
    sqlite3 *connection = sqlite3_db_handle(statement);
    bool is_open = !sqlite3_get_autocommit(connection);

    if (db->rollback.is_aborted && is_open &&
        (ends_transaction(statement) || is_begin(statement))) {
        db->rollback.is_aborted = false;
        (void)sqlite3_exec(connection, "ROLLBACK", NULL, NULL, NULL);
        guest_rollback_grant(db, NULL);
    } else if (!is_open) {
        db->rollback.is_aborted = db->rollback.may_abort &&
                                  !is_rollback(statement) &&
                                  after_first(statement, "rollback") != NULL &&
                                  open_empty_transaction(connection);
    }
    return db->rollback.is_aborted;
}

/* Python's default mode begins a transaction before exactly these statements.
 * Any other may come from that mode, which would never roll back. */
static bool changes_rows(sqlite3_stmt *statement)
{
    return after_first(statement, "insert") != NULL ||
           after_first(statement, "update") != NULL ||
           after_first(statement, "delete") != NULL ||
           after_first(statement, "replace") != NULL;
}

void guest_rollback_prepare(sqlite3_stmt *statement)
{
    sqlite3 *connection = sqlite3_db_handle(statement);
    struct guest_db *db = pointer_table_get(&guest_rollback_spares, connection);
    struct guest_rollback *r;

    if (db == NULL || keep_aborted(db, statement)) {
        return;
    }
    r = &db->rollback;
    r->refuses_next = false;
    if (r->failed_at_end && !is_begin(statement) && !is_rollback(statement) &&
        (sqlite3_get_autocommit(connection) || !ends_transaction(statement))) {
        r->refuses_next = r->awaits_rollback &&
                          !sqlite3_stmt_readonly(statement) &&
                          (!r->has_refused || changes_rows(statement));
    } else if (is_begin(statement) || !sqlite3_get_autocommit(connection) ||
               !sqlite3_stmt_readonly(statement) ||
               (is_rollback(statement) && open_empty_transaction(connection))) {
        (void)pointer_table_take(&guest_rollback_spares, connection);
    }
}

static bool watch_statement(struct guest_trace *trace,
                            enum guest_trace_event event,
                            sqlite3_stmt *statement)
{
    if (event == GUEST_TRACE_BEGINS || event == GUEST_TRACE_NESTED) {
        guest_rollback_prepare(statement);
    }
    return event != GUEST_TRACE_CLOSES &&
           guest_rollback_has_spare(trace->connection);
}

void guest_rollback_trace(sqlite3 *connection)
{
    if (guest_rollback_has_spare(connection)) {
        guest_trace_watch(connection, watch_statement);
    }
}
