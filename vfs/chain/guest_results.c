/* A result is held if the transaction has read a page of an uncommitted
 * predecessor, and the program could act on the result without committing:
 *
 *   an error, such as a failed constraint          held
 *   a row of a query, or the end of its rows       held
 *   a write that changed no row                    held
 *   the end of the transaction                     held (guest_chain.c)
 *   a write that changed rows, and its RETURNING   not held
 *   BEGIN, SAVEPOINT, RELEASE                      not held
 *
 * A write that changed rows is provisional anyway, and both COMMIT and ROLLBACK
 * report a failed predecessor. This exception lets writers share a sync.
 * MARMOT_RESULTS=provisional extends it to every successful statement between
 * BEGIN and the end of the transaction.
 *
 * Drivers take a statement's error from sqlite3_errcode, sqlite3_reset or
 * sqlite3_finalize as often as from sqlite3_step. So the error has to come from
 * SQLite itself: the statement is run again on an interrupted connection, where
 * it fails before its first instruction. The interrupt also fails every cursor
 * that is still open on the uncommitted pages. */
#include "vfs/chain/guest_results.h"

#include <stdatomic.h>

#include "base/drivers.h"
#include "vfs/chain/guest_chain.h"
#include "vfs/chain/guest_replay.h"
#include "vfs/client/guest_file.h"
#include "vfs/client/guest_rollback.h"
#include "vfs/client/guest_settings.h"

/* The outermost sqlite3_step of a connection in this thread. */
struct call {
    sqlite3 *connection; /* NULL outside of sqlite3_step. */
    sqlite3_stmt *statement;
    /* The step ended a transaction whose predecessor has failed. */
    bool lost;
    bool has_locked; /* It took the write lock of a replicated database. */
    bool on_replica; /* A replica has refused it that lock. */
};

static _Thread_local struct call call;

/* The number of connections in this process that are writing in a chain. While
 * it is 0, a step needs no further check. */
static atomic_uint chained_writers;

static atomic_bool is_bypassed;

/* ---- the connection ------------------------------------------------------ */

/* Returns NULL if the main database is not replicated. */
static struct guest_db *main_database(sqlite3 *connection)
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
static bool has_other_databases(sqlite3 *connection)
{
    return sqlite3_db_name(connection, 2) != NULL ||
           sqlite3_db_filename(connection, "temp") != NULL;
}

/* Connections that share a page cache would see each other's pages. In a chain,
 * any statement can report that the transaction has failed. */
bool guest_results_can_hold(const struct guest_db *db)
{
    return call.connection != NULL && !atomic_load(&is_bypassed) &&
           !driver_needs_rollbacks() && db->client.user != NULL &&
           *db->client.user == call.connection && db->client.connections == 1 &&
           sqlite3_libversion_number() >= DB_NAME_VERSION_MIN &&
           !has_other_databases(call.connection);
}

bool guest_results_in_step(const struct guest_db *db)
{
    return call.connection == *db->client.user;
}

bool guest_results_step_writes(void)
{
    return !sqlite3_stmt_readonly(call.statement);
}

void guest_results_note_lock(const struct guest_db *db)
{
    guest_rollback_cancel(db);
    if (db->client.user != NULL && guest_results_in_step(db)) {
        call.has_locked = true;
    }
}

void guest_results_note_error(struct guest_db *db, int rc)
{
    bool in_step = db->client.user != NULL && guest_results_in_step(db);

    call.on_replica |= in_step && rc == SQLITE_READONLY && db->on_replica;
    guest_rollback_note_error(db, rc, in_step && !atomic_load(&is_bypassed));
}

void guest_results_begin(struct guest_db *db)
{
    db->view.changes = sqlite3_total_changes(*db->client.user);
    atomic_fetch_add(&chained_writers, 1);
}

