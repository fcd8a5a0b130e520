/* The locks of a managed database: which are the node's to give, which are
 * refused, and which go to the base VFS as they are. */
#ifndef VFS_GUEST_LOCK_H
#define VFS_GUEST_LOCK_H

#include "vfs/client/guest_db.h"

/* xShmLock, xLock and xUnlock; return SQLite codes. */
int guest_shm_lock(struct guest_db *db, int slot, int count, int flags);
int guest_lock(struct guest_db *db, int level);
int guest_unlock(struct guest_db *db, int level);

/* Takes the write lock without a snapshot, for guest_checkpoint.c: that of the
 * cluster, or, if `local`, only that of this node. */
int guest_lock_for_checkpoint(struct guest_db *db, bool local);
int guest_unlock_write(struct guest_db *db);

#endif
