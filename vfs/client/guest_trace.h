/* Shows a connection's statements to the library for a while, through SQLite's
 * trace callback.
 *
 * A connection has only one such callback, and SQLite has no function that
 * returns it. The module therefore compares the connection's memory before and
 * after sqlite3_trace_v2(), which shows what that call has overwritten. The
 * program's callback keeps getting its events, and is installed again in the
 * end. One from the deprecated sqlite3_trace() gets no events meanwhile. If the
 * comparison is ambiguous, the program's callback is lost. */
#ifndef VFS_CLIENT_GUEST_TRACE_H
#define VFS_CLIENT_GUEST_TRACE_H

#include "vfs/client/guest_sqlite.h"

/* Returns false if it needs no further statements. */
typedef bool guest_trace_fn(sqlite3_stmt *statement);

/* Calls `watch` at the beginning of each statement, until it returns false or
 * the program installs another callback. Does nothing if the connection is
 * being watched, or if SQLite was built without tracing. */
void guest_trace_watch(sqlite3 *connection, guest_trace_fn *watch);

#endif
