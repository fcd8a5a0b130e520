/* What the control pane shows of the archive, and POST /archive/NAME. */
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "base/err.h"
#include "node/archive/backlog.h"
#include "node/archive/state.h"
#include "node/catalog/db_group.h"
#include "node/core/catalog.h"
#include "pane/archive.h"
#include "pane/conditions.h"

#define STUCK "the archive does not respond. Check its disk or its file server"

/* The archive is far behind if a commit is this many intervals late, within
 * these bounds. */
#define LATE_INTERVALS 5u
#define LATE_MS_MIN 5000u
#define LATE_MS_MAX 300000u

static uint64_t behind_ms(const struct archiver *a, const struct tracked *t)
{
    return list_empty(&t->behind_link)
               ? 0
               : (archiver_now_us(a) - t->behind_since_us) / 1000;
}

static uint64_t oldest_behind_ms(const struct archiver *a)
{
    return list_empty(&a->behind)
               ? 0
               : behind_ms(a, LIST_ENTRY(a->behind.next, struct tracked,
                                         behind_link));
}

static bool is_far_behind(const struct archiver *a)
{
    uint64_t every_ms = a->options->every_ms;
    uint64_t late_ms = MAX(LATE_INTERVALS * every_ms, LATE_MS_MIN);

    return oldest_behind_ms(a) >= every_ms + MIN(late_ms, LATE_MS_MAX);
}

/* The uploads of one interval take longer than a restore to a time allows. */
static bool is_stretched(const struct archiver *a)
{
    int64_t tolerance_ms =
        ltx_chain_tolerance_ms((int64_t)a->options->every_ms);

    return archiver_now_us(a) - a->saturated_us < 2 * SECOND_US &&
           oldest_behind_ms(a) > (uint64_t)tolerance_ms;
}

static const char *problem_of(const struct archiver *a)
{
    const char *why = auto_restore_problem(a);

    if (why == NULL) {
        why = tasks_are_stuck(&a->tasks) ? STUCK : warnings_failure(a);
    }
    return why != NULL ? why : "";
}

bool archiver_see(struct node *n, struct pane_archive *out)
{
    const struct archiver *a = n->archiver;

    if (a == NULL || a->url[0] == '\0') {
        return false;
    }
    *out = (struct pane_archive){.url = a->url,
                                 .every_ms = a->options->every_ms,
                                 .behind_ms = oldest_behind_ms(a),
                                 .waiting = a->n_behind,
                                 .restoring = auto_restore_count(a),
                                 .files = a->files,
                                 .bytes = a->bytes,
                                 .failures = a->failures,
                                 .why = problem_of(a)};
    if (a->indexer.standing == STANDING_UNKNOWN && !db_group_all_read(n)) {
        out->waiting = ARCHIVE_WAITING_UNKNOWN;
        out->why = "the backlog is unknown until this node has a majority";
    }
    return true;
}

static struct tracked *tracked_of(const struct archiver *a,
                                  const struct database *db)
{
    return a != NULL && db != NULL && db->m != NULL
               ? tracked_find(a, &db->m->uuid)
               : NULL;
}

void archiver_see_database(const struct node *n, const struct database *db,
                           struct pane_archived *out)
{
    const struct tracked *t = tracked_of(n->archiver, db);
    struct archived_state state;

    *out = (struct pane_archived){.tracked = t != NULL && t->is_hosted};
    if (!out->tracked) {
        return;
    }
    out->node = peers_archiver_of(n->archiver, t);
    out->behind_ms = behind_ms(n->archiver, t);
    state = tracked_archived(t);
    out->history = state.history;
    out->stored = state.next_txid != 0 &&
                  (t->row == NULL || strcmp(t->row->name, db->m->name) == 0);
    out->txid = state.next_txid - 1;
    out->checksum = state.checksum;
    out->time_ms = state.time_ms;
}

