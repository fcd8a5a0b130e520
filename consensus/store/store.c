/* Schedules the writes of the store, one batch at a time. Log entries go to the
 * ring if they fit, even while store.db is busy. Those that have not been
 * compacted are copied there when the ring fills up or the node is idle. A
 * pause within bulk data does not count as idle, because the data that follows
 * causes a compaction, which saves the copy.
 *
 * The loop writes a small batch itself, because two thread switches would add
 * to the latency of a sole writer. It hands the batch to a worker
 * (store_thread.c) if the batch is large, if the disk has become slow, or if
 * several writers are active, whom the loop can serve during the sync. */
#include "consensus/store/store.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/err.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "base/payload.h"
#include "consensus/store/reserve.h"
#include "consensus/store/store_internal.h"

/* In frames of 8 KiB. When idle, a checkpoint costs nobody anything; under load
 * the fewer the better: a large commit waits 5 to 10 ms for it. */
#define CHECKPOINT_IDLE_FRAMES 128
#define CHECKPOINT_FRAMES 1792
#define FRAME_BYTES 8192u
#define IDLE_MS 50u

/* In blocks of the ring, likewise. */
#define RING_IDLE_BLOCKS 64u

/* After a write that took longer than this, the loop writes nothing itself for
 * twice as long. */
#define SLOW_US 20000u

/* A disk that takes longer than this for a write, or for so many bytes of one,
 * does not answer. */
#define HANG_US 1000000u
#define SLOWEST_BYTES_PER_US 16u

/* Between two attempts on a full disk. */
#define FULL_RETRY_MS 1000u

#define PATH_CHECK_MS 1000u

/* A series of large transactions reuses the free pages of store.db, which is
 * faster than growing the file again. So it shrinks only after this delay. */
#define SHRINK_DELAY_MS 30000u

/* `batch` is on the disk. */
static void finish_batch(struct store *s, uint64_t begun_us)
{
    uint64_t took = clock_us() - begun_us;

    histogram_add(&s->times, took);
    if (took > SLOW_US) {
        uv_update_time(s->options.loop);
        s->slow_until_ms = uv_now(s->options.loop) + 2 * took / 1000;
    }
    FAILPOINT("store.complete");
    s->syncs++;
    store_complete_batch(s);
}

/* ---- a full disk -------------------------------------------------------- */

static void on_idle(uv_timer_t *timer);

static void now_full(struct store *s)
{
    if (!s->full) {
        s->full = true;
        reserve_release(s->folder);
        log_error(
            "disk_full",
            "path=%s why=\"no disk space for the log, so new transactions are "
            "refused. Free at least %u MB; the node resumes automatically\"",
            s->folder, RESERVE_BYTES >> 20);
    } else {
        uv_update_time(s->options.loop);
        s->full_until_ms = uv_now(s->options.loop) + FULL_RETRY_MS;
    }
    uv_timer_start(&s->idle, on_idle, FULL_RETRY_MS, 0);
}

/* The reserve comes back first: then there is room for what is queued. */
static void try_reserve(struct store *s)
{
    if (reserve_make(s->folder) == 0) {
        s->full = false;
        log_info("disk_has_room", "path=%s", s->folder);
    } else {
        uv_timer_start(&s->idle, on_idle, FULL_RETRY_MS, 0);
    }
}

bool store_full(const struct store *s, char *why, size_t size)
{
    if (s->full && why != NULL) {
        snprintf(why, size,
                 "no space on the disk of %s: free at least %u MB; the node "
                 "resumes automatically",
                 s->folder, RESERVE_BYTES >> 20);
    }
    return s->full;
}

/* ---- a disk that does not answer ---------------------------------------- */

static bool is_overdue(const struct store_worker *w)
{
    return w->busy &&
           clock_us() - w->begun_us > HANG_US + w->bytes / SLOWEST_BYTES_PER_US;
}

/* The loop itself, when it writes, is not there to ask; nobody hears it then.
 */
bool store_hangs(const struct store *s)
{
    return is_overdue(&s->file_worker) || is_overdue(&s->ring_worker);
}

/* ---- whose turn it is --------------------------------------------------- */

/* Nobody waits for any of it; each is short, so that what is queued meanwhile
 * has its turn between them. */
