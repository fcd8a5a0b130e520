/* Two periodic tasks. The sweep deletes what has expired, on the first node.
 * The audit checks that the newest files of idle databases exist, since no
 * upload would notice their loss. Requests to a bucket cost money, so there a
 * node checks only files that it has not written or seen. */
#include "node/archive/upkeep.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "archive/timestamp.h"
#include "base/invariant.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "node/archive/backlog.h"
#include "node/archive/state.h"

#define SWEEP_CHECK_MS 60000u
#define SWEEP_EVERY_MS 86400000u
#define SWEEP_RETRY_MS 3600000u
/* Files are kept for -archive-keep and up to this much longer. */
#define GRACE_MS 21600000u
#define AUDITED_PER_INTERVAL 256u

static uint64_t at_most_keep_ms(const struct archiver *a, uint64_t ms)
{
    return MIN(ms, a->options->keep_ms);
}

static uint64_t after_ms(const struct archiver *a, uint64_t ms)
{
    return archiver_now_us(a) + 1000 * at_most_keep_ms(a, ms);
}

void upkeep_init(struct archiver *a)
{
    a->upkeep.sweep_us = after_ms(a, SWEEP_CHECK_MS);
}

/* ---- the sweep ----------------------------------------------------------- */

static int64_t window_start_ms(const struct archive_options *o)
{
    return timestamp_now() - (int64_t)(o->keep_ms + MIN(o->keep_ms, GRACE_MS));
}

static void log_pruned(const struct retention *r)
{
    if (r->deleted > 0) {
        log_info("archive_pruned", "db=- files=%" PRIu64, r->deleted);
    }
}

uint64_t upkeep_reclaim(struct storage *s, const struct archive_options *o)
{
    struct retention r = {.before_ms = window_start_ms(o), .needs_space = true};
    struct timeline_io io = {.storage = s};
    struct index *head = NULL;
    struct timelines all;

    if (timelines_load(&io, &all) == 0 &&
        timelines_choose(s, &all, "", "", &head) == 0 && head != NULL) {
        (void)retention_run(s, head, &r);
        log_pruned(&r);
    }
    timelines_close(&all);
    timeline_io_close(&io);
    return MIN(o->keep_ms, SWEEP_RETRY_MS);
}

static int run_sweep(struct task *task)
{
    struct upkeep *k = LIST_ENTRY(task, struct upkeep, sweep);

    return retention_run(task->storage, &k->sweeping, &k->retention);
}

static void on_swept(struct task *task)
{
    struct archiver *a = LIST_ENTRY(task, struct archiver, upkeep.sweep);
    struct upkeep *k = &a->upkeep;

    log_pruned(&k->retention);
    if (task->rv == 0) {
        k->swept = k->retention;
        k->has_swept =
            k->sweeping.header.timeline == a->indexer.table.header.timeline;
        timing_record_by(a, 0);
    } else if (!a->stopped && !k->retention.needs_space &&
               a->indexer.failures == 0) {
        k->sweep_us = after_ms(a, SWEEP_RETRY_MS);
        memcpy(a->findings.sweep, task->storage->why, STORAGE_WHY_BYTES);
        a->findings.expired_ms = a->indexer.table.header.expired_ms;
    }
    index_close(&k->sweeping);
    timing_wake_at(a, 0);
}

/* Copies the table for a sweep. If appends are failing, the copy shows since
 * when each row lacks commits, although no record does. */
static void copy_table(const struct archiver *a, struct index *out)
{
    index_copy(out, &a->indexer.table);
    for_each_row (row, out) {
        const struct tracked *t = tracked_find(a, &row->uuid);

        row->missing_ms = a->indexer.standing == STANDING_OWNER &&
                                  a->indexer.has_failed_to_write && t != NULL &&
                                  row_lacks(row, t->txid)
                              ? tracked_since(a, t, row)
                              : 0;
    }
}

/* The index has the time of the last sweep, so a new container continues the
 * schedule. After a failed upload, a sweep may make space. */
