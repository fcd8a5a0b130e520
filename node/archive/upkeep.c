/* Every node that sees a drop or a rename records the end of the history, since
 * that is idempotent and any node may fail. The connected node with the lowest
 * id deletes the expired histories once a day. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "archive/manifest.h"
#include "archive/retention.h"
#include "base/err.h"
#include "base/log.h"
#include "node/archive/chore.h"
#include "node/archive/internal.h"
#include "node/core/catalog.h"

#define FIRST_SWEEP_MS 3600000u
#define SWEEP_EVERY_MS 86400000u
#define RETRY_US 5000000u
#define DRAIN_RETRY_US 200000u
#define RECLAIM_EVERY_MS 3600000u
#define POLL_US 100000u
#define CONFIRM_EVERY_US 60000000u

static struct archiver *archiver_of(struct task *task)
{
    return LIST_ENTRY(task, struct archiver, upkeep.task);
}

void upkeep_init(struct archiver *a)
{
    list_init(&a->upkeep.endings);
    list_init(&a->upkeep.chores);
    a->upkeep.sweep_us = archiver_after_at_most(a, FIRST_SWEEP_MS);
}

void upkeep_close(struct archiver *a)
{
    struct list *l;

    while ((l = list_pop(&a->upkeep.endings)) != NULL ||
           (l = list_pop(&a->upkeep.chores)) != NULL) {
        free(chore_of(l));
    }
    free(a->upkeep.problem);
    storage_close(a->upkeep.task.storage);
}

/* ---- the queue ----------------------------------------------------------- */

void upkeep_create_directory(struct archiver *a)
{
    (void)chore_add(a, CHORE_CREATE_DIRECTORY);
}

void upkeep_prune(struct archiver *a, const struct history *h)
{
    chore_add(a, CHORE_PRUNE)->history = *h;
}

void upkeep_reclaim(struct archiver *a)
{
    struct upkeep *k = &a->upkeep;

    if (archiver_now_us(a) < k->reclaim_us || !list_empty(&k->chores)) {
        return;
    }
    k->reclaim_us = archiver_after_at_most(a, RECLAIM_EVERY_MS);
    k->sweep_us = 0;
    for_each_database (db, a->node) {
        const struct tracked *t = db->archive;
        if (t != NULL && t->name != NULL && t->doubt_us == 0) {
            tracked_describe(a, t, &chore_add(a, CHORE_PRUNE)->history);
        }
    }
}

void upkeep_confirm(struct archiver *a, const struct tracked *t)
{
    struct upkeep *k = &a->upkeep;

    if (t->progress.point != 0 && archiver_now_us(a) >= k->confirm_us &&
        !storage_is_bucket(k->task.storage)) {
        struct chore *c = chore_add(a, CHORE_CONFIRM);
        tracked_describe(a, t, &c->history);
        c->progress = t->progress;
        k->confirm_us = UINT64_MAX;
    }
}

/* ---- the work ------------------------------------------------------------ */

/* Returns ERR_MISMATCH if a copy of this cluster has taken the history further.
 */
static int end_own_history(struct storage *s, const struct chore *c,
                           const char *raft_path)
{
    struct history_scan scan = {
        .raft_path = raft_path, .db = c->db, .history = c->history};
    char directory[LTX_CHAIN_DIRECTORY_BYTES];
    struct ltx_chain chain;
    int rv;

    history_directory(&c->history, directory);
    if (c->resumed || c->loaded) {
        struct history stored;
        /* A peer may have recorded it, and begun the next period. */
        rv = history_read(s, directory, &stored);
        if (rv == 0 ? stored.began_ms >= c->history.ended_ms
                    : rv != ERR_NOT_FOUND && rv != ERR_CORRUPT) {
            return rv;
        }
    }
    ltx_chain_init(&chain, s, directory);
    rv = ltx_chain_load_native(&chain);
    if (rv == 0 && chain.count > 0) {
        scan.history.last_point = chain.files[chain.count - 1].last;
        rv = scan.history.last_point > c->progress.point ? ERR_MISMATCH : 0;
    } else if (rv == 0) {
        scan.history.never_uploaded = true;
        /* No upload has recorded the origin yet. */
        rv = history_scan_recovered(s, &scan);
    }
    ltx_chain_close(&chain);
    return rv == 0 ? retention_end(s, &scan.history) : rv;
}

static int run_chore(struct task *task)
{
    struct archiver *a = archiver_of(task);
    struct upkeep *k = &a->upkeep;
    struct storage *s = task->storage;
    const struct history *h = &k->running->history;
    int64_t before_ms = archiver_expired_ms(a);
    int rv;

    switch (k->running->kind) {
    case CHORE_END:
        (void)manifest_register(s, h->cluster, k->found.cluster);
        rv = end_own_history(s, k->running, a->node->options->raft_path);
        if (rv == 0) {
            watch_announce(&a->watch, s, h->cluster, &k->found);
        }
        return rv;
    case CHORE_PRUNE:
        return retention_prune(s, h, before_ms, &k->deleted);
    case CHORE_SWEEP:
        (void)manifest_register(s, h->cluster, k->found.cluster);
        rv = retention_list_ended(s, h->cluster, &k->ended);
        return rv == 0 ? retention_sweep(s, h->cluster, &k->ended, before_ms,
                                         &k->deleted)
                       : rv;
    case CHORE_CONFIRM:
        return history_scan_confirm(s, h, &k->running->progress);
    default:
        (void)mkdir(s->url, 0700); /* The first upload reports a failure. */
        return 0;
    }
}

