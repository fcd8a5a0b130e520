/* Opening and closing a managed database, and the state that its WAL is in.
 *
 * Held from open to close: SHARED on the database (nobody is the last closer
 * and deletes the WAL) and the WRITE and CKPT slots of the -shm, both SHARED:
 * programs without our VFS can neither write nor checkpoint. They were held
 * exclusively for a moment before, which proves that no session and no other
 * node is there. They become shared without being released. lock_store.h
 * carries the locks from one process of the node to the next.
 *
 * A reader that may not write the -shm needs three things from the node:
 *
 * 1. A read mark at or below the last frame, because it cannot set one. The
 *    first mark is always set, and checkpoint.c offers newer ones.
 * 2. An exclusive WRITE lock while the header of the wal-index changes. If it
 *    finds the two copies different and can share that lock, it concludes that
 *    a writer has died, and fails. See apply_publish().
 * 3. The -wal and the -shm, even while the node is stopped. */
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/err.h"
#include "base/failpoint.h"
#include "vfs/file/apply_internal.h"
#include "vfs/file/db_handle.h"
#include "vfs/file/lock_store.h"
#include "vfs/file/retired_index.h"
#include "vfs/file/wal_file.h"
#include "vfs/file/wal_owner.h"
#include "vfs/shared/sqlite_code.h"
#include "wire/page.h"

#define LOCK_TRIES 25
#define LOCK_WAIT_US 2000
#define IDENTITY_US 50000

static void wait_a_little(const struct apply *a)
{
    a->files.vfs->xSleep(a->files.vfs, LOCK_WAIT_US);
}

static int lock_exclusive(struct apply *a, int slot)
{
    int err = base_shm_exclusive(a->files.db, slot, 1);

    for (int i = 1; i < LOCK_TRIES && err == ERR_BUSY; i++) {
        wait_a_little(a);
        err = base_shm_exclusive(a->files.db, slot, 1);
    }
    return err;
}

int apply_load(struct apply *a)
{
    int err = wal_index_read(&a->index, &a->h);

    if (err != ERR_CORRUPT) {
        return err;
    }
    return wal_index_recover(&a->index, a->files.wal, a->files.page_size,
                             &a->h);
}

/* Nobody else writes or checkpoints now. A stock program that died in the
 * middle of starting the WAL over leaves more frames written back than there
 * are: readers would miss as many of the next ones. Pass `rebuilds` if only
 * inherited descriptors have kept the index, because the files may have been
 * replaced since. */
static int load_alone(struct apply *a, bool rebuilds)
{
    int err = rebuilds ? 0 : apply_load(a);

    if (err == 0 &&
        (rebuilds || wal_index_backfilled(&a->index) > a->h.frames)) {
        err = wal_index_recover(&a->index, a->files.wal, a->files.page_size,
                                &a->h);
    }
    return err;
}

/* SQLite's own recovery of an empty WAL sets no mark. If the first mark is
 * locked, a reader is setting it. */
static void set_first_mark(struct apply *a)
{
    volatile uint32_t *mark = &wal_index_info(&a->index)->read_mark[1];

    if (*mark == READ_MARK_UNUSED &&
        base_shm_exclusive(a->files.db, SLOT_READ0 + 1, 1) == 0) {
        *mark = a->h.frames;
        base_shm_unlock_exclusive(a->files.db, SLOT_READ0 + 1, 1);
    }
}

/* The reader tests the lock some time after it has read the header, so only a
 * lock that stays exclusive is certain to be seen. That is possible as long as
 * no session may want to share it. */
void apply_publish(struct apply *a, struct wal_index_header *h)
{
    (void)base_shm_upgrade(a->files.db, SLOT_WRITE);
    wal_index_publish(&a->index, h);
    if (!a->alone) {
        (void)base_shm_downgrade(a->files.db, SLOT_WRITE);
    }
}

void apply_set_alone(struct apply *a, bool alone)
{
    if (a->alone != alone) {
        a->alone = alone;
        (void)base_shm_downgrade(a->files.db, SLOT_WRITE);
    }
}

