/* Schedules the writes of the store, one batch at a time. Log entries go to the
 * ring if they fit, even while store.db is busy, and are copied there later.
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
#define IDLE_MS 50u

/* In blocks of the ring, likewise. */
#define RING_IDLE_BLOCKS 64u
#define RING_WAITING_BLOCKS (RING_BLOCKS / 4)

/* What the loop writes itself: at most so many bytes, and after a write that
 * took longer than this, not for twice as long. */
#define SMALL_BYTES (128u << 10)
#define SLOW_US 20000u

/* Several writers count as active for this long after a batch with several
 * entries. */
#define CONCURRENT_MS 10u

/* A disk that takes longer than this for a write, or for so many bytes of one,
 * does not answer. */
#define HANG_US 1000000u
#define SLOWEST_BYTES_PER_US 16u

/* Between two attempts on a full disk. */
#define FULL_RETRY_MS 1000u

static void complete(struct list *writes)
{
    struct list *link;

    while ((link = list_pop(writes)) != NULL) {
        struct store_write *w = LIST_ENTRY(link, struct store_write, link);
        w->done(w);
    }
}

static void move_all(struct list *from, struct list *to)
{
    struct list *link;

    while ((link = list_pop(from)) != NULL) {
        list_push(to, link);
    }
}

/* `batch` is on the disk. */
static void finish_batch(struct store *s, uint64_t begun_us)
{
    uint64_t took = clock_us() - begun_us;
    struct list writes;

    histogram_add(&s->times, took);
    if (took > SLOW_US) {
        uv_update_time(s->options.loop);
        s->slow_until_ms = uv_now(s->options.loop) + 2 * took / 1000;
    }
    FAILPOINT("store.complete");
    list_init(&writes);
    move_all(&s->batch, &writes);
    s->syncs++;
    s->durable = s->batch_last;
    complete(&writes);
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

/* The loop itself, when it writes, is not there to ask; nobody hears it then.
 */
bool store_hangs(const struct store *s)
{
    uint64_t patience = HANG_US + s->batch_bytes / SLOWEST_BYTES_PER_US;
    uint64_t now = clock_us();

    return (s->file_worker.busy && now - s->file_worker.begun_us > patience) ||
           (s->ring_worker.busy && now - s->ring_worker.begun_us > patience);
}

/* ---- whose turn it is --------------------------------------------------- */

static bool fits_ring(const struct store *s)
{
    return s->queued_others == 0 && ring_has_room(&s->db.ring, s->queued_bytes);
}

/* Nobody waits for any of it; each is short, so that what is queued meanwhile
 * has its turn between them. */
static void plan_housekeeping(struct store *s, bool idle)
{
    unsigned frames = s->db.wal_frames;
    /* A batch for the file brings along what is in the ring. */
    uint64_t blocks =
        list_empty(&s->queued) || fits_ring(s) ? ring_waiting(&s->db.ring) : 0;

    if (frames >= (idle ? CHECKPOINT_IDLE_FRAMES : CHECKPOINT_FRAMES)) {
        store_give(s, WORK_CHECKPOINT);
    } else if (blocks >= (idle ? RING_IDLE_BLOCKS : RING_WAITING_BLOCKS)) {
        store_give(s, WORK_RING);
    } else if (s->db.sweep_from != 0 && !s->full && list_empty(&s->queued)) {
        store_give(s, WORK_SWEEP);
    } else if (frames >= CHECKPOINT_IDLE_FRAMES || blocks >= RING_IDLE_BLOCKS) {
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

static void say_failure(struct store *s)
{
    s->failed = true;
    if (!s->said_so) {
        s->said_so = true;
        s->options.fatal(s->options.data, s->why);
    }
}

/* The batch goes back to the front of the queue. */
static void requeue_batch(struct store *s)
{
    move_all(&s->queued, &s->batch);
    move_all(&s->batch, &s->queued);
    s->queued_bytes += SMALL_BYTES + 1; /* the next try is the thread's */
    s->queued_others++;                 /* with the file */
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
            requeue_batch(s);
        }
        not_written(s, w->rv);
        return;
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

static void take_queued(struct store *s)
{
    if (s->queued_entries > 1) {
        s->concurrent_until_ms = uv_now(s->options.loop) + CONCURRENT_MS;
    }
    s->to_ring = fits_ring(s);
    s->batch_last = s->pushed;
    s->batch_bytes = s->queued_bytes;
    s->queued_bytes = 0;
    s->queued_others = s->queued_entries = 0;
    move_all(&s->queued, &s->batch);
}

/* By the loop itself? The file gets what waits in the ring as well. */
static bool is_small(const struct store *s, bool to_ring)
{
    size_t more = to_ring ? 0 : ring_waiting(&s->db.ring) * RING_BLOCK;
    uint64_t now = uv_now(s->options.loop);

    return s->queued_bytes + more <= SMALL_BYTES && now >= s->slow_until_ms &&
           (!to_ring || now >= s->concurrent_until_ms);
}

static void write_here(struct store *s)
{
    uint64_t begun = clock_us();
    int rv;

    take_queued(s);
    rv = store_write_batch(s);
    if (rv != SQLITE_OK) {
        uv_mutex_lock(&s->mutex);
        store_note_failure(s, "write", rv);
        uv_mutex_unlock(&s->mutex);
        requeue_batch(s);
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
           (fits_ring(s) || may_use_file(s));
}

bool store_submits_here(const struct store *s)
{
    return may_submit(s) && is_small(s, fits_ring(s));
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
        take_queued(s);
        store_give(s, s->to_ring ? WORK_APPEND : WORK_WRITE);
    }
    return false;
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
    rv = store_db_begin_ring(&s->db, s->folder);
    if (rv != 0) {
        log_warn("no_ring",
                 "path=%s/store.ring why=\"%s: commits take longer\"",
                 s->folder, err_str(rv));
    }
    rv = store_start_workers(s);
    if (rv != 0) {
        uv_close((uv_handle_t *)&s->wake, NULL);
        uv_close((uv_handle_t *)&s->idle, NULL);
        return rv;
    }
    s->handles = 2;
    s->started = true;
    if (s->full) {
        s->full = false;
        now_full(s);
    }
    return 0;
}

uint64_t store_push(struct store *s, struct store_write *write)
{
    assert(s->started && write->done != NULL);
    if (record_takes(write)) {
        s->queued_bytes += record_bytes(write);
    } else {
        s->queued_others++;
    }
    if (write->kind == STORE_APPEND) {
        s->queued_entries += write->n;
    }
    if (write->kind == STORE_SNAPSHOT) {
        s->queued_bytes += write->snapshot->data_len;
        /* Looking for entries to delete takes long. */
        s->queued_bytes += write->replaces ? SMALL_BYTES + 1 : 0;
    }
    write->sequence = ++s->pushed;
    list_push(&s->queued, &write->link);
    return write->sequence;
}

uint64_t store_pushed(const struct store *s)
{
    return s->pushed;
}

uint64_t store_durable(const struct store *s)
{
    return s->durable;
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

void store_abandon(struct store *s)
{
    struct list writes;

    assert(s->failed);
    list_init(&writes);
    move_all(&s->batch, &writes);
    move_all(&s->queued, &writes);
    complete(&writes);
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
}
