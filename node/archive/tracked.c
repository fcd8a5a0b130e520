/* Every node with -archive tracks every database, so that it can take over.
 *
 *   idle --a commit--> waiting --due, this node's turn--> upload --> idle
 *                       ^   |
 *      its archiver has |   | due, another node's turn
 *      gone or failed   |   v
 *                      standby --that node reports progress--> idle */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "archive/timestamp.h"
#include "base/err.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "node/archive/branch.h"
#include "node/archive/former_names.h"
#include "node/archive/internal.h"
#include "node/archive/pending_name.h"
#include "node/core/history.h"

/* Peers get this long to report before this node lists the storage itself. */
#define SETTLE_US 1000000u
#define OVERDUE_EXTRA_US 5000000u
#define STOPPING_INTERVAL_US 1000000u

/* ---- queues -------------------------------------------------------------- */

static void dequeue(struct tracked *t)
{
    list_remove(&t->queue_link);
    t->queue = NULL;
}

static void move_to(struct list *queue, struct tracked *t)
{
    list_remove(&t->queue_link);
    list_push(queue, &t->queue_link);
    t->queue = queue;
}

static struct tracked *first_of(const struct list *queue)
{
    return list_empty(queue)
               ? NULL
               : LIST_ENTRY(queue->next, struct tracked, queue_link);
}

void tracked_hurry(struct archiver *a, struct tracked *t)
{
    if (t->queue != NULL) {
        dequeue(t);
        t->queue = &a->waiting;
        t->due_us = 0;
        list_push_front(&a->waiting, &t->queue_link);
        archiver_wake_at(a, 0);
    }
}

void tracked_hurry_waiting(struct archiver *a)
{
    for (struct list *l = a->waiting.next; l != &a->waiting; l = l->next) {
        LIST_ENTRY(l, struct tracked, queue_link)->due_us = 0;
    }
    archiver_wake_at(a, 0);
}

void tracked_hurry_all(struct archiver *a)
{
    struct tracked *t;

    while ((t = first_of(&a->unknown)) != NULL ||
           (t = first_of(&a->quiet)) != NULL) {
        move_to(&a->waiting, t);
    }
    tracked_hurry_waiting(a);
}

void tracked_check_all(struct archiver *a)
{
    for_each_database (db, a->node) {
        struct tracked *t = db->archive;
        if (t != NULL && t->progress.point != 0) {
            t->clone_check = CLONE_CHECK_WANTED;
            tracked_review(a, t);
            tracked_hurry(a, t);
        }
    }
}

void tracked_list_all(struct archiver *a)
{
    archiver_notice(
        a, NOTICE_OTHER_DIRECTORY, "-",
        "files were deleted or another directory has appeared at %s, so the "
        "node archives again what is missing. Check the mount and any rule "
        "that deletes files, and then run marmot verify -archive",
        a->url);
    for_each_database (db, a->node) {
        if (db->archive != NULL) {
            db->archive->wants_listing = true;
            tracked_review(a, db->archive);
        }
    }
    if (a->drain_us != 0) {
        tracked_hurry_all(a);
    }
}

void tracked_defer(struct archiver *a, struct tracked *t)
{
    move_to(&a->deferred, t);
}

static bool is_quiet(const struct tracked *t)
{
    return !t->known && t->stamps.upto + 1 == t->ready_point;
}

static uint64_t interval_us(const struct archiver *a)
{
    uint64_t us = a->options->every_ms * 1000;

    return atomic_load(&a->expects_stop) && us > STOPPING_INTERVAL_US
               ? STOPPING_INTERVAL_US
               : us;
}

static void enqueue(struct archiver *a, struct tracked *t)
{
    t->due_us = archiver_now_us(a) + (t->known ? interval_us(a) : SETTLE_US);
    move_to(t->known ? &a->waiting : &a->unknown, t);
    archiver_wake_at(a, t->due_us);
}

static void stand_by(struct archiver *a, struct tracked *t)
{
    t->due_us =
        archiver_now_us(a) + 3000 * a->options->every_ms + OVERDUE_EXTRA_US;
    move_to(&a->standby, t);
}

