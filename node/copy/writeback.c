/* Writing the WAL back into the database, and starting it over.
 *
 *   3000 frames                      written back, beside sessions that read
 *   1000, and a quiet moment         and write
 *   files could be smaller, and
 *   a quiet second
 *
 *   all is written back              the WAL starts over, once nobody reads
 *
 * Seldom, since a page that was changed ten times is written back once. What a
 * session commits meanwhile is left for the next round. One that writes without
 * a pause would always be ahead, or in the middle of a transaction, so sessions
 * then rest for a moment before they begin one (vfs/shared/slot_word.h). None
 * of this is ever in the way of a transaction that has begun: who reads, and
 * then writes, has no busy handler, and would fail. */
#include "node/copy/writeback.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/err.h"
#include "base/log.h"
#include "node/core/job.h"

#define QUIET_FRAMES 1000u /* as SQLite's own wal_autocheckpoint */
#define FULL_FRAMES 3000u
#define QUIET_US 100000u
#define QUIET_ROOM_US 1000000u
#define REST_US 50000u    /* sessions rest for so long at most */
#define RETRY_US 1000000u /* a reader was in the way, */
#define BEHIND_US 100000u /* or a writer was faster */
#define LOOK_US 2000u     /* a session is in the middle of a transaction */

static uint64_t now(const struct database *db)
{
    return db->env->now_us(db->env->data);
}

struct backfill {
    struct job job;
    uint32_t frames; /* at the start, */
    uint32_t before; /* and how many were written back already */
};

static void run_backfill(struct job *job)
{
    job->rv = apply_checkpoint(job->db->apply);
}

void writeback_lost(struct node *n, const struct database *db)
{
    char why[PATH_MAX + 128];

    snprintf(why, sizeof why,
             "database %s cannot be written to its disk. Check the disk, then "
             "restart the node",
             db->path);
    node_fatal(n, why);
}

static void note_failure(const struct job *job)
{
    if (job->rv == 0 || job->rv == ERR_BUSY) {
        return;
    }
    log_warn("checkpoint_failed", "db=%s path=%s why=\"%s\"", job->db->name,
             job->db->path, err_str(job->rv));
    if (job->rv == ERR_IO) {
        writeback_lost(job->node, job->db);
    }
}

static void retry_after(struct database *db, uint64_t us)
{
    db->wal.not_before_us = now(db) + us;
}

static void end_round(struct database *db, uint64_t pause_us)
{
    db->wal.written_back = db->wal.rested = false;
    slot_rest(db->slot, 0);
    retry_after(db, pause_us);
}

/* Does it go on at once? What was there at the start may take several calls.
 * Sessions that were faster rest in the next round, and there is no third one
 * without a pause. */
static bool goes_on(const struct backfill *b, uint32_t backfilled)
{
    const struct database *db = b->job.db;

    if (backfilled <= b->before) {
        return false;
    }
    return backfilled < b->frames || !db->wal.written_back ||
           slot_rests(db->slot);
}

static void backfill_done(struct job *job)
{
    struct backfill *b = LIST_ENTRY(job, struct backfill, job);
    struct database *db = job->db;
    uint32_t frames, backfilled;

    job->node->writing_back--;
    note_failure(job);
    db->stats.checkpoints += job->rv == 0;
    apply_frames(db->apply, &frames, &backfilled);
    if (backfilled == frames) {
        db->wal.written_back = true; /* while sessions rest, it starts over */
    } else if (goes_on(b, backfilled)) {
        db->wal.written_back |= backfilled >= b->frames;
    } else {
        end_round(db, backfilled > b->before ? BEHIND_US : RETRY_US);
    }
    free(b);
}

/* For how long has nothing been written? */
static uint64_t quiet_us(struct database *db, uint32_t frames)
{
    if (frames != db->wal.frames) {
        db->wal.frames = frames;
        db->wal.grown_us = now(db);
    }
    return now(db) - db->wal.grown_us;
}

