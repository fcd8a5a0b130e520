/* Keeps a ready copy current: appends the accepted transactions, and otherwise
 * lets writeback.c checkpoint the WAL. */
#include "node/copy/applier.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/err.h"
#include "base/failpoint.h"
#include "base/invariant.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "node/changes/changes.h"
#include "node/copy/apply_batching.h"
#include "node/copy/batch.h"
#include "node/copy/before_forgetting.h"
#include "node/copy/writeback.h"
#include "node/core/job.h"
#include "replication/commit/proposals.h"
#include "replication/commit/slot_kept.h"
#include "replication/copy/file_position.h"
#include "vfs/file/image/image.h"
#include "vfs/shared/managed.h"

#define BATCH_BYTES (16u << 20) /* encoded, per job */
#define BATCH_COUNT 4096u       /* transactions per job */
#define HERE_BYTES (64u << 10)  /* so few are written by the loop itself */
#define SLOW_US 20000u          /* but not after one took so long: */
#define SLOW_FOR_US 1000000u
/* The loop appends at most this much at once beside a concurrent job. */
#define BESIDE_BYTES (256u << 10)
#define RETRY_US 100000u /* a lock was held */

/* ---- append -------------------------------------------------------------- */

struct batch_job {
    struct job job;
    struct list pending;
    struct file_access access; /* A new file gets these permissions. */
    bool created;              /* the file is new and now needs to be opened */
    uint32_t damaged;          /* a page of the file; 0: none */
    char aside[PATH_MAX];      /* a copy of what was replaced; "": none */
};

static bool is_ordered(const struct list *l)
{
    return LIST_ENTRY(l, struct pending, link)->ordered;
}

static void run_batch(struct job *job)
{
    struct batch_job *b = LIST_ENTRY(job, struct batch_job, job);
    struct database *db = job->db;

    if (!batch_has_pages(&b->pending)) {
        return;
    }
    if (db->apply == NULL) {
        b->created = true;
        job->rv = managed_is_protected(db->path)
                      ? batch_create(db->path, &b->access, &b->pending)
                      : ERR_BUSY;
        return;
    }
    job->rv = apply_check_identity_lately(db->apply);
    if (job->rv == 0 && is_ordered(b->pending.next)) {
        job->rv = image_keep_aside(db->path, db->apply, b->aside);
        if (job->rv != 0) {
            b->aside[0] = '\0'; /* the name may be that of another one */
        }
        FAILPOINT("file.aside");
    }
    if (job->rv == 0) {
        job->rv = batch_apply(db->apply, &db->checksum, &b->pending,
                              &db->stats.large.done, &b->damaged);
    }
}

static void batch_failed(struct batch_job *b)
{
    struct database *db = b->job.db;
    int rv = b->job.rv;

    copy_not_appended(db, &b->pending);
    if (copy_is_dropped(&db->copy)) {
        pending_drop(db, UINT64_MAX);
    }
    if (b->aside[0] != '\0') {
        unlink(b->aside); /* it is made again */
    }
    if (rv == ERR_BUSY) {
        copy_job_failed(db, RETRY_US);
    } else if (rv == ERR_FULL || rv == -ENOSPC) {
        applier_disk_full(db, "to apply what the cluster committed");
    } else if (b->damaged != 0 && b->job.node->n_members > 1) {
        copy_pages_corrupt(db, &b->damaged, 1);
    } else {
        log_error("apply_failed",
                  "db=%s path=%s txid=%" PRIu64
                  " why=\"%s\": the file is "
                  "read again and compared with the log",
                  db->name, db->path, db->copy.at.position.txid, err_str(rv));
        copy_mark_stale(db);
        copy_job_failed(db, RETRY_US);
    }
}

