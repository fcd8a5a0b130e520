/* Writing the WAL back into the database, and starting it over.
 *
 *   3000 frames                      written back, beside sessions that read
 *   1000, and a quiet moment         and write
 *   files could be smaller, and
 *   0.7 s without a commit
 *   a program asks for it
 *   a program has truncated the WAL
 *   on any host (truncation.h)
 *
 *   0.7 s without a commit           written back, but the WAL goes on
 *   a writer ends
 *
 *   all is written back              the WAL starts over, once nobody reads
 *
 * A round has a bulk pass, beside which commits continue on every node, and a
 * short last pass, during which the node appends nothing. large_commits.h
 * changes these rules.
 *
 * Seldom, since a page that was changed ten times is written back once. What a
 * session commits meanwhile is left for the next round. One that writes without
 * a pause would always be ahead, or in the middle of a transaction, so sessions
 * then rest for a moment before they begin one (vfs/shared/slot_word.h). None
 * of this is ever in the way of a transaction that has begun: who reads, and
 * then writes, has no busy handler, and would fail. */
#include "node/copy/writeback.h"

#include <stdlib.h>
#include <unistd.h>

#include "base/err.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "node/copy/applier.h"
#include "node/copy/changed.h"
#include "node/copy/large_commits.h"
#include "node/copy/truncation.h"
#include "node/copy/wal_limit.h"
#include "node/core/catalog_index.h"
#include "node/core/job.h"
#include "replication/commit/slot_kept.h"
#include "vfs/file/other_users.h"

#define QUIET_FRAMES 1000u /* as SQLite's own wal_autocheckpoint */
#define QUIET_US 100000u
#define URGENT_US 10000u /* During a pause, a copy is tried this often. */
#define IDLE_US 700000u
#define REST_US 50000u    /* sessions rest for so long at most */
#define RETRY_US 1000000u /* a reader was in the way, */
#define BEHIND_US 100000u /* or a writer was faster */
/* While other databases commit, small checkpoints are at least this far apart.
 * Otherwise one commit to each of many databases costs two more syncs. */
#define SMALL_EVERY_US 25000u
#define LOOK_US 2000u /* a session is in the middle of a transaction */

static uint64_t now(const struct database *db)
{
    return db->env->now_us(db->env->data);
}

static uint32_t due_frames(const struct database *db)
{
    return db_wal_scaled(&db->wal, CHECKPOINT_DUE_FRAMES);
}

struct backfill {
    struct job job;
    uint32_t frames; /* The pass is meant to get this far. */
    uint32_t before; /* This many frames were copied at its start. */
};

static void run_backfill(struct job *job)
{
    job->rv = apply_checkpoint(job->db->apply);
}

static void run_bulk(struct job *job)
{
    job->rv = apply_checkpoint_bulk(job->db->apply);
}

