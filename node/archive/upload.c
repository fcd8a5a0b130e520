/* An upload stores one LTX file with a database's newest state. It has four
 * stages:
 *
 * 1. Check, in a thread. Confirm that the previous file exists, unless that is
 *    known; if it is missing, the new file will be a full one. Delete the
 *    unrecorded files of an earlier cluster.
 * 2. Snapshot, on the loop. Once the local copy grants a snapshot, choose the
 *    file's level and pages (schedule.h).
 * 3. Spool, in a thread. Encode the file, in memory or on disk. The snapshot
 *    ends here, so a slow storage never holds up checkpoints.
 * 4. Store, in a thread. Write the file to the archive, normally only if its
 *    key is free.
 *
 * The file is part of the archive only once a record of the index names it. Any
 * failure ends the upload, and the next file covers its pages too. A failure of
 * the storage also pauses all uploads. Only one upload at a time may be too
 * large to spool in memory, and other large ones are deferred.
 *
 * A large major file (schedule.h) can take hours. If a much smaller file can
 * archive the same commits, the upload becomes the node's one background upload
 * in stage 2, and the database's other uploads go on beside it. A background
 * upload differs in three ways:
 *
 * - It stores its file only once those uploads have brought the row up to the
 *   file's point. The file then repeats a recorded part of the history, so
 *   it is never a stray, and is correct with or without a record of its own.
 * - Its record leaves the newest file alone, and only postpones the next major
 *   file (schedule_add_major()).
 * - Its failure pauses no other upload. No commit depends on the file, so the
 *   major file simply stays due, on any node. */
#include "node/archive/upload.h"

#include <inttypes.h>
#include <sys/param.h>

#include "archive/prune.h"
#include "archive/timestamp.h"
#include "base/err.h"
#include "base/invariant.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "node/archive/backlog.h"
#include "node/archive/state.h"
#include "node/core/catalog.h"
#include "node/core/work.h"

#define CLOCK_SKEW_MS 1000
/* While uploads go on, the finished ones wait this long for their record. */
#define RECORD_DELAY_US_MAX 5000000u
/* A restored cluster's first file also covers the earlier files up to this
 * size, so that deployments do not lengthen a restore. */
#define MERGE_BYTES_MAX (512u << 10)

static struct upload *upload_of(struct task *task)
{
    return LIST_ENTRY(task, struct upload, task);
}

static bool is_background(const struct upload *u)
{
    return u->archiver->background == u;
}

/* ---- the end of an upload ------------------------------------------------ */

static void end_snapshot(struct upload *u)
{
    if (u->spool.reader != NULL) {
        page_reader_close(u->spool.reader);
    }
    free(u->spool.numbers);
    free(u->spool.hashes);
    u->spool.reader = NULL;
    u->spool.numbers = NULL;
    u->spool.hashes = NULL;
    copy_release(&u->request);
}

static void leave_database(struct upload *u)
{
    if (u->tracked != NULL && !is_background(u)) {
        u->tracked->upload = NULL;
    }
    u->tracked = NULL;
}

static void end(struct upload *u)
{
    struct archiver *a = u->archiver;
    struct tracked *t = u->tracked;

    ASSERT(u->busy && !task_is_running(&u->task));
    ASSERT(t == NULL || (t->upload == u) != is_background(u));
    end_snapshot(u);
    if (u->spool.file.fd >= 0) {
        work_close(a->node->loop, u->spool.file.fd);
    }
    u->busy = u->large = u->awaits_row = false;
    leave_database(u);
    if (is_background(u)) {
        a->background = NULL;
    }
    if (t != NULL) {
        backlog_review(a, t);
    }
    timing_wake_at(a, 0);
}

/* `why` is NULL if the archive did not cause the failure. */
static void fail(struct upload *u, const char *why)
{
    struct archiver *a = u->archiver;
    struct tracked *t = u->tracked;
    bool warns = why != NULL && !atomic_load(&u->task.cancelled);

    if (t != NULL && is_background(u)) {
        t->failed_us = archiver_now_us(a);
        t->background_us = timing_retry_us(a, UINT_MAX);
        if (warns) {
            warnings_note_background(a, t, why);
        }
    } else if (t != NULL) {
        t->failed_us = archiver_now_us(a);
        t->due_us = timing_retry_us(a, UINT_MAX);
        if (warns) {
            warnings_note_failure(a, &a->upload_failure, t, why);
        }
    }
    end(u);
}