static bool is_worth_it(struct database *db, uint32_t frames)
{
    uint64_t quiet = quiet_us(db, frames);
    uint64_t enough = frames >= QUIET_FRAMES ? QUIET_US : QUIET_ROOM_US;

    if (frames >= FULL_FRAMES || db->wal.written_back) {
        return true;
    }
    if (quiet < enough) {
        db->env->wake_after(db->env->data, db, enough - quiet);
        return false;
    }
    return frames >= QUIET_FRAMES || apply_has_spare_room(db->apply);
}

/* A session in the middle of a transaction would not be stopped by a rest, only
 * others would wait for it. */
static bool can_rest(const struct database *db)
{
    return db->owner == NULL || db->owner->turn >= TURN_PROPOSING;
}

/* Once a round. */
static void let_rest(struct database *db)
{
    if (!db->wal.rested && can_rest(db)) {
        db->wal.rested = true;
        slot_rest(db->slot, now(db) + REST_US);
    }
}

/* While sessions write, whoever has begun ends, and nobody begins. */
static void wait_for_readers(struct database *db)
{
    bool written = now(db) - db->wal.grown_us < QUIET_US;

    if (written) {
        let_rest(db);
    }
    if (written && slot_rests(db->slot)) {
        db->env->wake_after(db->env->data, db, LOOK_US);
    } else {
        end_round(db, written ? BEHIND_US : RETRY_US);
        db->env->wake(db->env->data, db);
    }
}

enum writeback writeback_due(struct database *db)
{
    uint32_t frames, backfilled;

    if (db->apply == NULL) {
        return WRITEBACK_NOTHING;
    }
    apply_frames(db->apply, &frames, &backfilled);
    if (db->wal.written_back && backfilled == 0 && frames > 0) {
        end_round(db, 0); /* it has started over with a transaction */
    }
    if (!is_worth_it(db, frames)) {
        return WRITEBACK_NOTHING;
    }
    if (now(db) < db->wal.not_before_us) {
        db->env->wake_after(db->env->data, db, db->wal.not_before_us - now(db));
        return WRITEBACK_NOTHING;
    }
    if (backfilled < frames) {
        return WRITEBACK_BACKFILL;
    }
    /* The slot is left alone meanwhile: who reads now may be about to write. */
    if (apply_is_read(db->apply)) {
        wait_for_readers(db);
        return WRITEBACK_NOTHING;
    }
    return WRITEBACK_RESET;
}

/* The syncs of the log wait behind what is written back, so one file is at a
 * time, unless it cannot wait. */
static bool is_its_turn(const struct node *n, const struct database *db)
{
    return n->writing_back == 0 || db->wal.written_back ||
           db->wal.frames >= 2 * FULL_FRAMES;
}

static void start_backfill(struct node *n, struct database *db)
{
    struct backfill *b = calloc(1, sizeof *b);

    if (b == NULL) {
        return; /* later */
    }
    apply_frames(db->apply, &b->frames, &b->before);
    if (db->wal.written_back) {
        let_rest(db);
    }
    n->writing_back++;
    job_start_background(n, db, &b->job, run_backfill, backfill_done);
}

static void start_over(struct database *db)
{
    int rv = apply_start_over(db->apply);

    if (rv == ERR_BUSY) {
        wait_for_readers(db);
        return;
    }
    end_round(db, rv == 0 ? 0 : RETRY_US);
    if (rv == ERR_FOREIGN) {
        copy_mark_stale(db);
    } else if (rv != 0) {
        log_warn("wal_not_shortened", "db=%s path=%s why=\"%s\"", db->name,
                 db->path, err_str(rv));
    }
    db->env->wake(db->env->data, db);
}

void writeback_start(struct node *n, struct database *db, enum writeback what)
{
    if (what != WRITEBACK_BACKFILL) {
        start_over(db);
    } else if (is_its_turn(n, db)) {
        start_backfill(n, db);
    } else {
        retry_after(db, BEHIND_US);
        db->env->wake(db->env->data, db);
    }
}
