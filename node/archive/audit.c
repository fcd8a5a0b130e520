/* An idle database has no upload that would notice the loss of its files, and a
 * peer's report may describe another directory. The node that archives such a
 * database therefore checks that its newest file exists. Requests to a bucket
 * cost money, so there the node checks once, when it takes over from a peer. */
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
    bool exists;
};

static bool has_directory(const struct archiver *a)
{
    return a->url[0] != '\0' && !storage_is_bucket(a->audit.task.storage);
}

/* Without a majority, the known file may have expired long ago. */
static bool needs_audit(const struct archiver *a, const struct tracked *t)
{
    return t != NULL && t->progress.point != 0 && t->offer != OFFER_NONE &&
           (t->from_peer || has_directory(a)) && !tracked_is_behind(t) &&
           t->progress.time_ms != t->missing_file_ms &&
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

static void select_file(struct audit *audit, const struct archiver *a,
                        struct tracked *t)
{
    if (needs_audit(a, t)) {
        add_file(audit, a, t);
    } else if (t->known && t->offering != 0 &&
               peers_archiver_of(a, t) != a->node->env.node_id) {
        t->from_peer = true; /* Only the peer would notice a loss now. */
    }
}

static void select_files(struct audit *audit, const struct archiver *a)
{
    size_t end = audit->next + FILES_PER_INTERVAL, index = 0;

    for_each_database (db, a->node) {
        if (db->archive != NULL &&
            (audit->is_last || (index >= audit->next && index < end))) {
            select_file(audit, a, db->archive);
        }
        index++;
    }
    audit->next = end < index ? end : 0;
}

/* The check ends at the first error. */
static int run_audit(struct task *task)
{
    const struct audit *audit = LIST_ENTRY(task, struct audit, task);
    int rv = 0;

    for (struct list *l = audit->files.next; rv == 0 && l != &audit->files;
         l = l->next) {
        struct audited_file *f = LIST_ENTRY(l, struct audited_file, link);

        rv = history_scan_confirm(task->storage, &f->history, &f->progress);
        f->exists = rv == 0;
    }
    return rv;
}

static void take_result(struct archiver *a, const struct audited_file *f,
                        int rv)
{
    const struct database *db = catalog_find_uuid(a->node, &f->db);
    struct tracked *t = db != NULL ? db->archive : NULL;

    if (!needs_audit(a, t) || t->progress.time_ms != f->progress.time_ms) {
        return;
    }
    if (f->exists) {
        t->from_peer = false;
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
    bool has_result = !a->stopped;
    struct list *l;

    while ((l = list_pop(&a->audit.files)) != NULL) {
        struct audited_file *f = LIST_ENTRY(l, struct audited_file, link);

        if (has_result) {
            take_result(a, f, task->rv);
            has_result = f->exists;
        }
        free(f);
    }
    archiver_wake_at(a, 0);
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

    if (a->url[0] == '\0' || (a->drain_us != 0 && !has_directory(a)) ||
        audit->is_last || task_is_running(&audit->task)) {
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
