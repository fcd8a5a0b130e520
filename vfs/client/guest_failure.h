/* What a program learns when a method of the VFS fails its transaction: the
 * error code, and whether its ROLLBACK succeeds (guest_rollback.h). */
#ifndef VFS_CLIENT_GUEST_FAILURE_H
#define VFS_CLIENT_GUEST_FAILURE_H

struct guest_db;

/* Each takes the result of a write, or of a request for a lock, and returns the
 * code for SQLite. `rc` may be SQLITE_OK. */
int guest_failure_of_write(struct guest_db *db, int rc);
int guest_failure_of_lock(struct guest_db *db, int rc);

#endif
