/* The queue of drops and renames that the archive does not have yet. Each one
 * also has a file in the Raft directory, from which a restart queues it again.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "archive/timestamp.h"
#include "base/err.h"
#include "base/log.h"
#include "node/archive/chore.h"
#include "node/archive/ending_file.h"
#include "node/catalog/db_group.h"
#include "node/core/catalog.h"

/* A replaced database waits this long for its successor to be enrolled, and
 * this long for its successor's first upload. */
#define ENROLLMENT_US 10000000u
#define FIRST_UPLOAD_US 3600000000u

static void save_ending(struct archiver *a, struct chore *c)
{
    const char *raft_path = a->node->options->raft_path;
    const struct ending_file ending = {.number = ++a->upkeep.last_ending,
                                       .history = c->history,
                                       .db = c->db,
                                       .point = c->progress.point,
                                       .recreated = c->made_anew};
    int rv = ending_file_save(raft_path, &ending);

    c->file = ending.number;
    if (rv != 0) {
        log_warn("archive_upkeep_failed",
                 "why=\"cannot record in %s that %s was %s: %s. Keep the node "
                 "running until marmot history shows it\"",
                 raft_path, c->history.name, c->history.why, err_str(rv));
    }
}

static void on_ending_loaded(void *arg, const struct ending_file *ending,
                             int rv)
{
    struct archiver *a = arg;
    struct chore *c;

    a->upkeep.last_ending = ending->number;
    if (rv != 0) {
        log_warn("archive_upkeep_failed",
                 "why=\"cannot read %s/%" PRIu64
                 ".ending: %s. The archive may lack a drop or a rename. Check "
                 "with marmot history, and delete the file\"",
                 a->node->options->raft_path, ending->number, err_str(rv));
        return;
    }
    c = chore_add(a, CHORE_END);
    c->history = ending->history;
    c->db = ending->db;
    c->progress.point = ending->point;
    c->made_anew = ending->recreated;
    c->ended_us = archiver_now_us(a);
    c->loaded = true;
    c->file = ending->number;
}

int endings_load(struct archiver *a)
{
    return ending_files_load(a->node->options->raft_path, on_ending_loaded, a);
}

static bool has_unrecorded_end(const struct tracked *t)
{
    return t->suspended_end != NULL && !t->known;
}

void endings_add(struct archiver *a, struct tracked *t, const char *new_name)
{
    struct upkeep *k = &a->upkeep;
    struct chore *c = chore_add(a, CHORE_END);
    struct history *h = &c->history;

    if (has_unrecorded_end(t)) {
        t->suspended_end->resumed = true;
        t->suspended_end->loaded = false;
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
    save_ending(a, c);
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

void endings_suspend(struct archiver *a, struct tracked *t)
{
    struct upkeep *k = &a->upkeep;
    struct history h;
    struct chore *c;

    tracked_describe(a, t, &h);
    if (is_ending(k->running, h.name, h.id)) {
        atomic_store(&k->task.cancelled, true);
        t->suspended_end = chore_new();
        *t->suspended_end = *k->running;
        k->running->file = 0;
    }
    /* The earliest ending belongs to the period that the archive has. */
    while ((c = find_ending(k, h.name, h.id)) != NULL) {
        list_remove(&c->link);
        if (t->suspended_end == NULL) {
            t->suspended_end = c;
        } else {
            chore_finish(a, c);
        }
    }
}

void endings_release_suspended(struct archiver *a, struct tracked *t)
{
    if (has_unrecorded_end(t)) {
        free(t->suspended_end);
    } else if (t->suspended_end != NULL) {
        chore_finish(a, t->suspended_end);
    }
    t->suspended_end = NULL;
}

static void recall_rename(struct tracked *t, const struct chore *c)
{
    (void)archiver_set_text(&t->old_name, c->history.name);
    t->began_ms = c->history.ended_ms;
    if (t->ready_point == c->progress.point) {
        t->changed_ms = c->history.ended_ms;
    }
}

void endings_recall(const struct archiver *a, struct tracked *t)
{
    const struct list *endings = &a->upkeep.endings;
    const struct chore *predecessor = NULL;

    for (const struct list *l = endings->prev; l != endings; l = l->prev) {
        const struct chore *c = chore_of(l);
        if (c->loaded && uuid_equal(&c->db, &t->uuid) &&
            strcmp(c->history.new_name, t->name) == 0) {
            recall_rename(t, c);
            return;
        }
        if (predecessor == NULL && is_ending(c, t->name, NULL)) {
            predecessor = c;
        }
    }
    /* The database may have had the name since then. A restore to that time
     * must refuse, and not conclude that the name was vacant. */
    if (predecessor != NULL && predecessor->loaded &&
        !uuid_equal(&predecessor->db, &t->uuid) && t->db->m->pages != 0) {
        t->began_ms = predecessor->history.ended_ms;
    }
}

struct undone_rename endings_undone_rename(const struct tracked *t)
{
    struct undone_rename undone = {0};

    if (has_unrecorded_end(t)) {
        const struct history *h = &t->suspended_end->history;
        undone.time_ms = h->ended_ms;
        memcpy(undone.new_name, h->new_name, sizeof undone.new_name);
    }
    return undone;
}

bool endings_pending(const struct archiver *a, const char *name)
{
    return is_ending(a->upkeep.running, name, NULL) ||
           find_ending(&a->upkeep, name, NULL) != NULL;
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

static bool lacks_history(const struct database *db)
{
    return db != NULL && db->m != NULL &&
           (db->archive == NULL || db->archive->name == NULL);
}

/* A loaded ending waits until the logs show whether it was undone. Its database
 * and the present holder of the name also need it for endings_recall(). */
static bool awaits_replay(const struct archiver *a, const struct chore *c)
{
    return !db_group_absence_is_certain(a->node) ||
           lacks_history(catalog_find_uuid(a->node, &c->db)) ||
           lacks_history(catalog_find(a->node, c->history.name));
}

/* A loaded ending must not end a live history, or that of another cluster. */
static bool check_loaded(const struct archiver *a, const struct chore *c)
{
    const struct machine_db *m = catalog_lookup(a->node, c->history.name);
    struct uuid cluster = groups_cluster(a->node->groups);
    char text[UUID_TEXT_BYTES];

    if (m != NULL && uuid_equal(&m->uuid, &c->db)) {
        return false;
    }
    uuid_text(&cluster, text);
    if (strcmp(text, c->history.cluster) != 0) {
        log_warn(
            "archive_upkeep_failed",
            "why=\"database %s was %s before this cluster got its new id, so a "
            "restore may bring the name back. Check with marmot history\"",
            c->history.name, c->history.why);
        return false;
    }
    return true;
}

struct chore *endings_take(struct archiver *a)
{
    struct upkeep *k = &a->upkeep;

    for (struct list *l = k->endings.next; l != &k->endings;) {
        struct chore *c = chore_of(l);

        l = l->next;
        if ((c->loaded && awaits_replay(a, c)) || awaits_successor(a, c)) {
            continue;
        }
        list_remove(&c->link);
        if (!c->loaded || check_loaded(a, c)) {
            return c;
        }
        chore_finish(a, c);
    }
    return NULL;
}
