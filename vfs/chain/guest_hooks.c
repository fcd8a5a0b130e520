#include "vfs/chain/guest_hooks.h"

#include <stdatomic.h>
#include <string.h>

#include "base/clock.h"
#include "base/drivers.h"
#include "base/failpoint.h"
#include "vfs/chain/guest_chain.h"
#include "vfs/chain/guest_hold.h"
#include "vfs/chain/guest_probe.h"

/* The hooks are removed after this many statements without a chain. */
constexpr unsigned UNCHAINED_MAX = 1000;
/* A new connection gets hooks for this long after another has needed them. */
constexpr uint64_t RECENT_US = 1000000;

static _Atomic uint64_t needed_until_us;

static progress_fn on_progress;
static guest_trace_fn on_event;

/* ---- the connection ------------------------------------------------------ */

/* Returns a running statement other than `except`, or NULL. */
static sqlite3_stmt *other_running(sqlite3 *connection,
                                   const sqlite3_stmt *except)
{
    sqlite3_stmt *s = NULL;

    do {
        s = sqlite3_next_stmt(connection, s);
    } while (s != NULL && (s == except || !sqlite3_stmt_busy(s)));
    return s;
}

/* Returns true in a transaction, and during its BEGIN IMMEDIATE. */
static bool is_explicit(sqlite3 *connection)
{
    bool found = !sqlite3_get_autocommit(connection);

    for (sqlite3_stmt *s = sqlite3_next_stmt(connection, NULL);
         s != NULL && !found; s = sqlite3_next_stmt(connection, s)) {
        found = sqlite3_stmt_busy(s) && guest_rollback_has_keyword(s, "begin");
    }
    return found;
}

/* sqlite3_blob_open() runs a statement without text, which is not traced. A
 * statement that is being prepared has no text either, but has never run. */
static bool has_opened_blob(sqlite3 *connection)
{
    sqlite3_stmt *newest = sqlite3_next_stmt(connection, NULL);

    return newest != NULL && sqlite3_sql(newest) == NULL &&
           sqlite3_stmt_status(newest, SQLITE_STMTSTATUS_RUN, 0) > 0;
}

static bool may_set_progress(const struct guest_db *db, sqlite3 *connection)
{
    progress_fn *handler = guest_probe_progress(connection);

    return guest_probe_has_progress() && !db->hooks.were_replaced &&
           (handler == NULL || handler == on_progress);
}

/* SQLite calls the handler for each instruction, so it is installed only where
 * it may be needed. It takes effect with the next sqlite3_step(). */
static void set_progress(struct guest_db *db, bool wanted)
{
    sqlite3 *connection = db->hooks.trace.connection;

    if (wanted != (guest_probe_progress(connection) == on_progress) &&
        (!wanted || may_set_progress(db, connection))) {
        sqlite3_progress_handler(connection, wanted, on_progress, db);
    }
}

/* Returns true if the next statement of a transaction may read ahead. */
static bool needs_progress(struct guest_db *db)
{
    return !sqlite3_get_autocommit(db->hooks.trace.connection) &&
           (guest_hold_is_chained(db) ? !db->view.confirmed
                                      : db->read_locks == 0 && !db->writer);
}

static void forget_statement(struct guest_hooks *h)
{
    h->statement = NULL;
    h->phase = HOOKS_WAITS_FIRST;
    h->lost = false;
}

/* ---- the beginning of a statement ---------------------------------------- */

static bool can_read_ahead(sqlite3 *connection, sqlite3_stmt *statement)
{
    bool can_replace = sqlite3_get_autocommit(connection)
                           ? !sqlite3_stmt_readonly(statement) &&
                                 sqlite3_column_count(statement) == 0
                           : guest_probe_progress(connection) == on_progress;

    return can_replace && guest_hold_rule(statement) != HOLD_ALL &&
           other_running(connection, statement) == NULL;
}

/* sqlite3_serialize() runs this pragma, and then reads every page. It would
 * fill a page with zeros if the read failed. As marmot_serialize_v1() explains,
 * the transaction must stay open. */
static bool precedes_serialize(sqlite3_stmt *statement)
{
    return guest_rollback_has_keyword(statement, "pragma") &&
           strstr(sqlite3_sql(statement), "\".page_count") != NULL;
}

