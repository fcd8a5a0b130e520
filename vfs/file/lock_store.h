/* Keeps the databases locked through a restart or a crash under systemd.
 *
 * The locks that stop programs without the library belong to two open file
 * descriptions (db_handle.h). The node gives systemd's descriptor store a copy
 * of both, so the locks outlive the process. The next node *inherits* the
 * copies, and takes over each database without a moment in which it is
 * unlocked. systemd closes the copies when the unit stops and does not restart.
 *
 * $FDSTORE is the number of descriptors that the store accepts. Without it, the
 * functions do nothing. A database that is opened while the store is full is
 * not stored. All functions but the first are thread-safe. */
#ifndef VFS_FILE_LOCK_STORE_H
#define VFS_FILE_LOCK_STORE_H

#include <sqlite3.h>
#include <stdbool.h>

/* A new node's descriptors must stay below the usual limit of 1,024 until it
 * has raised that limit. */
#define LOCK_STORE_DATABASES_MAX 256u

/* Enables the store, and takes the inherited descriptors. Call this once,
 * before any thread or child process is started. */
void lock_store_init(void);

/* In the functions below, `db` is a handle whose -shm is open. */

/* Moves an inherited write lock to `db`, which can then make it exclusive. */
void lock_store_take_over(sqlite3_file *db);
/* Reverses that. Call it before closing a handle whose open has failed. */
void lock_store_hand_back(sqlite3_file *db);

/* Stores the descriptors of `db`, in place of any inherited ones. */
void lock_store_add(sqlite3_file *db);
bool lock_store_has(sqlite3_file *db);
/* Removes them from the store, if they are there. This releases no lock. */
void lock_store_remove(sqlite3_file *db);

/* Unlocks the inherited files that no handle has taken over. */
void lock_store_release_inherited(void);

#endif
