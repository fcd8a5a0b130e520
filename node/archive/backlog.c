/* A hosted database is in the backlog from its first unarchived commit until
 * the index has all of them, whichever node uploads. */
#include "node/archive/backlog.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/invariant.h"
#include "node/archive/state.h"
#include "node/core/catalog.h"

/* After a failure, a node leaves the database to its peers for this long. */
#define FAILURE_MEMORY_US 60000000u

/* Also updates t->is_hosted. A node that would need a full file leaves the
 * database to a peer whose stamps reach back to the newest file. */
static enum archive_offer offer_of(const struct archiver *a, struct tracked *t)
{
    const struct database *db = catalog_find_uuid(a->node, &t->uuid);
    bool is_here = db != NULL && !copy_is_leaving(db) && t->dropped.ms == 0;
    bool is_ready = is_here && db->copy.state == DB_READY && db->caught_up;

    t->is_hosted = is_ready || (is_here && t->is_hosted);
    if (!is_ready) {
        return OFFER_NONE;
    }
    return t->failed_us != 0 ||
                   (t->row != NULL && t->row->progress.after[0] != 0 &&
                    !schedule_can_extend(&t->row->progress, &t->stamps))
               ? OFFER_WEAK
               : OFFER_GOOD;
}

static void leave(struct archiver *a, struct tracked *t)
{
    a->n_behind -= !list_empty(&t->behind_link);
    list_remove(&t->behind_link);
    ASSERT((a->n_behind == 0) == list_empty(&a->behind));
}

/* Rounds keep their rhythm unless a whole interval has passed without one. */
static uint64_t next_round_us(struct archiver *a)
{
    uint64_t now = archiver_now_us(a), interval_us = timing_interval_us(a);

    if (a->round_us <= now) {
        bool continues = a->round_us != 0 && a->round_us + interval_us > now;

        a->round_us = (continues ? a->round_us : now) + interval_us;
    }
    return a->round_us;
}

/* `since_us` is recent, so the search from the end is short. */
static void enter(struct archiver *a, struct tracked *t, uint64_t since_us)
{
    struct list *before = a->behind.prev;

    ASSERT(list_empty(&t->behind_link));
    ASSERT(t->is_hosted && t->dropped.ms == 0);
    while (before != &a->behind &&
           LIST_ENTRY(before, struct tracked, behind_link)->behind_since_us >
               since_us) {
        before = before->prev;
    }
    list_push_front(before, &t->behind_link);
    a->n_behind++;
    t->behind_since_us = since_us;
    t->overdue_us = 0;
    t->due_us = next_round_us(a);
    if (backlog_is_urgent(t) || since_us < a->drain_us) {
        t->due_us = 0;
    } else if (t->reviewed_point == 0) {
        /* A first file waits only for the peers' offers. */
        t->due_us = MIN(t->due_us, since_us + SECOND_US);
    }
    timing_wake_at(a, t->due_us);
}

/* Handles a row that has advanced since the last review. Returns the time from
 * which any remaining commits count as waiting. */
static uint64_t note_progress(struct archiver *a, struct tracked *t)
{
    struct archive_progress p = {0};
    uint64_t as_of_us = archiver_now_us(a);
    bool is_own = false, is_present = false;

    if (t->row != NULL) {
        p = t->row->progress;
    }
    if (t->stored != NULL &&
        (t->row == NULL || !schedule_is_further(&t->stored->row, t->row))) {
        as_of_us = t->stored->read_us;
        is_own = true;
        /* A successor may have deleted a file whose record had failed. */
        is_present = !t->stored->is_shared;
        free(t->stored);
        t->stored = NULL;
    }
    if (p.major >= t->major.file.last) {
        t->major = (struct major_file){0};
    }
    if (p.point > t->reviewed_point && progress_has_txid(&p)) {
        states_forget_before(&t->states, progress_txid(&p));
        t->is_confirmed =
            is_present || (t->is_confirmed && t->reviewed_point == 0);
        if (archiver_now_us(a) - t->failed_us >= FAILURE_MEMORY_US) {
            t->failed_us = 0;
        }
        /* What the first read of the index shows is not new progress. */
        if (is_own || t->reviewed_point != 0) {
            leave(a, t);
        }
        if (peers_any_failing(a)) {
            peers_report(a, t, false, 0);
        }
    }
    t->reviewed_point = p.point;
    return as_of_us;
}

void backlog_review(struct archiver *a, struct tracked *t)
{
    uint64_t as_of_us = note_progress(a, t);
    enum archive_offer offer = offer_of(a, t), before = t->offer;

    ASSERT(t->upload == NULL || t->stored == NULL);
    ASSERT(t->row == NULL || t->row->state == ROW_CURRENT);
    ASSERT(t->row == NULL || uuid_equal(&t->row->uuid, &t->uuid));
    if (offer != before) {
        t->offer = offer;
        peers_report(a, t, before == OFFER_NONE, 0);
    }
    permissions_review(a, t);
    if (!t->is_hosted || t->pages == 0 ||
        !(t->wants_full || t->stored != NULL ||
          tracked_archived(t).next_txid <= t->txid)) {
        leave(a, t);
    } else if (list_empty(&t->behind_link)) {
        enter(a, t, as_of_us);
    }
}

void backlog_take_state(struct archiver *a, struct tracked *t,
                        const struct archived_state *state)
{
    uint64_t known = tracked_archived(t).next_txid;

    if (a->announced.is_failing && state->next_txid > known) {
        t->peer_state = *state;
        /* What the first report shows is not new progress. */
        if (known != 0) {
            leave(a, t);
        }
    }
}

bool backlog_is_urgent(const struct tracked *t)
{
    return t->wants_full || tracked_archived(t).next_txid < t->urgent;
}

bool backlog_is_mine(const struct archiver *a, const struct tracked *t)
{
    return t->offer != OFFER_NONE &&
           (backlog_is_urgent(t) ||
            (t->offer == OFFER_GOOD && files_order_needs(t)) ||
            peers_archiver_of(a, t) == a->node->env.node_id);
}

void backlog_hurry(struct archiver *a, struct tracked *t)
{
    backlog_review(a, t);
    t->due_us = 0;
    timing_wake_at(a, 0);
}
