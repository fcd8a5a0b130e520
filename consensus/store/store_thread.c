/* The store's thread: one piece of work after the other. */
#include <stdio.h>

#include "base/clock.h"
#include "base/failpoint.h"
#include "base/payload.h"
#include "consensus/store/store_internal.h"

void store_note_failure(struct store *s, const char *doing, int rv)
{
    snprintf(s->why, sizeof s->why,
             "the Raft log cannot %s: %s. Check the disk of -raft-path, then "
             "restart the node",
             doing, sqlite3_errstr(rv));
}

/* Returns false when the thread must end. */
static bool wait_for_work(struct store *s)
{
    bool have;

    uv_mutex_lock(&s->mutex);
    while (!s->stop && !s->have_work) {
        uv_cond_wait(&s->work, &s->mutex);
    }
    have = s->have_work;
    uv_mutex_unlock(&s->mutex);
    return have;
}

static int write_batch(struct store *s)
{
    int rv = mark_cover(&s->db.mark, &s->batch);

    if (rv != SQLITE_OK) {
        return rv;
    }
    if (!s->to_ring) {
        return store_db_write(&s->db, &s->batch);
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

static int empty_ring(struct store *s)
{
    struct list nothing;

    list_init(&nothing);
    return store_db_write(&s->db, &nothing);
}

static int do_work(struct store *s)
{
    switch (s->kind) {
    case WORK_WRITE:
        return write_large(s);
    case WORK_RING:
        return empty_ring(s);
    case WORK_SWEEP:
        return store_db_sweep(&s->db);
    case WORK_CHECKPOINT:
        return store_db_checkpoint(&s->db);
    }
    return SQLITE_MISUSE;
}

void store_work(void *arg)
{
    struct store *s = arg;

    while (wait_for_work(s)) {
        int rv = do_work(s);
        uv_mutex_lock(&s->mutex);
        if (rv != SQLITE_OK) {
            store_note_failure(
                s, s->kind == WORK_CHECKPOINT ? "checkpoint" : "write", rv);
        }
        s->rv = rv;
        s->have_work = false;
        s->work_done = true;
        uv_mutex_unlock(&s->mutex);
        uv_async_send(&s->wake);
    }
}

void store_give(struct store *s, enum store_work kind)
{
    s->busy = true;
    s->begun_us = clock_us();
    uv_mutex_lock(&s->mutex);
    s->kind = kind;
    s->have_work = true;
    uv_cond_signal(&s->work);
    uv_mutex_unlock(&s->mutex);
}
