/* A transaction on its way into the log, once its parts are here
 * (proposal_parts.c).
 *
 * The outcome is only ever read from the state machine. A copy that left this
 * node may be appended at any later time, so the same token is proposed again
 * after every change of leader and now and then, which the compare-and-swap
 * makes harmless, until the state machine has moved past its base. A session
 * that waited longer than the deadline is told "outcome unknown"; the proposal
 * then goes on without it, and no lock is granted until it is decided. */
#include "replication/commit/proposals.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/failpoint.h"
#include "base/invariant.h"
#include "replication/commit/outcomes.h"
#include "replication/lease/lease.h"

static uint64_t now(const struct database *db)
{
    return db->env->now_us(db->env->data);
}

void proposal_destroy(struct proposal *p)
{
    for (uint32_t i = 0; i < p->n_entries; i++) {
        payload_unref(p->entries[i]);
    }
    if (p->large != NULL) {
        p->large_env->release(p->large, p->sent);
    }
    free(p->entries);
    free(p->numbers);
    free(p->hashes);
    free(p);
}

void proposal_drop(struct database *db, struct proposal *p)
{
    if (p->chained) {
        list_remove(&p->link);
    } else {
        db->proposal = NULL;
    }
    proposal_destroy(p);
    db->env->wake(db->env->data, db);
}

void proposal_free(struct database *db)
{
    if (db->proposal != NULL) {
        proposal_drop(db, db->proposal);
    }
}

void proposal_left(struct database *db)
{
    db->proposal->session = NULL;
    if (!db->proposal->complete || db->proposal->accepted) {
        proposal_free(db); /* the applier has what was accepted */
    }
}

void proposal_published(struct database *db, const struct wal_state *state)
{
    struct proposal *p = db->proposal;

    ASSERT(p->accepted && !p->chained);
    for (uint32_t i = 0; i < p->n_pages; i++) {
        if (p->numbers[i] <= p->db_pages) {
            checksum_set(&db->checksum, p->numbers[i], p->hashes[i]);
        }
    }
    checksum_resize(&db->checksum, p->db_pages);
    copy_published(db, &p->position);
    if (db->apply != NULL) {
        apply_expect(db->apply, state);
    }
    db->stats.commits++;
    proposal_free(db);
}

/* ---- answers to the session ---------------------------------------------- */

/* Its session, if there is one, has to do with it no more. */
static struct session *part_with(struct proposal *p)
{
    struct session *s = p->session;

    if (s == NULL) {
        return NULL;
    }
    p->session = NULL;
    /* Who has the slot rolls back, then unlocks. */
    session_turn(s, p->chained ? TURN_NONE : TURN_OWNED);
    return s;
}

/* A socket that breaks ends its session at once: this comes last. */
static void tell(struct session *s, const struct session_message *m)
{
    if (s != NULL) {
        s->db->env->session_send(s->db->env->data, s, m);
    }
}

static void finish(struct database *db, struct proposal *p,
                   const struct session_message *m)
{
    struct session *s = part_with(p);

    proposal_drop(db, p);
    /* The session must not take itself for another writer. */
    if (db->chain.writer == NULL && list_empty(&db->chain.proposals)) {
        slot_set_chain(db->slot, false);
    }
    tell(s, m);
}

void proposal_fail(struct database *db, struct proposal *p, uint8_t reason,
                   const char *text)
{
    struct session_message m = {.kind = SESSION_FAILED};

    m.refused.reason = reason;
    m.refused.text = text;
    m.refused.len = strlen(text);
    finish(db, p, &m);
}

/* SESSION_CONFLICT: nothing of it was or will be accepted. SESSION_UNKNOWN:
 * nobody can tell any more. */
static void give_up(struct database *db, struct proposal *p, uint8_t kind)
{
    struct session_message m = {.kind = kind};

    if (!p->complete) {
        p->bad = true; /* answered at its last part */
        p->bad_reason = REASON_BUSY;
        return;
    }
    db->stats.conflicts += kind == SESSION_CONFLICT;
    finish(db, p, &m);
}

