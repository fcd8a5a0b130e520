#include "vfs/client/guest_patience.h"

#include <poll.h>

#include "base/clock.h"
#include "vfs/client/guest_db.h"
#include "vfs/client/guest_talk.h"

#define OFFER_CHECK_MS 1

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

/* A session stays in the queue when its busy timeout expires, and is then
 * offered a lock that it will not take. Nobody is writing meanwhile, so SQLite
 * itself would not be busy. Returns true if the lock has come to this session.
 */
static bool outlasts_offer(const struct guest_db *db)
{
    const struct guest_client *c = &db->client;
    struct pollfd turn = {.fd = c->fd, .events = POLLIN};
    uint64_t until_us = guest_talk_in_ms(FIRST_LOCK_WAIT_MS);

    while (!guest_client_has_news(c) && poll(&turn, 1, OFFER_CHECK_MS) <= 0) {
        if (guest_client_another_holds(c) ||
            !guest_db_snapshot_is_current(db) || clock_us() >= until_us) {
            return false;
        }
    }
    return guest_client_kept(c);
}

bool guest_patience_sleep(struct guest_db *db, uint64_t *since_us)
{
    const struct guest_client *c = &db->client;
    uint64_t now = clock_us();

    if (c->parked && guest_client_another_is_offered(c) && outlasts_offer(db)) {
        return true;
    }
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
