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
#include "archive/timestamp.h"
#include "base/err.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "node/archive/internal.h"
#include "node/core/catalog.h"

#define FIRST_SWEEP_MS 3600000u
#define SWEEP_EVERY_MS 86400000u
#define RETRY_US 5000000u
#define DRAIN_RETRY_US 200000u
#define RECLAIM_EVERY_MS 3600000u
/* A replaced database waits this long for its successor to be enrolled, and
 * this long for its successor's first upload. */
#define ENROLLMENT_US 10000000u
#define FIRST_UPLOAD_US 3600000000u
#define POLL_US 100000u
#define CONFIRM_EVERY_US 60000000u

enum chore_kind {
    CHORE_END,
    CHORE_PRUNE,
    CHORE_SWEEP,
    CHORE_CONFIRM,
    CHORE_CREATE_DIRECTORY
};

struct chore {
    struct list link;
    enum chore_kind kind;
    struct history history; /* A sweep uses only its cluster. */
    struct uuid db;         /* The history of this database ends. */
    /* This file is to be confirmed, or the history ends at this point. */
    struct archive_progress progress;
    uint64_t ended_us;
    bool made_anew; /* Another database is about to take the name. */
    bool resumed;   /* A later ending of the same history follows this one. */
};

static struct archiver *archiver_of(struct task *task)
{
    return LIST_ENTRY(task, struct archiver, upkeep.task);
}

static struct chore *chore_of(const struct list *link)
{
    return LIST_ENTRY(link, struct chore, link);
}

/* Returns the time after `ms`, or after -archive-keep if that is shorter. */
static uint64_t after_at_most(const struct archiver *a, uint64_t ms)
{
    return archiver_now_us(a) +
           1000 * (ms < a->options->keep_ms ? ms : a->options->keep_ms);
}

