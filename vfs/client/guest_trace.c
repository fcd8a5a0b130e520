#include "vfs/client/guest_trace.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

/* The callback is among the first 300 bytes of a connection in every version.
 */
#define COMPARED_BYTES 512
#define OWN_EVENTS (SQLITE_TRACE_STMT | SQLITE_TRACE_CLOSE)
#define ALL_EVENTS (OWN_EVENTS | SQLITE_TRACE_PROFILE | SQLITE_TRACE_ROW)

/* These are the arguments of sqlite3_trace_v2(). */
struct callback {
    int (*function)(unsigned event, void *arg, void *subject, void *detail);
    void *arg;
};

/* It is freed when the program's callback is restored. */
struct watcher {
    sqlite3 *connection;
    guest_trace_fn *watch;
    struct callback previous;
    unsigned previous_events;
    bool is_watching; /* `watch` is running, and may run statements itself. */
};

static void restore(struct watcher *w)
{
    sqlite3_trace_v2(w->connection, w->previous_events, w->previous.function,
                     w->previous.arg);
    free(w);
}

static int on_event(unsigned event, void *arg, void *subject, void *detail)
{
    struct watcher *w = arg;
    struct callback previous = w->previous;
    bool is_wanted = (w->previous_events & event) != 0;
    bool goes_on = event != SQLITE_TRACE_CLOSE;

    if (w->is_watching) {
        return 0;
    }
    if (event == SQLITE_TRACE_STMT) {
        w->is_watching = true;
        goes_on = w->watch(subject);
        w->is_watching = false;
    }
    if (!goes_on) {
        restore(w);
    }
    return is_wanted ? previous.function(event, previous.arg, subject, detail)
                     : 0;
}

/* Installs on_event(), and records what it replaces. The byte of the events is
 * the only one that changes when the call is repeated with other events. */
static void replace_callback(struct watcher *w)
{
    const struct callback own = {on_event, w};
    const uint8_t *now = (const uint8_t *)w->connection;
    uint8_t before[COMPARED_BYTES], between[COMPARED_BYTES];
    size_t size = (size_t)sqlite3_msize(w->connection), at = 0, changes = 0;
    const uint8_t *found;

    size = size < COMPARED_BYTES ? size : COMPARED_BYTES;
    memcpy(before, now, size);
    sqlite3_trace_v2(w->connection, SQLITE_TRACE_CLOSE, on_event, w);
    memcpy(between, now, size);
    sqlite3_trace_v2(w->connection, OWN_EVENTS, on_event, w);
    for (size_t i = 0; i < size; i++) {
        if (between[i] == SQLITE_TRACE_CLOSE && now[i] == OWN_EVENTS) {
            at = i;
            changes++;
        }
    }
    found = memmem(now, size, &own, sizeof own);
    if (found != NULL && changes == 1) {
        memcpy(&w->previous, before + (found - now), sizeof w->previous);
        w->previous_events = w->previous.function != NULL ? before[at] : 0;
    }
}

void guest_trace_watch(sqlite3 *connection, guest_trace_fn *watch)
{
    struct watcher *w = guest_sqlite_can_trace() ? malloc(sizeof *w) : NULL;

    if (w == NULL) {
        return;
    }
    *w = (struct watcher){.connection = connection, .watch = watch};
    guest_sqlite_enter(connection);
    replace_callback(w);
    if (w->previous.function == on_event) {
        restore(w);
    } else {
        sqlite3_trace_v2(connection,
                         OWN_EVENTS | (w->previous_events & ALL_EVENTS),
                         on_event, w);
    }
    guest_sqlite_leave(connection);
}