/* Pauses all uploads, and tests the storage with a record. If that fails too,
 * the node announces its failure, and the peers take over its databases. */
static void fail_in_storage(struct upload *u)
{
    struct archiver *a = u->archiver;

    if (u->tracked != NULL && is_background(u)) {
        a->upkeep.needs_space = true;
    } else if (u->tracked != NULL) {
        a->paused_until_us = timing_retry_us(a, ++a->upload_failures);
        a->indexer.has_claimed = false;
        a->indexer.wants_claim = a->upkeep.needs_space = true;
        timing_record_by(a, 0);
    }
    fail(u, u->task.storage->why);
}

void upload_abandon(struct upload *u)
{
    if (!u->busy) {
        return;
    }
    leave_database(u);
    atomic_store(&u->task.cancelled, true);
    if (!task_is_running(&u->task)) {
        end(u);
    }
}

void upload_hurry(struct upload *u)
{
    if (u->large && u->can_shrink) {
        upload_abandon(u);
    }
}

/* ---- storing ------------------------------------------------------------- */

/* A writer that has lost its timeline during the upload must not replace a file
 * of its successor. A peer's file with the same state serves as well. */
static int run_store(struct task *task)
{
    struct upload *u = upload_of(task);
    struct ltx_file f = {
        .first = u->file.first, .last = u->file.last, .level = u->file.level};
    struct ltx_header present = {0};
    char key[STORAGE_KEY_BYTES];
    struct ltx_chain c;
    int rv;

    index_chain_init(task->storage, &u->result.row, &c);
    ltx_chain_key(&c, &f, key);
    u->result.is_shared = f.last <= u->result.row.progress.point;
    if (u->overwrites || u->result.is_shared) {
        return storage_put(task->storage, key, &u->spool.file);
    }
    rv = storage_create(task->storage, key, &u->spool.file);
    if (rv == ERR_CONFLICT && ltx_chain_read_header(&c, &f, &present) == 0 &&
        present.writer == u->writer && present.node == u->spool.header.node) {
        u->spool.header = present;
        u->result.is_shared = true;
        return 0;
    }
    return rv;
}

static void keep_result(struct upload *u)
{
    struct archive_progress *p = &u->result.row.progress;
    const struct ltx_header *h = &u->spool.header;
    struct tracked *t = u->tracked;

    ASSERT(t->stored == NULL);
    ASSERT(h->last == u->file.last);
    if (h->time_ms < p->time_ms) {
        clock_steps_add(&p->steps, h->last);
    }
    if (u->file.level == LEVEL_FULL && p->point != 0) {
        p->refreshed_ms = MAX(timestamp_now(), p->refreshed_ms + 1);
    }
    p->writer = u->writer;
    schedule_stored(p, &u->file, h->node, h->time_ms);
    t->stored = must_alloc(sizeof *t->stored);
    *t->stored = u->result;
    t->wants_full = t->wants_full && u->file.level != LEVEL_FULL;
    t->checks_pages = t->checks_pages && u->file.level != LEVEL_FULL;
    t->overwrites = false;
    t->failed_us = 0;
}

static void count_stored(const struct upload *u)
{
    u->archiver->files++;
    u->archiver->bytes += u->spool.file.bytes;
    log_line(u->file.level == LEVEL_FULL && u->large ? LOG_INFO : LOG_DEBUG,
             "archived", "db=%s txid=%" PRIu64 " level=%u bytes=%" PRIu64,
             u->tracked->name, u->file.last - u->result.row.progress.offset - 1,
             u->file.level, u->spool.file.bytes);
}

static void on_stored(struct task *task)
{
    struct upload *u = upload_of(task);
    struct archiver *a = u->archiver;
    struct tracked *t = u->tracked;
    uint64_t delay_us = MIN(timing_interval_us(a) / 2, RECORD_DELAY_US_MAX);

    if (task->rv == ERR_CONFLICT && t != NULL) {
        /* Another writer's file has the key. If this node can still append a
         * record, that file is a stray, and may be replaced. */
        t->overwrites = true;
        a->indexer.has_claimed = false;
        end(u);
        return;
    }
    if (task->rv != 0 || t == NULL) {
        fail_in_storage(u);
        return;
    }
    keep_result(u);
    count_stored(u);
    a->upload_failures = 0;
    timing_record_by(a, backlog_is_urgent(t) && a->drain_us == 0
                            ? 0
                            : archiver_now_us(a) + delay_us);
    a->has_unrecorded_files = true;
    end(u);
}