static void clear_behind(struct archiver *a, struct tracked *t)
{
    a->n_behind -= !list_empty(&t->behind_link);
    list_remove(&t->behind_link);
}

/* `since_us` is recent, so the search from the end is short. */
static void set_behind(struct archiver *a, struct tracked *t, uint64_t since_us)
{
    struct list *before = a->behind.prev;

    while (before != &a->behind &&
           LIST_ENTRY(before, struct tracked, behind_link)->behind_since_us >
               since_us) {
        before = before->prev;
    }
    t->behind_since_us = since_us;
    list_push_front(before, &t->behind_link);
    a->n_behind++;
}

/* ---- the state of one database ------------------------------------------- */

bool tracked_is_behind(const struct tracked *t)
{
    const struct machine_db *m = t->db->m;

    return t->name != NULL && m != NULL && m->pages > 0 &&
           (!t->known || t->wants_full || t->wants_listing ||
            t->clone_check != CLONE_CHECK_NONE ||
            t->progress.point <= m->position.txid);
}

static bool is_ready(const struct database *db)
{
    return db->m != NULL && db->copy.state == DB_READY && db->caught_up;
}

static enum archive_offer offer_of(const struct tracked *t)
{
    const struct archive_progress *p = &t->progress;

    if (t->name == NULL || !is_ready(t->db)) {
        return OFFER_NONE;
    }
    return t->failed_us != 0 ||
                   (p->after[0] != 0 && !schedule_can_extend(p, &t->stamps))
               ? OFFER_WEAK
               : OFFER_GOOD;
}

void tracked_review(struct archiver *a, struct tracked *t)
{
    enum archive_offer offer = offer_of(t);

    if (t->known) {
        endings_release_suspended(a, t);
    }
    if (t->name == NULL) {
        return;
    }
    if (offer != t->offer) {
        bool first = t->offer == OFFER_NONE;
        t->offer = offer;
        if (first) {
            peers_ask(a, t);
        } else {
            peers_report(a, t, false, 0);
        }
    }
    if (!tracked_is_behind(t)) {
        dequeue(t);
        clear_behind(a, t);
        return;
    }
    if (t->epoch != a->node->peer_epoch) {
        peers_ask(a, t);
    }
    if (list_empty(&t->behind_link)) {
        set_behind(a, t, archiver_now_us(a));
    }
    if (t->queue == &a->quiet ? !is_quiet(t)
                              : t->queue == NULL && t->upload == NULL) {
        enqueue(a, t);
    } else if (t->queue == &a->standby &&
               peers_archiver_of(a, t) == a->node->env.node_id) {
        tracked_hurry(a, t);
    }
}

void tracked_advanced(struct archiver *a, struct tracked *t, uint64_t as_of_us)
{
    states_forget_before(&t->states, t->progress.point);
    t->doubt_us = 0;
    dequeue(t);
    clear_behind(a, t);
    if (tracked_is_behind(t)) {
        set_behind(a, t, as_of_us);
    }
    archiver_succeeded(a, t);
}

/* The log has been replayed, so the database's name is current. */
static void begin_history(struct archiver *a, struct tracked *t)
{
    const struct machine_db *m = t->db->m;
    struct uuid cluster = groups_cluster(a->node->groups);
    const char *raft_path = a->node->options->raft_path;
    int rv;

    if (uuid_is_none(&cluster)) {
        db_wake_after(t->db, SETTLE_US / 10);
        return;
    }
    t->base = history_of(&cluster, &m->uuid);
    rv = branch_load(raft_path, t->base, &t->branch);
    if (rv != 0) {
        char text[TEXT_MAX];
        snprintf(text, sizeof text,
                 "database %s: cannot read %.1000s/%016" PRIx64
                 ".branch: %s. Copy the file from another node",
                 m->name, raft_path, t->base, err_str(rv));
        (void)archiver_set_text(&a->problem, text);
        db_wake_after(t->db, SETTLE_US);
        return;
    }
    t->name = strdup(m->name);
    if (t->name == NULL) {
        out_of_memory(strlen(m->name));
    }
    t->place = XXH3_64bits_withSeed(
        m->name, strlen(m->name),
        XXH3_64bits_withSeed(a->url, strlen(a->url), t->base));
    t->began_ms = timestamp_now();
    t->ready_point = m->position.txid + 1;
    if (t->old_name == NULL) {
        endings_recall(a, t);
    }
    endings_suspend(a, t);
}

