/* SQLite's lock slots in the -shm: 0 WRITE, 1 CKPT, 2 RECOVER, 3 to 7 READ0 to
 * READ4 (https://sqlite.org/walformat.html#wal_locks).
 *
 * WRITE asked by somebody who holds a READ slot is a writer, and that lock is
 * virtual: the node grants it to one session at a time. While it is granted the
 * session holds the real slot SHARED, as the node does all its life, so that no
 * program without this VFS can write, even if the node dies meanwhile. WRITE
 * asked without a READ slot is a recovery, which stays SQLite's own business.
 *
 * READ1 to READ4 together are asked to start the WAL over. A writer may, since
 * its transaction follows; so may the node. CKPT alone is asked by checkpoints
 * (guest_checkpoint.h), and SHARED for a moment by sqlite3_snapshot_open. */
#include "vfs/client/guest_lock.h"

#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "base/failpoint.h"
#include "vfs/capture/guest_order.h"
#include "vfs/chain/guest_chain.h"
#include "vfs/chain/guest_results.h"
#include "vfs/client/guest_attached.h"
#include "vfs/client/guest_below.h"
#include "vfs/client/guest_fork.h"
#include "vfs/client/guest_fresh.h"
#include "vfs/client/guest_log.h"
#include "vfs/client/guest_slot.h"
#include "vfs/client/guest_wait.h"

enum { WRITE = 0, CKPT = 1, READ0 = 3, READ1 = 4, RESET_SLOTS = 4 };

/* Fields of the wal-index header, in the machine's byte order. */
enum { AT_PAGE_SIZE = 14, AT_FRAME = 16, AT_CKSUM = 24, AT_SALT = 32 };

/* Behind both copies of it: how many frames are in the database file. */
enum { AT_BACKFILLED = 2 * INDEX_HEADER_BYTES };

/* How long a session rests at most when the node asks for it, whatever the
 * clock says. */
#define REST_NS 200000
#define RESTS_MAX 500
/* The same for the pause after a commit. */
#define PAUSE_NS 1000000
#define PAUSES_MAX 2000

static int base_shm_lock(struct guest_db *db, int slot, int count, int flags)
{
    return db->main->pMethods->xShmLock(db->main, slot, count, flags);
}

static uint32_t index_page_size(const uint8_t *header)
{
    uint16_t size;

    memcpy(&size, header + AT_PAGE_SIZE, sizeof size);
    return size == 1 ? WAL_PAGE_SIZE_MAX : size;
}

static void index_state(const uint8_t *header, struct wal_state *state)
{
    memcpy(&state->frame, header + AT_FRAME, sizeof state->frame);
    memcpy(state->cksum, header + AT_CKSUM, sizeof state->cksum);
    memcpy(state->salt, header + AT_SALT, sizeof state->salt);
}

static int acquire(struct guest_db *db)
{
    uint64_t since_us;
    int rc;

    if ((guest_reserve_before_write(db) && guest_slot_upgrade(db)) ||
        guest_slot_retake(db)) {
        return SQLITE_OK;
    }
    since_us = clock_us();
    rc = guest_slot_ask(db, false);
    while (rc == SQLITE_BUSY && outage_wait_sleep(db, &since_us)) {
        rc = guest_slot_retake(db) ? SQLITE_OK : guest_slot_ask(db, false);
    }
    return rc;
}

static bool is_stale_without_writer(const struct guest_db *db)
{
    return !db->compiled_in && !guest_db_snapshot_is_current(db) &&
           guest_client_lock_is_untaken(&db->client);
}