void archiver_locate(const struct node *n, const struct database *db,
                     char *path, size_t size)
{
    const struct tracked *t = tracked_of(n->archiver, db);
    const char *directory;

    if (t == NULL || t->row == NULL) {
        return;
    }
    directory = n->archiver->indexer.table.header.connected;
    if (t->row->connected[0] != '\0') {
        snprintf(path, size, "%s", t->row->connected);
    } else if (directory[0] != '\0') {
        snprintf(path, size, "%s/%s", directory, t->row->file);
    }
}

void archiver_conditions(const struct node *n, struct conditions *found)
{
    const struct archiver *a = n->archiver;

    if (a == NULL) {
        return;
    }
    if (auto_restore_problem(a) != NULL) {
        conditions_add(found, CONDITION_ARCHIVE_RESTORE_WAITING,
                       "-archive-restore is waiting: %s",
                       auto_restore_problem(a));
    }
    if (warnings_failure(a) != NULL) {
        conditions_add(found, CONDITION_ARCHIVE_FAILING,
                       "this node cannot archive %s", warnings_failure(a));
    }
    if (tasks_are_stuck(&a->tasks)) {
        conditions_add(found, CONDITION_ARCHIVE_FAILING, STUCK);
    }
    if (is_far_behind(a)) {
        conditions_add(
            found, CONDITION_ARCHIVE_BEHIND,
            "the archive is far behind. A recovery would lack recent commits");
    } else if (is_stretched(a)) {
        conditions_add(found, CONDITION_ARCHIVE_STRETCHED,
                       "%u databases wait for an upload, so the archive's "
                       "interval has stretched to %" PRIu64 " s",
                       a->n_behind, oldest_behind_ms(a) / 1000);
    }
    warnings_add_conditions(a, found);
}

static void hurry(struct archiver *a, struct tracked *t, bool full)
{
    t->urgent = t->txid + 1;
    t->wants_full = t->wants_full || full;
    a->paused_until_us = a->indexer.retry_us = 0;
    backlog_hurry(a, t);
    if (a->indexer.record_us != UINT64_MAX) {
        timing_record_by(a, 0);
    }
}

/* A restored cluster's rows are provisional until its first record. */
static bool is_recorded(const struct archiver *a, const struct tracked *t)
{
    const struct index_header *h = &a->indexer.table.header;

    return a->indexer.standing == STANDING_OWNER && t->row != NULL &&
           t->row->record <= h->number && t->row->timeline == h->timeline;
}

static const char *obstacle_of(const struct archiver *a,
                               const struct tracked *t)
{
    if (a->indexer.standing == STANDING_DISPLACED && !standing_may_write(a)) {
        return "another cluster or a copy of this one has continued the "
               "archive";
    }
    return t->failed_us != 0 ||
                   (a->indexer.failures > 0 && a->indexer.retry_us != 0)
               ? problem_of(a)
               : "";
}

int archiver_now(struct node *n, const char *name, struct pane_archive_now *now,
                 char *why, size_t size)
{
    struct archiver *a = n->archiver;
    struct database *db = catalog_find(n, name);
    struct tracked *t = tracked_of(a, db);
    bool archives = a != NULL && a->url[0] != '\0';

    if (!archives || db == NULL) {
        snprintf(why, size,
                 !archives ? "this node runs without -archive"
                           : "this node has no such database");
        return ERR_NOT_FOUND;
    }
    if (t == NULL || t->offer == OFFER_NONE || db->m == NULL ||
        db->m->pages == 0) {
        snprintf(why, size, "database %s is empty or not ready on this node",
                 name);
        return ERR_MISMATCH;
    }
    if (now->txid > t->txid) {
        now->txid = t->txid;
        hurry(a, t, now->full);
    } else if (now->txid >= t->urgent || now->full) {
        hurry(a, t, now->full);
    }
    now->url = a->url;
    now->why = obstacle_of(a, t);
    archiver_see_database(n, db, &now->archived);
    now->archived.stored &= is_recorded(a, t);
    a->indexer.wants_claim |=
        !is_recorded(a, t) && a->indexer.standing != STANDING_OWNER;
    if (a->indexer.wants_claim) {
        timing_record_by(a, 0);
    }
    return 0;
}