/* ---- outcomes ------------------------------------------------------------ */

bool proposal_waits(const struct database *db)
{
    const struct proposal *p = db->proposal;

    return p != NULL && p->accepted && p->session != NULL &&
           p->session->turn == TURN_PROPOSING;
}

bool proposal_may_show(struct database *db, uint64_t txid)
{
    return db->env->may_show == NULL ||
           db->env->may_show(db->env->data, db, txid);
}

static void count_commit(struct database *db, const struct proposal *p)
{
    uint64_t t = now(db);

    histogram_add(&db->stats.commit_times, t - p->since_us);
    histogram_add(&db->stats.waits.majority, p->accepted_us - p->since_us);
    histogram_add(&db->stats.waits.visibility, t - p->accepted_us);
}

/* Who has the slot shows its transaction itself; who is chained must find it in
 * the file. Returns false if this node is not ready to answer. Otherwise only
 * the copies of other nodes can delay the answer, and not for long. */
static bool answer_accepted(struct database *db, struct proposal *p)
{
    struct session_message m = {.kind = SESSION_COMMITTED,
                                .position = p->position};

    ASSERT(p->accepted && p->session != NULL);
    if ((p->chained ? db->copy.at.position.txid < p->position.txid
                    : !proposal_may_show(db, p->position.txid)) ||
        lease_answer_wait(db, p->accepted_us) != 0) {
        return false;
    }
    if (!visibility_reached(db, p->position.txid, p->accepted_us,
                            p->raw_bytes)) {
        return true;
    }
    count_commit(db, p);
    FAILPOINT("node.committed");
    if (p->chained) {
        FAILPOINT("node.chain_committed");
        db->stats.commits++;
        db->stats.chained_commits++;
        finish(db, p, &m);
    } else {
        session_turn(p->session, TURN_COMMITTING);
        tell(p->session, &m);
    }
    FAILPOINT("node.answered");
    return true;
}

static void accepted(struct database *db, struct proposal *p,
                     const struct position *position)
{
    ASSERT(p->complete && p->sent && !p->accepted);
    ASSERT(position->txid == p->base.txid + 1);
    p->accepted = true;
    p->position = *position;
    p->accepted_us = now(db);
    if (p->session == NULL) {
        proposal_drop(db, p); /* the applier appends it as any other */
    } else if (p->chained || !answer_accepted(db, p)) {
        db->env->wake(db->env->data, db);
    }
}

/* The database has moved past the base, so the log has decided. If only a peer
 * can still tell how, the session waits for that until its deadline. */
static void judge_by_log(struct database *db, struct proposal *p)
{
    struct position after = {.txid = p->base.txid + 1};
    struct outcome winner;
    enum outcome_search search =
        outcome_search(db, after.txid, &p->asked_us, &winner);

    ASSERT(db->m != NULL && !p->accepted);
    if (search == OUTCOME_PENDING && p->session != NULL) {
        return;
    }
    if (search != OUTCOME_FOUND) {
        give_up(db, p, SESSION_UNKNOWN);
    } else if (winner.digest == outcome_digest(&p->token)) {
        after.hash = winner.hash;
        accepted(db, p, &after);
    } else {
        give_up(db, p, SESSION_CONFLICT);
    }
}

/* Decides a proposal whose base was passed, or whose chain is broken. */
static void judge(struct database *db, struct proposal *p, bool may_follow)
{
    if (db->m->position.txid <= p->base.txid) {
        if (p->chained && !may_follow && !chain_leads_to(db, &p->base)) {
            give_up(db, p, SESSION_CONFLICT);
        }
    } else if (p->sent) {
        judge_by_log(db, p);
    } else {
        give_up(db, p, SESSION_CONFLICT); /* It never left this node. */
    }
}