/* A copy of this cluster may have ended the history of an idle database. */
static void rescue_ended(struct archiver *a)
{
    struct buf *ended = &a->upkeep.ended;

    for (size_t at = 0; !a->stopped && at < ended->len;) {
        const char *marker = (const char *)ended->data + at;
        struct database *db = catalog_find(a->node, marker + HISTORY_ID_BYTES);
        struct tracked *t = db != NULL ? db->archive : NULL;
        if (t != NULL && t->name != NULL &&
            history_branch_id(t->base, t->branch) ==
                strtoull(marker, NULL, 16)) {
            t->wants_full = true;
            tracked_review(a, t);
        }
        at += strlen(marker) + 1;
    }
    buf_close(ended);
}

static void note_confirmation(struct archiver *a, const struct chore *c, int rv)
{
    a->upkeep.confirm_us =
        archiver_now_us(a) + (rv == 0 ? CONFIRM_EVERY_US : 0);
    if (rv == 0) {
        (void)archiver_set_text(&a->notices[NOTICE_NOT_SHARED], NULL);
    } else if (!a->stopped && a->notices[NOTICE_NOT_SHARED] == NULL) {
        archiver_notice(
            a, NOTICE_NOT_SHARED, c->history.name,
            "this node cannot read a file that another node has archived: %s. "
            "Mount the same directory at %s on every host",
            a->upkeep.task.storage->why, a->url);
    }
}

/* Returns true if the chore has failed. */
static bool note_result(struct archiver *a, const struct chore *c)
{
    struct upkeep *k = &a->upkeep;
    const char *why = k->task.storage->why;
    bool failed = k->task.rv != 0 && !atomic_load(&k->task.cancelled);

    if (k->deleted > 0) {
        log_info("archive_pruned", "db=%s files=%" PRIu64,
                 c->kind == CHORE_PRUNE ? c->history.name : "-", k->deleted);
        a->paused_until_us = 0; /* An upload may fit now. */
    }
    if (failed && c->kind != CHORE_END && a->storage_failures > 0) {
        return true; /* The failed uploads are reported already. */
    }
    if (failed && k->problem == NULL) {
        log_warn("archive_upkeep_failed", "why=\"%s\"", why);
    }
    if (failed || k->deleted > 0 || c->kind == CHORE_END) {
        (void)archiver_set_text(&k->problem, failed ? why : NULL);
    }
    return failed;
}

static void on_chore_done(struct task *task)
{
    struct archiver *a = archiver_of(task);
    struct upkeep *k = &a->upkeep;
    struct chore *c = k->running;

    k->running = NULL;
    archiver_wake_at(a, 0);
    watch_take(a, &k->found);
    rescue_ended(a);
    if (c->kind == CHORE_END && task->rv == 0) {
        k->recorded_us = archiver_now_us(a);
    }
    if (c->kind == CHORE_CONFIRM) {
        note_confirmation(a, c, task->rv);
    } else if (task->rv == ERR_MISMATCH) {
        archiver_notice(a, NOTICE_OTHER_WRITER, c->history.name,
                        "database %s was %s, but its history %s stays in the "
                        "archive, because a copy of this cluster has continued "
                        "it. Give each cluster its own prefix",
                        c->history.name, c->history.why, c->history.id);
    } else if (note_result(a, c) && c->kind == CHORE_END) {
        (c->resumed ? list_push_front : list_push)(&k->endings, &c->link);
        k->failed_us = archiver_now_us(a);
        return;
    } else if (task->rv != 0) {
        c->file = 0; /* The next process repeats a cancelled ending. */
    }
    chore_finish(a, c);
}

bool upkeep_may_sweep(const struct archiver *a)
{
    struct uuid cluster = groups_cluster(a->node->groups);

    for (unsigned i = 0; i < NODES_MAX; i++) {
        if (a->peers[i] != 0 && a->peers[i] < a->node->env.node_id) {
            return false;
        }
    }
    return !uuid_is_none(&cluster) && a->node->env.quorum_fresh(a->node, 0);
}

/* An abandoned upload could still write the history's about.json. */
static bool has_abandoned_upload(const struct archiver *a)
{
    for (unsigned i = 0; i < UPLOADS_MAX; i++) {
        if (a->uploads[i].busy && a->uploads[i].tracked == NULL) {
            return true;
        }
    }
    return false;
}

/* A stopping node may never return, so it must not wait out the backoff. Nor
 * may the endings stay behind the uploads after an outage. */
static bool may_try_ending(const struct archiver *a)
{
    uint64_t failed_us = a->upkeep.failed_us;

    return failed_us <= a->succeeded_us ||
           archiver_now_us(a) - failed_us >=
               (a->drain_us != 0 ? DRAIN_RETRY_US : RETRY_US);
}

void upkeep_dispatch(struct archiver *a)
{
    struct upkeep *k = &a->upkeep;
    struct uuid cluster = groups_cluster(a->node->groups);
    uint64_t now = archiver_now_us(a);

    if (a->url[0] == '\0' || task_is_running(&k->task) ||
        has_abandoned_upload(a)) {
        return;
    }
    if (now >= k->sweep_us && list_empty(&k->chores)) {
        k->sweep_us = archiver_after_at_most(a, SWEEP_EVERY_MS);
        if (upkeep_may_sweep(a)) {
            uuid_text(&cluster, chore_add(a, CHORE_SWEEP)->history.cluster);
        }
    }
    k->running = may_try_ending(a) ? endings_take(a) : NULL;
    if (k->running == NULL && !list_empty(&k->chores)) {
        k->running = chore_of(list_pop(&k->chores));
    }
    if (k->running == NULL) {
        archiver_wake_at(a,
                         list_empty(&k->endings) ? k->sweep_us : now + POLL_US);
        return;
    }
    k->deleted = 0;
    atomic_store(&k->task.cancelled, false);
    task_start(&k->task, run_chore, on_chore_done);
}
