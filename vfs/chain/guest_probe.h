/* Tests whether this SQLite's callbacks can replace a result (guest_hooks.h).
 *
 * That relies on behaviour that SQLite does not document, and on two values
 * that no function returns: the error of a statement that has not been reset,
 * and a connection's progress handler. Two *probes* check that on a database in
 * ":memory:". The first finds both values in SQLite's structures, which Marmot
 * only reads. The second replaces an error and a success. SQLite logs the
 * statements that it interrupts, so it runs only when a chain needs it. */
#ifndef VFS_CHAIN_GUEST_PROBE_H
#define VFS_CHAIN_GUEST_PROBE_H

#include "vfs/client/guest_sqlite.h"

enum probe_state { PROBE_UNTRIED, PROBE_RUNNING, PROBE_PASSED, PROBE_FAILED };

typedef int progress_fn(void *arg);

/* If `may_run`, each runs its probe unless a thread has already begun to. */
enum probe_state guest_probe_layout(bool may_run);

/* The functions below need PROBE_PASSED from guest_probe_layout(). */

enum probe_state guest_probe_replacing(bool may_run);

/* Returns the code that sqlite3_reset() would report for the latest step. */
int guest_probe_code(sqlite3_stmt *statement);

/* Returns false if this SQLite has no progress handler that Marmot can use. */
bool guest_probe_has_progress(void);

/* Returns the connection's progress handler, or NULL. */
progress_fn *guest_probe_progress(sqlite3 *connection);

#endif
