/* With locking_mode=EXCLUSIVE, a connection never releases its file lock. If a
 * node claims the path after the open, the node cannot take the file over, so
 * the connection's commits must be refused.
 *
 * These functions are for unmanaged handles. They refuse only a write to the
 * WAL or the sync that precedes a commit in rollback mode. A rollback or a
 * checkpoint can therefore always write all of its pages. */
#ifndef VFS_GUEST_EXCLUSIVE_H
#define VFS_GUEST_EXCLUSIVE_H

#include <stdatomic.h>

struct guest_db;

struct guest_exclusive {
    atomic_bool held;   /* SQLite has the exclusive lock on the file. */
    atomic_bool synced; /* It has synced the file under this lock. */
};

/* Records whether SQLite has the exclusive lock on the database file. */
void guest_exclusive_set(struct guest_db *db, bool held);
/* Returns true if a write to the WAL must fail. */
bool guest_exclusive_refuses_write(struct guest_db *db);
/* Returns true if this sync of a database in rollback mode must fail. */
bool guest_exclusive_refuses_sync(struct guest_db *db);

#endif
