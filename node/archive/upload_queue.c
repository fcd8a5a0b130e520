/* Gives the free uploads to the databases that are due: first the urgent ones,
 * then those that have waited longest, and last those of mirrored files. */
#include "node/archive/upload_queue.h"

#include <sys/param.h>

#include "base/application_files.h"
#include "node/archive/backlog.h"
#include "node/archive/state.h"

#define OVERDUE_EXTRA_US 5000000u

static struct upload *find_unused(struct archiver *a)
{
    for (unsigned i = 0; i < UPLOADS_MAX; i++) {
        if (!a->uploads[i].busy) {
            return &a->uploads[i];
        }
    }
    return NULL;
}

/* Reports to the peers that an upload of another node is overdue, because that
 * node may be cut off from the log without knowing it. The first call only
 * starts the timer. Returns the time of the next reminder. */
static uint64_t remind_peer(struct archiver *a, struct tracked *t, uint64_t now)
{
    if (t->overdue_us <= now) {
        if (t->overdue_us != 0) {
            peers_report(a, t, true, t->txid);
        }
        t->overdue_us = now + 3 * timing_interval_us(a) + OVERDUE_EXTRA_US;
    }
    return t->overdue_us;
}

enum rank { RANK_URGENT, RANK_ORDINARY, RANK_FILES };

static enum rank rank_of(const struct tracked *t)
{
    return backlog_is_urgent(t) || files_order_needs(t) ? RANK_URGENT
           : database_may_hold_files(t->name)           ? RANK_FILES
                                                        : RANK_ORDINARY;
}

/* Returns false if a database has to wait for a free upload. */
static bool serve(struct archiver *a, enum rank rank)
{
    uint64_t now = archiver_now_us(a), next_us = UINT64_MAX;

    for_each_behind (t, a) {
        if (t->upload != NULL || t->stored != NULL || rank_of(t) != rank ||
            (t->is_deferred && upload_has_large(a))) {
            continue;
        }
        if (files_order_needs(t) && t->failed_us == 0 &&
            backlog_is_mine(a, t)) {
            t->due_us = 0;
        }
        if (t->due_us > now || a->paused_until_us > now) {
            next_us = MIN(next_us, MAX(t->due_us, a->paused_until_us));
        } else if (!backlog_is_mine(a, t)) {
            uint64_t reminder_us = remind_peer(a, t, now);

            next_us = MIN(next_us, reminder_us);
        } else if (find_unused(a) == NULL) {
            return false;
        } else if (indexer_admits(a, t)) {
            upload_begin(find_unused(a), t);
        }
    }
    timing_wake_at(a, next_us);
    return true;
}

/* A large file must not delay the record of the others. */
static bool round_has_ended(const struct archiver *a)
{
    for (unsigned i = 0; i < UPLOADS_MAX; i++) {
        if (a->uploads[i].busy && !a->uploads[i].large) {
            return false;
        }
    }
    return true;
}

void upload_queue_dispatch(struct archiver *a)
{
    upload_step_background(a);
    files_order_step(a);
    if (!serve(a, RANK_URGENT) || !serve(a, RANK_ORDINARY) ||
        (files_order_is_last(a) && !serve(a, RANK_FILES))) {
        a->saturated_us = archiver_now_us(a);
    }
    if (a->has_unrecorded_files && round_has_ended(a)) {
        a->has_unrecorded_files = false;
        timing_record_by(a, 0);
    }
}
