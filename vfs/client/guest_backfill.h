/* Leaves a program's commits in the database file when the program ends.
 *
 * SQLite checkpoints a database when its last connection closes, so scripts
 * copy the file once a program has exited. Here the node *backfills* the file:
 * it copies the WAL into it beside other writers, which costs one sync.
 *
 * A program that opens a connection for each request must not pay for that each
 * time. The process therefore remembers the databases that it has committed to,
 * and has them backfilled when it exits. Go programs and callers of _exit() run
 * no exit handlers, so a close also backfills its database if:
 *
 * 1. it is one of the first few closes that the process could backfill at, or
 * 2. the connection was open for at least a second.
 *
 * In all other cases, the node backfills a database once it is idle. */
#ifndef VFS_CLIENT_GUEST_BACKFILL_H
#define VFS_CLIENT_GUEST_BACKFILL_H

struct guest_db;

/* Call after each commit. */
void guest_backfill_note_commit(const struct guest_db *db);
/* Call when a connection closes, after it has ended its transactions. */
void guest_backfill_at_close(const struct guest_db *db);
/* Backfills every remembered database. This also runs when the process exits.
 */
void guest_backfill_all(void);

#endif