static void begin_statement(struct guest_db *db, sqlite3_stmt *statement)
{
    struct guest_hooks *h = &db->hooks;
    sqlite3 *connection = h->trace.connection;
    bool is_chained = guest_hold_is_chained(db);
    bool is_readonly = sqlite3_stmt_readonly(statement) != 0;

    forget_statement(h);
    if (is_chained && precedes_serialize(statement)) {
        if (!guest_chain_confirm(db)) {
            sqlite3_interrupt(connection);
        }
        return;
    }
    if (!is_chained && is_readonly) {
        set_progress(db, false); /* A long query would run more slowly. */
    }
    h->statement = statement;
    h->in_transaction = !is_readonly && !sqlite3_get_autocommit(connection);
    db->view.changes = sqlite3_total_changes(connection);
    if (can_read_ahead(connection, statement)) {
        h->phase = HOOKS_READS_AHEAD;
    } else if (!guest_hold_wait(db)) {
        h->lost = true;
        sqlite3_interrupt(connection);
    }
}

/* ---- the end of a statement ---------------------------------------------- */

static void decide(struct guest_db *db)
{
    struct guest_hooks *h = &db->hooks;
    int code = guest_probe_code(h->statement);

    if (h->phase != HOOKS_DECIDED) {
        bool lost = guest_hold_result(
            db, h->statement, code == SQLITE_OK ? SQLITE_DONE : code, h->lost);

        h->phase = HOOKS_DECIDED;
        h->lost = FAILPOINT_ERROR("guest.replace", false, lost);
    }
}

/* A nonzero result interrupts the statement, even after its last instruction.
 * An error then keeps its message, which end_statement() replaces. */
static int on_progress(void *arg)
{
    struct guest_db *db = arg;
    struct guest_hooks *h = &db->hooks;

    if (h->trace.is_watching) {
        return 0;
    }
    if (!guest_trace_is_installed(&h->trace)) {
        forget_statement(h);
        set_progress(db, false);
        if (guest_trace_begin(&h->trace, h->trace.connection, on_event)) {
            set_progress(db, true);
        }
        return !guest_hold_wait(db);
    }
    if (h->phase == HOOKS_READS_AHEAD && !sqlite3_stmt_busy(h->statement)) {
        decide(db);
    }
    if (h->phase == HOOKS_DECIDED) {
        return h->lost;
    }
    /* A statement that reads ahead may open blobs itself, as FTS5 does. */
    return db->view.read_uncommitted &&
           (h->phase != HOOKS_READS_AHEAD ||
            sqlite3_data_count(h->statement) > 0) &&
           has_opened_blob(h->trace.connection) && !guest_hold_wait(db);
}

/* sqlite3_step() returns the error that the statement has after this call. */
static void replace_error(struct guest_db *db, sqlite3_stmt *statement)
{
    struct guest_trace *trace = &db->hooks.trace;

    guest_hold_fail(
        sqlite3_step, trace->connection, statement,
        db->hooks.in_transaction || !sqlite3_get_autocommit(trace->connection));
    /* An authorizer has denied the query that keeps an interrupt alive. */
    if (guest_probe_code(statement) == SQLITE_OK) {
        trace->interrupts = true;
        (void)sqlite3_step(statement);
        trace->interrupts = false;
    }
}

/* A statement that is still running without an error is being reset. */
static void end_statement(struct guest_db *db, sqlite3_stmt *statement)
{
    struct guest_hooks *h = &db->hooks;
    bool has_failed = guest_probe_code(statement) != SQLITE_OK;

    if (has_failed || !sqlite3_stmt_busy(statement)) {
        decide(db);
    }
    if (has_failed && h->lost) {
        replace_error(db, statement);
    }
    forget_statement(h);
    set_progress(db, needs_progress(db));
}

/* ---- the trace callback -------------------------------------------------- */

static bool is_needed(struct guest_db *db)
{
    return guest_hold_is_chained(db) ||
           guest_rollback_has_spare(db->hooks.trace.connection) ||
           (++db->hooks.unchained < UNCHAINED_MAX &&
            db->client.connections == 1);
}

/* The connection has only one trace callback, so this one also serves its spare
 * rollback. */
static bool on_event(struct guest_trace *trace, enum guest_trace_event event,
                     sqlite3_stmt *statement)
{
    struct guest_db *db = LIST_ENTRY(trace, struct guest_db, hooks.trace);

    if (event == GUEST_TRACE_CLOSES
            ? guest_hold_wait(db)
            : event == GUEST_TRACE_BEGINS && !is_needed(db)) {
        set_progress(db, false);
        return false;
    }
    if (event == GUEST_TRACE_BEGINS) {
        if (sqlite3_get_autocommit(trace->connection)) {
            db->hooks.knows_begin = true;
            db->rollback.lacks_begin =
                guest_rollback_has_keyword(statement, "savepoint");
        }
        if (guest_rollback_has_spare(trace->connection)) {
            guest_rollback_prepare(statement);
        }
        begin_statement(db, statement);
    } else if (event == GUEST_TRACE_ENDS && statement == db->hooks.statement) {
        end_statement(db, statement);
    }
    return true;
}