void proposal_judge(struct database *db)
{
    bool whole = chain_leads_to(db, &db->chain.position);

    if (!whole) {
        (void)chain_withdraw(db); /* before the file goes another way */
    }
    for (struct proposal *p = proposal_next(db, NULL), *next; p != NULL;
         p = next) {
        next = proposal_next(db, p);
        if (p->accepted && !p->chained) {
            continue;
        }
        if (db->m == NULL ||
            (p->chained && !uuid_equal(&db->m->uuid, &db->chain.db))) {
            give_up(db, p, SESSION_UNKNOWN); /* its database was dropped */
        } else if (!p->accepted) {
            judge(db, p, whole);
        }
    }
}

void proposal_decided(struct database *db, const struct token *token,
                      enum machine_verdict verdict)
{
    struct proposal *p = proposal_find(db, token);

    if (p == NULL || p->accepted) {
        return;
    }
    switch (verdict) {
    case VERDICT_CONFLICT:
        /* One that came before its base is sent again behind that. */
        if (p->base.txid <= db->m->position.txid || !p->chained) {
            give_up(db, p, SESSION_CONFLICT);
        }
        break;
    case VERDICT_INCOMPLETE:
        proposal_send_from(db, p);
        db->env->wake(db->env->data, db);
        break;
    case VERDICT_REPEATED: /* seen as accepted before: cannot be ours */
        give_up(db, p, SESSION_UNKNOWN);
        break;
    case VERDICT_FORGOTTEN:
        judge_by_log(db, p);
        break;
    case VERDICT_STALE: /* It gets a new stamp, or fails. */
        db->env->wake(db->env->data, db);
        break;
    case VERDICT_FROZEN: /* proposed again when it is not */
        break;
    }
}

/* ---- time ---------------------------------------------------------------- */

/* When its session has waited long enough, what never left this node has surely
 * failed; anything else goes on without the session. */
static void mind_deadline(struct database *db, struct proposal *p, uint64_t t)
{
    struct session_message unknown = {.kind = SESSION_UNKNOWN};
    uint64_t end = proposal_deadline_us(db, p);
    uint64_t next = db->env->times.propose_again_us;

    if (p->session != NULL && t < end) {
        next = end - t < next ? end - t : next;
    } else if (p->session != NULL && !p->sent) {
        proposal_fail(db, p, REASON_BUSY, "no quorum before the deadline");
    } else {
        tell(part_with(p), &unknown);
    }
    db->env->wake_after(db->env->data, db, next);
}

static void step_one(struct database *db, struct proposal *p, uint64_t t)
{
    if (p->accepted && !p->chained) {
        if (proposal_waits(db)) {
            (void)answer_accepted(db, p);
        }
    } else if (p->session == NULL && (p->accepted || !p->complete)) {
        proposal_drop(db, p);
    } else if (p->complete && !(p->accepted && answer_accepted(db, p))) {
        mind_deadline(db, p, t);
    }
}

static const char *refusal_text(const struct proposal *p)
{
    if (p->lacks_space) {
        return "this node or a majority cannot store the transaction. Free "
               "some disk space on the nodes that log parts_failed";
    }
    switch (p->bad_reason) {
    case REASON_READONLY:
        return SESSION_DEPOSED_TEXT;
    case REASON_BUSY:
        return SESSION_UNCONFIRMED_TEXT;
    default:
        return "the log of this node is full and cannot be compacted yet";
    }
}

void proposal_step(struct database *db)
{
    struct proposal *refused;
    uint64_t t;

    if (db->proposal == NULL && chain_is_idle(db)) {
        return;
    }
    proposal_judge(db);
    refused = proposal_send_due(db);
    if (refused != NULL && refused->complete) {
        proposal_fail(db, refused, refused->bad_reason, refusal_text(refused));
    }
    t = now(db);
    for (struct proposal *p = proposal_next(db, NULL), *next; p != NULL;
         p = next) {
        next = proposal_next(db, p);
        step_one(db, p, t);
    }
}