static void plan_housekeeping(struct store *s, bool idle)
{
    unsigned frames = s->db.wal_frames;
    /* A batch for the file brings along what is in the ring. */
    uint64_t blocks =
        list_empty(&s->queued) || store_next_route(s) != ROUTE_FILE
            ? ring_waiting(&s->db.ring)
            : 0;
    uint64_t most_blocks = s->db.ring.shape.blocks / 4 * 3;
    bool copies_early = idle && uv_now(s->options.loop) >= s->bulk_until_ms;

    if (frames >= (idle ? CHECKPOINT_IDLE_FRAMES : CHECKPOINT_FRAMES)) {
        /* HANG_US covers a checkpoint of the usual size. */
        size_t extra =
            frames > CHECKPOINT_FRAMES ? frames - CHECKPOINT_FRAMES : 0;
        store_give(s, WORK_CHECKPOINT, extra * FRAME_BYTES);
    } else if (blocks > (copies_early ? RING_IDLE_BLOCKS : most_blocks)) {
        store_give(s, WORK_RING, 0);
    } else if (s->db.sweep_from != 0 && !s->full && list_empty(&s->queued)) {
        store_give(s, WORK_SWEEP, 0);
    } else if (frames >= CHECKPOINT_IDLE_FRAMES || blocks > RING_IDLE_BLOCKS) {
        uv_timer_start(&s->idle, on_idle, IDLE_MS, 0);
    }
}

static bool may_use_file(const struct store *s)
{
    return !s->file_worker.busy && !s->failed &&
           uv_now(s->options.loop) >= s->full_until_ms;
}

static void on_idle(uv_timer_t *timer)
{
    struct store *s = timer->data;

    if (s->full) {
        try_reserve(s);
    }
    if (may_use_file(s)) {
        plan_housekeeping(s, true);
    }
}

/* Call this while the file's worker is idle. */
static void plan_shrink(struct store *s, uint64_t delay_ms)
{
    if (s->db.oversize_bytes == 0) {
        s->shrink_at_ms = 0;
    } else if (s->shrink_at_ms == 0) {
        s->shrink_at_ms = uv_now(s->options.loop) + delay_ms;
    }
}

static void shrink_if_due(struct store *s)
{
    if (s->shrink_at_ms != 0 && uv_now(s->options.loop) >= s->shrink_at_ms &&
        may_use_file(s)) {
        s->shrink_at_ms = 0;
        store_give(s, WORK_SHRINK, s->db.oversize_bytes);
    }
}

static void say_failure(struct store *s)
{
    s->failed = true;
    if (!s->said_so) {
        s->said_so = true;
        s->options.fatal(s->options.data, s->why);
    }
}

/* A failure must not be reported while a worker may be using the batch. */
static void on_path_check(uv_timer_t *timer)
{
    struct store *s = timer->data;

    if (!s->failed && !s->file_worker.busy && !s->ring_worker.busy &&
        store_paths_lost(&s->paths) != NULL) {
        store_note_failure(s, "write", SQLITE_READONLY_DBMOVED);
        say_failure(s);
    }
    shrink_if_due(s);
}

static void not_written(struct store *s, int rv)
{
    if ((rv & 0xff) == SQLITE_FULL) {
        now_full(s);
    } else {
        say_failure(s);
    }
}

/* A failure lets the node abandon the batch, so it is not reported while the
 * ring's worker is still reading the batch. */
static bool take_result(struct store *s, struct store_worker *w)
{
    bool done;

    uv_mutex_lock(&s->mutex);
    done = w->work_done &&
           (w == &s->ring_worker || w->rv == SQLITE_OK || !s->ring_worker.busy);
    w->work_done = w->work_done && !done;
    uv_mutex_unlock(&s->mutex);
    w->busy = w->busy && !done;
    return done;
}

static void finish_work(struct store *s, const struct store_worker *w)
{
    enum store_work kind = w->kind;
    bool had_batch = kind == WORK_APPEND || kind == WORK_WRITE;

    if (w->rv != SQLITE_OK) {
        if (had_batch) {
            store_requeue_batch(s);
        }
        not_written(s, w->rv);
        return;
    }
    if (w == &s->file_worker) {
        plan_shrink(s, SHRINK_DELAY_MS);
    }
    if (had_batch) {
        finish_batch(s, w->begun_us);
    }
    if (may_use_file(s) && (kind != WORK_CHECKPOINT || s->db.wal_frames == 0)) {
        plan_housekeeping(s, false);
    }
}

static void woken(uv_async_t *handle)
{
    struct store *s = handle->data;

    if (take_result(s, &s->ring_worker)) {
        finish_work(s, &s->ring_worker);
    }
    if (take_result(s, &s->file_worker)) {
        finish_work(s, &s->file_worker);
    }
}

/* ---- a turn of the loop -------------------------------------------------- */

/* Returns how much of the ring a batch copies if it takes `route`. */
static size_t bytes_to_copy(const struct store *s, enum store_route route)
{
    return route == ROUTE_FILE ? ring_waiting(&s->db.ring) * RING_BLOCK : 0;
}

/* Returns true if the loop writes the next batch itself. */
static bool is_small(const struct store *s)
{
    enum store_route route = store_next_route(s);
    uint64_t now = uv_now(s->options.loop);

    return s->queued_bytes + bytes_to_copy(s, route) <= SMALL_BYTES &&
           now >= s->slow_until_ms &&
           (route == ROUTE_FILE || now >= s->concurrent_until_ms);
}

