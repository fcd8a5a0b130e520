/* Decides whose records this cluster continues.
 *
 *   UNKNOWN --an empty or unrelated archive, or a choice--> FOUNDER
 *      |                                                       |
 *      +--the cluster was restored or recovered--> HEIR        | a record of
 *      |                                           |  \        v this cluster
 *      +--the newest record is this cluster's------|---+---> OWNER
 *                                                  v         |  ^
 *                another writer's record --> DISPLACED <-----+  |
 *                                                  +--a new timeline
 *
 * A later survey, as after the archive was emptied, can lead from any standing
 * to any other but UNKNOWN.
 *
 * A copy of the cluster has the same cluster id. Its records are recognized by
 * a log position or a checksum that this cluster never had, or by having this
 * node's id although this node did not write them. */
#include "node/archive/standing.h"

#include <stdlib.h>
#include <sys/param.h>
#include <xxhash.h>

#include "base/invariant.h"
#include "node/archive/rows.h"
#include "node/archive/wanted.h"
#include "node/catalog/db_group.h"
#include "node/core/catalog.h"
#include "node/sessions/read_index.h"

enum verdict { VERDICT_OURS, VERDICT_FOREIGN, VERDICT_UNDECIDED };

static bool is_of_cluster(const struct archiver *a, const struct index *x)
{
    struct uuid cluster = groups_cluster(a->node->groups);

    return uuid_equal(&x->header.cluster, &cluster);
}

/* Changes the standing, and moves `x`, which may be the table itself, into the
 * table. */
static void become(struct archiver *a, enum standing next, struct index *x)
{
    struct indexer *k = &a->indexer;
    const struct index_header *h = &k->table.header;
    bool is_new = next != k->standing || x->header.timeline != h->timeline;

    ASSERT(next != STANDING_UNKNOWN);
    ASSERT(!task_is_running(&k->task));
    ASSERT(x->header.number != 0 || next == STANDING_FOUNDER ||
           next == STANDING_DISPLACED);
    if (x != &k->table) {
        if (!is_of_cluster(a, x)) {
            rows_inherit(a, x);
        }
        index_move(&k->table, x);
    }
    k->standing = next;
    if (is_new) {
        k->has_claimed = a->upkeep.has_swept = false;
        k->listing_us = 0;
    }
    if (next == STANDING_OWNER || next == STANDING_HEIR) {
        k->bookmark.url = a->url_hash;
        k->bookmark.timeline = h->timeline;
        k->bookmark.number = h->number;
    }
    if (next == STANDING_OWNER) {
        k->bookmark.owner = h->cluster;
    }
    if (!is_new || h->complete_ms > k->bookmark.complete_ms) {
        k->bookmark.complete_ms = h->complete_ms;
    }
    rows_renew(a);
    past_names_forget_recorded(a);
    wanted_follow_table(a);
    timing_wake_at(a, 0);
    /* Another node may have lagged behind this one when it wrote the record. */
    if (h->process != k->process || next != STANDING_OWNER) {
        timing_record_by(
            a, archiver_now_us(a) + (peers_is_first(a) ? 0 : PEER_PATIENCE_US));
    }
}

/* Derives the id of the cluster's next timeline from the cluster id and the
 * parent, so that all nodes get the same one without a message. A displaced
 * copy of the cluster derives that id too. A timeline that follows the
 * operator's choice (-archive-restore=ID) therefore uses another seed. */
static void plan_timeline(struct archiver *a, const struct index_header *parent)
{
    struct uuid cluster = groups_cluster(a->node->groups);
    uint64_t seed =
        a->indexer.survey.has_chosen ? ~parent->timeline : parent->timeline;

    a->indexer.next_timeline = rivals_timeline_id(&cluster, seed);
    a->indexer.next_depth = parent->timeline != 0 ? parent->depth + 1 : 0;
}

/* Continues `x`, in a new timeline if `x` was never stored or if the operator
 * has chosen it. A choice, and a single container's takeover, need a record at
 * once. */
static void continue_record(struct archiver *a, enum standing next,
                            struct index *x)
{
    struct indexer *k = &a->indexer;