static void note_failure(const struct job *job)
{
    if (job->rv == 0 || job->rv == ERR_BUSY) {
        return;
    }
    log_warn("checkpoint_failed", "db=%s path=%s why=\"%s\"", job->db->name,
             job->db->path, err_str(job->rv));
    /* A -wal that was truncated fails to be read. That is no fault of the
     * disk, and the file is fetched or restored as a whole. */
    if (job->rv == ERR_IO && job->db->apply != NULL) {
        (void)changed_look(job->db);
    }
    if (job->rv == ERR_IO && job->db->copy.state != DB_RESTORING) {
        applier_sync_failed(job->db, job->rv);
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
           slot_rests(db->slot, 0);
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

/* A job that is no part of a round. */
struct single_copy {
    struct job job;
    uint64_t txid; /* The file had at least this one at the start. */
    uint32_t before;
    bool keeps_wal;
    bool complete; /* Only a copy that keeps the WAL sets this. */
};

static void run_idle_copy(struct job *job)
{
    struct single_copy *c = LIST_ENTRY(job, struct single_copy, job);

    job->rv = apply_checkpoint_keeping_wal(job->db->apply, &c->complete);
}

static void idle_copy_done(struct job *job)
{
    struct single_copy *c = LIST_ENTRY(job, struct single_copy, job);

    job->node->writing_back--;
    note_failure(job);
    if (job->rv == 0 && c->complete) {
        job->db->wal.copied_txid = c->txid;
    } else {
        retry_after(job->db, IDLE_US);
    }
    free(c);
}

/* A program's checkpoint ends at its goal, or where a reader stops it. */
static void urgent_copy_done(struct job *job)
{
    struct single_copy *c = LIST_ENTRY(job, struct single_copy, job);
    struct db_wal *wal = &job->db->wal;
    uint32_t frames, backfilled;

    job->node->writing_back--;
    note_failure(job);
    apply_frames(job->db->apply, &frames, &backfilled);
    job->db->stats.checkpoints += !c->keeps_wal && backfilled > c->before;
    if (job->rv == 0 && c->complete) {
        wal->copied_txid = c->txid;
    }
    if (backfilled <= c->before || backfilled >= wal->goal) {
        wal->served = wal->serving;
        wal->complete = backfilled == frames || (job->rv == 0 && c->complete);
        wal->stopped = backfilled < wal->goal;
    }
    free(c);
}

static void start_copy(struct node *n, struct database *db,
                       void (*run)(struct job *), void (*done)(struct job *))
{
    struct single_copy *c = calloc(1, sizeof *c);
    uint32_t frames;

    if (c == NULL) {
        db_wake_after(db, RETRY_US);
        return;
    }
    c->txid = db->copy.at.position.txid;
    apply_frames(db->apply, &frames, &c->before);
    n->writing_back++;
    c->keeps_wal = run == run_idle_copy;
    if (c->keeps_wal) {
        job_start_concurrent(n, db, &c->job, run, done);
    } else {
        job_start_background(n, db, &c->job, run, done);
    }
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
    uint64_t enough = frames >= QUIET_FRAMES ? QUIET_US : IDLE_US;

    if (frames >= due_frames(db) || db->wal.written_back) {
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
    if (written && slot_rests(db->slot, 0)) {
        db->env->wake_after(db->env->data, db, LOOK_US);
    } else {
        end_round(db, written ? BEHIND_US : RETRY_US);
        db->env->wake(db->env->data, db);
    }
}

static bool is_idle(const struct database *db, uint32_t frames,
                    uint32_t backfilled)
{
    return backfilled < frames && now(db) - db->wal.grown_us >= IDLE_US &&
           db->wal.copied_txid != db->copy.at.position.txid;
}

/* A database keeps its place in a queue until it needs a better one. */
static bool is_queued(const struct database *db, uint32_t frames)
{
    uint32_t enough =
        db->wal.queue == QUEUED_LARGE ? 2 * due_frames(db) : QUIET_FRAMES;

    return (db->wal.queue == QUEUED_SMALL || db->wal.queue == QUEUED_LARGE) &&
           frames < enough && !db->wal.written_back;
}

enum writeback writeback_due(struct database *db)
{
    uint32_t frames, backfilled;
    enum truncation_need truncation;
    bool worth_it;

    if (db->apply == NULL) {
        return WRITEBACK_NOTHING;
    }
    apply_frames(db->apply, &frames, &backfilled);
    if (db->wal.written_back && backfilled == 0 && frames > 0) {
        end_round(db, 0); /* it has started over with a transaction */
    }
    truncation = truncation_need(db);
    if (backfilled < frames && is_queued(db, frames) &&
        truncation != TRUNCATION_CUT) {
        return WRITEBACK_NOTHING;
    }
    worth_it = is_worth_it(db, frames) || truncation != TRUNCATION_NONE;
    if (!worth_it && !is_idle(db, frames, backfilled)) {
        return WRITEBACK_NOTHING;
    }
    if (now(db) < db->wal.not_before_us) {
        db->env->wake_after(db->env->data, db, db->wal.not_before_us - now(db));
        return WRITEBACK_NOTHING;
    }
    if (truncation == TRUNCATION_CUT) {
        return WRITEBACK_RESET;
    }
    if (backfilled < frames) {
        return worth_it ? WRITEBACK_BACKFILL : WRITEBACK_IDLE;
    }
    /* The slot is left alone meanwhile: who reads now may be about to write. */
    if (apply_is_read(db->apply)) {
        wait_for_readers(db);
        return WRITEBACK_NOTHING;
    }
    return WRITEBACK_RESET;
}

static bool is_small(const struct database *db)
{
    return db->wal.frames < QUIET_FRAMES;
}

/* Returns how long a small checkpoint has to wait for commits. */
static uint64_t small_wait_us(const struct node *n, uint64_t now_us)
{
    uint64_t since_us = now_us - n->catalog->small_checkpoint_us;

    return now_us - n->catalog->wal_grown_us < QUIET_US &&
                   since_us < SMALL_EVERY_US
               ? SMALL_EVERY_US - since_us
               : 0;
}

/* The syncs of the log wait behind what is written back, so one file is at a
 * time, unless it cannot wait. */
static bool is_its_turn(const struct node *n, const struct database *db)
{
    if (db->wal.written_back || db->wal.frames >= 2 * due_frames(db)) {
        return true;
    }
    if (n->writing_back > 0 || !is_small(db)) {
        return n->writing_back == 0;
    }
    return db->wal.queue == QUEUED_CALLED ||
           (list_empty(&n->catalog->small_checkpoints) &&
            small_wait_us(n, now(db)) == 0);
}

static void start_backfill(struct node *n, struct database *db)
{
    struct backfill *b = calloc(1, sizeof *b);

    if (b == NULL) {
        return; /* later */
    }
    apply_frames(db->apply, &b->frames, &b->before);
    if (large_commits_go_on(db) && b->frames < 2 * due_frames(db)) {
        db->wal.written_back = true; /* The first pass is also the last. */
    }
    if (db->wal.written_back) {
        let_rest(db);
    }
    n->writing_back++;
    if (db->wal.written_back ||
        b->frames <= b->before + APPLY_LAST_PASS_FRAMES) {
        job_start_background(n, db, &b->job, run_backfill, backfill_done);
    } else {
        b->frames--; /* The bulk pass holds back one frame. */
        job_start_concurrent(n, db, &b->job, run_bulk, backfill_done);
    }
}

static void end_reset(struct database *db, int rv)
{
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

static void run_reset(struct job *job)
{
    job->rv = apply_start_over(job->db->apply);
}

static void reset_done(struct job *job)
{
    end_reset(job->db, job->rv);
    free(job);
}

static void run_cut(struct job *job)
{
    job->rv = apply_trim(job->db->apply);
}

static void cut_done(struct job *job)
{
    if (job->rv == 0) {
        truncation_done(job->db);
    }
    reset_done(job);
}

/* A reset that shortens the WAL syncs it and frees blocks. Both wait for the
 * disk, for seconds if it is discarding a large file, so the pool does that. */
static void start_reset(struct node *n, struct database *db)
{
    if (truncation_need(db) == TRUNCATION_CUT) {
        job_start(n, db, must_alloc(sizeof(struct job)), run_cut, cut_done);
    } else if (apply_has_spare_room(db->apply)) {
        job_start(n, db, must_alloc(sizeof(struct job)), run_reset, reset_done);
    } else {
        end_reset(db, apply_start_over(db->apply));
    }
}

static void dequeue(struct database *db)
{
    list_remove(&db->wal.queue_link);
    db->wal.queue = QUEUED_NOT;
}

/* Thousands of databases may wait, so they have no timers. */
static void enqueue(struct node *n, struct database *db)
{
    bool large = !is_small(db);

    db->wal.queue = large ? QUEUED_LARGE : QUEUED_SMALL;
    list_push(
        large ? &n->catalog->large_checkpoints : &n->catalog->small_checkpoints,
        &db->wal.queue_link);
}

void writeback_wake_next(struct node *n)
{
    struct list *l = list_first(&n->catalog->large_checkpoints);
    struct database *db;
    uint64_t wait_us;

    l = l != NULL ? l : list_first(&n->catalog->small_checkpoints);
    if (l == NULL || n->writing_back > 0 || n->stopping) {
        return;
    }
    db = LIST_ENTRY(l, struct database, wal.queue_link);
    wait_us = is_small(db) ? small_wait_us(n, now(db)) : 0;
    if (wait_us > 0) {
        node_wake_after(n, db, wait_us);
        return;
    }
    list_remove(l);
    db->wal.queue = QUEUED_CALLED;
    node_wake(n, db);
}

void writeback_start(struct node *n, struct database *db, enum writeback what)
{
    bool may_start = is_its_turn(n, db);

    dequeue(db);
    if (what == WRITEBACK_RESET) {
        start_reset(n, db);
        return;
    }
    if (!may_start) {
        enqueue(n, db);
        db->env->wake(db->env->data, db);
        return;
    }
    if (is_small(db)) {
        n->catalog->small_checkpoint_us = now(db);
    }
    if (what == WRITEBACK_IDLE) {
        start_copy(n, db, run_idle_copy, idle_copy_done);
    } else {
        start_backfill(n, db);
    }
}

uint32_t writeback_request(struct database *db, bool keeps_wal)
{
    db->wal.wants_reset |= !keeps_wal;
    db_wake(db);
    return ++db->wal.requested;
}

bool writeback_is_served(const struct database *db, uint32_t request,
                         bool *complete)
{
    bool ready = db->copy.state == DB_READY && db->apply != NULL;

    *complete = ready && db->wal.complete;
    return !ready || (int32_t)(db->wal.served - request) >= 0;
}

bool writeback_is_delayed(const struct database *db)
{
    if (db->copy.state != DB_READY) {
        return db->copy.state == DB_OPENING && db->copy.blocked == BLOCKED_NONE;
    }
    if (gate_is_exclusive(&db->copy.gate)) {
        return db->wal.stopped;
    }
    return db->wal.stopped && db->apply != NULL &&
           (!list_empty(&db->copy.gate.readers) ||
            !other_users_connected(db->apply));
}

void writeback_step(struct node *n, struct database *db)
{
    struct db_wal *wal = &db->wal;
    uint32_t frames, backfilled;
    bool pausing;

    if (db->apply == NULL || copy_is_busy(db) || db->copy.stale) {
        return;
    }
    apply_frames(db->apply, &frames, &backfilled);
    if (backfilled > frames && slot_is_free(db)) {
        apply_forget_backfill(db->apply);
        backfilled = 0;
    }
    large_commits_step(n, db, frames);
    (void)quiet_us(db, frames);
    if (wal->grown_us > n->catalog->wal_grown_us) {
        n->catalog->wal_grown_us = wal->grown_us;
    }
    pausing = wal_limit_step(db, frames, backfilled);
    if (wal->serving == wal->served && wal->requested != wal->served) {
        wal->serving = wal->requested;
        wal->keeps_wal = !wal->wants_reset;
        wal->wants_reset = false;
        wal->goal = wal->keeps_wal ? frames - 1 : frames;
    }
    if (wal->serving != wal->served && backfilled == frames) {
        wal->served = wal->serving = wal->requested;
        wal->wants_reset = false;
        wal->complete = true;
    } else if (wal->serving != wal->served && wal->keeps_wal) {
        start_copy(n, db, run_idle_copy, urgent_copy_done);
    } else if (wal->serving != wal->served ||
               (pausing && now(db) - wal->urgent_us >= URGENT_US)) {
        wal->urgent_us = now(db);
        start_copy(n, db, run_backfill, urgent_copy_done);
    }
}
