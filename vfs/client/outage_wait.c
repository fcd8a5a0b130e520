#include "vfs/client/outage_wait.h"

#include <poll.h>

#include "base/clock.h"
#include "vfs/client/guest_db.h"
#include "vfs/client/guest_wait.h"

#define HANDOVER_CHECK_MS 1
#define HELD_CHECK_MS 5
#define RECOVERY_CHECK_MS 5
#define PATIENCE_US (FIRST_LOCK_WAIT_MS * (uint64_t)1000)

/* A writer has no place in the queue if the node is down
 * or has no majority. */
bool outage_wait_is_outage(const struct guest_client *c)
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
            sqlite3_libversion_number() >= TXN_STATE_VERSION_MIN &&
            sqlite3_txn_state(*db->client.user, NULL) != SQLITE_TXN_NONE);
}

/* While the lock passes from one session to the next, nobody is writing, and
 * SQLite itself would not be busy. That can take long, because a session whose
 * busy timeout has expired is still offered the lock. Returns true if the lock
 * has come to this session by `until_us`. */
static bool await_handover(const struct guest_db *db, uint64_t until_us)
{
    const struct guest_client *c = &db->client;
    struct pollfd turn = {.fd = c->fd, .events = POLLIN};
    bool is_retry = c->hurried || guest_wait_goes_on();

    if (!c->parked || (is_retry && !guest_client_another_is_offered(c))) {
        return false;
    }
    while (!guest_client_another_holds(c) &&
           !guest_client_another_reserves(c) &&
           guest_db_snapshot_is_current(db) && clock_us() < until_us) {
        if (guest_client_has_news(c) || poll(&turn, 1, HANDOVER_CHECK_MS) > 0) {
            return guest_client_kept(c);
        }
    }
    return false;
}

static bool is_behind_reservation(const struct guest_db *db)
{
    return db->client.parked && guest_client_another_reserves(&db->client) &&
           guest_db_snapshot_is_current(db);
}

/* A transaction with a reservation has only read, so on one file it would make
 * no writer fail. The wait therefore outlasts the busy timeout. It uses the
 * busy handler while it can, which in Ruby lets the other threads run. Returns
 * true if the lock is to be asked for again. */
static bool await_reservation(struct guest_db *db)
{
    const struct guest_client *c = &db->client;
    struct pollfd news = {.fd = c->fd, .events = POLLIN};
    bool has_handler = db->busy.sleep != NULL;

    if (!is_behind_reservation(db)) {
        return false;
    }
    do {
        guest_wait_for(c->fd);
        has_handler = has_handler && db->busy.sleep(db->busy.arg) != 0;
        if (!has_handler && db->compiled_in) {
            return false; /* The process's other connections are waiting. */
        }
    } while (poll(&news, 1, has_handler ? 0 : HANDOVER_CHECK_MS) <= 0 &&
             !guest_client_has_news(c) && is_behind_reservation(db));
    guest_wait_for(c->fd);
    if (!has_handler) {
        guest_wait_end(); /* The next request gets the patience of a first one.
                           */
    }
    return !guest_client_another_holds(c) && guest_db_snapshot_is_current(db);
}

static bool is_behind_held_commit(const struct guest_client *c)
{
    return c->parked && c->slot != NULL &&
           slot_is_held(c->slot, c->offsets.us) && !guest_client_has_news(c) &&
           (c->stops_waiting == NULL ||
            !c->stops_waiting(c->stops_waiting_arg));
}

/* On one host, the other writer's commit would not wait for files, so this time
 * must not count against the busy timeout. */
static void await_held_commit(const struct guest_client *c)
{
    struct pollfd news = {.fd = c->fd, .events = POLLIN};

    while (is_behind_held_commit(c) && poll(&news, 1, HELD_CHECK_MS) <= 0) {
        guest_wait_end();
    }
}

/* Some drivers that compile SQLite in, such as node:sqlite, set a busy timeout
 * of 0. Their programs still get MARMOT_LOCK_WAIT, once in each outage. */
static bool await_recovery(struct guest_db *db, uint64_t now)
{
    const struct guest_client *c = &db->client;
    struct pollfd turn = {.fd = c->parked ? c->fd : -1, .events = POLLIN};

    if (!db->builtin) {
        return false;
    }
    if (db->lock_wait_until_us == 0) {
        db->lock_wait_until_us =
            now + guest_settings_lock_wait_ms() * (uint64_t)1000;
    }
    if (now < db->lock_wait_until_us && !guest_client_has_news(c)) {
        (void)poll(&turn, 1, RECOVERY_CHECK_MS);
    }
    return now < db->lock_wait_until_us;
}

bool outage_wait_sleep(struct guest_db *db, uint64_t *since_us)
{
    const struct guest_client *c = &db->client;
    uint64_t now = clock_us();

    await_held_commit(c);
    if (await_handover(db, *since_us + PATIENCE_US)) {
        return true;
    }
    if (await_reservation(db)) {
        *since_us = clock_us();
        return true;
    }
    if (guest_client_another_writes(c) || !guest_db_snapshot_is_current(db)) {
        return false;
    }
    if (outage_wait_is_outage(c)) {
        *since_us = now;
    }
    return now - *since_us < PATIENCE_US &&
           ((outage_wait_is_outage(c) && await_recovery(db, now)) ||
            (db->busy.sleep != NULL && may_have_read(db) &&
             db->busy.sleep(db->busy.arg) != 0));
}
