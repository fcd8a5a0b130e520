/* When a node asks for a lease, renews it, or claims it from a new leader. */
#include "base/invariant.h"
#include "replication/commit/proposals.h"
#include "replication/lease/lease_internal.h"
#include "replication/lease/rotation.h"

/* The predicted writer keeps an unused lease for this long. */
#define WANTED_US 3000000u

/* Times in questions are ours alone, also after a start. */
static uint64_t stamp_of(const struct database *db, uint64_t us)
{
    return us + db->env->start;
}

/* A lease shortens lease_answer_wait(). After a return with the commit there is
 * no such wait, but the request gives a busy writer its next turn sooner. If
 * the writer pauses, the request would only take the lease from the next node.
 */
static bool answer_wants_lease(const struct database *db)
{
    return proposal_waits(db) &&
           !(db->lease.returned && db->lease.turns.pauses);
}

/* Is it time to ask? A lease that is in use is renewed in good time. */
static bool is_due(struct database *db)
{
    const struct session *writer = session_writing(db);
    uint64_t half = db->env->times.lease_us / 2;
    uint64_t left = is_valid(db) ? db->lease.until_us - now(db) : 0;

    if (!db->lease.held) {
        return !list_empty(&db->waiters) || answer_wants_lease(db) ||
               is_next_writer(db) || is_importing(db) ||
               restore_is_running(db->restore) ||
               (writer != NULL && writer->confirm_us != 0);
    }
    if (!lease_is_used(db)) {
        if (left > 0) {
            wake_after(db, left); /* to give it back */
        }
        return false;
    }
    if (is_current(db) && left > half) {
        wake_after(db, left - half);
        return false;
    }
    return true;
}

static void ask(struct database *db, uint64_t leader)
{
    struct lease_message l = {
        .db = db->m->uuid,
        .epoch = db->lease.held ? db->lease.epoch : 0,
        .term = db->env->term(db->env->data, db->group),
    };

    ASSERT(leader != 0 && !db->m->frozen);
    db->lease.asked = true;
    db->lease.asked_us = now(db);
    db->lease.asked_leader = leader;
    l.stamp = stamp_of(db, db->lease.asked_us);
    if (db->lease.request == 0) {
        db->lease.request = l.stamp;
    }
    l.index = db->lease.request;
    db->env->lease_send(db->env->data, db, MESSAGE_LEASE_ASK, &l);
}

/* How long the same leader is not asked again. */
static uint64_t pause_us(const struct database *db)
{
    uint64_t again = db->env->times.ask_again_us;

    return db->lease.asked ? again : db->lease.held ? again / 2 : 0;
}

static bool may_ask(struct database *db, uint64_t leader)
{
    return db->m != NULL && !db->m->frozen && leader != 0 && is_due(db);
}

static void maybe_ask(struct database *db)
{
    uint64_t leader = db->env->leader(db->env->data, db->group);
    uint64_t age = now(db) - db->lease.asked_us;

    if (!may_ask(db, leader)) {
        return;
    }
    if (leader != db->lease.asked_leader || age >= pause_us(db)) {
        ask(db, leader);
        age = 0;
    }
    wake_after(db, pause_us(db) - age);
}

/* A node that has returned its lease has nothing to claim, so a new leader must
 * get its proposals before it grants the lease again. That leader may be the
 * old one in a new term, which has dropped them meanwhile. */
static void propose_in_this_term(struct database *db)
{
    uint64_t term = db->env->term(db->env->data, db->group);

    if (db->lease.term != term) {
        db->lease.term = term;
        proposal_send_again(db);
    }
    proposal_step(db);
}

/* What was asked lately may not have been heard. */
void lease_claim(struct database *db)
{
    uint64_t leader = db->env->leader(db->env->data, db->group);

    if (db->lease.returned) {
        propose_in_this_term(db);
    }
    if (db->lease.held && may_ask(db, leader)) {
        ask(db, leader);
    }
}

/* Predicts once per transaction, so a recalled lease is not requested again. A
 * replay of the log predicts nothing. */
static void predict_writer(struct database *db)
{
    struct lease_state *lease = &db->lease;
    uint64_t seen = lease->turns.seen_txid;

    if (db->m == NULL || db->m->position.txid == seen) {
        return;
    }
    lease->turns.seen_txid = db->m->position.txid;
    lease->wanted_until_us = 0;
    if (db->m->position.txid == seen + 1 && db->caught_up && !lease->held &&
        is_distant(db) && rotation_next(db->m) == db->env->node_id) {
        lease->wanted_until_us = now(db) + WANTED_US;
    }
}

void lease_step(struct database *db)
{
    predict_writer(db);
    lease_release_if_due(db);
    maybe_ask(db);
}