/* ---- the background upload ----------------------------------------------- */

static void on_background_stored(struct task *task)
{
    struct upload *u = upload_of(task);
    struct tracked *t = u->tracked;

    if (task->rv != 0 || t == NULL) {
        fail_in_storage(u);
        return;
    }
    t->major = (struct major_file){u->file, u->result.row.history,
                                   u->spool.header.time_ms, timestamp_now()};
    t->checks_pages = t->checks_pages && u->file.level != LEVEL_FULL;
    count_stored(u);
    timing_record_by(u->archiver, 0);
    end(u);
}

/* Returns false if the row has another history, or if another major file has
 * taken the place of this one or is about to. */
static bool is_still_wanted(const struct upload *u)
{
    const struct index_row *row = u->tracked->row, *old = &u->result.row;

    return u->archiver->indexer.standing == STANDING_OWNER && row != NULL &&
           u->tracked->dropped.ms == 0 && !u->tracked->wants_full &&
           row->history == old->history &&
           row->progress.offset == old->progress.offset &&
           row->progress.major <= old->progress.major;
}

void upload_step_background(struct archiver *a)
{
    struct upload *u = a->background;

    if (u == NULL || u->tracked == NULL) {
        return;
    }
    if (!is_still_wanted(u)) {
        upload_abandon(u);
    } else if (u->awaits_row &&
               u->tracked->row->progress.point >= u->file.last) {
        u->awaits_row = false;
        u->overwrites = true;
        task_start(&u->task, run_store, on_background_stored);
    }
}

/* Returns true if the chosen file is to be uploaded in the background. If it
 * should be, but cannot be now, a minor file takes its place. */
static bool choose_background(struct upload *u, uint32_t page_size)
{
    const struct archive_progress *p = &u->result.row.progress;
    struct archiver *a = u->archiver;
    struct tracked *t = u->tracked;
    struct next_file minor;

    if (!u->file.is_major || !spool_is_large(u->file.pages, page_size) ||
        t->wants_full || !schedule_can_extend(p, &t->stamps)) {
        return false;
    }
    minor = schedule_minor(p, &t->stamps, u->file.last,
                           u->request.db->copy.at.pages);
    if (minor.pages > u->file.pages / 2 && !archiver_has_background(a, t)) {
        return false;
    }
    if (a->background != NULL || archiver_now_us(a) < t->background_us ||
        atomic_load(&a->expects_stop)) {
        u->file = minor;
        return false;
    }
    return true;
}

/* The database is still due, so the next tick begins another upload for it. */
static void enter_background(struct upload *u)
{
    u->can_shrink = true;
    u->tracked->upload = NULL;
    u->archiver->background = u;
    timing_wake_at(u->archiver, 0);
}

/* ---- reading ------------------------------------------------------------- */

static int run_spool(struct task *task)
{
    return spool_write(&upload_of(task)->spool, task->storage);
}

static void on_spooled(struct task *task)
{
    struct upload *u = upload_of(task);
    struct database *db = u->request.db;

    end_snapshot(u);
    if (task->rv == ERR_MISMATCH && u->tracked != NULL) {
        if (u->spool.corrupt_page == 0) {
            u->tracked->checks_pages = true;
            end(u);
            return;
        }
        copy_pages_corrupt(db, &u->spool.corrupt_page, 1);
    }
    if (task->rv != 0 || u->tracked == NULL) {
        fail(u, task->storage->why);
    } else if (is_background(u)) {
        u->awaits_row = true;
        timing_wake_at(u->archiver, 0);
    } else {
        task_start(task, run_store, on_stored);
    }
}

static void choose_file(struct upload *u, uint64_t point, uint32_t page_size)
{
    const struct archive_progress *p = &u->result.row.progress;
    const struct stamps *stamps = &u->tracked->stamps;
    uint32_t pages = u->request.db->copy.at.pages;
    int64_t expired_ms =
        timestamp_now() - (int64_t)u->archiver->options->keep_ms;

    u->file = schedule_next(p, stamps, point, pages,
                            u->tracked->wants_full ? INT64_MAX : expired_ms);
    if (p->writer != u->writer && u->file.level != LEVEL_FULL) {
        struct next_file merged = schedule_widest(p, stamps, point, pages);

        if (merged.first <= p->point &&
            merged.pages <= MERGE_BYTES_MAX / page_size) {
            u->file = merged;
        }
    }
}

