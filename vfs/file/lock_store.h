/* Keeps the databases locked from one process of the node to the next.
 *
 * The locks that stop programs without the library belong to two open file
 * descriptions for each database (db_handle.h). When the node opens a database,
 * it gives copies of both descriptors to a *holder*, so the locks outlive the
 * process. The next node *inherits* the copies, and takes over each database
 * without a moment in which it is unlocked.
 *
 * The holder is systemd's descriptor store while that has space, because it
 * survives even SIGKILL for the whole unit. It cannot be large, because systemd
 * then fails to start the node. The keeper (lock_keeper.h)
 * holds all other databases.
 *
 * Without lock_store_init(), the functions do nothing. They are thread-safe. */
#ifndef VFS_FILE_LOCK_STORE_H
#define VFS_FILE_LOCK_STORE_H

#include <sqlite3.h>

/* Takes the inherited descriptors. With `uses_systemd`, $FDSTORE is the number
 * of descriptors that the store accepts. Call this once, before any thread is
 * started. */
void lock_store_init(const char *raft_path, bool uses_systemd);

/* Unlocks what a keeper has, for a command that works on a stopped node. */
void lock_store_release_stopped(const char *raft_path);

/* In the functions below, `db` is a handle whose -shm is open. */

/* Moves inherited locks to `db`, which can then make them exclusive. Returns
 * false if the database has none. */
bool lock_store_take_over(sqlite3_file *db);
/* Reverses that. Call it before closing a handle whose open has failed. */
void lock_store_hand_back(sqlite3_file *db);

/* Gives a holder the descriptors of `db`, in place of any inherited ones. */
void lock_store_add(sqlite3_file *db);
/* Makes the holder close them. This releases no lock. */
void lock_store_remove(sqlite3_file *db);
/* Call this instead of lock_store_remove() when the node stops. Returns true if
 * the database stays locked, and the handle must then be closed without
 * unlocking. Only systemd can tell a requested stop from a restart. Without it,
 * such a stop unlocks the databases that no program has open. */
bool lock_store_keep(sqlite3_file *db, bool is_requested);

bool lock_store_has_inherited(void);
/* Unlocks the inherited files that no handle has taken over. */
void lock_store_release_inherited(void);

/* Call this once a second. It replaces a keeper that was killed. */
void lock_store_tick(void);
/* Moves all databases to the keeper, because systemd passes nothing to a node
 * that restarts itself. Call this before lock_store_keep(). */
void lock_store_leave_systemd(void);
/* Ends the keeper, unless it has locks for the next node. */
void lock_store_close(void);

#endif