/* After a failure, closing the files releases the locks. */
static int take_locks(struct apply *a)
{
    bool inherits = lock_store_take_over(a->files.db);
    int err = lock_exclusive(a, SLOT_WRITE);

    err = err != 0 ? err : lock_exclusive(a, SLOT_CKPT);
    if (err == 0) {
        err = load_alone(a, inherits && !db_handle_has_others(a->files.db));
    }
    if (err == 0) {
        set_first_mark(a);
    }
    if (err == 0 && !a->alone) {
        err = base_shm_downgrade(a->files.db, SLOT_WRITE);
    }
    err = err != 0 ? err : base_shm_downgrade(a->files.db, SLOT_CKPT);
    if (err == 0) {
        a->holds_write = a->holds_ckpt = true;
        wal_index_info(&a->index)->guard = WAL_INDEX_GUARD;
    }
    return err;
}

static void drop_locks(struct apply *a)
{
    if (a->holds_ckpt) {
        wal_index_info(&a->index)->guard = 0;
        base_shm_unlock_shared(a->files.db, SLOT_CKPT);
    }
    if (a->holds_write) {
        apply_set_alone(a, false);
        base_shm_unlock_shared(a->files.db, SLOT_WRITE);
    }
    a->holds_ckpt = a->holds_write = false;
}

static int identify(const struct apply *a, struct file_identity *out)
{
    int err = 0;

    for (int i = 0; i < IDENTITIES && err == 0; i++) {
        err = base_files_identify(&a->files, i, &out[i]);
    }
    return err;
}

static bool same_file(const struct file_identity *a,
                      const struct file_identity *b)
{
    return a->device == b->device && a->inode == b->inode;
}

/* A path that has changed during the open names a file that we do not have.
 * Taking its identity for ours would hide the replacement for good. */
static int note_identity(struct apply *a)
{
    int err = identify(a, a->identity);

    for (int i = 0; i < IDENTITIES && err == 0; i++) {
        const struct file_identity *before = &a->files.before[i];

        if (before->inode != 0 && !same_file(before, &a->identity[i])) {
            err = ERR_BUSY;
        }
    }
    return err;
}

/* Programs keep a -shm alive that no longer describes the -wal. It is removed,
 * so that the next attempt builds a new one. */
static int remove_index(const struct apply *a)
{
    int err = retired_index_unlink(a->files.name);

    return err != 0 ? err : ERR_BUSY;
}

static int check_index_has_wal(struct apply *a)
{
    uint64_t end = wal_frame_offset(a->files.page_size, a->h.frames + 1);
    sqlite3_file *wal = a->files.wal;
    sqlite3_int64 size;
    int rc = wal->pMethods->xFileSize(wal, &size);

    if (rc != SQLITE_OK || a->h.frames == 0 || (uint64_t)size >= end) {
        return sqlite_code_err(rc);
    }
    return remove_index(a);
}

static int map_index(struct apply *a)
{
    wal_index_init(&a->index, a->files.db);
    wal_index_init(&a->read_index, a->files.db);
    wal_index_init(&a->checkpoint_index, a->files.db);
    return wal_index_map(&a->index);
}

static int open_index(struct apply *a)
{
    int err;

    db_handle_announce_recovery(a->files.db);
    err = map_index(a);
    /* BUSY: another process is creating the shared memory right now. */
    for (int i = 1; i < LOCK_TRIES && err == ERR_BUSY; i++) {
        wait_a_little(a);
        err = wal_index_map(&a->index);
    }
    if (err == 0 && wal_index_is_retired(&a->index)) {
        err = remove_index(a); /* Its directory was moved away and back. */
    }
    if (err == 0) {
        err = base_files_keep_shm(&a->files);
    }
    if (err == 0) {
        err = take_locks(a);
    }
    if (err == 0) {
        err = check_index_has_wal(a);
    }
    if (err == 0) {
        err = note_identity(a);
    }
    return err;
}

/* Lets go of everything that apply_open took. */
static void release(struct apply *a)
{
    if (a->files.db != NULL) {
        drop_locks(a);
        wal_index_close(&a->index);
        wal_index_close(&a->read_index);
        wal_index_close(&a->checkpoint_index);
        base_files_close(&a->files);
    }
    free(a->txn.buffer);
    free(a->txn.pages);
    free(a);
}

int apply_open(const char *path, struct apply **out)
{
    return apply_open_as(path, false, out);
}

