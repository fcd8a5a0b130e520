/* Single attempts to take the node's write lock (the slot), together with the
 * real WRITE slot of the -shm, which guest_lock.c explains.
 *
 * Integer results are SQLite's codes. SQLITE_BUSY means that waiting may help.
 */
#ifndef VFS_CLIENT_GUEST_SLOT_H
#define VFS_CLIENT_GUEST_SLOT_H

#include "vfs/client/guest_db.h"

/* After a success, each of these three holds both the lock and the real slot.
 * The first takes a lock that was kept or offered, the second asks the node
 * (if `local`, without a lease), and the third uses a reservation. */
bool guest_slot_retake(struct guest_db *db);
int guest_slot_ask(struct guest_db *db, bool local);
bool guest_slot_upgrade(struct guest_db *db);

/* Releases only the real slot. */
int guest_slot_release(struct guest_db *db);

/* Takes a reservation (guest_reserve.h), and gives it back. */
int guest_slot_reserve(struct guest_db *db);
void guest_slot_unreserve(struct guest_db *db);

#endif