/* SQLite clears the interrupt as soon as no statement is active. */
void guest_results_end(struct guest_db *db, bool unreported)
{
    sqlite3 *connection = *db->client.user;

    atomic_fetch_sub(&chained_writers, 1);
    if (db->chain.shows == CHAIN_LOST) {
        sqlite3_interrupt(connection);
    }
    if (unreported && call.connection == connection) {
        call.lost = true;
    }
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

/* Rolls back, and leaves SQLITE_INTERRUPT as the error of the connection and of
 * `statement`, which may be NULL. An interrupt lasts only while a statement is
 * active, and `pin` is that statement. If `pin` is interrupted itself, a cursor
 * of the program has the same effect. */
static int fail(step_fn *step, sqlite3 *connection, sqlite3_stmt *statement)
{
    bool is_explicit = guest_rollback_is_explicit(connection, statement);
    struct guest_db *db = main_database(connection);
    bool may_abort = db != NULL && !db->rollback.lacks_begin &&
                     !sqlite3_get_autocommit(connection);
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
    if (is_explicit && db != NULL) {
        guest_rollback_grant(db, statement);
        db->rollback.may_abort = may_abort;
    }
    return SQLITE_INTERRUPT;
}

/* ---- holding ------------------------------------------------------------- */

/* Returns the main database if the connection is writing to it in a chain. */
static struct guest_db *chained_database(sqlite3 *connection)
{
    struct guest_db *db = main_database(connection);

    return db != NULL && db->view.active && db->writer && !guest_db_forked(db)
               ? db
               : NULL;
}

/* See the table at the top. */
static bool is_final(struct guest_db *db, sqlite3_stmt *statement, int rc)
{
    sqlite3 *connection = sqlite3_db_handle(statement);
    int changes_before = db->view.changes;

    db->view.changes = sqlite3_total_changes(connection);
    if (!db->view.read_uncommitted) {
        return false;
    }
    if ((rc != SQLITE_ROW && rc != SQLITE_DONE) ||
        has_other_databases(connection)) {
        return true;
    }
    if (!sqlite3_get_autocommit(connection) &&
        guest_settings_provisional_results()) {
        return false;
    }
    if (sqlite3_stmt_readonly(statement)) {
        return sqlite3_column_count(statement) > 0;
    }
    return rc == SQLITE_DONE && db->view.changes == changes_before;
}

static int hold(step_fn *step, sqlite3_stmt *statement, int rc, bool lost)
{
    sqlite3 *connection = sqlite3_db_handle(statement);
    struct guest_db *db;

    guest_sqlite_enter(connection);
    db = chained_database(connection);
    if (db != NULL && is_final(db, statement, rc)) {
        lost = !guest_chain_confirm(db);
    }
    /* SQLITE_ABORT is the VFS's own report (guest_chain_commit_ends). */
    if (lost && (rc & 0xff) != SQLITE_ABORT) {
        rc = fail(step, connection, statement);
    }
    guest_sqlite_leave(connection);
    return rc;
}

/* ---- entry points -------------------------------------------------------- */

static int results_step(step_fn *step, sqlite3_stmt *statement);

static int step_with_spare(step_fn *step, sqlite3_stmt *statement)
{
    sqlite3 *connection = sqlite3_db_handle(statement);
    int rc;

    guest_sqlite_enter(connection);
    guest_rollback_prepare(statement);
    rc = step(statement);
    guest_sqlite_leave(connection);
    return rc;
}

/* Returns false for most queries and writes, at little cost for each row. */
static bool may_begin_transaction(sqlite3_stmt *statement)
{
    const char *sql = sqlite3_sql(statement);
    int first = sql != NULL ? sql[0] | 0x20 : 'x';

    return first == 's' ? (sql[1] | 0x20) == 'a'
                        : first == 'b' || ((first < 'a' || first > 'z') &&
                                           !sqlite3_stmt_busy(statement));
}

/* Records how a transaction begins. Most programs never begin one with
 * SAVEPOINT, so their BEGIN does not look the database up. */
static void note_first_step(sqlite3 *connection, sqlite3_stmt *statement)
{
    static atomic_bool has_seen_savepoint;
    bool is_savepoint = guest_rollback_has_keyword(statement, "savepoint");
    struct guest_db *db;

    if ((is_savepoint || (atomic_load(&has_seen_savepoint) &&
                          guest_rollback_has_keyword(statement, "begin"))) &&
        sqlite3_get_autocommit(connection) &&
        (db = main_database(connection)) != NULL) {
        atomic_store(&has_seen_savepoint, true);
        db->rollback.lacks_begin = is_savepoint;
    }
}

/* BEGIN IMMEDIATE has failed on a replica. On a read-only file it would have
 * begun a read transaction. SAVEPOINT does that, whatever MARMOT_BEGIN says. */
static int begin_reading(sqlite3 *connection, sqlite3_stmt *statement)
{
    int rc;

    guest_sqlite_enter(connection);
    (void)sqlite3_reset(statement);
    rc = sqlite3_exec(connection, "SAVEPOINT marmot_begin", NULL, NULL, NULL);
    guest_sqlite_leave(connection);
    return rc == SQLITE_OK ? SQLITE_DONE : rc;
}

/* Otherwise the compiler calls __tls_get_addr() for each use of `call`. */
static struct call *own_call(void)
{
    struct call *address = &call;

    __asm__("" : "+r"(address));
    return address;
}

static int rows_step(step_fn *step, sqlite3 *connection,
                     sqlite3_stmt *statement, bool may_replay)
{
    struct call *own = own_call(), outer = *own, made;
    int rc = pointer_table_is_empty(&guest_replays)
                 ? 0
                 : guest_replay_step(statement);

    if (rc != 0) {
        return rc;
    }
    if (!pointer_table_is_empty(&guest_replay_counts)) {
        guest_replay_forget_changes(connection, statement);
    }
    if (outer.connection == connection) {
        return step(statement); /* part of another statement, as in FTS5 */
    }
    if (may_begin_transaction(statement)) {
        note_first_step(connection, statement);
    }
    *own = (struct call){.connection = connection, .statement = statement};
    rc = guest_rollback_has_spare(connection) ? step_with_spare(step, statement)
                                              : step(statement);
    made = *own;
    *own = outer;
    if (made.on_replica && guest_rollback_has_keyword(statement, "begin") &&
        sqlite3_get_autocommit(connection)) {
        return begin_reading(connection, statement);
    }
    if (made.lost || atomic_load(&chained_writers) > 0) {
        rc = hold(step, statement, rc, made.lost);
    }
    return made.has_locked && rc == SQLITE_ROW && may_replay &&
                   !atomic_load(&is_bypassed)
               ? guest_replay_begin(statement, results_step, step)
               : rc;
}

static int results_step(step_fn *step, sqlite3_stmt *statement)
{
    return rows_step(step, sqlite3_db_handle(statement), statement, false);
}

static int report(sqlite3 *connection, int rc, char **message)
{
    if (message != NULL) {
        *message = rc == SQLITE_OK
                       ? NULL
                       : sqlite3_mprintf("%s", sqlite3_errmsg(connection));
    }
    return rc;
}

/* If fail() could not store its error in the statement, only the result of the
 * step has it. */
static int run_and_finalize(step_fn *step, sqlite3_stmt *statement)
{
    int stepped, rc;

    do {
        stepped = results_step(step, statement);
    } while (stepped == SQLITE_ROW);
    rc = sqlite3_finalize(statement);
    return rc != SQLITE_OK || stepped == SQLITE_DONE ? rc : stepped;
}

/* Whether SQLite's own sqlite3_exec calls the interposed sqlite3_step depends
 * on how SQLite was linked, so the statements are run here. */
static bool results_exec(step_fn *step, sqlite3 *connection, const char *sql,
                         char **message, int *result)
{
    int rc = SQLITE_OK;

    if (sql == NULL || *sql == '\0' || main_database(connection) == NULL) {
        return false;
    }
    guest_sqlite_enter(connection);
    while (rc == SQLITE_OK && *sql != '\0') {
        sqlite3_stmt *statement = NULL;

        rc = sqlite3_prepare_v2(connection, sql, -1, &statement, &sql);
        if (statement != NULL) {
            rc = run_and_finalize(step, statement);
        }
    }
    *result = report(connection, rc, message);
    guest_sqlite_leave(connection);
    return true;
}

static int results_before_read(step_fn *step, sqlite3 *connection,
                               char **message)
{
    struct guest_db *db;
    int rc = SQLITE_OK;

    if (call.connection == connection) {
        return SQLITE_OK;
    }
    guest_replay_forget_changes(connection, NULL);
    guest_rollback_trace(connection);
    if (atomic_load(&chained_writers) == 0) {
        return SQLITE_OK;
    }
    guest_sqlite_enter(connection);
    db = chained_database(connection);
    if (db != NULL && db->view.read_uncommitted && !guest_chain_confirm(db)) {
        rc = report(connection, fail(step, connection, NULL), message);
    }
    guest_sqlite_leave(connection);
    return rc;
}

/* SQLite fills a page with zeros if it cannot read it, and reports no error.
 * The query that it runs internally must not roll back either: Python repeats
 * the call after NULL, and would never learn that its transaction is gone. */
__attribute__((visibility("default"))) unsigned char *marmot_serialize_v1(
    serialize_fn *serialize, sqlite3 *connection, const char *schema,
    long long *size, unsigned flags)
{
    struct call outer = call;
    struct guest_db *db;
    unsigned char *bytes;

    guest_sqlite_enter(connection);
    db = chained_database(connection);
    if (db != NULL) {
        call = (struct call){.connection = connection};
    }
    bytes = serialize(connection, schema, size, flags);
    call = outer;
    if (db != NULL && db->view.read_uncommitted && !guest_chain_confirm(db)) {
        if ((flags & SQLITE_SERIALIZE_NOCOPY) == 0) {
            sqlite3_free(bytes);
        }
        bytes = NULL;
        if (size != NULL) {
            *size = -1;
        }
    }
    guest_sqlite_leave(connection);
    return bytes;
}

static void results_bypassed(void)
{
    atomic_store(&is_bypassed, true);
}

__attribute__((visibility("default")))
const struct guest_results marmot_results_v1 = {
    results_step, results_exec, results_before_read, results_bypassed};

__attribute__((visibility("default")))
const struct guest_rows marmot_rows_v1 = {
    rows_step,          &guest_replays,
    guest_replay_value, guest_replay_columns,
    guest_replay_end,   guest_replay_changes};
