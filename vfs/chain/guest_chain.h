/* Handles SQLite's lock and read calls while a connection has a view
 * (guest_view.h) of a chain of pending commits (replication/commit/chain.h).
 * Integer results are SQLite result codes. */
#ifndef VFS_GUEST_CHAIN_H
#define VFS_GUEST_CHAIN_H

#include "vfs/client/guest_db.h"

/* SQLite has got the real read lock `slot`. If it comes from its busy handler
 * and has been offered a turn, a view begins. */
void guest_chain_begin(struct guest_db *db, int slot);

/* SQLite asks for a read lock, and the last transaction has left its private
 * index. If the statement is going to write while others do, this waits for a
 * turn through the busy handler. Returns true if a view has begun. */
bool guest_chain_rejoin(struct guest_db *db);

/* While db->view.active: xShmLock, and xRead of the main file. */
int guest_chain_lock(struct guest_db *db, int slot, int flags);
int guest_chain_read(struct guest_db *db, void *bytes, int len, int64_t offset);

/* While the connection is writing: waits until the transactions before its own
 * are committed. Returns false if they are not; its own then cannot commit. */
bool guest_chain_confirm(struct guest_db *db);

/* COMMIT is about to return, also one that has written nothing. */
int guest_chain_commit_ends(const struct guest_db *db);

#endif
