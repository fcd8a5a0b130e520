/* Decides which transactions reserve the write lock, and how long they wait.
 *
 * The wait lasts while other transactions commit, as far as the busy timeout
 * allows. A *stall* is a time in which the lock is refused and nothing commits:
 * a long write transaction, an outage, or readers whose reservations expire one
 * after another. A reader must not sit through that, so the wait ends when the
 * stall has lasted READER_STALL_US. A statement that has led to writes waits
 * longer, so that writers still take turns after a failover.
 *
 * A thread cannot wait for a lock that it holds through another connection. It
 * therefore reads without a reservation then, and ends its own reservation
 * before it writes through another connection. */
#include "vfs/client/guest_reserve.h"

#include <stdatomic.h>

#include "base/clock.h"
#include "vfs/client/guest_db.h"
#include "vfs/client/guest_fork.h"
#include "vfs/client/guest_history.h"
#include "vfs/client/guest_slot.h"
#include "vfs/client/guest_wait.h"

/* This outlasts the reservation of one reader. */
#define READER_STALL_US (SLOT_RESERVATION_US + SLOT_RESERVATION_US / 4)
/* This outlasts the loss of a host. */
#define WRITER_STALL_US 10000000u
/* The reservations of one stall share the time of one, but each gets this much.
 */
#define RESERVATION_US_MIN 200000u

/* ---- the lock that this thread holds ------------------------------------- */

/* The last write lock or reservation that this thread took and still holds. */
static _Thread_local struct {
    const struct guest_db *db; /* It is only compared. NULL if there is none. */
    pid_t pid;
    uint64_t dev, inode;
    uint32_t session;
} holder;

/* Set once a transaction has moved to another thread, as in Go. From then on,
 * a thread does not identify who holds a lock. */
static atomic_bool transactions_move;

static void track_holder(struct guest_db *db)
{
    struct guest_reserve *r = &db->reserve;

    if (r->thread != NULL && r->thread != &holder) {
        atomic_store(&transactions_move, true);
    }
    r->thread = db->writer || r->held ? &holder : NULL;
    if (r->thread != NULL) {
        holder.db = db;
        holder.pid = db->pid;
        holder.dev = db->dev;
        holder.inode = db->inode;
        holder.session = db->client.session;
    } else if (holder.db == db) {
        holder.db = NULL;
    }
}

static bool thread_holds_lock_elsewhere(const struct guest_db *db)
{
    return holder.db != NULL && holder.db != db && holder.pid == db->pid &&
           holder.dev == db->dev && holder.inode == db->inode &&
           !atomic_load(&transactions_move);
}

static void shorten(const struct guest_client *c, uint32_t session,
                    uint64_t left_us)
{
    if (c->slot != NULL) {
        slot_shorten_reservation(c->slot, session, clock_us() + c->offsets.us,
                                 left_us);
    }
}

/* ---- stalls -------------------------------------------------------------- */

/* The last stall of this process. It outlives transactions and connections, so
 * that a long stall delays only the first of them. A race between threads can
 * only change the length of one wait. */
static struct {
    _Atomic uint64_t state; /* The committed state that the file is stuck at. */
    _Atomic uint64_t since_us;
} stall;

/* Returns a number that changes with each commit, and is not 0. It is the
 * checksum of the wal-index header, combined with the file's identity. */
static uint64_t committed_state(const struct guest_db *db)
{
    uint64_t header[INDEX_HEADER_BYTES / sizeof(uint64_t)] = {0};

    (void)guest_db_index_header(db, (uint8_t *)header);
    return (header[INDEX_HEADER_BYTES / sizeof(uint64_t) - 1] ^ db->inode) | 1;
}

static uint64_t stalled_us(const struct guest_db *db)
{
    uint64_t since_us = atomic_load(&stall.since_us);

    return atomic_load(&stall.state) == committed_state(db)
               ? clock_us() - since_us
               : 0;
}

static void note_refusal(const struct guest_db *db, uint64_t asked_us)
{
    uint64_t state = committed_state(db);

    if (atomic_load(&stall.state) != state) {
        atomic_store(&stall.since_us, asked_us);
        atomic_store(&stall.state, state);
    }
}