int apply_open_as(const char *path, bool alone, struct apply **out)
{
    struct apply *a = calloc(1, sizeof *a);
    int err;

    if (a == NULL) {
        return -ENOMEM;
    }
    a->alone = alone;
    err = wal_owner_separate(path);
    err = err != 0 ? err : base_files_open(path, &a->files);
    if (err == 0) {
        err = open_index(a);
    }
    if (err == 0) {
        err = wal_owner_record(a->files.name, a->identity[0].inode);
    }
    if (err != 0) {
        if (a->files.db != NULL) {
            lock_store_hand_back(a->files.db);
        }
        release(a);
        return err;
    }
    lock_store_add(a->files.db);
    pthread_mutex_init(&a->tail_mutex, NULL);
    pthread_mutex_init(&a->file_mutex, NULL);
    a->txn.capacity_max =
        WAL_WRITE_BYTES_MAX / (WAL_FRAME_HEADER_BYTES + a->files.page_size);
    wal_index_state(&a->h, &a->expected);
    stamp_take(a);
    *out = a;
    return 0;
}

int apply_look(const char *path, struct apply **out)
{
    struct apply *a = calloc(1, sizeof *a);
    int err;

    if (a == NULL) {
        return -ENOMEM;
    }
    err = base_files_open(path, &a->files);
    if (err == 0) {
        err = map_index(a);
    }
    if (err == 0) {
        err = wal_index_read(&a->index, &a->h);
    }
    if (err != 0) {
        release(a);
        return err == ERR_CORRUPT ? ERR_BUSY : err;
    }
    *out = a;
    return 0;
}

/* Does the work of SQLite's last connection, but through the open descriptors,
 * because the path may name another file by now. */
static int checkpoint_for_close(struct apply *a)
{
    struct file_identity now;
    bool complete, last = false;
    int err = apply_checkpoint_all(a, &complete);

    if (err == 0 && !a->keeps_sidecars &&
        base_files_lock_exclusive(&a->files)) {
        /* The last reader may have left since the first checkpoint. */
        err = apply_checkpoint_all(a, &last);
    } else if (err == 0 && !complete) {
        err = apply_sync(a);
    } else if (err == 0 && apply_check_identity(a) == 0) {
        apply_empty_wal(a);
    }
    if (err == 0 && a->sync_failed) {
        err = ERR_IO;
    }
    /* A checkpointed -wal is removed unless the -shm was replaced, because it
     * may then have frames that our index lacks. The -wal is also removed if
     * another file has taken the path, so that SQLite does not apply it. */
    if ((err == 0 && last && apply_check_identity(a) == 0) ||
        (base_files_identify(&a->files, 0, &now) == 0 &&
         !same_file(&now, &a->identity[0]))) {
        base_files_unlink_sidecars(&a->files, a->identity);
    }
    FAILPOINT("file.closing");
    return err;
}

void apply_keep_locks(struct apply *a, bool is_requested)
{
    a->keeps_sidecars = true;
    apply_set_alone(a, false); /* The next node begins by sharing the lock. */
    a->keeps_locks = lock_store_keep(a->files.db, is_requested);
    if (a->keeps_locks) {
        db_handle_keep_locks(a->files.db);
    }
}

void apply_keep_sidecars(struct apply *a)
{
    a->keeps_sidecars = true;
}

int apply_close(struct apply *a, bool checkpoint)
{
    int err;

    apply_abort(a);
    if (!a->keeps_locks) {
        lock_store_remove(a->files.db);
    }
    err = checkpoint ? checkpoint_for_close(a) : 0;
    hash_file_detach(a);
    release(a);
    return err;
}

void apply_rest(struct apply *a)
{
    struct apply_txn *t = &a->txn;

    if (t->open) {
        return;
    }
    free(t->buffer);
    free(t->pages);
    *t = (struct apply_txn){.capacity_max = t->capacity_max};
    wal_file_rest(a->files.wal);
}

void apply_release_index(struct apply *a)
{
    for (uint32_t i = 0; i < a->index.count; i++) {
        if (a->index.blocks[i] != NULL) { /* The file keeps the content. */
            (void)madvise((void *)a->index.blocks[i], WAL_INDEX_BLOCK_BYTES,
                          MADV_DONTNEED);
        }
    }
}

