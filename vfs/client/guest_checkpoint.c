#include "vfs/client/guest_checkpoint.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/limits.h"
#include "base/sidecar.h"
#include "vfs/chain/guest_results.h"
#include "vfs/client/guest_db.h"
#include "vfs/client/guest_lock.h"
#include "vfs/client/guest_talk.h"
#include "vfs/shared/wal_index.h"

/* This is SQLite's default for wal_autocheckpoint. */
#define AUTOMATIC_FRAMES 1000u
/* The automatic checkpoint follows its commit at once. Once a connection is
 * known to make them, the limit allows for a busy host. */
#define SUSPECTED_US 1000u
#define KNOWN_US 100000u
#define INDEX_FRAMES_AT 16

enum { SLOT_READ0 = 3, LAST_MARK = 4 };

static bool follows_commit(const struct guest_checkpoint *k, uint64_t limit_us)
{
    uint64_t due_us = __atomic_load_n(&k->due_us, __ATOMIC_RELAXED);

    return due_us != 0 && clock_us() - due_us < limit_us;
}

void guest_checkpoint_after_commit(struct guest_db *db)
{
    db->checkpoint.committed = false;
    __atomic_store_n(&db->checkpoint.due_us,
                     db->commit_frame >= AUTOMATIC_FRAMES ? clock_us() : 0,
                     __ATOMIC_RELAXED);
}

bool guest_checkpoint_looks_automatic(struct guest_db *db)
{
    struct guest_checkpoint *k = &db->checkpoint;

    return __atomic_load_n(&k->has_automatic, __ATOMIC_RELAXED) &&
           follows_commit(k, KNOWN_US) &&
           __atomic_exchange_n(&k->due_us, 0, __ATOMIC_RELAXED) != 0;
}

static int lock_mark(const struct guest_db *db, int mark, int how)
{
    return db->main->pMethods->xShmLock(db->main, SLOT_READ0 + mark, 1,
                                        how | SQLITE_SHM_EXCLUSIVE);
}

/* Before SQLite learns that it may copy nothing, it sorts the frames from the
 * last checkpoint to the oldest read mark. A mark at frame 0 leaves none. That
 * mark delays nobody, because the node moves a mark that has no reader. */
static void prevent_sort(const struct guest_db *db)
{
    volatile struct wal_index_info *info =
        wal_index_info(&(struct wal_index){.first = db->index});

    for (int i = 1; i <= LAST_MARK; i++) {
        if (info->read_mark[i] <= info->backfilled) {
            return;
        }
    }
    for (int i = LAST_MARK; i > 1; i--) {
        if (lock_mark(db, i, SQLITE_SHM_LOCK) == SQLITE_OK) {
            info->read_mark[i] = 0;
            (void)lock_mark(db, i, SQLITE_SHM_UNLOCK);
            return;
        }
    }
}

int guest_checkpoint_begin(struct guest_db *db)
{
    struct guest_checkpoint *k = &db->checkpoint;
    struct session_hello hello = guest_db_hello(db);
    bool complete, expected = guest_checkpoint_looks_automatic(db);

    /* Within the committing step there is no doubt, and a refusal saves SQLite
     * from sorting the whole WAL. */
    if (k->active ||
        (expected && db->client.user != NULL && guest_results_in_step(db))) {
        return SQLITE_BUSY;
    }
    k->automatic = expected || follows_commit(k, SUSPECTED_US);
    __atomic_store_n(&k->due_us, 0, __ATOMIC_RELAXED);
    k->active = k->automatic
                    ? guest_checkpoint_is_supported(&db->client, &hello)
                    : guest_checkpoint_ask(&db->client, &hello, &complete);
    if (k->active && k->automatic && !db->compiled_in && db->index != NULL) {
        prevent_sort(db);
    }
    return k->active ? SQLITE_OK : SQLITE_BUSY;
}

/* On a replica, or without a majority, it is enough that the node appends
 * nothing. */
static int take_write_lock(struct guest_db *db)
{
    struct guest_checkpoint *k = &db->checkpoint;
    int rc = guest_lock_for_checkpoint(db, false);

    if (rc != SQLITE_OK && !db->client.parked) {
        rc = guest_lock_for_checkpoint(db, true);
        k->local = rc == SQLITE_OK;
    }
    return rc;
}

int guest_checkpoint_lock_write(struct guest_db *db)
{
    struct guest_checkpoint *k = &db->checkpoint;
    struct session_hello hello = guest_db_hello(db);
    bool complete = false;

    k->automatic = false;
    k->blocking = true;
    if (!db->writer && take_write_lock(db) != SQLITE_OK) {
        return SQLITE_BUSY;
    }
    k->holds = true;
    /* If the session has ended, the lock is lost and has to be taken again. */
    if (!guest_client_alive(&db->client) ||
        !guest_checkpoint_ask(&db->client, &hello, &complete) ||
        !db->client.granted) {
        (void)guest_unlock_write(db);
        return SQLITE_BUSY;
    }
    k->granted = complete;
    return complete ? SQLITE_OK : SQLITE_BUSY;
}

/* SQLite's own call to truncate the WAL is ignored, because it cannot be told
 * from the one for journal_size_limit. */
static void truncate_empty_wal(struct guest_db *db)
{
    struct guest_client *c = &db->client;
    uint8_t header[INDEX_HEADER_BYTES];
    char path[PATH_MAX + 8];
    uint32_t frames;

    if (!guest_db_index_header(db, header)) {
        return;
    }
    memcpy(&frames, header + INDEX_FRAMES_AT, sizeof frames);
    if (frames != 0) {
        return;
    }
    sidecar_path(path, sizeof path, db->path, SIDECAR_WAL);
    /* The library's own truncate() would refuse. After a failure, the node
     * shortens the file later. */
    (void)syscall(SYS_truncate, path, (off_t)0);
    if (guest_client_alive(c) && c->slot != NULL &&
        slot_takes_backfill(c->slot, c->token.start)) {
        (void)guest_talk_send(
            c, &(struct session_message){.kind = SESSION_TRUNCATED});
    }
}

void guest_checkpoint_unlock_write(struct guest_db *db)
{
    struct guest_checkpoint *k = &db->checkpoint;

    if (k->resets) {
        truncate_empty_wal(db);
    }
    k->holds = k->local = k->granted = k->resets = false;
}

void guest_checkpoint_end(struct guest_db *db)
{
    struct guest_checkpoint *k = &db->checkpoint;

    if (k->holds && !k->granted) {
        (void)guest_unlock_write(db);
    }
    if (k->automatic) {
        __atomic_store_n(&k->has_automatic, true, __ATOMIC_RELAXED);
    }
    k->active = k->automatic = k->blocking = false;
}

bool guest_checkpoint_pauses_writers(const struct guest_db *db)
{
    return db->client.slot != NULL &&
           slot_is_paused(db->client.slot, db->client.offsets.us);
}