void upkeep_init(struct archiver *a)
{
    list_init(&a->upkeep.endings);
    list_init(&a->upkeep.chores);
    a->upkeep.sweep_us = after_at_most(a, FIRST_SWEEP_MS);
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

static struct chore *new_chore(void)
{
    struct chore *c = calloc(1, sizeof *c);

    if (c == NULL) {
        out_of_memory(sizeof *c);
    }
    return c;
}

static struct chore *add_chore(struct archiver *a, enum chore_kind kind)
{
    struct chore *c = new_chore();

    c->kind = kind;
    list_push(kind == CHORE_END ? &a->upkeep.endings : &a->upkeep.chores,
              &c->link);
    archiver_wake_at(a, 0);
    return c;
}

void upkeep_create_directory(struct archiver *a)
{
    (void)add_chore(a, CHORE_CREATE_DIRECTORY);
}

void upkeep_prune(struct archiver *a, const struct history *h)
{
    add_chore(a, CHORE_PRUNE)->history = *h;
}

void upkeep_reclaim(struct archiver *a)
{
    struct upkeep *k = &a->upkeep;

    if (archiver_now_us(a) < k->reclaim_us || !list_empty(&k->chores)) {
        return;
    }
    k->reclaim_us = after_at_most(a, RECLAIM_EVERY_MS);
    k->sweep_us = 0;
    for_each_database (db, a->node) {
        const struct tracked *t = db->archive;
        if (t != NULL && t->name != NULL && t->doubt_us == 0) {
            tracked_describe(a, t, &add_chore(a, CHORE_PRUNE)->history);
        }
    }
}

void upkeep_confirm(struct archiver *a, const struct tracked *t)
{
    struct upkeep *k = &a->upkeep;

    if (t->progress.point != 0 && archiver_now_us(a) >= k->confirm_us &&
        !storage_is_bucket(k->task.storage)) {
        struct chore *c = add_chore(a, CHORE_CONFIRM);
        tracked_describe(a, t, &c->history);
        c->progress = t->progress;
        k->confirm_us = UINT64_MAX;
    }
}

static bool has_unrecorded_end(const struct tracked *t)
{
    return t->suspended_end != NULL && !t->known;
}

void upkeep_end(struct archiver *a, struct tracked *t, const char *new_name)
{
    struct upkeep *k = &a->upkeep;
    struct chore *c = add_chore(a, CHORE_END);
    struct history *h = &c->history;

    if (has_unrecorded_end(t)) {
        t->suspended_end->resumed = true;
        list_push_front(&k->endings, &t->suspended_end->link);
        t->suspended_end = NULL;
    }
    tracked_describe(a, t, h);
    c->db = t->db->m->uuid;
    c->progress.point = t->db->m->position.txid + 1;
    c->ended_us = archiver_now_us(a);
    c->made_anew = t->db->m->made_anew;
    h->ended_ms = timestamp_now();
    snprintf(h->why, sizeof h->why, "%s",
             new_name != NULL ? "renamed" : "dropped");
    snprintf(h->new_name, sizeof h->new_name, "%s",
             new_name != NULL ? new_name : "");
    if (k->running != NULL && k->running->kind == CHORE_SWEEP) {
        k->sweep_us = 0; /* The sweep yields, and continues afterwards. */
        atomic_store(&k->task.cancelled, true);
    }
}

/* `name` and `id` may be NULL to match any. */
static bool is_ending(const struct chore *c, const char *name, const char *id)
{
    return c != NULL && c->kind == CHORE_END &&
           (name == NULL || strcmp(c->history.name, name) == 0) &&
           (id == NULL || strcmp(c->history.id, id) == 0);
}

static struct chore *find_ending(const struct upkeep *k, const char *name,
                                 const char *id)
{
    for (const struct list *l = k->endings.next; l != &k->endings;
         l = l->next) {
        if (is_ending(chore_of(l), name, id)) {
            return chore_of(l);
        }
    }
    return NULL;
}

void upkeep_suspend_end(struct archiver *a, struct tracked *t)
{
    struct upkeep *k = &a->upkeep;
    struct history h;
    struct chore *c;

    tracked_describe(a, t, &h);
    if (is_ending(k->running, h.name, h.id)) {
        atomic_store(&k->task.cancelled, true);
        t->suspended_end = new_chore();
        *t->suspended_end = *k->running;
    }
    /* The earliest ending belongs to the period that the archive has. */
    while ((c = find_ending(k, h.name, h.id)) != NULL) {
        list_remove(&c->link);
        if (t->suspended_end == NULL) {
            t->suspended_end = c;
        } else {
            free(c);
        }
    }
}

struct undone_rename upkeep_undone_rename(const struct tracked *t)
{
    struct undone_rename undone = {0};

    if (has_unrecorded_end(t)) {
        const struct history *h = &t->suspended_end->history;
        undone.time_ms = h->ended_ms;
        memcpy(undone.new_name, h->new_name, sizeof undone.new_name);
    }
    return undone;
}

bool upkeep_is_ending(const struct archiver *a, const char *name)
{
    return is_ending(a->upkeep.running, name, NULL) ||
           find_ending(&a->upkeep, name, NULL) != NULL;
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
    if (c->resumed) {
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
    int64_t before_ms =
        timestamp_now() - (int64_t)a->options->keep_ms - archiver_grace_ms(a);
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
    }
    free(c);
}

static bool is_lowest(const struct archiver *a)
{
    for (unsigned i = 0; i < NODES_MAX; i++) {
        if (a->peers[i] != 0 && a->peers[i] < a->node->env.node_id) {
            return false;
        }
    }
    return true;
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

/* A replaced database stays current in the archive until its successor has a
 * file there. A recovery would otherwise restore neither of them. */
static bool awaits_successor(const struct archiver *a, const struct chore *c)
{
    const struct machine_db *m = catalog_lookup(a->node, c->history.name);
    const struct database *db = m != NULL ? m->local : NULL;
    const struct tracked *t = db != NULL ? db->archive : NULL;
    uint64_t waited_us = archiver_now_us(a) - c->ended_us;

    if (c->history.new_name[0] != '\0' || waited_us >= FIRST_UPLOAD_US) {
        return false;
    }
    if (t == NULL || m->pages == 0) {
        return (m != NULL || c->made_anew) && waited_us < ENROLLMENT_US &&
               a->drain_us == 0;
    }
    return t->name == NULL || strcmp(t->name, m->name) != 0 ||
           t->progress.point < t->ready_point;
}

/* The endings are only in memory, so a stop must not wait out the backoff. Nor
 * may they stay behind the uploads after an outage. */
static bool may_try_ending(const struct archiver *a)
{
    uint64_t failed_us = a->upkeep.failed_us;

    return failed_us <= a->succeeded_us ||
           archiver_now_us(a) - failed_us >=
               (a->drain_us != 0 ? DRAIN_RETRY_US : RETRY_US);
}

/* Removes and returns the first ending that can be recorded now, or NULL. */
static struct chore *take_ending(struct archiver *a)
{
    struct upkeep *k = &a->upkeep;

    for (struct list *l = k->endings.next; l != &k->endings; l = l->next) {
        if (!awaits_successor(a, chore_of(l))) {
            list_remove(l);
            return chore_of(l);
        }
    }
    return NULL;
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
        k->sweep_us = after_at_most(a, SWEEP_EVERY_MS);
        if (is_lowest(a) && !uuid_is_none(&cluster) &&
            a->node->env.quorum_fresh(a->node, 0)) {
            uuid_text(&cluster, add_chore(a, CHORE_SWEEP)->history.cluster);
        }
    }
    k->running = may_try_ending(a) ? take_ending(a) : NULL;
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