void apply_wake(struct apply *a)
{
    apply_set_alone(a, false);
    wal_file_wake(a->files.wal);
}

uint32_t apply_page_size(const struct apply *a)
{
    return a->files.page_size;
}

int apply_count_pages(const struct apply *a, const struct wal_index_header *h,
                      uint32_t *pages)
{
    sqlite3_int64 size;
    int rc = a->files.db->pMethods->xFileSize(a->files.db, &size);
    uint32_t in_file;

    if (rc != SQLITE_OK) {
        return sqlite_code_err(rc);
    }
    in_file = (uint32_t)(size / a->files.page_size);
    /* A page is in the file, is in a frame, or was never written (tail.h). */
    if (!page_growth_valid(in_file,
                           h->frames + TXN_BYTES_MAX / a->files.page_size,
                           h->db_pages)) {
        return ERR_CORRUPT;
    }
    *pages = h->db_pages != 0 ? h->db_pages : in_file;
    return 0;
}

uint32_t apply_pages(const struct apply *a)
{
    struct wal_index_header h;
    uint32_t pages = 0;

    if (wal_index_read(&a->index, &h) != 0) {
        h = a->h;
    }
    (void)apply_count_pages(a, &h, &pages);
    return pages;
}

int apply_state(struct apply *a, struct wal_state *state)
{
    int err = apply_load(a);

    if (err == 0) {
        wal_index_state(&a->h, state);
    }
    return err;
}

void apply_expect(struct apply *a, const struct wal_state *state)
{
    a->expected = *state;
}

void apply_set_record(struct apply *a, apply_record_cb record, void *arg)
{
    a->record = record;
    a->record_arg = arg;
}

int apply_tell(struct apply *a, const struct wal_state *state, bool advances)
{
    return a->record == NULL ? 0 : a->record(a->record_arg, state, advances);
}

/* What a failed sync left unwritten the system may take for clean: a second one
 * would succeed and prove nothing. */
int apply_sync_file(struct apply *a, sqlite3_file *file)
{
    int rc = SQLITE_IOERR_FSYNC;

    if (!a->sync_failed) {
        rc = FAILPOINT_ERROR("checkpoint.sync", SQLITE_IOERR_FSYNC,
                             file->pMethods->xSync(file, SQLITE_SYNC_NORMAL));
    }
    /* BUSY: the -wal could not be opened, so no sync was attempted. */
    a->sync_failed = rc != SQLITE_OK && rc != SQLITE_BUSY;
    return sqlite_code_err(rc);
}

int apply_sync(struct apply *a)
{
    return apply_sync_file(a, a->files.wal);
}

int apply_sync_paced(struct apply *a)
{
    if (!wal_file_write_out(a->files.wal)) {
        a->sync_failed = true;
    }
    return apply_sync(a);
}

int apply_sync_all(struct apply *a)
{
    int err = apply_sync(a);

    return err != 0 ? err : apply_sync_file(a, a->files.db);
}

void apply_frames(const struct apply *a, uint32_t *frames, uint32_t *backfilled)
{
    struct wal_index_header h;

    if (wal_index_read(&a->index, &h) != 0) {
        h = a->h;
    }
    *frames = h.frames;
    *backfilled = wal_index_backfilled(&a->index);
}

/* A reader moves a mark to the last frame, as writing back does. */
bool apply_newest_was_read(const struct apply *a)
{
    uint32_t frames, backfilled;

    apply_frames(a, &frames, &backfilled);
    for (int i = 1; i < READ_SLOTS && backfilled < frames; i++) {
        if (wal_index_info(&a->index)->read_mark[i] == frames) {
            return true;
        }
    }
    return false;
}

int apply_check_identity(struct apply *a)
{
    struct file_identity now[IDENTITIES];
    int err = identify(a, now);

    if (err != 0) {
        return err == -ENOENT ? ERR_FOREIGN : err;
    }
    for (int i = 0; i < IDENTITIES; i++) {
        if (!same_file(&now[i], &a->identity[i])) {
            return ERR_FOREIGN;
        }
    }
    a->identified_us = clock_us();
    return 0;
}

int apply_check_identity_lately(struct apply *a)
{
    return clock_us() - a->identified_us < IDENTITY_US
               ? 0
               : apply_check_identity(a);
}
