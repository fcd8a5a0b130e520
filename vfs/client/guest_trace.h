/* Shows a connection's statements to the library for a while, through SQLite's
 * trace callback.
 *
 * A connection has only one such callback, and SQLite has no function that
 * returns it. The module therefore compares the connection's memory before and
 * after sqlite3_trace_v2(), which shows what that call has overwritten. The
 * program's callback keeps getting its events, and is installed again in the
 * end. Before SQLite 3.39, one from the deprecated sqlite3_trace() gets no
 * events meanwhile. If the comparison is ambiguous, the program's callback is
 * lost. If the program installs another callback, the watch ends silently. */
#ifndef VFS_CLIENT_GUEST_TRACE_H
#define VFS_CLIENT_GUEST_TRACE_H

#include "vfs/client/guest_sqlite.h"

enum guest_trace_event {
    GUEST_TRACE_BEGINS, /* A statement of the program begins. */
    GUEST_TRACE_NESTED, /* A trigger begins, or a statement within another. */
    GUEST_TRACE_ENDS,   /* Any statement ends or fails, or is reset early. */
    GUEST_TRACE_CLOSES  /* The program tries to close the connection. */
};

struct guest_trace;

/* Returns false if it needs no further events. It gets none for the statements
 * that it runs itself. */
typedef bool guest_trace_fn(struct guest_trace *trace,
                            enum guest_trace_event event,
                            sqlite3_stmt *statement);

/* These are the arguments of sqlite3_trace_v2(). */
struct guest_trace_callback {
    int (*function)(unsigned event, void *arg, void *subject, void *detail);
    void *arg;
};

/* It is zeroed at first, and must not move while it is installed. */
struct guest_trace {
    sqlite3 *connection; /* It is NULL after guest_trace_end(). */
    guest_trace_fn *watch;
    /* The connection keeps its callback and events here; or both are NULL. */
    const void *stored;
    const unsigned char *events;
    struct guest_trace_callback previous;
    unsigned previous_events;
    bool is_watching;  /* `watch` is running. */
    bool interrupts;   /* Each statement that `watch` runs is interrupted. */
    bool is_allocated; /* It is freed when `watch` returns false. */
};

/* Installs `watch`. Returns false, and does nothing, if the connection is being
 * watched, or if SQLite was built without tracing. */
bool guest_trace_begin(struct guest_trace *trace, sqlite3 *connection,
                       guest_trace_fn *watch);

/* Does the same with a struct of its own. `watch` must return false for
 * GUEST_TRACE_CLOSES. */
void guest_trace_watch(sqlite3 *connection, guest_trace_fn *watch);

/* Returns true if the connection is known to have this callback. */
bool guest_trace_is_installed(const struct guest_trace *trace);

/* Restores the program's callback, unless the program has installed another. */
void guest_trace_end(struct guest_trace *trace);

#endif
