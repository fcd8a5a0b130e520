/* An idle database has no upload that would notice the loss of its files, and a
 * peer's report may describe another directory. The node that archives such a
 * database therefore checks that its newest file exists. Buckets are not
 * checked, because each request costs money. */
#include <stdlib.h>

#include "base/err.h"
#include "base/out_of_memory.h"
#include "node/archive/internal.h"
#include "node/core/catalog.h"

#define FILES_PER_INTERVAL 256u

struct audited_file {
    struct list link;
    struct uuid db;
    struct history history;
    struct archive_progress progress;
};

/* Without a majority, the known file may have expired long ago. */
static bool needs_audit(const struct archiver *a, const struct tracked *t)
{
    return t != NULL && t->progress.point != 0 && t->offer != OFFER_NONE &&
           !tracked_is_behind(t) && t->progress.time_ms != t->missing_file_ms &&
           peers_archiver_of(a, t) == a->node->env.node_id &&
           a->node->env.quorum_fresh(a->node, 0);
}

static void add_file(struct audit *audit, const struct archiver *a,
                     const struct tracked *t)
{
    struct audited_file *f = calloc(1, sizeof *f);

    if (f == NULL) {
        out_of_memory(sizeof *f);
    }
    f->db = t->uuid;
    f->progress = t->progress;
    tracked_describe(a, t, &f->history);
    list_push(&audit->files, &f->link);
}

static void select_files(struct audit *audit, const struct archiver *a)
{
    size_t end = audit->next + FILES_PER_INTERVAL, index = 0;

    for_each_database (db, a->node) {
        if ((audit->is_last || (index >= audit->next && index < end)) &&
            needs_audit(a, db->archive)) {
            add_file(audit, a, db->archive);
        }
        index++;
    }
    audit->next = end < index ? end : 0;
}

static struct audited_file *first_file(const struct audit *audit)
{
    return LIST_ENTRY(audit->files.next, struct audited_file, link);
}

static void drop_first_file(struct audit *audit)
{
    free(LIST_ENTRY(list_pop(&audit->files), struct audited_file, link));
}

/* After an error, the file that caused it is the first in the list. */
static int run_audit(struct task *task)
{
    struct audit *audit = LIST_ENTRY(task, struct audit, task);

    while (!list_empty(&audit->files)) {
        const struct audited_file *f = first_file(audit);
        int rv = history_scan_confirm(task->storage, &f->history, &f->progress);

        if (rv != 0) {
            return rv;
        }
        drop_first_file(audit);
    }
    return 0;
}

static void take_failure(struct archiver *a, const struct audited_file *f,
                         int rv)
{
    const struct database *db = catalog_find_uuid(a->node, &f->db);
    struct tracked *t = db != NULL ? db->archive : NULL;

    if (!needs_audit(a, t) || t->progress.time_ms != f->progress.time_ms) {
        return;
    }
    if (rv == ERR_NOT_FOUND) {
        t->missing_file_ms = t->progress.time_ms;
        tracked_list_all(a);
        return;
    }
    /* The listing reports the error, and is repeated until it succeeds. */
    t->wants_listing = true;
    tracked_review(a, t);
    tracked_hurry(a, t);
}

static void on_audited(struct task *task)
{
    struct archiver *a = LIST_ENTRY(task, struct archiver, audit.task);

    if (task->rv != 0 && !a->stopped) {
        take_failure(a, first_file(&a->audit), task->rv);
    }
    while (!list_empty(&a->audit.files)) {
        drop_first_file(&a->audit);
    }
    archiver_wake_at(a, 0);
}

static bool has_directory(const struct archiver *a)
{
    return a->url[0] != '\0' && !storage_is_bucket(a->audit.task.storage);
}

bool audit_is_draining(const struct archiver *a)
{
    return has_directory(a) &&
           (!a->audit.is_last || task_is_running(&a->audit.task));
}

void audit_dispatch(struct archiver *a)
{
    struct audit *audit = &a->audit;
    uint64_t now = archiver_now_us(a);

    if (!has_directory(a) || audit->is_last || task_is_running(&audit->task)) {
        return;
    }
    audit->is_last = a->drain_us != 0;
    if (audit->is_last || now >= audit->due_us) {
        audit->due_us = now + watch_interval_us(a);
        select_files(audit, a);
    }
    if (list_empty(&audit->files)) {
        archiver_wake_at(a, audit->due_us);
    } else {
        task_start(&audit->task, run_audit, on_audited);
    }
}
