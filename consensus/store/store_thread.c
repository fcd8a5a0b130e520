/* The store's two threads. The ring has its own, so that an append never waits
 * for the housekeeping of store.db. */
#include <stdio.h>

#include "base/clock.h"
#include "base/failpoint.h"
#include "base/payload.h"
#include "consensus/store/store_internal.h"

/* One transaction copies this much of the ring, as a batch may wait for it. */
#define COPY_BLOCKS 512u

void store_note_failure(struct store *s, const char *doing, int rv)
{
    const char *lost = store_paths_lost(&s->paths);

    if (lost != NULL) {
        snprintf(s->why, sizeof s->why,
                 "%.500s was deleted, moved or replaced while the node was "
                 "running, so the Raft log is no longer durable. Put the "
                 "original back and restart the node. If it is gone, see "
                 "'Reset a node' in OPERATING.md",
                 lost);
        return;
    }
    snprintf(s->why, sizeof s->why,
             "the Raft log cannot %s: %s. Check the disk of -raft-path, then "
             "restart the node",
             doing, sqlite3_errstr(rv));
}

/* Returns false when the thread must end. */
static bool wait_for_work(struct store_worker *w)
{
    struct store *s = w->store;
    bool have;

    uv_mutex_lock(&s->mutex);
    while (!s->stop && !w->have_work) {
        uv_cond_wait(&w->work, &s->mutex);
    }
    have = w->have_work;
    uv_mutex_unlock(&s->mutex);
    return have;
}

static int write_batch(struct store *s)
{
    int rv = mark_cover(&s->db.mark, &s->batch);

    if (rv != SQLITE_OK) {
        return rv;
    }
    if (s->route != ROUTE_RING) {
        return store_db_write(&s->db, s->route == ROUTE_FILE ? RING_ALL : 0,
                              &s->batch);
    }
    rv = ring_write(&s->db.ring, &s->batch);
    if (rv == SQLITE_OK) {
        mark_note(&s->db.mark, MARK_RING_BLOCK, s->db.ring.last);
    }
    return rv;
}

int store_write_batch(struct store *s)
{
    int rv;

    if (FAILPOINT_ERROR("store.begin", true, false)) {
        return SQLITE_IOERR;
    }
    rv = FAILPOINT_ERROR("store.commit", SQLITE_FULL, write_batch(s));
    FAILPOINT("store.committed");
    if (rv == SQLITE_OK && !store_paths_confirm(&s->paths)) {
        return SQLITE_READONLY_DBMOVED;
    }
    return rv;
}

static int write_large(struct store *s)
{
    int rv = store_write_batch(s);

    for (const struct list *l = s->batch.next;
         rv == SQLITE_OK && l != &s->batch; l = l->next) {
        const struct store_write *w = LIST_ENTRY(l, struct store_write, link);
        for (unsigned i = 0; w->kind == STORE_APPEND && i < w->n; i++) {
            if (w->entries[i].batch != NULL) {
                payload_rest(w->entries[i].batch, s->folder);
            }
        }
    }
    return rv;
}

static int copy_from_ring(struct store *s)
{
    struct list nothing;

    list_init(&nothing);
    return store_db_write(&s->db, COPY_BLOCKS, &nothing);
}

static int do_work(struct store *s, enum store_work kind)
{
    switch (kind) {
    case WORK_APPEND:
    case WORK_WRITE:
        FAILPOINT("store.worker");
        return write_large(s);
    case WORK_RING:
        return copy_from_ring(s);
    case WORK_SWEEP:
        return store_db_sweep(&s->db);
    case WORK_CHECKPOINT:
        return store_db_checkpoint(&s->db);
    case WORK_SHRINK:
        return store_db_shrink(&s->db);
    }
    return SQLITE_MISUSE;
}

static void work(void *arg)
{
    struct store_worker *w = arg;
    struct store *s = w->store;

    while (wait_for_work(w)) {
        int rv = do_work(s, w->kind);

        if (rv == SQLITE_OK && w == &s->file_worker) {
            store_db_measure(&s->db);
        }
        uv_mutex_lock(&s->mutex);
        if (rv != SQLITE_OK) {
            store_note_failure(
                s, w->kind == WORK_CHECKPOINT ? "checkpoint" : "write", rv);
        }
        w->rv = rv;
        w->have_work = false;
        w->work_done = true;
        uv_mutex_unlock(&s->mutex);
        uv_async_send(&s->wake);
    }
}

static int start_worker(struct store *s, struct store_worker *w)
{
    int rv = uv_cond_init(&w->work);

    if (rv != 0) {
        return rv;
    }
    w->store = s;
    rv = uv_thread_create(&w->thread, work, w);
    if (rv != 0) {
        uv_cond_destroy(&w->work);
    }
    return rv;
}

static void stop_worker(struct store *s, struct store_worker *w)
{
    uv_mutex_lock(&s->mutex);
    s->stop = true;
    uv_cond_signal(&w->work);
    uv_mutex_unlock(&s->mutex);
    uv_thread_join(&w->thread);
    uv_cond_destroy(&w->work);
}

int store_start_workers(struct store *s)
{
    int rv = start_worker(s, &s->file_worker);

    if (rv != 0) {
        return rv;
    }
    rv = start_worker(s, &s->ring_worker);
    if (rv != 0) {
        stop_worker(s, &s->file_worker);
    }
    return rv;
}

void store_stop_workers(struct store *s)
{
    stop_worker(s, &s->ring_worker);
    stop_worker(s, &s->file_worker);
}

void store_give(struct store *s, enum store_work kind, size_t bytes)
{
    struct store_worker *w =
        kind == WORK_APPEND ? &s->ring_worker : &s->file_worker;

    w->busy = true;
    w->begun_us = clock_us();
    w->bytes = bytes;
    uv_mutex_lock(&s->mutex);
    w->kind = kind;
    w->have_work = true;
    uv_mutex_unlock(&s->mutex);
    uv_cond_signal(&w->work);
}