    if (k->survey.has_chosen || x->header.number == 0) {
        next = STANDING_FOUNDER;
        plan_timeline(a, &x->header);
    }
    k->wants_claim |=
        k->survey.has_chosen || (next == STANDING_HEIR &&
                                 options_is_single_container(a->node->options));
    k->survey.has_chosen = false;
    become(a, next, x);
}

void standing_take_own(struct archiver *a, struct index *x)
{
    continue_record(a, STANDING_OWNER, x);
}

bool standing_may_write(const struct archiver *a)
{
    return a->indexer.standing != STANDING_UNKNOWN &&
           (a->indexer.standing != STANDING_DISPLACED || a->has_new_commits);
}

/* Leaves the timeline to the writer of `other`, and decides when to begin a new
 * one:
 *
 * - A running cluster does so at once. Otherwise a recovery would take the
 *   other writer for its successor.
 * - A container that has lost its lease does have a successor. It begins a
 *   timeline only if it has commits to save.
 * - A cluster that starts behind the archive may itself be the copy. It waits
 *   for its first commit. */
static void yield_to(struct archiver *a, const struct index *other)
{
    struct indexer *k = &a->indexer;
    bool was_writing = k->standing == STANDING_OWNER;

    k->survey.has_chosen = false;
    plan_timeline(a, &other->header);
    k->wants_claim = was_writing
                         ? !options_is_single_container(a->node->options)
                         : k->wants_claim && k->standing != STANDING_HEIR;
    k->wants_claim |= k->has_lease;
    a->has_new_commits |= was_writing || k->has_lease;
    become(a, STANDING_DISPLACED,
           k->standing == STANDING_UNKNOWN ? &k->survey.remembered : &k->table);
    k->rivals = (struct rivals){.exist = true,
                                .are_unrestored = k->rivals.are_unrestored,
                                .displaced_by_copy = is_of_cluster(a, other)};
    warnings_log(a, WARNING_CONFLICT, "");
}

/* ---- a newer record ------------------------------------------------------ */

/* Returns true if a record has this node's id, but comes from a copy of this
 * host. This node's previous process may have written one record that its
 * bookmark lacks. */
static bool is_of_twin(const struct archiver *a, const struct index_header *h)
{
    const struct indexer *k = &a->indexer;
    bool is_previous = h->process == k->at_start.process;

    if (h->node != a->node->env.node_id) {
        return false;
    }
    if (h->timeline != k->bookmark.timeline) {
        return k->standing == STANDING_DISPLACED &&
               !(is_previous && h->number == 1);
    }
    return h->number > k->bookmark.number &&
           !(is_previous && h->number == k->at_start.number + 1);
}

/* Returns true if another displaced copy of the cluster has begun the timeline
 * that this cluster was about to begin. A peer's record there would lack
 * nothing that the table has. */
static bool is_earlier_fork(const struct archiver *a, const struct index *x)
{
    const struct index_header *own = &a->indexer.table.header;

    for (size_t i = 0; i < own->shards; i++) {
        if (i >= x->header.shards || x->header.applied[i] < own->applied[i]) {
            return true;
        }
    }
    for_each_row (row, x) {
        const struct tracked *t = tracked_find(a, &row->uuid);

        if (row->state == ROW_CURRENT && row->timeline == x->header.timeline &&
            progress_has_txid(&row->progress) && t != NULL &&
            !row_lacks(t->row, progress_txid(&row->progress) + 1)) {
            return true;
        }
    }
    return false;
}

/* Returns true if the row has a state that the database never had here. */
static bool contradicts_log(const struct archiver *a,
                            const struct index_row *row)
{
    const struct tracked *t = tracked_find(a, &row->uuid);
    const struct archive_progress *p = &row->progress;
    struct shard_match at;
    const struct state *s;

    if (row->state != ROW_CURRENT || !progress_has_txid(p) || t == NULL ||
        db_group_locate(a->node, &row->uuid, &at) != DB_FOUND || at.m->frozen) {
        return false;
    }
    s = states_get(&t->states, progress_txid(p));
    return progress_txid(p) > t->txid ||
           (s != NULL && s->checksum != (uint32_t)p->checksum);
}