static void dispatch_sweep(struct archiver *a)
{
    const struct index *table = &a->indexer.table;
    struct upkeep *k = &a->upkeep;
    uint64_t now = archiver_now_us(a);
    struct uuid cluster = groups_cluster(a->node->groups);
    int64_t before_ms = window_start_ms(a->options);
    bool reclaims = k->needs_space && now >= k->reclaim_us, is_due = false;

    ASSERT(table->header.number != 0 && a->drain_us == 0);
    k->needs_space = false;
    if (now >= k->sweep_us) {
        k->sweep_us = after_ms(a, SWEEP_CHECK_MS);
        is_due = a->indexer.standing == STANDING_OWNER && !k->has_swept &&
                 (uint64_t)llabs(before_ms - table->header.expired_ms) >=
                     at_most_keep_ms(a, SWEEP_EVERY_MS);
    }
    timing_wake_at(a, k->sweep_us);
    if (!(reclaims || is_due) || !peers_is_first(a)) {
        return;
    }
    k->retention = (struct retention){.before_ms = before_ms,
                                      .needs_space = reclaims,
                                      .writer = index_writer_of(&cluster)};
    copy_table(a, &k->sweeping);
    if (retention_has_work(&k->sweeping, &k->retention)) {
        k->reclaim_us = reclaims ? after_ms(a, SWEEP_RETRY_MS) : k->reclaim_us;
        task_start(&k->sweep, run_sweep, on_swept);
    } else {
        index_close(&k->sweeping);
    }
}

/* ---- the audit ----------------------------------------------------------- */

/* If the index is missing too, the cause is the mount, and the indexer reports
 * it. */
static int run_audit(struct task *task)
{
    struct upkeep *k = LIST_ENTRY(task, struct upkeep, audit);
    const struct index *x = &k->auditing;
    int rv = 0;

    for (size_t i = 0; rv == 0 && i < x->count; i++) {
        enum ltx_presence presence = LTX_PRESENT;
        struct index_row *row = &x->rows[i];
        struct ltx_chain c;
        uint64_t checksum;

        index_chain_init(task->storage, row, &c);
        rv = ltx_chain_find_file(&c, index_newest_file(row), &presence);
        if (rv == 0 && presence == LTX_MISSING) {
            rv = timeline_read_checksum(task->storage, x->header.timeline,
                                        x->header.number, &checksum);
        }
        k->presences[i] = presence;
    }
    return rv;
}

static void on_audited(struct task *task)
{
    struct archiver *a = LIST_ENTRY(task, struct archiver, upkeep.audit);
    struct upkeep *k = &a->upkeep;

    for (size_t i = 0; task->rv == 0 && !a->stopped && i < k->auditing.count;
         i++) {
        const struct index_row *row = &k->auditing.rows[i];
        struct tracked *t = tracked_find(a, &row->uuid);

        if (t == NULL || t->row == NULL || t->row->history != row->history ||
            schedule_is_further(t->row, row)) {
            continue;
        }
        t->is_confirmed = true;
        if (k->presences[i] == LTX_MISSING) {
            a->findings.loss_us = archiver_now_us(a);
        }
        if (k->presences[i] != LTX_PRESENT) {
            t->wants_full = true;
            backlog_hurry(a, t);
        }
    }
    index_close(&k->auditing);
    free(k->presences);
    timing_wake_at(a, 0);
}

static bool needs_audit(const struct archiver *a, const struct index_row *row)
{
    const struct tracked *t = tracked_find(a, &row->uuid);

    return t != NULL && t->row == row && row->progress.first != 0 &&
           (!t->is_confirmed || archiver_has_directory(a)) &&
           list_empty(&t->behind_link) && backlog_is_mine(a, t);
}

static void dispatch_audit(struct archiver *a)
{
    const struct index *table = &a->indexer.table;
    struct upkeep *k = &a->upkeep;
    uint64_t now = archiver_now_us(a);
    size_t begin = k->next_row, end = begin + AUDITED_PER_INTERVAL;

    if (k->is_last || (a->drain_us == 0 && now < k->audit_us)) {
        return;
    }
    if (a->drain_us != 0) {
        k->is_last = true;
        begin = 0;
        end = archiver_has_directory(a) ? table->count : 0;
    }
    ASSERT(k->auditing.count == 0);
    k->audit_us = now + MAX(timing_interval_us(a), SECOND_US);
    k->next_row = end < table->count ? end : 0;
    k->auditing.header = table->header;
    for (size_t i = begin; i < MIN(end, table->count); i++) {
        if (needs_audit(a, &table->rows[i])) {
            (void)index_add(&k->auditing, &table->rows[i]);
        }
    }
    if (k->auditing.count > 0) {
        k->presences = must_alloc(k->auditing.count * sizeof *k->presences);
        task_start(&k->audit, run_audit, on_audited);
    }
}

void upkeep_dispatch(struct archiver *a)
{
    enum standing standing = a->indexer.standing;

    if (a->indexer.wants_survey) {
        return;
    }
    if ((standing == STANDING_OWNER || standing == STANDING_HEIR) &&
        a->drain_us == 0 && !task_is_running(&a->upkeep.sweep)) {
        dispatch_sweep(a);
    }
    if (standing == STANDING_OWNER && !task_is_running(&a->upkeep.audit)) {
        dispatch_audit(a);
    }
}