static void batch_done(struct job *job)
{
    struct batch_job *b = LIST_ENTRY(job, struct batch_job, job);
    struct database *db = job->db;

    db->stats.large = (struct db_large){0};
    if (job->rv != 0) {
        batch_failed(b);
        free(b);
        return;
    }
    copy_appended(db, &b->pending);
    if (b->aside[0] != '\0') {
        log_info("kept_aside",
                 "db=%s path=%s why=\"marmot recover -from has replaced its "
                 "content\"",
                 db->name, b->aside);
    }
    if (b->created) {
        copy_mark_stale(db); /* A new file is opened like any other. */
    }
    free(b);
}

/* A commit must have its change events first (changes.h). Those of a dropped
 * database end with a gap event instead. */
static bool may_append(struct database *db)
{
    const struct pending *first = pending_first(db);

    return first != NULL && !pending_lacks_parts(first) &&
           (copy_is_dropped(&db->copy) ||
            proposal_may_show(db, first->position.txid));
}

bool applier_can_append(const struct database *db)
{
    const struct copy *c = &db->copy;
    const struct pending *first = pending_first(db);

    return c->state == DB_READY && c->located && !c->stale &&
           db->apply != NULL && first != NULL && !pending_lacks_parts(first) &&
           first->position.txid == c->at.position.txid + 1;
}

/* An import or a large transaction has a job of its own. */
static bool is_solitary(const struct list *l)
{
    return is_ordered(l) ||
           LIST_ENTRY(l, struct pending, link)->large.parts != 0;
}

static bool may_come_along(const struct batch_job *b, struct database *db)
{
    const struct list *l = list_first(&db->copy.pending);

    return may_append(db) &&
           (list_empty(&b->pending) ||
            (!is_solitary(b->pending.next) && !is_solitary(l)));
}

void applier_append(struct node *n, struct database *db)
{
    struct batch_job *b = must_alloc(sizeof *b);
    uint64_t started;
    size_t bytes = 0;
    unsigned count = 0;

    ASSERT(db->owner == NULL && db->keeper == NULL && db->orphan == 0);
    ASSERT(LIST_ENTRY(db->copy.pending.next, struct pending, link)
               ->position.txid == db->copy.at.position.txid + 1);
    list_init(&b->pending);
    db->stats.large =
        (struct db_large){.total = pending_first(db)->large.parts};
    db->stats.large.is_applying = db->stats.large.total != 0;
    if (db->apply == NULL && db->m != NULL) {
        b->access = machine_access(db->m);
    }
    while (count < BATCH_COUNT && bytes < BATCH_BYTES &&
           may_come_along(b, db)) {
        const struct pending *p =
            LIST_ENTRY(db->copy.pending.next, struct pending, link);
        for (unsigned i = 0; i < p->n_entries; i++) {
            bytes += p->entries[i].len;
        }
        copy_take_pending(db, &b->pending);
        count++;
    }
    if (node_is_follower(n) && count > 0) {
        n->before_write(
            n, db, LIST_ENTRY(b->pending.prev, struct pending, link)->checksum);
    }
    /* A few pages in the page cache take less than a change of threads. What
     * they change may have to come from the disk, though. A chain is bounded by
     * CHAIN_LENGTH_MAX. */
    started = db_now(db);
    if (chain_is_written(db) || copy_is_busy(db) ||
        (db->apply != NULL && bytes <= HERE_BYTES &&
         pending_fits_loop(&b->pending) && !is_ordered(b->pending.next) &&
         started >= db->slow_until_us)) {
        job_run_here(n, db, &b->job, run_batch, batch_done);
        if (db_now(db) - started > SLOW_US) {
            db->slow_until_us = db_now(db) + SLOW_FOR_US;
        }
    } else {
        job_start(n, db, &b->job, run_batch, batch_done);
    }
}

bool applier_page(void *data, struct database *db, uint32_t number,
                  uint8_t *image)
{
    (void)data;
    if (gate_is_exclusive(&db->copy.gate) || db->apply == NULL ||
        db->copy.stale) {
        return false;
    }
    return (!copy_is_busy(db) || apply_reads_beside_checkpoint(db->apply)) &&
           apply_read(db->apply, number, image) == 0;
}