static int lock_write(struct guest_db *db)
{
    bool was_stale;
    int rc;

    if (!guest_order_known()) { /* sqlite3_open refuses it, ATTACH cannot */
        guest_log(SQLITE_READONLY, "%s cannot be written with SQLite %s",
                  db->path, sqlite3_libversion());
        return SQLITE_READONLY;
    }
    if (db->wal == NULL) { /* Its writes would not be captured. */
        guest_log(SQLITE_READONLY,
                  "%s is managed: no other VFS may be in front of marmot",
                  db->path);
        return SQLITE_READONLY;
    }
    if (!guest_below_accepts(db, NULL)) {
        return SQLITE_READONLY;
    }
    db->obstacle = guest_view_is_possible(&db->view)
                       ? guest_results_obstacle(db)
                       : GROUP_NO_VIEW;
    db->client.has_views = db->obstacle == GROUP_JOINS;
    /* The request declines an offered turn, which then looks like a turn that
     * another session has taken. */
    was_stale = db->client.parked && is_stale_without_writer(db);
    rc = acquire(db);
    if (rc == SQLITE_BUSY && db->obstacle == GROUP_NOT_YET) {
        guest_hooks_begin(db);
    }
    /* Repeating the statement would not help, even if the lease is on its way.
     */
    if (rc == SQLITE_BUSY && (was_stale || is_stale_without_writer(db))) {
        return SQLITE_BUSY_SNAPSHOT;
    }
    if (rc != SQLITE_OK) {
        return rc;
    }
    db->lock_wait_until_us = 0;
    if (!guest_db_snapshot_is_current(db)) {
        guest_db_stale(db);
        guest_slot_release(db);
        return SQLITE_BUSY_SNAPSHOT;
    }
    guest_db_begin_writing(db, index_page_size(db->seen));
    FAILPOINT("guest.locked");
    return SQLITE_OK;
}

int guest_lock_for_checkpoint(struct guest_db *db, bool local)
{
    int rc;

    db->client.has_views = false;
    rc =
        !local && guest_slot_retake(db) ? SQLITE_OK : guest_slot_ask(db, local);
    if (rc == SQLITE_OK) {
        (void)guest_db_index_header(db, db->seen);
        guest_db_begin_writing(db, index_page_size(db->seen));
    }
    return rc;
}

/* Tell the node what the wal-index shows after an accepted transaction. When
 * that is not the transaction, the connection is dropped instead: the node then
 * looks for itself and completes what is missing. */
static void tell_published(struct guest_db *db)
{
    uint8_t header[INDEX_HEADER_BYTES];
    struct wal_state state;

    FAILPOINT("guest.published");
    if (guest_db_index_header(db, header)) {
        index_state(header, &state);
        /* With psow=0, a compiled-in SQLite repeats the commit frame. */
        if (!db->broken && state.frame >= db->commit_frame) {
            guest_client_unlock(&db->client, UNLOCK_PUBLISHED, &state, true);
            return;
        }
    }
    guest_log(SQLITE_WARNING, "%s: a commit could not be shown locally",
              db->path);
    guest_client_drop(&db->client);
    guest_client_unlock(&db->client, UNLOCK_NOTHING, NULL, true);
}

int guest_unlock_write(struct guest_db *db)
{
    bool keep = !db->checkpoint.local;

    /* An open cursor or blob keeps the read mark, and its snapshot now includes
     * the connection's own commit. */
    (void)guest_db_index_header(db, db->seen);
    guest_checkpoint_unlock_write(db);
    if (capture_unlock(&db->capture)) {
        tell_published(db);
    } else {
        guest_client_unlock(&db->client, UNLOCK_NOTHING, NULL, keep);
    }
    db->writer = false;
    guest_attached_end(&db->client);
    guest_wait_end();
    FAILPOINT("guest.told");
    return guest_slot_release(db);
}

static bool is_writer(const struct guest_db *db, int slot, int flags)
{
    return slot == WRITE && (flags & SQLITE_SHM_EXCLUSIVE) != 0 &&
           db->read_locks != 0 && !db->checkpoint_lock;
}

static bool starts_over(int slot, int count, int flags)
{
    return slot == READ1 && count == RESET_SLOTS &&
           (flags & SQLITE_SHM_EXCLUSIVE) != 0;
}

/* The node must be one that expects it. */
static bool may_start_over(const struct guest_db *db)
{
    const volatile uint32_t *index = db->index;

    return db->writer && index != NULL &&
           index[WAL_INDEX_GUARD_AT / 4] == WAL_INDEX_GUARD;
}