/* A stopping node may be killed soon, so it leaves a large periodic copy to the
 * next process. */
static void shrink_for_stop(struct upload *u, uint32_t page_size)
{
    const struct archive_progress *p = &u->result.row.progress;
    const struct tracked *t = u->tracked;
    struct next_file smallest;

    u->can_shrink = false;
    if (!spool_is_large(u->file.pages, page_size) || t->wants_full ||
        !schedule_can_extend(p, &t->stamps)) {
        return;
    }
    smallest = schedule_smallest(p, &t->stamps, u->file.last,
                                 u->request.db->copy.at.pages);
    if (atomic_load(&u->archiver->expects_stop)) {
        u->file = smallest;
    } else {
        u->can_shrink = smallest.pages <= u->file.pages / 2;
    }
}

/* The hashes change with each commit, so the task needs a copy. For a full file
 * that would take the loop a time that grows with the database, so it is made
 * only to find a corrupt page. */
static void choose_pages(struct upload *u)
{
    const struct checksum *sum = &u->request.db->checksum;
    struct spool *s = &u->spool;

    ASSERT(sum->pages == s->header.pages && sum->sum == s->header.node);
    s->count = u->file.pages;
    if (u->file.level != LEVEL_FULL) {
        s->numbers = must_alloc((s->count + 1) * sizeof *s->numbers);
        (void)schedule_pages(&u->result.row.progress, &u->tracked->stamps,
                             u->file.first - 1, sum->pages, s->numbers);
    } else if (!u->tracked->checks_pages) {
        return;
    }
    s->hashes = must_alloc((s->count + 1) * sizeof *s->hashes);
    for (uint32_t i = 0; i < s->count; i++) {
        s->hashes[i] = sum->hashes[s->numbers != NULL ? s->numbers[i] - 1 : i];
    }
}

/* The time is that of the last commit and not that of the read, so a node that
 * was cut off cannot give an old state a new time. It goes back only if a clock
 * was wrong by more than the usual skew. A state that is archived again keeps
 * its time. */
static int64_t time_of_file(const struct upload *u, uint64_t txid)
{
    const struct archive_progress *p = &u->result.row.progress;
    const struct state *s = states_get(&u->tracked->states, txid);
    int64_t ms = s != NULL ? s->time_ms : u->tracked->changed_ms;

    if (u->file.last == p->point) {
        return p->time_ms;
    }
    return timestamp_now() < p->time_ms - CLOCK_SKEW_MS
               ? ms
               : MAX(ms, p->time_ms + 1);
}

static void write_header(struct upload *u, uint32_t page_size)
{
    const struct db_version *at = &u->request.db->copy.at;
    int64_t time_ms = time_of_file(u, at->position.txid);
    uint64_t step = u->file.last - u->result.row.progress.point;
    int64_t since_ms = tracked_since(u->archiver, u->tracked, &u->result.row);

    u->spool.header = (struct ltx_header){
        .page_size = page_size,
        .pages = at->pages,
        .first = u->file.first,
        .last = u->file.last,
        .time_ms = time_ms,
        .node = at->checksum,
        .due_ms =
            MIN(since_ms, time_ms) +
            ltx_chain_tolerance_ms((int64_t)u->archiver->options->every_ms),
        .offset = u->result.row.progress.offset,
        .step = step <= UINT32_MAX ? (uint32_t)step : 0,
        .writer = u->writer};
}

bool upload_has_large(const struct archiver *a)
{
    for (unsigned i = 0; i < UPLOADS_MAX; i++) {
        if (a->uploads[i].large && !is_background(&a->uploads[i])) {
            return true;
        }
    }
    return false;
}

static int run_nothing(struct task *task)
{
    (void)task;
    return 0;
}

static void on_deferred(struct task *task)
{
    end(upload_of(task));
}

