/* Runs a transaction in a *chain*, on top of transactions that are not
 * committed yet. A writer is *offered* its turn with a *ticket*, and copies the
 * pages of those transactions from the chain buffer. It takes the ticket from
 * the turn word in place of the write lock. If the offer has expired or was
 * withdrawn, SQLite gets SQLITE_BUSY_SNAPSHOT.
 *
 * SQLite takes its snapshot before it requests the write lock. Its intent to
 * write is known only when it retries from its busy handler, so the view begins
 * at that retry:
 *
 *   SQLite                         this module
 *   locks a read mark              keeps the real lock, begins the view
 *   sees a new header, unlocks     still keeps the real lock
 *   retries, locks, reads page 1   answers from the view
 *   requests the write lock        takes the ticket
 *   writes the commit frame        (the library proposes, and waits)
 *   unlocks, the read mark last    ends the view, releases the real lock
 *
 * A connection whose last transaction was chained skips the failed attempt on
 * the real file, if its statement is known to write (guest_chain_rejoin).
 *
 * The pages in the view may never be committed. A transaction that proposes
 * then fails too. Any other result waits for the outcome (guest_hold.h). */
#include "vfs/chain/guest_chain.h"

#include "base/clock.h"
#include "base/err.h"
#include "base/failpoint.h"
#include "vfs/chain/guest_results.h"
#include "vfs/client/guest_attached.h"
#include "vfs/client/guest_code.h"
#include "vfs/client/guest_direct.h"
#include "vfs/client/guest_wait.h"

#define UNCOMMITTED_READ "what a transaction has read is not committed"

enum { WRITE = 0, READ0 = 3 };

/* The snapshot is taken, under the real lock `slot`. */
static bool begin_view(struct guest_db *db, int slot)
{
    struct guest_client *c = &db->client;

    c->parked = c->retries = false;
    c->declined = true; /* This stands unless SQLite gets the lock now. */
    /* The ticket is revoked before the file receives any transaction from
     * outside the chain. */
    if (db->wal == NULL || !turn_is_reserved(c->slot, c->offer.chain.ticket) ||
        guest_view_begin(&db->view, &c->offer, db->wal) != SQLITE_OK) {
        guest_offer_clear(&c->offer);
        return false;
    }
    db->wal = &db->view.scratch.base;
    db->chain = (struct guest_chain){.read_slot = slot};
    return true;
}

void guest_chain_begin(struct guest_db *db, int slot)
{
    struct guest_client *c = &db->client;

    c->retries = c->retries || guest_wait_was_for(c->fd);
    if (c->retries && guest_results_obstacle(db) == GROUP_JOINS &&
        guest_client_has_offer(c) &&
        guest_view_snapshot(&db->view, slot - READ0)) {
        (void)begin_view(db, slot);
    }
}

static int unlock_read(struct guest_db *db, int slot)
{
    return db->main->pMethods->xShmLock(db->main, slot, 1,
                                        SQLITE_SHM_UNLOCK | SQLITE_SHM_SHARED);
}

/* Returns false if the wait ends without an offer. SQLite's own attempt then
 * continues it, with the same place in the queue and the same busy timeout. */
static bool await_offer(struct guest_db *db)
{
    struct guest_client *c = &db->client;

    guest_wait_refused(c->asked_us);
    do {
        guest_wait_for(c->fd);
        c->retries =
            db->busy.sleep(db->busy.arg) != 0 && guest_wait_was_for(c->fd);
        if (c->retries && guest_client_has_offer(c)) {
            return true;
        }
    } while (c->retries && guest_client_still_waits(c));
    return false;
}

/* SQLite's own attempt follows, and must not find a turn that the node does not
 * know about. */
static void give_up_reservation(struct guest_client *c, uint64_t ticket)
{
    guest_offer_clear(&c->offer);
    (void)turn_cancel(c->slot, ticket);
    c->declined = false;
}

static bool lock_and_begin_view(struct guest_db *db)
{
    int mark = guest_view_lock_snapshot(&db->view);

    if (mark >= 0 && !begin_view(db, READ0 + mark)) {
        (void)unlock_read(db, READ0 + mark);
    }
    return db->view.active;
}

bool guest_chain_rejoin(struct guest_db *db)
{
    struct guest_client *c = &db->client;

    if (db->busy.sleep == NULL || db->read_setting.level != READ_LOCAL ||
        !guest_results_step_writes(db) ||
        guest_results_obstacle(db) != GROUP_JOINS) {
        return false;
    }
    if (guest_direct_reserve(c)) {
        uint64_t ticket = c->offer.chain.ticket;

        if (lock_and_begin_view(db)) {
            return true;
        }
        give_up_reservation(c, ticket);
    }
    return guest_client_queue(c) && await_offer(db) && lock_and_begin_view(db);
}

static int end(struct guest_db *db)
{
    guest_view_end(&db->view);
    db->wal = db->view.wal;
    db->read_locks = 0;
    return unlock_read(db, db->chain.read_slot);
}

/* Wait until what the view shows is committed, or lost. */
static void make_sure(struct guest_db *db)
{
    int err;

    if (db->chain.shows != CHAIN_UNSURE) {
        return;
    }
    err = guest_client_outcome(&db->client, &db->view.offer.chain.link);
    if (err != 0) {
        guest_db_refused(db, UNCOMMITTED_READ, err);
    }
    db->chain.shows = err == 0 ? CHAIN_COMMITTED : CHAIN_LOST;
    db->chain.position = db->client.base;
}