void tracked_set_branch(struct archiver *a, struct tracked *t, uint8_t branch)
{
    int rv = branch_save(a->node->options->raft_path, t->base, branch);

    if (rv != 0) {
        log_warn("archive_failed",
                 "db=%s why=\"cannot record its new history in %s: %s\"",
                 t->name, a->node->options->raft_path, err_str(rv));
    }
    archiver_notice(a, NOTICE_OTHER_WRITER, t->name,
                    "a copy of this cluster has written to history %016" PRIx64
                    " of database %s in the archive, or this cluster was "
                    "rolled back. This cluster continues in history %016" PRIx64
                    ". Stop the copy, and run marmot verify -archive",
                    history_branch_id(t->base, t->branch), t->name,
                    history_branch_id(t->base, branch));
    if (t->upload != NULL) {
        upload_abandon(t->upload);
    }
    t->branch = branch;
    t->progress = (struct archive_progress){0};
    t->clone_check = CLONE_CHECK_NONE;
    t->doubt_us = t->failed_us = 0;
    tracked_review(a, t);
}

static void leave_history(struct archiver *a, struct tracked *t)
{
    if (t->name == NULL) {
        return;
    }
    if (t->upload != NULL) {
        upload_abandon(t->upload);
    }
    if (t->offer != OFFER_NONE) {
        t->offer = OFFER_NONE;
        peers_report(a, t, false, 0);
    }
    dequeue(t);
    clear_behind(a, t);
    archiver_succeeded(a, t);
    free(t->name);
    t->name = NULL;
    endings_release_suspended(a, t);
    t->known = t->from_peer = t->wants_full = t->wants_listing = false;
    t->progress = (struct archive_progress){0};
    t->clone_check = CLONE_CHECK_NONE;
    t->urgent = t->doubt_us = t->failed_us = t->offering = t->good = 0;
}

static void end_history(struct archiver *a, struct tracked *t,
                        const char *new_name)
{
    endings_add(a, t, new_name);
    (void)archiver_set_text(&t->old_name, new_name != NULL ? t->name : NULL);
    leave_history(a, t);
}

void tracked_free(struct archiver *a, struct tracked *t)
{
    if (t != NULL) {
        auto_restore_abandon(a, t);
        leave_history(a, t);
        stamps_close(&t->stamps);
        states_clear(&t->states);
        free(t->old_name);
        free(t->used_name);
        t->db->archive = NULL;
        free(t);
    }
}

/* Returns NULL if the database is not to be tracked. */
static struct tracked *track(struct archiver *a, struct database *db)
{
    static const struct uuid none;
    const struct uuid *uuid = db->m != NULL ? &db->m->uuid : &none;
    struct tracked *t = db->archive;

    if (a == NULL || a->stopped || copy_is_leaving(db)) {
        return NULL;
    }
    if (t == NULL) {
        t = db->archive = calloc(1, sizeof *t);
        if (t == NULL) {
            out_of_memory(sizeof *t);
        }
        t->db = db;
        list_init(&t->queue_link);
        list_init(&t->behind_link);
    }
    if (!uuid_equal(&t->uuid, uuid)) {
        auto_restore_abandon(a, t);
        leave_history(a, t);
        stamps_lose(&t->stamps);
        states_clear(&t->states);
        (void)archiver_set_text(&t->old_name, NULL);
        t->uuid = *uuid;
        if (a->options->restore) {
            pending_name_remove(a->node->options->raft_path, db->path);
        }
    }
    return t;
}

/* ---- events -------------------------------------------------------------- */

void archiver_step(struct node *n, struct database *db)
{
    struct archiver *a = n->archiver;
    struct tracked *t = track(a, db);

    if (t == NULL) {
        tracked_free(a, db->archive);
        return;
    }
    if (db->m == NULL) {
        auto_restore_step(a, t);
        return;
    }
    former_names_note_hosted(a, t);
    if (a->url[0] == '\0') {
        return;
    }
    states_add(&t->states, db->m->position.txid + 1, db->m->checksum);
    stamps_follow(&t->stamps, db->m->position.txid);
    if (t->name != NULL && strcmp(t->name, db->m->name) != 0) {
        end_history(a, t, db->m->name);
    }
    if (t->name == NULL && is_ready(db) && n->groups != NULL) {
        begin_history(a, t);
    }
    tracked_review(a, t);
}