static bool is_nodes_own(const struct guest_db *db, int slot, int count,
                         int flags)
{
    return starts_over(slot, count, flags) && !may_start_over(db);
}

/* SQLite sets this to 0 after the header. Who died in between would leave an
 * index that takes frames of the new WAL for written back. */
static void forget_backfilled(struct guest_db *db)
{
    uint8_t *index = (uint8_t *)db->index;

    if (index != NULL) {
        __atomic_store_n((uint32_t *)(void *)(index + AT_BACKFILLED), 0,
                         __ATOMIC_SEQ_CST);
    }
}

static bool begins_to_read(const struct guest_db *db, int slot, int flags)
{
    return slot >= READ0 && (flags & SQLITE_SHM_SHARED) != 0 && !db->writer;
}

/* A transaction that began now would keep the node from starting the WAL over.
 */
static void rest(const struct guest_db *db)
{
    const struct timespec pause = {.tv_nsec = REST_NS};
    const struct slot_page *slot = db->client.slot;

    for (int i = 0; i < RESTS_MAX && slot != NULL &&
                    slot_rests(slot, db->client.offsets.us);
         i++) {
        nanosleep(&pause, NULL);
    }
}

/* SQLite retries after SQLITE_BUSY, for 10 s. SQLITE_LOCKED reaches the program
 * at once in all versions. */
static int admit_reader(struct guest_db *db)
{
    int rc = guest_db_checks_reads(db) ? guest_fresh_await(db) : 0;

    rest(db);
    return rc == 0             ? SQLITE_OK
           : rc == FRESH_RETRY ? SQLITE_BUSY
                               : SQLITE_LOCKED;
}

/* Keep account of a lock that the base VFS has given or taken back. */
static void note_lock(struct guest_db *db, int slot, int count, int flags)
{
    bool held = (flags & SQLITE_SHM_LOCK) != 0;
    uint8_t bit;

    if (slot == CKPT && count == 1) {
        db->checkpoint_lock = held;
    }
    if (slot < READ0 || (flags & SQLITE_SHM_SHARED) == 0) {
        return;
    }
    bit = (uint8_t)(1u << (slot - READ0));
    if (!held) {
        db->read_locks = (uint8_t)(db->read_locks & ~bit);
        return;
    }
    /* SQLite compares the header once more after this; so if it goes on, this
     * is the header of its snapshot. */
    db->read_locks = (uint8_t)(db->read_locks | bit);
    if (!guest_db_index_header(db, db->seen)) {
        memset(db->seen, 0, sizeof db->seen);
    }
}

static int transaction_lock(struct guest_db *db, int slot, int count, int flags)
{
    bool was_private = db->view.n_private > 0;
    int rc;

    if (db->managed && guest_db_forked(db)) {
        return (flags & SQLITE_SHM_UNLOCK) != 0 ? SQLITE_OK : SQLITE_MISUSE;
    }
    if (db->view.active) {
        return guest_chain_lock(db, slot, flags);
    }
    if (db->view.n_private > 0 && slot == READ0 &&
        flags == (SQLITE_SHM_LOCK | SQLITE_SHM_SHARED) &&
        guest_chain_rejoin(db)) {
        return SQLITE_OK;
    }
    if (guest_view_share(&db->view) != SQLITE_OK) {
        return SQLITE_IOERR_SHMMAP;
    }
    if ((flags & SQLITE_SHM_UNLOCK) != 0) {
        if (slot == WRITE && db->writer) {
            return guest_unlock_write(db);
        }
        note_lock(db, slot, count, flags); /* SQLite does not ask how it went */
        return base_shm_lock(db, slot, count, flags);
    }
    if (db->managed && is_nodes_own(db, slot, count, flags)) {
        return SQLITE_BUSY;
    }
    if (begins_to_read(db, slot, flags) &&
        (rc = admit_reader(db)) != SQLITE_OK) {
        return rc;
    }
    /* After a private index, SQLite finds another header and locks again. */
    if (db->reserve.enabled && !was_private &&
        begins_to_read(db, slot, flags)) {
        guest_reserve_before_read(db);
    }
    if (is_writer(db, slot, flags) && guest_db_write_is_managed(db)) {
        return lock_write(db);
    }
    rc = base_shm_lock(db, slot, count, flags);
    if (rc == SQLITE_OK) {
        note_lock(db, slot, count, flags);
    }
    if (rc == SQLITE_OK && db->managed && starts_over(slot, count, flags)) {
        forget_backfilled(db);
    }
    if (rc == SQLITE_OK && db->client.parked &&
        begins_to_read(db, slot, flags)) {
        guest_chain_begin(db, slot);
    }
    if (rc == SQLITE_BUSY && is_writer(db, slot, flags) && guest_db_look(db)) {
        return lock_write(db);
    }
    return rc;
}