/* Returns true if the node has applied all that its cluster had committed when
 * the record was read. */
static bool is_up_to_date(const struct archiver *a)
{
    struct node *n = a->node;
    bool confirmed = db_group_absence_is_certain(n);

    for (unsigned i = 0; i < n->options->shards; i++) {
        confirmed &=
            read_index_confirm(&n->group[i], a->indexer.found_us, NULL);
    }
    return confirmed;
}

static enum verdict judge(const struct archiver *a, const struct index *x)
{
    const struct index_header *h = &x->header;

    if (h->process == a->indexer.process) {
        return VERDICT_OURS;
    }
    if (!is_of_cluster(a, x) ||
        (is_of_twin(a, h) && (a->indexer.standing != STANDING_UNKNOWN ||
                              a->node->n_members <= 1))) {
        return VERDICT_FOREIGN;
    }
    if (peers_vouch_for(a, h)) {
        return VERDICT_OURS;
    }
    if (a->indexer.standing == STANDING_DISPLACED && is_earlier_fork(a, x)) {
        return VERDICT_FOREIGN;
    }
    if (!tracked_have_reached(a, h)) {
        return is_up_to_date(a) ? VERDICT_FOREIGN : VERDICT_UNDECIDED;
    }
    for_each_row (row, x) {
        if (contradicts_log(a, row)) {
            return VERDICT_FOREIGN;
        }
    }
    return VERDICT_OURS;
}

bool standing_take_found(struct archiver *a)
{
    struct indexer *k = &a->indexer;
    enum verdict verdict = judge(a, &k->found);

    ASSERT(k->found.header.number != 0);
    if (verdict == VERDICT_UNDECIDED) {
        return false;
    }
    if (verdict == VERDICT_OURS) {
        standing_take_own(a, &k->found);
    } else {
        yield_to(a, &k->found);
    }
    index_close(&k->found);
    index_survey_close(&k->survey);
    return true;
}

/* ---- a survey ------------------------------------------------------------ */

static bool has_databases(const struct index *x)
{
    for_each_row (row, x) {
        if (row_is_recoverable(row)) {
            return true;
        }
    }
    return false;
}

/* Begins an empty timeline beside the unrelated data in `other`. If that data
 * has no index, it gets a timeline too, so that a recovery can choose it. */
static void begin_beside(struct archiver *a, struct index *other)
{
    struct indexer *k = &a->indexer;
    struct index_header *h = &other->header;
    struct index empty = {0};

    if (h->number == 0 && other->count > 0) {
        h->cluster = h->released_cluster;
        h->timeline = XXH3_64bits(&h->cluster, sizeof h->cluster);
        index_copy(&k->rival, other);
    }
    k->rivals.are_unrestored = true;
    k->survey.has_chosen = false;
    k->bookmark.complete_ms = 0;
    continue_record(a, STANDING_FOUNDER, &empty);
}

void standing_take_survey(struct archiver *a)
{
    struct indexer *k = &a->indexer;
    struct index_survey *v = &k->survey;

    if (v->was_emptied) {
        a->findings.loss_us = archiver_now_us(a);
    }
    if (v->adoption.warning[0] != '\0') {
        memcpy(a->findings.adoption, v->adoption.warning, STORAGE_WHY_BYTES);
    }
    if (v->result == SURVEY_OWN || v->result == SURVEY_TAKEN) {
        index_move(&k->found, &v->head);
        return;
    }
    if (v->result == SURVEY_INHERITED ||
        (v->result == SURVEY_UNKNOWN &&
         (v->recovers || is_of_cluster(a, &v->head) ||
          !has_databases(&v->head) || peers_vouch_for(a, &v->head.header) ||
          rows_match_cluster(a, &v->head)))) {
        continue_record(a, STANDING_HEIR, &v->head);
    } else {
        begin_beside(a, &v->head);
    }
    index_survey_close(v);
}