bool guest_chain_confirm(struct guest_db *db)
{
    int err;

    if (db->chain.shows != CHAIN_UNSURE || db->view.confirmed) {
        return db->chain.shows != CHAIN_LOST;
    }
    err = guest_client_confirm(&db->client);
    if (err != 0) {
        guest_db_refused(db, UNCOMMITTED_READ, err);
        db->chain.shows = CHAIN_LOST;
        return false;
    }
    db->view.confirmed = true;
    db->view.read_uncommitted = false;
    return true;
}

static int take_ticket(struct guest_db *db)
{
    const struct session_chain *offer = &db->view.offer.chain;
    struct guest_client *c = &db->client;

    if (c->slot == NULL || clock_us() + c->offsets.us >= offer->until_us ||
        slot_lease_expired(c->slot, clock_boot_us() + c->offsets.boot_us) ||
        !turn_take(c->slot, offer->ticket)) {
        guest_wait_skip();
        return SQLITE_BUSY_SNAPSHOT;
    }
    c->link = offer->link;
    c->direct.ticket = c->direct.buffer != NULL ? offer->ticket : 0;
    return SQLITE_OK;
}

/* Returns true if the writer that this connection waited for has committed. A
 * writer in a chain records nothing, but its commit leads to an offer. */
static bool another_has_committed(const struct guest_db *db)
{
    const struct guest_client *c = &db->client;
    struct wal_state state;

    return guest_client_is_next_in_chain(c) ||
           (c->slot != NULL && !guest_client_another_holds(c) &&
            slot_recorded(c->slot, db->chain.position.txid + 1, &state));
}

/* A cursor has kept the view open beyond its transaction. As in plain SQLite,
 * another transaction may build on the view if no other connection has
 * written. */
static int ask_again(struct guest_db *db)
{
    struct guest_client *c = &db->client;
    struct position position;
    /* The request declines an offered turn, so this check comes first. */
    bool stale = c->parked && another_has_committed(db);
    int err = guest_db_grant(db, &position);

    if (err != 0) {
        return err == ERR_BUSY && stale ? SQLITE_BUSY_SNAPSHOT
                                        : guest_code_lock(err);
    }
    if (position.txid != db->chain.position.txid ||
        position.hash != db->chain.position.hash || !guest_client_chains(c)) {
        guest_db_stale(db);
        return SQLITE_BUSY_SNAPSHOT;
    }
    guest_client_unlock(c, UNLOCK_CHAINED, NULL, false);
    c->link = db->view.offer.chain.link;
    c->link.txid = c->link.sure_txid = position.txid;
    return SQLITE_OK;
}

static int lock_write(struct guest_db *db)
{
    int rc = db->chain.shows == CHAIN_UNSURE      ? take_ticket(db)
             : db->chain.shows == CHAIN_COMMITTED ? ask_again(db)
                                                  : SQLITE_BUSY_SNAPSHOT;

    if (rc != SQLITE_OK) {
        return rc;
    }
    guest_wait_end();
    db->client.granted = db->client.chained = true;
    guest_db_begin_writing(db, db->view.offer.chain.page_size);
    guest_results_begin(db);
    FAILPOINT("guest.chained");
    return SQLITE_OK;
}

static int unlock_write(struct guest_db *db)
{
    bool failed = db->capture.phase == CAPTURE_LOST;
    bool reported = failed || db->chain.shows == CHAIN_LOST;

    guest_client_leave_chain(&db->client);
    if (capture_unlock(&db->capture)) {
        db->chain.shows = CHAIN_COMMITTED;
        db->chain.position = db->client.base;
    } else if (failed && db->chain.shows == CHAIN_UNSURE) {
        db->chain.shows = CHAIN_LOST; /* it has waited long enough */
    }
    db->writer = false;
    guest_attached_end(&db->client);
    make_sure(db);
    guest_results_end(db, db->chain.shows == CHAIN_LOST && !reported &&
                              db->view.read_uncommitted);
    return SQLITE_OK;
}

/* This wal-index is private, so every read mark is available. */
int guest_chain_lock(struct guest_db *db, int slot, int flags)
{
    bool locks = (flags & SQLITE_SHM_LOCK) != 0;

    if (slot == WRITE && db->chain.reads) {
        return locks ? lock_write(db) : unlock_write(db);
    }
    if (slot < READ0) {
        return locks ? SQLITE_BUSY : SQLITE_OK;
    }
    if ((flags & SQLITE_SHM_SHARED) == 0 || db->writer) {
        return SQLITE_OK;
    }
    if (!locks && db->chain.reads) {
        return end(db);
    }
    db->chain.reads = locks;
    return SQLITE_OK;
}

/* A program that calls sqlite3_sleep looks like a busy handler, and may go on
 * to read instead. */
int guest_chain_read(struct guest_db *db, void *bytes, int len, int64_t offset)
{
    int rc;

    if (!db->writer && offset >= db->view.offer.chain.page_size) {
        make_sure(db);
    }
    rc = guest_view_read(&db->view, bytes, len, offset);
    if (db->writer && db->view.read_uncommitted &&
        !guest_results_read_ahead(db)) {
        (void)guest_chain_confirm(db); /* There is no later chance to wait. */
    }
    return db->chain.shows == CHAIN_LOST ? SQLITE_ABORT_ROLLBACK : rc;
}

int guest_chain_commit_ends(const struct guest_db *db)
{
    return db->chain.shows == CHAIN_LOST ? SQLITE_ABORT_ROLLBACK : SQLITE_OK;
}