static int checkpoint_lock(struct guest_db *db, int slot, int count, int flags)
{
    struct guest_checkpoint *k = &db->checkpoint;
    bool locks = (flags & SQLITE_SHM_LOCK) != 0;

    if (slot == CKPT && locks) {
        return guest_checkpoint_begin(db);
    }
    if (slot == CKPT) {
        guest_checkpoint_end(db);
        return SQLITE_OK;
    }
    if (slot == WRITE) {
        return locks        ? guest_checkpoint_lock_write(db)
               : db->writer ? guest_unlock_write(db)
                            : SQLITE_OK;
    }
    if (locks && !(k->granted && starts_over(slot, count, flags))) {
        return SQLITE_BUSY;
    }
    k->resets = k->granted;
    return base_shm_lock(db, slot, count, flags);
}

/* For a compiled-in SQLite, shim/syscall/ decides what belongs to a checkpoint.
 */
static bool is_checkpoint(struct guest_db *db, int slot, int count, int flags)
{
    return db->managed && !db->compiled_in &&
           (db->checkpoint.active ||
            (slot == CKPT && count == 1 &&
             flags == (SQLITE_SHM_LOCK | SQLITE_SHM_EXCLUSIVE) &&
             !db->view.active && !guest_db_forked(db)));
}

static void end_commit(struct guest_db *db)
{
    const struct timespec pause = {.tv_nsec = PAUSE_NS};

    for (int i = 0; i < PAUSES_MAX && guest_checkpoint_pauses_writers(db);
         i++) {
        nanosleep(&pause, NULL);
    }
    guest_checkpoint_after_commit(db);
}

[[gnu::noinline]] static int any_lock(struct guest_db *db, int slot, int count,
                                      int flags)
{
    int rc;

    if (is_checkpoint(db, slot, count, flags)) {
        rc = guest_view_share(&db->view);
        return rc == SQLITE_OK ? checkpoint_lock(db, slot, count, flags) : rc;
    }
    rc = transaction_lock(db, slot, count, flags);
    if (db->reserve.enabled) {
        guest_reserve_after_lock(
            db,
            slot >= READ0 && flags == (SQLITE_SHM_UNLOCK | SQLITE_SHM_SHARED));
    }
    if (db->checkpoint.committed && db->read_locks == 0 && !db->writer &&
        !db->view.active) {
        end_commit(db);
    }
    return rc;
}

/* Returns true if the connection has no view, write, checkpoint or reservation
 * that a read mark's lock could begin or end. */
static bool is_plain_reader(const struct guest_db *db)
{
    return db->pid == guest_fork_pid() && db->view.n_private == 0 &&
           !db->writer && !db->checkpoint.active && !db->checkpoint.committed &&
           guest_reserve_is_idle(&db->reserve);
}

/* A read returns from its system calls through every frame that is left here,
 * and the processor mispredicts each such return. So both are tail calls. */
int guest_shm_lock(struct guest_db *db, int slot, int count, int flags)
{
    if (slot >= READ0 && flags == (SQLITE_SHM_UNLOCK | SQLITE_SHM_SHARED) &&
        is_plain_reader(db)) {
        note_lock(db, slot, count, flags);
        return base_shm_lock(db, slot, count, flags);
    }
    return any_lock(db, slot, count, flags);
}
