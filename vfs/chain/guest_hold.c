/* Drivers take a statement's error from sqlite3_errcode, sqlite3_reset or
 * sqlite3_finalize as often as from sqlite3_step. So the error has to come from
 * SQLite itself: the statement is run again on an interrupted connection, where
 * it fails before its first instruction. The interrupt also fails every cursor
 * that is still open on the uncommitted pages. */
#include "vfs/chain/guest_hold.h"

#include "vfs/chain/guest_chain.h"
#include "vfs/client/guest_file.h"

/* ---- the connection ------------------------------------------------------ */

struct guest_db *guest_hold_main_database(sqlite3 *connection)
{
    sqlite3_file *file = NULL;
    struct guest_db *db;

    if (sqlite3_file_control(connection, NULL, SQLITE_FCNTL_FILE_POINTER,
                             &file) != SQLITE_OK) {
        return NULL;
    }
    db = guest_file_db(file);
    return db != NULL && db->managed ? db : NULL;
}

/* SQLite commits an attached or temporary database without asking the VFS of
 * the main one, so uncommitted rows could be copied there permanently. */
bool guest_hold_has_other_databases(sqlite3 *connection)
{
    return sqlite3_db_name(connection, 2) != NULL ||
           sqlite3_db_filename(connection, "temp") != NULL;
}

bool guest_hold_is_chained(struct guest_db *db)
{
    return db != NULL && db->view.active && db->writer && !guest_db_forked(db);
}

/* ---- holding ------------------------------------------------------------- */

enum hold_rule guest_hold_rule(sqlite3_stmt *statement)
{
    sqlite3 *connection = sqlite3_db_handle(statement);

    if (guest_hold_has_other_databases(connection)) {
        return HOLD_ALL;
    }
    if (!sqlite3_get_autocommit(connection) &&
        guest_settings_provisional_results()) {
        return HOLD_ERRORS;
    }
    if (sqlite3_stmt_readonly(statement)) {
        return sqlite3_column_count(statement) > 0 ? HOLD_ALL : HOLD_ERRORS;
    }
    return HOLD_NO_CHANGE;
}

/* The total also counts the changes of triggers, which may run for a row that
 * the statement then ignores. */
static bool is_held(struct guest_db *db, sqlite3_stmt *statement, int rc)
{
    sqlite3 *connection = sqlite3_db_handle(statement);
    int changes_before = db->view.changes;
    enum hold_rule rule;

    db->view.changes = sqlite3_total_changes(connection);
    if (!db->view.read_uncommitted) {
        return false;
    }
    rule = guest_hold_rule(statement);
    if ((rc != SQLITE_ROW && rc != SQLITE_DONE) || rule == HOLD_ALL) {
        return true;
    }
    return rule == HOLD_NO_CHANGE && rc == SQLITE_DONE &&
           (db->view.changes == changes_before ||
            sqlite3_changes(connection) == 0);
}

bool guest_hold_wait(struct guest_db *db)
{
    return !guest_hold_is_chained(db) || !db->view.read_uncommitted ||
           guest_chain_confirm(db);
}

/* Once the transaction is over, SQLITE_ABORT is the VFS's own report
 * (guest_chain_commit_ends). */
bool guest_hold_result(struct guest_db *db, sqlite3_stmt *statement, int rc,
                       bool lost)
{
    if (db != NULL && db->view.has_stale_message) {
        db->view.has_stale_message = false;
        return true;
    }
    if (guest_hold_is_chained(db) && is_held(db, statement, rc)) {
        return !guest_chain_confirm(db);
    }
    return lost && (rc & 0xff) != SQLITE_ABORT;
}

/* ---- failing ------------------------------------------------------------- */

static void roll_back(step_fn *step, sqlite3 *connection)
{
    sqlite3_stmt *rollback = NULL;

    if (!sqlite3_get_autocommit(connection) &&
        sqlite3_prepare_v2(connection, "ROLLBACK", -1, &rollback, NULL) ==
            SQLITE_OK) {
        step(rollback);
    }
    sqlite3_finalize(rollback);
}

/* An interrupt lasts only while a statement is active, and `pin` is that
 * statement. If `pin` is interrupted itself, a cursor of the program has the
 * same effect. */
void guest_hold_interrupt(step_fn *step, sqlite3 *connection,
                          sqlite3_stmt *statement)
{
    sqlite3_stmt *pin = NULL;
    int rc;

    sqlite3_reset(statement);
    roll_back(step, connection);
    rc = sqlite3_prepare_v2(connection, "SELECT 1", -1, &pin, NULL);
    if (rc == SQLITE_OK) {
        rc = step(pin);
    }
    sqlite3_interrupt(connection);
    if (statement != NULL && (rc == SQLITE_ROW || rc == SQLITE_INTERRUPT)) {
        step(statement);
    }
    if (rc == SQLITE_ROW) {
        step(pin); /* or finalizing it would clear the connection's error */
    }
    sqlite3_finalize(pin);
}

void guest_hold_fail(step_fn *step, sqlite3 *connection,
                     sqlite3_stmt *statement, bool in_transaction)
{
    bool is_explicit =
        in_transaction || guest_rollback_is_explicit(connection, statement);
    struct guest_db *db = guest_hold_main_database(connection);

    guest_hold_interrupt(step, connection, statement);
    if (is_explicit && db != NULL) {
        guest_rollback_grant(db, statement);
        db->rollback.may_abort = in_transaction && !db->rollback.lacks_begin;
    }
}