/* ---- reserving ----------------------------------------------------------- */

static bool await_reservation(struct guest_db *db, uint64_t stall_us_max)
{
    struct guest_client *c = &db->client;
    uint64_t stalled;
    int rc;

    do {
        uint64_t asked_us = clock_us();

        c->hurried = stalled_us(db) >= stall_us_max;
        rc = guest_slot_reserve(db);
        c->hurried = false;
        if (rc == SQLITE_BUSY) {
            note_refusal(db, asked_us);
        }
        stalled = stalled_us(db);
    } while (rc == SQLITE_BUSY && stalled < stall_us_max &&
             db->busy.sleep != NULL && db->busy.sleep(db->busy.arg) != 0);
    if (rc != SQLITE_OK) {
        guest_wait_for(-1);
        guest_wait_end();
        return false;
    }
    if (stalled > 0) {
        shorten(c, c->session,
                stalled < SLOT_RESERVATION_US - RESERVATION_US_MIN
                    ? SLOT_RESERVATION_US - stalled
                    : RESERVATION_US_MIN);
        atomic_store(&stall.state, 0);
    }
    return true;
}

static bool may_write(const struct guest_db *db)
{
    return db->managed && !db->reserve.query_only &&
           (db->open_flags & SQLITE_OPEN_READWRITE) != 0 &&
           db->client.user != NULL && db->client.connections == 1;
}

/* Returns the running statement if it is a query in an explicit transaction. A
 * statement that writes asks for the lock itself, and can join a group commit.
 * No statement runs while SQLite only loads the schema. */
static sqlite3_stmt *first_query(sqlite3 *connection)
{
    sqlite3_stmt *s = NULL;

    if (sqlite3_get_autocommit(connection)) {
        return NULL;
    }
    do {
        s = sqlite3_next_stmt(connection, s);
    } while (s != NULL && !sqlite3_stmt_busy(s));
    return s != NULL && sqlite3_stmt_readonly(s) ? s : NULL;
}

bool guest_reserve_is_wanted(const struct guest_db *db)
{
    return db->reserve.enabled && may_write(db) &&
           first_query(*db->client.user) != NULL;
}

void guest_reserve_before_read(struct guest_db *db)
{
    struct guest_reserve *r = &db->reserve;
    sqlite3_stmt *query = r->statement == 0 && may_write(db)
                              ? first_query(*db->client.user)
                              : NULL;
    struct guest_history history;
    uint64_t state;

    r->restarts = false;
    if (query == NULL) {
        return;
    }
    state = committed_state(db);
    r->statement = guest_history_key(sqlite3_sql(query));
    history = guest_history_get(r->statement);
    r->held = !history.only_reads && !thread_holds_lock_elsewhere(db) &&
              await_reservation(
                  db, history.has_written ? WRITER_STALL_US : READER_STALL_US);
    r->restarts = committed_state(db) != state;
    r->since_us = clock_us();
}

bool guest_reserve_before_write(struct guest_db *db)
{
    struct guest_reserve *r = &db->reserve;
    bool held = r->held;

    if (r->statement != 0) {
        guest_history_note_write(r->statement);
    }
    r->statement = 0;
    r->held = false;
    if (!held && thread_holds_lock_elsewhere(db)) {
        struct session_hello hello = guest_db_hello(db);

        /* A new connection has yet to map the slot page. */
        if (guest_client_ready(&db->client, &hello) == 0) {
            shorten(&db->client, holder.session, 0);
        }
    }
    return held;
}

static void end_reader(struct guest_db *db)
{
    struct guest_reserve *r = &db->reserve;

    guest_history_note_read(r->statement, clock_us() - r->since_us);
    if (r->held) {
        guest_slot_unreserve(db);
    }
    r->statement = 0;
    r->held = false;
}

void guest_reserve_after_lock(struct guest_db *db, bool read_ended)
{
    struct guest_reserve *r = &db->reserve;

    if (db->pid != guest_fork_pid()) {
        return; /* The transaction is the parent's. */
    }
    if (read_ended && r->statement != 0 && !r->restarts) {
        end_reader(db);
    }
    if (db->writer || r->held || r->thread != NULL) {
        track_holder(db);
    }
}
