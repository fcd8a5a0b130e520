/* Resets the statements that a driver abandons after SQLITE_BUSY.
 *
 * Such a statement stays active, so that the program can step it again. While
 * a statement that writes is active, SQLite commits no other statement of its
 * connection, but still reports their success. On a plain file, only another
 * connection causes SQLITE_BUSY. With Marmot, another host or an outage can.
 *
 * Each connection therefore gets a trace callback. If a write has returned but
 * is still active, the callback resets it when the next statement begins. */
#ifndef SHIM_SYSCALL_ABANDONED_H
#define SHIM_SYSCALL_ABANDONED_H

#include "vfs/client/guest_sqlite.h"

/* Covers the connections that this SQLite is opening or opens later. */
void abandoned_watch(const sqlite3_api_routines *api);

#endif