static bool on_granted(struct copy_request *request)
{
    struct upload *u = LIST_ENTRY(request, struct upload, request);
    const struct archive_progress *p = &u->result.row.progress;
    const struct db_version *at = &request->db->copy.at;
    struct tracked *t = u->tracked;
    uint64_t point = p->offset + at->position.txid + 1;
    uint32_t page_size = apply_page_size(request->db->apply);
    bool large, background;

    /* The file may lag behind the archive, or be ahead of the log. */
    if (point + t->wants_full <= p->point || at->position.txid > t->txid ||
        at->pages == 0) {
        return false;
    }
    (void)schedule_add_major(&u->result.row, &t->major);
    choose_file(u, point, page_size);
    background = choose_background(u, page_size);
    shrink_for_stop(u, page_size);
    large = spool_is_large(u->file.pages, page_size);
    t->is_deferred = large && !background && upload_has_large(u->archiver);
    if (t->is_deferred) {
        /* The request cannot be released inside this call. */
        task_start(&u->task, run_nothing, on_deferred);
        return true;
    }
    if (page_reader_open(request->db->apply, &u->spool.reader) != 0) {
        return false;
    }
    ASSERT(u->file.first <= p->point + 1 && u->file.last >= p->point);
    ASSERT(u->file.level != LEVEL_FULL || u->file.pages == at->pages);
    u->large = large;
    u->result.read_us = archiver_now_us(u->archiver);
    files_order_note_snapshot(u->archiver, t);
    write_header(u, page_size);
    choose_pages(u);
    if (background) {
        enter_background(u);
    }
    task_start(&u->task, run_spool, on_spooled);
    return true;
}

/* A long write transaction on this node can keep the gate shut. The failure
 * lets another node take over. */
static void on_revoked(struct copy_request *request, int rv)
{
    struct upload *u = LIST_ENTRY(request, struct upload, request);

    (void)rv;
    atomic_store(&u->task.cancelled, true);
    if (!task_is_running(&u->task)) {
        fail(u, NULL);
    }
}

/* ---- checking ------------------------------------------------------------ */

static int run_check(struct task *task)
{
    struct upload *u = upload_of(task);
    const struct index_row *row = &u->result.row;
    struct storage *s = task->storage;
    struct ltx_chain c;
    uint64_t checksum, deleted = 0;
    /* Nothing may be written to a mount point that has lost its mount. */
    int rv = storage_is_bucket(s) ? 0
                                  : timeline_read_checksum(
                                        s, row->timeline, u->record, &checksum);

    index_chain_init(s, row, &c);
    if (rv == 0 && u->confirms && row->progress.point != 0) {
        rv = ltx_chain_find_file(&c, index_newest_file(row), &u->presence);
    }
    /* If an earlier cluster wrote the newest file, it may have left strays. */
    return rv == 0 && row->progress.writer != u->writer
               ? prune_strays(&c, u->writer, INT64_MAX, &deleted)
               : rv;
}

/* A full file follows if the previous file is missing. It also follows if the
 * archive has moved between a bucket and a directory, because Litestream reads
 * only one of the two layouts. */
static void on_checked(struct task *task)
{
    struct upload *u = upload_of(task);
    struct tracked *t = u->tracked;

    if (task->rv != 0 || t == NULL) {
        fail_in_storage(u);
        return;
    }
    if (u->presence == LTX_MISSING) {
        u->archiver->findings.loss_us = archiver_now_us(u->archiver);
    }
    t->wants_full = t->wants_full || u->presence != LTX_PRESENT;
    backlog_review(u->archiver, t);
    if (t->offer == OFFER_NONE || list_empty(&t->behind_link)) {
        end(u);
        return;
    }
    u->request =
        (struct copy_request){.granted = on_granted, .revoked = on_revoked};
    copy_acquire(catalog_find_uuid(u->archiver->node, &t->uuid),
                 ACCESS_SNAPSHOT, &u->request);
}

void upload_begin(struct upload *u, struct tracked *t)
{
    struct archiver *a = u->archiver;

    ASSERT(!u->busy && t->upload == NULL && t->stored == NULL);
    ASSERT(a->indexer.has_claimed && standing_may_write(a));
    ASSERT(t->row->timeline == a->indexer.table.header.timeline);
    ASSERT(t->row->record <= a->indexer.table.header.number);
    u->busy = true;
    u->tracked = t;
    t->upload = u;
    u->result = (struct stored_file){.row = *t->row};
    u->record = a->indexer.table.header.number;
    u->writer = index_writer_of(&a->indexer.table.header.cluster);
    u->confirms = !t->is_confirmed || archiver_has_directory(a);
    u->presence = LTX_PRESENT;
    u->overwrites =
        t->overwrites || a->indexer.io.condition != STORAGE_CONDITION_ENFORCED;
    u->spool =
        (struct spool){.directory = a->node->options->raft_path, .file.fd = -1};
    atomic_store(&u->task.cancelled, false);
    task_start(&u->task, run_check, on_checked);
}
