#include "vfs/client/guest_slot.h"

#include "base/clock.h"
#include "base/failpoint.h"
#include "vfs/client/guest_code.h"
#include "vfs/client/guest_wait.h"

enum { WRITE = 0 };

static int hold_slot(struct guest_db *db)
{
    return db->main->pMethods->xShmLock(db->main, WRITE, 1,
                                        SQLITE_SHM_LOCK | SQLITE_SHM_SHARED);
}

int guest_slot_release(struct guest_db *db)
{
    return db->main->pMethods->xShmLock(db->main, WRITE, 1,
                                        SQLITE_SHM_UNLOCK | SQLITE_SHM_SHARED);
}

/* The real slot first: a node that starts after ours died takes it exclusively
 * for a moment, so either we see that ours is gone, or it sees us. */
bool guest_slot_retake(struct guest_db *db)
{
    if (!guest_client_kept(&db->client) || hold_slot(db) != SQLITE_OK) {
        return false;
    }
    if (guest_client_retake(&db->client)) {
        guest_wait_end();
        FAILPOINT("guest.retaken");
        return true;
    }
    guest_slot_release(db);
    return false;
}

/* Our node may have died since it granted the lock, and the next one may have
 * taken the file before the real slot was ours. */
int guest_slot_ask(struct guest_db *db, bool local)
{
    uint64_t began_us = clock_us();
    struct position position;
    int err = local ? guest_client_lock_locally(&db->client)
                    : guest_db_grant(db, &position);
    int rc;

    if (err != 0) {
        guest_wait_refused(began_us);
        return guest_code_lock(err);
    }
    guest_wait_end();
    FAILPOINT("guest.granted");
    rc = hold_slot(db);
    if (rc == SQLITE_OK && !guest_client_owns(&db->client)) {
        guest_slot_release(db);
        rc = SQLITE_BUSY;
    }
    if (rc != SQLITE_OK) {
        guest_client_unlock(&db->client, UNLOCK_NOTHING, NULL, true);
    }
    return rc;
}

/* A reservation does not hold the real slot, because it cannot change the
 * files, and must not keep a new node from starting. */
int guest_slot_reserve(struct guest_db *db)
{
    struct guest_client *c = &db->client;
    int rc;

    c->reserves = true;
    c->has_views = c->retries = false;
    rc = guest_slot_retake(db) ? SQLITE_OK : guest_slot_ask(db, false);
    c->reserves = false;
    if (rc == SQLITE_OK) {
        c->asked = c->declined = false;
        guest_slot_release(db);
    }
    return rc;
}

/* The real slot comes first, as in guest_slot_retake(). */
bool guest_slot_upgrade(struct guest_db *db)
{
    if (hold_slot(db) != SQLITE_OK) {
        return false;
    }
    if (guest_client_upgrade(&db->client)) {
        return true;
    }
    guest_slot_release(db);
    return false;
}

/* If the upgrade fails, the node ends the reservation, or has done so. */
void guest_slot_unreserve(struct guest_db *db)
{
    if (guest_slot_upgrade(db)) {
        guest_client_unlock(&db->client, UNLOCK_NOTHING, NULL, true);
        guest_slot_release(db);
    }
}
