/* MARMOT_READ: a transaction begins only if the local file is recent enough.
 *
 * The check runs when SQLite takes a read mark. By then SQLite has copied the
 * wal-index header, so an attempt that had to wait is refused once. SQLite then
 * retries by itself with the new header, and the retry is not checked against a
 * later time. A file that is empty or not yet in WAL mode has no read marks,
 * and gets the same check when SQLite locks it.
 *
 * The questions go through a session of their own, so that a late answer never
 * meets a request for the write lock. */
#ifndef VFS_GUEST_FRESH_H
#define VFS_GUEST_FRESH_H

#include <stdint.h>

struct guest_db;
struct guest_fresh;

enum { FRESH_RETRY = 1 };

/* Checks for the VFS, and waits as long as MARMOT_READ says. Returns 0,
 * FRESH_RETRY, or ERR_* with the reason in db->refusal. */
int guest_fresh_await(struct guest_db *db);

/* Call it before SQLite takes its SHARED lock on the file. Does the same unless
 * the file is in WAL mode, and never returns FRESH_RETRY. */
int guest_fresh_await_file(struct guest_db *db);

/* Checks for `thread` of a compiled-in SQLite, and waits a few milliseconds at
 * most. Returns true if the read may begin. Calls must not overlap, but may run
 * beside any other use of `db`. */
bool guest_fresh_poll(struct guest_db *db, uint64_t thread);

void guest_fresh_free(struct guest_fresh *f);

#endif
