#include "vfs/client/guest_patience.h"

#include "base/clock.h"
#include "vfs/client/guest_db.h"

/* A writer has no place in the queue if the node is down
 * or has no majority. */
bool guest_patience_is_outage(const struct guest_client *c)
{
    return !c->parked ||
           (c->slot != NULL && slot_is_delayed(c->slot, c->offsets.us));
}

/* Otherwise SQLite calls the busy handler itself, and holds no read mark
 * meanwhile. With a compiled-in SQLite this cannot be known. */
static bool may_have_read(const struct guest_db *db)
{
    return db->compiled_in ||
           (db->client.user != NULL &&
            sqlite3_txn_state(*db->client.user, NULL) != SQLITE_TXN_NONE);
}

bool guest_patience_sleep(struct guest_db *db, uint64_t *since_us)
{
    const struct guest_client *c = &db->client;
    uint64_t now = clock_us();

    if (db->busy.sleep == NULL || guest_client_another_writes(c) ||
        !guest_db_snapshot_is_current(db) || !may_have_read(db)) {
        return false;
    }
    if (guest_patience_is_outage(c)) {
        *since_us = now;
    }
    return now - *since_us < FIRST_LOCK_WAIT_MS * (uint64_t)1000 &&
           db->busy.sleep(db->busy.arg) != 0;
}
