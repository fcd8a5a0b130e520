#include "vfs/chain/guest_probe.h"

#include <stdatomic.h>
#include <stdint.h>
#include <string.h>

#include "vfs/chain/guest_hold.h"
#include "vfs/client/guest_trace.h"

/* SQLite logs most errors, but not that of a deferred foreign key. */
#define SCHEMA                                                           \
    "PRAGMA foreign_keys = ON; CREATE TABLE t(a INTEGER PRIMARY KEY, b " \
    "REFERENCES t DEFERRABLE INITIALLY DEFERRED)"
#define FAILS "INSERT INTO t VALUES(1, 2) /* Marmot's self-test */"
#define SUCCEEDS "DELETE FROM t WHERE a = 1 /* Marmot's self-test */"

/* A statement is larger in every version, and has its code within these bytes.
 */
constexpr size_t STATEMENT_BYTES = 96;

/* These offsets are written before guest_probe_layout() passes. */
static size_t code_at, progress_at;

struct probe {
    struct guest_trace trace; /* It is the first member. */
    sqlite3_stmt *statement;  /* The trace callback has seen it begin. */
    int code;                 /* It has ended with this code. */
};

int guest_probe_code(sqlite3_stmt *statement)
{
    int code;

    memcpy(&code, (const uint8_t *)statement + code_at, sizeof code);
    return code;
}

bool guest_probe_has_progress(void)
{
    return progress_at != 0;
}

progress_fn *guest_probe_progress(sqlite3 *connection)
{
    progress_fn *handler = NULL;

    if (progress_at != 0) {
        memcpy((void *)&handler, (const uint8_t *)connection + progress_at,
               sizeof handler);
    }
    return handler;
}

static bool on_event(struct guest_trace *trace, enum guest_trace_event event,
                     sqlite3_stmt *statement)
{
    struct probe *p = (struct probe *)trace;

    if (event == GUEST_TRACE_BEGINS) {
        p->statement = statement;
    } else if (event == GUEST_TRACE_ENDS && statement == p->statement) {
        p->code = guest_probe_code(statement);
        p->statement = NULL;
        guest_hold_interrupt(sqlite3_step, trace->connection, statement);
    }
    return true;
}

static int on_progress(void *arg)
{
    const struct probe *p = arg;

    return p->statement != NULL && !sqlite3_stmt_busy(p->statement) &&
           guest_probe_code(p->statement) == SQLITE_OK;
}

/* Returns the offset of `value` in `object`, or 0 unless it occurs once. */
static size_t find(const void *object, size_t size, const void *value,
                   size_t len)
{
    size_t found = 0, count = 0;

    for (size_t at = 0; at + len <= size; at += len) {
        if (memcmp((const uint8_t *)object + at, value, len) == 0) {
            found = at;
            count++;
        }
    }
    return count == 1 ? found : 0;
}

static bool find_layout(sqlite3 *connection)
{
    const int code = SQLITE_CONSTRAINT_FOREIGNKEY;
    progress_fn *handler = on_progress;
    sqlite3_stmt *statement = NULL;

    if (sqlite3_prepare_v2(connection, FAILS, -1, &statement, NULL) ==
        SQLITE_OK) {
        (void)sqlite3_step(statement);
        code_at = find(statement, STATEMENT_BYTES, &code, sizeof code);
    }
    sqlite3_finalize(statement);
    if (guest_sqlite_has_progress()) {
        sqlite3_progress_handler(connection, 1, handler, NULL);
        progress_at = find(connection, (size_t)sqlite3_msize(connection),
                           (const void *)&handler, sizeof handler);
        sqlite3_progress_handler(connection, 0, NULL, NULL);
    }
    return code_at != 0 && guest_sqlite_can_trace();
}

/* The statement must end with `code`, which the program must not see. */
static bool replaces(sqlite3 *connection, struct probe *p, const char *sql,
                     int code)
{
    sqlite3_stmt *statement = NULL;
    bool is_replaced =
        sqlite3_prepare_v2(connection, sql, -1, &statement, NULL) ==
            SQLITE_OK &&
        guest_trace_begin(&p->trace, connection, on_event) &&
        sqlite3_step(statement) == SQLITE_INTERRUPT && p->code == code &&
        strcmp(sqlite3_errmsg(connection), sqlite3_errstr(SQLITE_INTERRUPT)) ==
            0 &&
        sqlite3_get_autocommit(connection) &&
        sqlite3_reset(statement) == SQLITE_INTERRUPT;

    guest_trace_end(&p->trace);
    sqlite3_finalize(statement);
    return is_replaced;
}

static bool can_replace(sqlite3 *connection)
{
    struct probe p = {0};
    bool passed = replaces(connection, &p, FAILS, SQLITE_CONSTRAINT_FOREIGNKEY);

    if (passed && guest_probe_has_progress()) {
        sqlite3_progress_handler(connection, 1, on_progress, &p);
        passed =
            sqlite3_exec(connection, "BEGIN", NULL, NULL, NULL) == SQLITE_OK &&
            replaces(connection, &p, SUCCEEDS, SQLITE_INTERRUPT);
        sqlite3_progress_handler(connection, 0, NULL, NULL);
    }
    return passed;
}

static enum probe_state run_once(_Atomic enum probe_state *state, bool may_run,
                                 bool (*passes)(sqlite3 *))
{
    const int flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_PRIVATECACHE;
    enum probe_state untried = PROBE_UNTRIED;

    if (may_run && *state == PROBE_UNTRIED &&
        atomic_compare_exchange_strong(state, &untried, PROBE_RUNNING)) {
        sqlite3 *connection = NULL;
        bool passed =
            sqlite3_open_v2(":memory:", &connection, flags, NULL) ==
                SQLITE_OK &&
            sqlite3_exec(connection, SCHEMA, NULL, NULL, NULL) == SQLITE_OK &&
            passes(connection);

        sqlite3_close(connection);
        *state = passed ? PROBE_PASSED : PROBE_FAILED;
    }
    return *state;
}

enum probe_state guest_probe_layout(bool may_run)
{
    static _Atomic enum probe_state state;

    return run_once(&state, may_run, find_layout);
}

enum probe_state guest_probe_replacing(bool may_run)
{
    static _Atomic enum probe_state state;

    return run_once(&state, may_run, can_replace);
}