void archiver_accepted(struct node *n, struct database *db,
                       const struct machine_accept *accept)
{
    struct tracked *t = track(n->archiver, db);

    if (t == NULL || n->archiver->url[0] == '\0') {
        return;
    }
    states_add(&t->states, accept->position.txid + 1, accept->txn->checksum);
    t->changed_ms = timestamp_now();
    stamps_begin(&t->stamps, accept->position.txid);
    for (const struct list *l = accept->parts->next; l != accept->parts;
         l = l->next) {
        struct piece part = LIST_ENTRY(l, struct machine_part, link)->entry;
        struct entry e;
        if (entry_decode(part.bytes, part.len, &e) == 0) {
            stamps_set_entry(&t->stamps, &e.txn.pages);
        } else {
            stamps_lose(&t->stamps);
        }
    }
    stamps_set_entry(&t->stamps, &accept->txn->pages);
}

void archiver_dropped(struct node *n, struct database *db)
{
    struct tracked *t = track(n->archiver, db);

    if (t != NULL && t->name != NULL) {
        end_history(n->archiver, t, NULL);
    }
}

/* ---- what is due --------------------------------------------------------- */

/* Returns false if the database has to wait for a free upload. */
static bool take_turn(struct archiver *a, struct tracked *t, uint64_t now)
{
    bool urgent = t->wants_full || t->wants_listing ||
                  t->clone_check != CLONE_CHECK_NONE ||
                  t->urgent > t->progress.point;
    bool mine = t->offer != OFFER_NONE &&
                (urgent || peers_archiver_of(a, t) == a->node->env.node_id);
    bool quiet = t->queue == &a->quiet;
    struct upload *u = upload_unused(a);

    if (mine && u == NULL) {
        return false;
    }
    dequeue(t);
    if (!mine) {
        stand_by(a, t);
    } else if (now < a->paused_until_us && a->drain_us == 0) {
        /* The weak offer lets a node that can reach the storage take over. */
        t->failed_us = now;
        tracked_review(a, t);
    } else {
        upload_begin(u, t, quiet);
    }
    return true;
}

static struct tracked *first_due(const struct archiver *a)
{
    struct tracked *known = first_of(&a->waiting);
    struct tracked *unknown = first_of(&a->unknown);

    return known == NULL || (unknown != NULL && unknown->due_us < known->due_us)
               ? unknown
               : known;
}

/* One upload at a time is reserved for quiet databases. They get the other
 * uploads only while nothing else is due. */
static struct tracked *next_turn(struct archiver *a, uint64_t now)
{
    struct tracked *t;
    bool quiet_served = false;

    while ((t = first_of(&a->unknown)) != NULL && t->due_us <= now &&
           is_quiet(t)) {
        move_to(&a->quiet, t);
    }
    for (unsigned i = 0; i < UPLOADS_MAX; i++) {
        quiet_served = quiet_served || a->uploads[i].quiet;
    }
    t = first_due(a);
    return t != NULL && t->due_us <= now &&
                   (quiet_served || list_empty(&a->quiet))
               ? t
               : first_of(&a->quiet);
}

void tracked_dispatch(struct archiver *a)
{
    uint64_t now = archiver_now_us(a);
    struct tracked *t;

    while ((t = next_turn(a, now)) != NULL && take_turn(a, t, now)) {
    }
    t = first_due(a);
    if (t != NULL && t->due_us > now) {
        archiver_wake_at(a, t->due_us);
    }
    /* The other node may be cut off from the log without knowing it. */
    while ((t = first_of(&a->standby)) != NULL && t->due_us <= now) {
        peers_report(a, t, true, t->stamps.upto + 1);
        stand_by(a, t);
    }
    if (t != NULL) {
        archiver_wake_at(a, t->due_us);
    }
}
