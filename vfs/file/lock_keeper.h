/* Keeps a database locked through an orderly restart without systemd.
 *
 * A program without the library may have been waiting for the write lock for
 * its whole busy timeout, and would commit as soon as the node stops. If such a
 * program has a database open, the stopping node therefore passes the locks to
 * a short-lived process, the *keeper*. The keeper releases them when the next
 * node asks for them, when no connection is left, or after LOCK_KEEPER_MS.
 *
 * The keeper and the next node signal to each other with locks on two bytes of
 * the -shm that SQLite does not use. */
#ifndef VFS_FILE_LOCK_KEEPER_H
#define VFS_FILE_LOCK_KEEPER_H

#include <sqlite3.h>
#include <stdbool.h>

/* This is shorter than the usual busy timeout of 5 s, because a node that stays
 * stopped must not keep its files from an administrator. */
#define LOCK_KEEPER_MS 3000u
#define LOCK_KEEPER_DATABASES_MAX 256u

/* In the next two functions, `db` is a handle whose -shm is open. */

/* Notes `db` for the keeper if a program that may lack the library has it open.
 * Returns true in that case, and the handle must then be closed without
 * unlocking. Call this and lock_keeper_start() from one thread. */
bool lock_keeper_add(sqlite3_file *db);

/* Moves a keeper's write lock to `db`, which can then make it exclusive. It may
 * wait for up to a second. */
void lock_keeper_take_over(sqlite3_file *db);

/* Starts a keeper if a database was noted. If that fails, it unlocks them. */
void lock_keeper_start(void);

/* Returns true if lock_keeper_start() has started this process. */
bool lock_keeper_is_process(int argc, char **argv);
/* Returns the exit status. */
int lock_keeper_run(const char *count);

#endif