static void write_here(struct store *s)
{
    uint64_t begun = clock_us();
    int rv;

    store_take_batch(s);
    rv = store_write_batch(s);
    if (rv != SQLITE_OK) {
        uv_mutex_lock(&s->mutex);
        store_note_failure(s, "write", rv);
        uv_mutex_unlock(&s->mutex);
        store_requeue_batch(s);
        not_written(s, rv);
        return;
    }
    finish_batch(s, begun);
    if (may_use_file(s)) {
        plan_housekeeping(s, false);
    }
}

static bool may_submit(const struct store *s)
{
    return !s->failed && !list_empty(&s->queued) && list_empty(&s->batch) &&
           (store_next_route(s) == ROUTE_RING || may_use_file(s));
}

bool store_submits_here(const struct store *s)
{
    return may_submit(s) && is_small(s);
}

bool store_is_syncing(const struct store *s, uint64_t us)
{
    return s->ring_worker.busy && clock_us() - s->ring_worker.begun_us < us;
}

bool store_submit(struct store *s)
{
    if (store_submits_here(s)) {
        write_here(s);
        return s->durable == s->batch_last;
    }
    if (may_submit(s)) {
        size_t bytes = store_take_batch(s);
        store_give(s, s->route == ROUTE_RING ? WORK_APPEND : WORK_WRITE,
                   bytes + bytes_to_copy(s, s->route));
    }
    return false;
}

/* Records are padded to whole blocks, so the ring is larger than the logs. */
static uint64_t ring_blocks(const struct store *s)
{
    uint64_t blocks = s->options.log_bytes / RING_BLOCK * 2;

    return blocks < RING_BLOCKS_MIN   ? RING_BLOCKS_MIN
           : blocks > RING_BLOCKS_MAX ? RING_BLOCKS_MAX
                                      : blocks;
}

int store_start(struct store *s)
{
    int rv = uv_mutex_init(&s->mutex);

    store_forget_loaded(s);
    if (rv == 0) {
        rv = uv_async_init(s->options.loop, &s->wake, woken);
    }
    if (rv != 0) {
        return rv;
    }
    s->wake.data = s;
    uv_timer_init(s->options.loop, &s->idle);
    s->idle.data = s;
    rv = store_db_begin_ring(&s->db, s->folder, ring_blocks(s));
    if (rv != 0) {
        log_warn("no_ring",
                 "path=%s/store.ring why=\"%s: commits take longer\"",
                 s->folder, err_str(rv));
    }
    store_db_measure(&s->db);
    plan_shrink(s, 0);
    rv = store_paths_init(&s->paths, s->folder, s->db.ring.open);
    if (rv == 0) {
        rv = store_start_workers(s);
    }
    if (rv != 0) {
        uv_close((uv_handle_t *)&s->wake, NULL);
        uv_close((uv_handle_t *)&s->idle, NULL);
        return rv;
    }
    uv_timer_init(s->options.loop, &s->path_check);
    s->path_check.data = s;
    uv_timer_start(&s->path_check, on_path_check, PATH_CHECK_MS, PATH_CHECK_MS);
    s->handles = 3;
    s->started = true;
    if (s->full) {
        s->full = false;
        now_full(s);
    }
    return 0;
}

uint64_t store_syncs(const struct store *s)
{
    return s->syncs;
}

const struct histogram *store_times(const struct store *s)
{
    return &s->times;
}

bool store_failed(const struct store *s)
{
    return s->failed;
}

void store_give_up(struct store *s)
{
    s->failed = !s->file_worker.busy && !s->ring_worker.busy;
}

static void handle_closed(uv_handle_t *handle)
{
    struct store *s = handle->data;
    void (*closed)(void *data) = s->closed;
    void *data = s->closed_data;

    if (--s->handles > 0) {
        return;
    }
    uv_mutex_destroy(&s->mutex);
    free(s->folder);
    free(s);
    closed(data);
}

void store_close(struct store *s, void (*closed)(void *data), void *data)
{
    assert(s->failed || (list_empty(&s->batch) && list_empty(&s->queued)));
    s->closed = closed;
    s->closed_data = data;
    store_stop_workers(s);
    if (s->failed) {
        /* Nothing may sync again what a failed sync may have lost. */
        sqlite3_db_config(s->db.db, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, NULL);
    } else {
        (void)store_db_end_ring(&s->db); /* or it is read at the next start */
    }
    store_db_close(&s->db);
    uv_close((uv_handle_t *)&s->wake, handle_closed);
    uv_close((uv_handle_t *)&s->idle, handle_closed);
    uv_close((uv_handle_t *)&s->path_check, handle_closed);
}