/* ---- entry points -------------------------------------------------------- */

/* sqlite-jdbc begins its next transaction only if ROLLBACK succeeds. */
static bool driver_needs_every_rollback(void)
{
    static _Atomic enum { UNKNOWN, NO, YES } answer;

    if (answer == UNKNOWN) {
        answer = driver_of_process(0) != NULL ? YES : NO;
    }
    return answer == YES;
}

/* Without the progress handler, each statement would wait first, so a
 * transaction would share the risk of a chain and gain nothing. A failed
 * transaction also needs to know how it began (guest_rollback.h). */
static enum group_obstacle transaction_obstacle(struct guest_db *db)
{
    sqlite3 *connection = *db->client.user;

    if (driver_needs_every_rollback()) {
        return GROUP_JDBC;
    }
    if (!may_set_progress(db, connection)) {
        return guest_probe_has_progress() ? GROUP_OWN_PROGRESS
                                          : GROUP_NO_PROGRESS;
    }
    return sqlite3_get_autocommit(connection) ||
                   (guest_trace_is_installed(&db->hooks.trace) &&
                    db->hooks.knows_begin)
               ? GROUP_JOINS
               : GROUP_NOT_YET;
}

/* A failed chain interrupts the connection until all of its statements end, and
 * a program may never reset a query that reads no table. */
enum group_obstacle guest_hooks_obstacle(struct guest_db *db)
{
    sqlite3 *connection = *db->client.user;
    bool is_examined = guest_settings_trace() != NULL; /* by marmot doctor */
    enum probe_state layout = guest_probe_layout(is_examined);

    if (guest_hold_main_database(connection) != db) {
        return GROUP_OTHER_VFS;
    }
    if (layout != PROBE_PASSED) {
        return layout == PROBE_FAILED ? GROUP_NO_HOOKS : GROUP_NOT_YET;
    }
    if (guest_probe_replacing(is_examined) == PROBE_FAILED) {
        return GROUP_NO_HOOKS;
    }
    if (other_running(connection, other_running(connection, NULL)) != NULL) {
        return GROUP_OPEN_CURSOR;
    }
    return is_explicit(connection) ? transaction_obstacle(db) : GROUP_JOINS;
}

static bool install(struct guest_db *db)
{
    struct guest_hooks *h = &db->hooks;
    sqlite3 *connection = *db->client.user;

    guest_hooks_end(db);
    forget_statement(h);
    h->knows_begin = sqlite3_get_autocommit(connection) != 0;
    db->rollback.lacks_begin = false;
    return guest_probe_layout(true) == PROBE_PASSED &&
           guest_trace_begin(&h->trace, connection, on_event);
}

/* No event follows for the running statement, which may be BEGIN IMMEDIATE. */
void guest_hooks_begin(struct guest_db *db)
{
    db->hooks.unchained = 0;
    needed_until_us = clock_us() + RECENT_US;
    if (db->view.active && guest_probe_replacing(true) != PROBE_PASSED) {
        guest_hooks_end(db); /* The whole transaction waits first. */
    } else if ((guest_trace_is_installed(&db->hooks.trace) || install(db)) &&
               db->hooks.statement == NULL && db->view.active) {
        set_progress(db, true);
    }
}

void guest_hooks_opened(struct guest_db *db)
{
    if (db->opened_us < needed_until_us && db->client.user != NULL &&
        db->client.connections == 1) {
        (void)install(db);
    }
}

/* With a shared cache, the connection that had the hooks may be gone. */
void guest_hooks_end(struct guest_db *db)
{
    struct guest_trace *trace = &db->hooks.trace;

    if (guest_hooks_are_on(db) && trace->connection == *db->client.user) {
        set_progress(db, false);
        guest_trace_end(trace);
    }
    trace->connection = NULL;
}

bool guest_hooks_are_on(const struct guest_db *db)
{
    return db->hooks.trace.connection != NULL;
}

sqlite3_stmt *guest_hooks_statement(const struct guest_db *db)
{
    const struct guest_trace *trace = &db->hooks.trace;

    return trace->connection == *db->client.user &&
                   guest_trace_is_installed(trace)
               ? db->hooks.statement
               : NULL;
}

bool guest_hooks_read_ahead(const struct guest_db *db)
{
    return guest_hooks_statement(db) != NULL &&
           db->hooks.phase == HOOKS_READS_AHEAD;
}

void guest_hooks_leave_chain(struct guest_db *db, bool unreported)
{
    struct guest_hooks *h = &db->hooks;

    h->were_replaced |=
        db->view.read_uncommitted && !guest_trace_is_installed(&h->trace);
    h->lost |= unreported && guest_hooks_statement(db) != NULL;
}
