#include "vfs/chain/guest_results.h"

#include <stdatomic.h>

#include "base/drivers.h"
#include "vfs/chain/guest_hold.h"
#include "vfs/chain/guest_probe.h"
#include "vfs/chain/guest_replay.h"
#include "vfs/client/guest_rollback.h"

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

bool guest_results_in_step(const struct guest_db *db)
{
    return call.connection == *db->client.user;
}

static bool is_interposed(const struct guest_db *db)
{
    return guest_results_in_step(db) && !atomic_load(&is_bypassed);
}

/* Connections that share a page cache would see each other's pages. In a chain,
 * any statement can report that the transaction has failed. */
enum group_obstacle guest_results_obstacle(struct guest_db *db)
{
    /* This comes first, because shim/syscall/ has no SQLite to call. */
    if (db->client.user == NULL) {
        return GROUP_OTHER_VFS;
    }
    if (sqlite3_libversion_number() < DB_NAME_VERSION_MIN) {
        return GROUP_TOO_OLD;
    }
    if (driver_needs_rollbacks()) {
        return GROUP_DRIVER;
    }
    if (db->client.connections > 1) {
        return GROUP_SHARED_CACHE;
    }
    if (guest_hold_has_other_databases(*db->client.user)) {
        return GROUP_ATTACHED;
    }
    if (db->client.connections == 0) {
        return GROUP_OTHER_VFS;
    }
    return is_interposed(db) ? GROUP_JOINS : guest_hooks_obstacle(db);
}

static sqlite3_stmt *running_statement(const struct guest_db *db)
{
    return guest_hooks_are_on(db)      ? guest_hooks_statement(db)
           : guest_results_in_step(db) ? call.statement
                                       : NULL;
}

bool guest_results_step_writes(const struct guest_db *db)
{
    sqlite3_stmt *statement = running_statement(db);

    return statement != NULL && !sqlite3_stmt_readonly(statement);
}

bool guest_results_read_ahead(const struct guest_db *db)
{
    return guest_hooks_are_on(db) ? guest_hooks_read_ahead(db)
                                  : is_interposed(db);
}

void guest_results_note_lock(const struct guest_db *db)
{
    guest_rollback_cancel(db);
    if (db->client.user != NULL && guest_results_in_step(db)) {
        call.has_locked = true;
    }
}

/* INSERT OR FAIL commits the rows before its error. If that commit fails,
 * SQLite reports the new code with the old message. */
static void note_failed_commit(struct guest_db *db)
{
    sqlite3_stmt *statement = running_statement(db);

    if (statement != NULL && sqlite3_get_autocommit(*db->client.user) &&
        guest_probe_layout(true) == PROBE_PASSED &&
        guest_probe_code(statement) != SQLITE_OK) {
        db->view.has_stale_message = true;
        call.lost |= guest_results_in_step(db);
    }
}

void guest_results_note_error(struct guest_db *db, int rc)
{
    bool in_step = db->client.user != NULL && guest_results_in_step(db);

    if (rc == SQLITE_ABORT_ROLLBACK && db->view.active &&
        db->view.read_uncommitted) {
        note_failed_commit(db);
    }
    call.on_replica |= in_step && rc == SQLITE_READONLY && db->on_replica;
    guest_rollback_note_error(db, rc, in_step && !atomic_load(&is_bypassed));
}

void guest_results_begin(struct guest_db *db)
{
    db->view.changes = sqlite3_total_changes(*db->client.user);
    atomic_fetch_add(&chained_writers, 1);
    if (is_interposed(db)) {
        guest_hooks_end(db);
    } else {
        guest_hooks_begin(db);
    }
}

/* SQLite clears the interrupt as soon as no statement is active. */
void guest_results_end(struct guest_db *db, bool unreported)
{
    sqlite3 *connection = *db->client.user;

    atomic_fetch_sub(&chained_writers, 1);
    if (db->chain.shows == CHAIN_LOST) {
        sqlite3_interrupt(connection);
    }
    if (guest_hooks_are_on(db)) {
        guest_hooks_leave_chain(db, unreported);
    } else if (unreported && call.connection == connection) {
        call.lost = true;
    }
}

/* ---- holding ------------------------------------------------------------- */

static int fail(step_fn *step, sqlite3 *connection, sqlite3_stmt *statement)
{
    guest_hold_fail(step, connection, statement,
                    !sqlite3_get_autocommit(connection));
    return SQLITE_INTERRUPT;
}

static int hold(step_fn *step, sqlite3_stmt *statement, int rc, bool lost)
{
    sqlite3 *connection = sqlite3_db_handle(statement);
    struct guest_db *db;

    guest_sqlite_enter(connection);
    db = guest_hold_main_database(connection);
    if ((db == NULL || !guest_hooks_are_on(db)) &&
        guest_hold_result(db, statement, rc, lost)) {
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
        (db = guest_hold_main_database(connection)) != NULL) {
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

    if (sql == NULL || *sql == '\0' ||
        guest_hold_main_database(connection) == NULL) {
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
    if (!guest_hold_wait(guest_hold_main_database(connection))) {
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
    db = guest_hold_main_database(connection);
    if (guest_hold_is_chained(db)) {
        call = (struct call){.connection = connection};
    }
    bytes = serialize(connection, schema, size, flags);
    call = outer;
    if (!guest_hold_wait(db)) {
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
