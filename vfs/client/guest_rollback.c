#include "vfs/client/guest_rollback.h"

#include <stddef.h>

#include "vfs/client/guest_db.h"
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

bool guest_rollback_is_explicit(sqlite3 *connection, sqlite3_stmt *statement)
{
    return !sqlite3_get_autocommit(connection) || ends_transaction(statement);
}

bool guest_rollback_has_keyword(sqlite3_stmt *statement, const char *keyword)
{
    return after_first(statement, keyword) != NULL;
}

/* ---- earning and losing -------------------------------------------------- */

void guest_rollback_grant(struct guest_db *db)
{
    guest_rollback_cancel(db);
    db->rollback.may_abort = db->rollback.is_aborted = false;
    (void)pointer_table_add(&guest_rollback_spares, *db->client.user, db);
}

static bool rolls_back(int rc)
{
    return (rc & 0xff) == SQLITE_IOERR || (rc & 0xff) == SQLITE_FULL ||
           (rc & 0xff) == SQLITE_ABORT || (rc & 0xff) == SQLITE_READONLY;
}

static bool runs_explicit_transaction(sqlite3 *connection)
{
    sqlite3_stmt *statement = NULL;

    do {
        statement = sqlite3_next_stmt(connection, statement);
    } while (statement != NULL &&
             !(sqlite3_stmt_busy(statement) && ends_transaction(statement)));
    return guest_rollback_is_explicit(connection, statement);
}

/* SQLite may keep the transaction, and undo only the statement. The next
 * statement then uses the spare rollback up. */
void guest_rollback_note_error(struct guest_db *db, int rc, bool is_interposed)
{
    if (db->client.user == NULL || !rolls_back(rc) ||
        !runs_explicit_transaction(*db->client.user) ||
        /* A refused write lock leaves the transaction open. */
        ((rc & 0xff) == SQLITE_READONLY &&
         !sqlite3_get_autocommit(*db->client.user))) {
        return;
    }
    guest_rollback_grant(db);
    if (!is_interposed) {
        guest_rollback_trace(*db->client.user);
    }
}

void guest_rollback_cancel(const struct guest_db *db)
{
    if (db->client.user != NULL &&
        !pointer_table_is_empty(&guest_rollback_spares)) {
        (void)pointer_table_take(&guest_rollback_spares, *db->client.user);
    }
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
        (ends_transaction(statement) ||
         after_first(statement, "begin") != NULL)) {
        db->rollback.is_aborted = false;
        (void)sqlite3_exec(connection, "ROLLBACK", NULL, NULL, NULL);
        guest_rollback_grant(db);
    } else if (!is_open) {
        db->rollback.is_aborted = db->rollback.may_abort &&
                                  !is_rollback(statement) &&
                                  after_first(statement, "rollback") != NULL &&
                                  open_empty_transaction(connection);
    }
    return db->rollback.is_aborted;
}

void guest_rollback_prepare(sqlite3_stmt *statement)
{
    sqlite3 *connection = sqlite3_db_handle(statement);
    struct guest_db *db = pointer_table_get(&guest_rollback_spares, connection);

    if (db == NULL || keep_aborted(db, statement)) {
        return;
    }
    if (!sqlite3_get_autocommit(connection) ||
        !sqlite3_stmt_readonly(statement) ||
        (is_rollback(statement) && open_empty_transaction(connection))) {
        (void)pointer_table_take(&guest_rollback_spares, connection);
    }
}

static int on_statement(unsigned event, void *connection, void *statement,
                        void *text)
{
    (void)event, (void)text;
    if (guest_rollback_has_spare(connection)) {
        guest_rollback_prepare(statement);
    }
    if (!guest_rollback_has_spare(connection)) {
        sqlite3_trace_v2(connection, 0, NULL, NULL);
    }
    return 0;
}

void guest_rollback_trace(sqlite3 *connection)
{
    if (guest_rollback_has_spare(connection) && guest_sqlite_can_trace()) {
        sqlite3_trace_v2(connection, SQLITE_TRACE_STMT, on_statement,
                         connection);
    }
}
