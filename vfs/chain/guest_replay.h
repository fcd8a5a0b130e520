/* Commits a statement with RETURNING before the program gets its first row.
 *
 * Outside a transaction, SQLite commits such a statement after its last row, or
 * when it is reset. Many drivers ignore an error at that point, so a program
 * could use the id of a row that was never committed. The first step therefore
 * runs the statement to its end, and copies the rows. The later steps *replay*
 * the copies, and the preloaded library's column functions read them
 * (shim/preload/columns.h). The replay lasts until its last step, or until the
 * statement is reset or finalized. */
#ifndef VFS_CHAIN_GUEST_REPLAY_H
#define VFS_CHAIN_GUEST_REPLAY_H

#include "vfs/chain/guest_results.h"
#include "vfs/client/pointer_table.h"

/* The statements that are being replayed. Only this module changes it. */
extern struct pointer_table guest_replays;

/* SQLite counts a statement's changes when it ends, so a write between the
 * replayed rows would hide them. This has the count of such a replay under its
 * connection, until that connection writes again. Only this module changes it.
 */
extern struct pointer_table guest_replay_counts;

/* Call this before a connection runs a statement. If `statement` is NULL, the
 * caller cannot see it. */
void guest_replay_forget_changes(const struct sqlite3 *connection,
                                 struct sqlite3_stmt *statement);

/* Call this when the step that has locked a replicated database returns a row.
 * Returns the result that the program gets instead. `run` makes the further
 * steps. */
int guest_replay_begin(struct sqlite3_stmt *statement,
                       int (*run)(step_fn *step, struct sqlite3_stmt *),
                       step_fn *step);

/* Returns the result of a step, or 0 if the statement has no replay. */
int guest_replay_step(struct sqlite3_stmt *statement);

/* See struct guest_rows. */
struct sqlite3_value *guest_replay_value(struct sqlite3_stmt *statement,
                                         int column);
int guest_replay_columns(struct sqlite3_stmt *statement);
void guest_replay_end(struct sqlite3_stmt *statement);
long long guest_replay_changes(struct sqlite3 *connection, long long reported);

#endif
