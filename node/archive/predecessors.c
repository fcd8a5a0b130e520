/* Runs archive/expiry.h once a day. A container may not live that long, so the
 * archive records the last run, and a node looks at that record soon after its
 * start. A run can take hours, and therefore has a task of its own. */
#include <inttypes.h>
#include <sys/param.h>

#include "base/log.h"
#include "node/archive/internal.h"

/* An earlier cluster that still runs shows that in the manifest meanwhile. */
#define FIRST_CHECK_MS 60000u
#define CHECK_EVERY_MS 3600000u
#define RUN_EVERY_MS 86400000u

static struct archiver *archiver_of(struct task *task)
{
    return LIST_ENTRY(task, struct archiver, predecessors.task);
}

void predecessors_init(struct archiver *a)
{
    a->predecessors.due_us = archiver_after_at_most(a, FIRST_CHECK_MS);
}

static int run_expiry(struct task *task)
{
    struct archiver *a = archiver_of(task);
    struct expiry *e = &a->predecessors.expiry;
    int64_t interval_ms = (int64_t)MIN(a->options->keep_ms, RUN_EVERY_MS);

    return expiry_is_due(task->storage, e, interval_ms)
               ? expiry_run(task->storage, e)
               : 0;
}

static void on_expired(struct task *task)
{
    struct archiver *a = archiver_of(task);
    struct predecessors *p = &a->predecessors;
    /* The uploads report an outage. */
    bool failed = task->rv != 0 && !atomic_load(&task->cancelled) &&
                  a->storage_failures == 0;

    if (p->expiry.deleted > 0) {
        log_info("archive_pruned", "db=- files=%" PRIu64, p->expiry.deleted);
    }
    if (failed && p->problem == NULL) {
        log_warn("archive_upkeep_failed", "why=\"%s\"", task->storage->why);
    }
    (void)archiver_set_text(&p->problem, failed ? task->storage->why : NULL);
    p->due_us = archiver_after_at_most(a, CHECK_EVERY_MS);
    archiver_wake_at(a, p->due_us);
}

void predecessors_dispatch(struct archiver *a)
{
    struct predecessors *p = &a->predecessors;
    struct uuid cluster = groups_cluster(a->node->groups);

    if (a->url[0] == '\0' || atomic_load(&a->expects_stop) ||
        task_is_running(&p->task)) {
        return;
    }
    if (archiver_now_us(a) < p->due_us) {
        archiver_wake_at(a, p->due_us);
    } else if (!upkeep_may_sweep(a)) {
        predecessors_init(a);
        archiver_wake_at(a, p->due_us);
    } else {
        uuid_text(&cluster, p->cluster);
        p->expiry = (struct expiry){.cluster = p->cluster,
                                    .before_ms = archiver_expired_ms(a)};
        task_start(&p->task, run_expiry, on_expired);
    }
}
