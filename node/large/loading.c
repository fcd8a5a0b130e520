/* Gives a pending transaction its parts when the database's file is about to
 * take it. The parts stay in their file, which is verified and mapped. */
#include <errno.h>
#include <stdlib.h>

#include "base/err.h"
#include "base/out_of_memory.h"
#include "node/core/work.h"
#include "node/large/large_internal.h"
#include "replication/copy/file_position.h"

#define LOOK_US 250000u

struct load_job {
    uv_work_t work;
    struct large_txn *txn;
    struct payload *mapping;
    int rv;
    uint32_t count;
    struct piece parts[];
};

static void run_load(uv_work_t *work)
{
    struct load_job *j = work->data;

    j->rv = parts_file_load(&j->txn->file, j->parts, j->count, &j->mapping);
}

/* The pending transaction may have been dropped meanwhile. */
static void take_parts(struct large_txn *t, const struct load_job *j)
{
    struct database *db;
    const struct pending *p = large_pending(t->node, &t->file.id, &db);

    if (p != NULL && p == pending_first(db) && pending_lacks_parts(p)) {
        pending_take_parts(db, j->parts);
    }
}

static void load_done(uv_work_t *work, int status)
{
    struct load_job *j = work->data;
    struct large_txn *t = j->txn;

    (void)status;
    t->jobs--;
    t->is_loading = false;
    if (j->rv == 0) {
        t->mapping = j->mapping;
        take_parts(t, j);
    } else if (j->rv == ERR_CORRUPT || j->rv == -ENOENT) {
        large_fail(t, j->rv);
    } else { /* The file may be intact, and the only one. */
        t->retry_us = large_now(t) + 2 * REPORT_VALID_US;
    }
    free(j);
}

static void load(struct large_txn *t, uint32_t count)
{
    struct load_job *j = must_alloc(sizeof *j + count * sizeof *j->parts);

    if (t->mapping != NULL) {
        payload_unref(t->mapping);
        t->mapping = NULL;
    }
    j->work.data = j;
    j->txn = t;
    j->count = count;
    t->jobs++;
    t->is_loading = true;
    work_queue(t->node->loop, &j->work, run_load, load_done);
}

/* Such a program writes the transaction to the file itself. */
static bool is_being_published(const struct node *n, const struct database *db)
{
    const struct proposal *p = db->proposal;

    return p != NULL && p->accepted && p->session != NULL && n->changes == NULL;
}

/* Returns true if the file is there, or still grows. */
static bool is_coming(const struct large_txn *t)
{
    return t != NULL && large_now(t) >= t->retry_us &&
           (t->state == PARTS_COMPLETE ||
            (t->state == PARTS_WRITING &&
             (t->is_sealed || large_now(t) - t->used_us < REPORT_VALID_US)));
}

void large_step(struct node *n, struct database *db)
{
    const struct pending *p = pending_first(db);
    struct large_txn *t;

    if (p == NULL || !pending_lacks_parts(p) || !db->copy.located ||
        !large_may_work(n) ||
        p->position.txid != db->copy.at.position.txid + 1 ||
        is_being_published(n, db)) {
        return;
    }
    db_wake_after(db, LOOK_US);
    t = large_find(n, &p->large.id);
    if (!is_coming(t)) {
        /* A node that has the file reports it within this time. */
        if (db_now(db) - p->large.since_us >= REPORT_VALID_US) {
            pending_set_parts(db, PENDING_MISSING);
        }
    } else if (t->state == PARTS_WRITING) {
        pending_set_parts(db, PENDING_EXPECTED);
        if (!db->stats.large.is_applying) {
            db->stats.large.done = t->received;
            db->stats.large.total = t->source.size;
        }
    } else {
        pending_set_parts(db, PENDING_LOADING);
        if (!t->is_loading && (t->mapping == NULL || t->mapping->count == 1)) {
            load(t, p->large.parts);
        }
    }
}