/* ---- what is due ----------------------------------------------------------
 */

/* Is there anything but the one that its session is publishing itself? */
static bool must_append(const struct database *db)
{
    const struct proposal *p = db->proposal;
    const struct list *last = db->copy.pending.prev;

    if (list_empty(&db->copy.pending) || file_position_behind(db) ||
        pending_awaits_parts(db)) {
        return false;
    }
    return p == NULL || !p->accepted ||
           LIST_ENTRY(last, struct pending, link)->position.txid !=
               p->position.txid;
}

/* The pool cannot take a second job. If the loop cannot append, the rest waits
 * for the job, and local writers commit without a chain until then. */
static void append_beside_job(struct node *n, struct database *db)
{
    bool possible = db->copy.pending_bytes <= BESIDE_BYTES &&
                    pending_fits_loop(&db->copy.pending) &&
                    !is_ordered(db->copy.pending.next) &&
                    apply_can_append_beside(db->apply);

    if (possible) {
        changes_tell(n, db);
    }
    if (possible && may_append(db)) {
        applier_append(n, db);
    } else {
        copy_admit_appends(db, false);
    }
}

/* What needs the slot; it has been claimed. */
static void start_alone(struct node *n, struct database *db)
{
    if (node_will_sync(n)) {
        node_wake_after_sync(n, db);
    } else if (copy_is_busy(db)) {
        append_beside_job(n, db);
    } else {
        changes_tell(n, db);
        if (!copy_is_busy(db) && may_append(db)) {
            applier_append(n, db);
        }
    }
}

/* Nothing else has to be done. A session that writes is not waited for; a
 * chain is, since its answers would wait for the job. */
static void write_back(struct node *n, struct database *db)
{
    enum writeback what = chain_is_idle(db) && !copy_is_busy(db)
                              ? writeback_due(db)
                              : WRITEBACK_NOTHING;

    if (what != WRITEBACK_NOTHING &&
        (what != WRITEBACK_RESET || slot_claim(db))) {
        writeback_start(n, db, what);
    }
}

void applier_step(struct node *n, struct database *db)
{
    uint64_t wait_us;

    if (!gate_is_exclusive(&db->copy.gate) && db->apply != NULL) {
        apply_set_alone(db->apply, list_empty(&db->sessions));
    }
    /* Appends and checkpoints can follow each other without a pause. */
    if (forgetting_needs_sync(n, db)) {
        return;
    }
    writeback_step(n, db);
    if (!gate_admits_appends(&db->copy.gate) || db->copy.stale) {
        return;
    }
    if (!must_append(db)) {
        write_back(n, db);
    } else if (db_now(db) < db->copy.retry_us) {
        db_wake_after(db, db->copy.retry_us - db_now(db));
        if (db->copy.blocked == BLOCKED_DISK_FULL) {
            write_back(n, db); /* The WAL may be what fills the disk. */
        }
    } else if ((wait_us = apply_batching_wait_us(n, db)) > 0) {
        db_wake_after(db, wait_us);
    } else if (copy_claim_append(db) && !db->copy.stale && must_append(db)) {
        start_alone(n, db);
    }
}

void applier_close(struct database *db)
{
    int rv;

    if (db->apply == NULL || !applier_owns_path(db)) {
        applier_release(db);
        return;
    }
    rv = apply_close(db->apply, true);
    if (rv != 0) {
        log_warn("checkpoint_left",
                 "db=%s path=%s why=\"%s\": the -wal file remains, and nothing "
                 "is lost",
                 db->name, db->path, err_str(rv));
    }
    if (rv == ERR_IO && database_path_is_outdated(db)) {
        applier_sync_failed(db, rv); /* It is reopened after the rename. */
    }
    db->apply = NULL;
}
