#include "vfs/client/guest_trace.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

/* The callback is among the first 300 bytes of a connection in every version.
 */
#define COMPARED_BYTES 512
#define OWN_EVENTS \
    (SQLITE_TRACE_STMT | SQLITE_TRACE_PROFILE | SQLITE_TRACE_CLOSE)
/* SQLite's internal events for sqlite3_trace() and sqlite3_profile(). */
#define DEPRECATED_TRACE 0x40u
#define DEPRECATED_PROFILE 0x80u

/* Older versions give these events other values. */
static unsigned deprecated(unsigned events, unsigned which)
{
    return sqlite3_libversion_number() >= DB_NAME_VERSION_MIN ? events & which
                                                              : 0;
}

static int ignore(unsigned event, void *arg, void *subject, void *detail)
{
    (void)event, (void)arg, (void)subject, (void)detail;
    return 0;
}

/* sqlite3_profile() has a callback of its own, but shares the events. SQLite
 * clears them all unless there is a trace callback. */
static void restore(struct guest_trace *t)
{
    unsigned profile =
        t->events != NULL ? deprecated(*t->events, DEPRECATED_PROFILE) : 0;

    sqlite3_trace_v2(
        t->connection, t->previous_events | profile,
        t->previous.function != NULL ? t->previous.function : ignore,
        t->previous.arg);
    t->connection = NULL;
}

/* Such a callback gets the statement with its parameters, or the comment that
 * names a trigger. The text of a nested statement begins with "-- ". */
static void call_deprecated(struct guest_trace_callback callback,
                            sqlite3_stmt *statement, const char *text)
{
    const char *sql = sqlite3_sql(statement);
    void (*function)(void *arg, const char *text);
    char *expanded = NULL;

    if (sql != NULL && (text == sql || (strncmp(text, "-- ", 3) == 0 &&
                                        strcmp(text + 3, sql) == 0))) {
        expanded = sqlite3_expanded_sql(statement);
    }
    memcpy((void *)&function, (const void *)&callback.function,
           sizeof function);
    function(callback.arg, expanded != NULL ? expanded : text);
    sqlite3_free(expanded);
}

static bool call_watch(struct guest_trace *t, unsigned event, void *subject,
                       const void *detail)
{
    bool goes_on;

    t->is_watching = true;
    goes_on = t->watch(t,
                       event == SQLITE_TRACE_CLOSE      ? GUEST_TRACE_CLOSES
                       : event == SQLITE_TRACE_PROFILE  ? GUEST_TRACE_ENDS
                       : detail == sqlite3_sql(subject) ? GUEST_TRACE_BEGINS
                                                        : GUEST_TRACE_NESTED,
                       event == SQLITE_TRACE_CLOSE ? NULL : subject);
    t->is_watching = false;
    return goes_on;
}

static int on_event(unsigned event, void *arg, void *subject, void *detail)
{
    struct guest_trace *t = arg;
    struct guest_trace_callback previous = t->previous;
    unsigned wanted = t->previous_events;

    if (t->is_watching) {
        if (t->interrupts) {
            sqlite3_interrupt(t->connection);
        }
        return 0;
    }
    if (event != SQLITE_TRACE_ROW && !call_watch(t, event, subject, detail)) {
        restore(t);
        free(t->is_allocated ? t : NULL);
    }
    if (event == SQLITE_TRACE_STMT && wanted != 0 &&
        deprecated(wanted, DEPRECATED_TRACE) != 0) {
        call_deprecated(previous, subject, detail);
    }
    return (wanted & event) != 0
               ? previous.function(event, previous.arg, subject, detail)
               : 0;
}

/* Installs on_event(), and records what it replaces. The byte of the events is
 * the only one that changes when the call is repeated with other events. */
static void replace_callback(struct guest_trace *t)
{
    const struct guest_trace_callback own = {on_event, t};
    const uint8_t *now = (const uint8_t *)t->connection;
    uint8_t before[COMPARED_BYTES], between[COMPARED_BYTES];
    size_t size = (size_t)sqlite3_msize(t->connection), at = 0, changes = 0;
    const uint8_t *found;

    size = size < COMPARED_BYTES ? size : COMPARED_BYTES;
    memcpy(before, now, size);
    sqlite3_trace_v2(t->connection, SQLITE_TRACE_CLOSE, on_event, t);
    memcpy(between, now, size);
    sqlite3_trace_v2(t->connection, OWN_EVENTS, on_event, t);
    for (size_t i = 0; i < size; i++) {
        if (between[i] == SQLITE_TRACE_CLOSE && now[i] == OWN_EVENTS) {
            at = i;
            changes++;
        }
    }
    found = memmem(now, size, &own, sizeof own);
    if (found != NULL && changes == 1) {
        t->stored = found;
        memcpy(&t->previous, before + (found - now), sizeof t->previous);
        t->events = now + at;
        t->previous_events = before[at];
    }
}

bool guest_trace_begin(struct guest_trace *trace, sqlite3 *connection,
                       guest_trace_fn *watch)
{
    if (!guest_sqlite_can_trace()) {
        return false;
    }
    *trace = (struct guest_trace){.connection = connection, .watch = watch};
    guest_sqlite_enter(connection);
    replace_callback(trace);
    if (trace->previous.function == on_event) {
        restore(trace);
    } else {
        sqlite3_trace_v2(
            connection,
            OWN_EVENTS | (trace->previous_events & SQLITE_TRACE_ROW) |
                deprecated(trace->previous_events, DEPRECATED_PROFILE),
            on_event, trace);
    }
    guest_sqlite_leave(connection);
    return trace->connection != NULL;
}

void guest_trace_watch(sqlite3 *connection, guest_trace_fn *watch)
{
    struct guest_trace *trace = malloc(sizeof *trace);

    guest_sqlite_enter(connection);
    if (trace != NULL && guest_trace_begin(trace, connection, watch)) {
        trace->is_allocated = true;
    } else {
        free(trace);
    }
    guest_sqlite_leave(connection);
}

bool guest_trace_is_installed(const struct guest_trace *trace)
{
    struct guest_trace_callback now;

    if (trace->connection == NULL || trace->stored == NULL) {
        return false;
    }
    memcpy(&now, trace->stored, sizeof now);
    return now.function == on_event && now.arg == trace;
}

void guest_trace_end(struct guest_trace *trace)
{
    if (guest_trace_is_installed(trace)) {
        restore(trace);
    }
    trace->connection = NULL;
}
