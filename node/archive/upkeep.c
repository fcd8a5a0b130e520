/* Every node that sees a drop or a rename records the end of the history, since
 * that is idempotent and any node may fail. The connected node with the lowest
 * id deletes the expired histories once a day. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "archive/retention.h"
#include "archive/timestamp.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "node/archive/internal.h"

#define FIRST_SWEEP_MS 3600000u
#define SWEEP_EVERY_MS 86400000u
#define RETRY_US 5000000u

/* It ends the history if that has an `ended_ms`, and otherwise prunes it. */
struct chore {
    struct list link;
    struct history history;
};

static struct archiver *archiver_of(struct task *task)
{
    return LIST_ENTRY(task, struct archiver, upkeep.task);
}

static struct chore *chore_of(const struct list *link)
{
    return LIST_ENTRY(link, struct chore, link);
}

static void schedule_sweep(struct archiver *a, uint64_t ms)
{
    ms = ms < a->options->keep_ms ? ms : a->options->keep_ms;
    a->upkeep.sweep_us = archiver_now_us(a) + ms * 1000;
}

void upkeep_init(struct archiver *a)
{
    list_init(&a->upkeep.chores);
    schedule_sweep(a, FIRST_SWEEP_MS);
}

void upkeep_close(struct archiver *a)
{
    struct list *l;

    while ((l = list_pop(&a->upkeep.chores)) != NULL) {
        free(chore_of(l));
    }
    free(a->upkeep.problem);
    storage_close(a->upkeep.task.storage);
}

/* ---- the queue ----------------------------------------------------------- */

static struct chore *chore_new(struct archiver *a, const struct history *h)
{
    struct chore *c = malloc(sizeof *c);

    if (c == NULL) {
        out_of_memory(sizeof *c);
    }
    c->history = *h;
    archiver_wake_at(a, 0);
    return c;
}

void upkeep_prune(struct archiver *a, const struct history *h)
{
    list_push(&a->upkeep.chores, &chore_new(a, h)->link);
}

void upkeep_end(struct archiver *a, const struct history *history,
                const char *new_name)
{
    struct history h = *history;

    h.ended_ms = timestamp_now();
    snprintf(h.why, sizeof h.why, "%s",
             new_name != NULL ? "renamed" : "dropped");
    snprintf(h.new_name, sizeof h.new_name, "%s",
             new_name != NULL ? new_name : "");
    list_push_front(&a->upkeep.chores, &chore_new(a, &h)->link);
    if (task_is_running(&a->upkeep.task) && a->upkeep.running == NULL) {
        a->upkeep.sweep_us =
            0; /* The sweep yields, and continues afterwards. */
        atomic_store(&a->upkeep.task.cancelled, true);
    }
}

/* `name` and `id` may be NULL to match any. */
static bool is_ending(const struct chore *c, const char *name, const char *id)
{
    return c != NULL && c->history.ended_ms != 0 &&
           (name == NULL || strcmp(c->history.name, name) == 0) &&
           (id == NULL || strcmp(c->history.id, id) == 0);
}

static struct chore *find_ending(const struct upkeep *k, const char *name,
                                 const char *id)
{
    for (const struct list *l = k->chores.next;
         l != &k->chores && chore_of(l)->history.ended_ms != 0; l = l->next) {
        if (is_ending(chore_of(l), name, id)) {
            return chore_of(l);
        }
    }
    return NULL;
}

void upkeep_cancel_end(struct archiver *a, const struct history *h)
{
    struct chore *c = find_ending(&a->upkeep, h->name, h->id);

    if (c != NULL) {
        list_remove(&c->link);
        free(c);
    }
    if (is_ending(a->upkeep.running, h->name, h->id)) {
        atomic_store(&a->upkeep.task.cancelled, true);
    }
}

bool upkeep_is_ending(const struct archiver *a, const char *name)
{
    return is_ending(a->upkeep.running, name, NULL) ||
           find_ending(&a->upkeep, name, NULL) != NULL;
}

/* ---- the work ------------------------------------------------------------ */

static int run_chore(struct task *task)
{
    struct archiver *a = archiver_of(task);
    struct upkeep *k = &a->upkeep;
    int64_t before_ms =
        timestamp_now() - (int64_t)a->options->keep_ms - archiver_grace_ms(a);

    if (k->running == NULL) {
        return retention_sweep(task->storage, k->cluster, before_ms,
                               &k->deleted);
    }
    return k->running->history.ended_ms != 0
               ? retention_end(task->storage, &k->running->history)
               : retention_prune(task->storage, &k->running->history, before_ms,
                                 &k->deleted);
}

static void on_chore_done(struct task *task)
{
    struct archiver *a = archiver_of(task);
    struct upkeep *k = &a->upkeep;
    struct chore *c = k->running;
    bool failed = task->rv != 0 && !atomic_load(&task->cancelled);

    k->running = NULL;
    if (k->deleted > 0) {
        log_info("archive_pruned", "db=%s files=%" PRIu64,
                 c != NULL ? c->history.name : "-", k->deleted);
    }
    if (failed && k->problem == NULL) {
        log_warn("archive_upkeep_failed", "why=\"%s\"", task->storage->why);
    }
    if (failed || k->deleted > 0 || is_ending(c, NULL, NULL)) {
        (void)archiver_set_text(&k->problem,
                                failed ? task->storage->why : NULL);
    }
    if (failed && is_ending(c, NULL, NULL)) {
        list_push_front(&k->chores, &c->link);
        k->retry_us = archiver_now_us(a) + RETRY_US;
    } else {
        free(c);
    }
    archiver_wake_at(a, 0);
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

void upkeep_dispatch(struct archiver *a)
{
    struct upkeep *k = &a->upkeep;
    struct uuid cluster = groups_cluster(a->node->groups);
    uint64_t now = archiver_now_us(a);
    bool sweeps = false;

    if (task_is_running(&k->task) || has_abandoned_upload(a)) {
        return;
    }
    if (now < k->retry_us) {
        archiver_wake_at(a, k->retry_us);
        return;
    }
    if (!list_empty(&k->chores)) {
        k->running = chore_of(list_pop(&k->chores));
    } else if (now >= k->sweep_us) {
        sweeps = is_lowest(a) && !uuid_is_none(&cluster);
        schedule_sweep(a, SWEEP_EVERY_MS);
    }
    if (k->running == NULL && !sweeps) {
        archiver_wake_at(a, k->sweep_us);
        return;
    }
    uuid_text(&cluster, k->cluster);
    k->deleted = 0;
    atomic_store(&k->task.cancelled, false);
    task_start(&k->task, run_chore, on_chore_done);
}
