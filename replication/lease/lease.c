/* The node's side of a lease: ask, renew, give back.
 *
 * A transaction that begins with the write lock must see whatever was
 * acknowledged anywhere before. Two rules make it so, together with a table
 * that has one holder at a time (lease_table.h):
 *
 * - A turn is granted, or kept, only while a lease is valid, and only when the
 *   log has been read up to the index that came with it. Whatever was
 *   acknowledged before the grant is below that index.
 * - A session is told at once that its transaction is accepted only while its
 *   node holds a valid lease from the leader of the term that the node is in:
 *   then nobody else has one, and who gets one later gets a later index. In any
 *   other case (the lease ran out or was given away in the middle, the leader
 *   changed) it is told when every grant made before has run out.
 *
 *   The exception is a lease that went back with the proposal: its next holder
 *   grants no lock before that transaction is decided.
 *
 * handover.h adds a third rule: a transaction that was begun under an earlier
 * lease does not commit after this node has granted a lock.
 *
 * A lease is counted from when it was asked for, on a clock that includes
 * suspended time. Neither a slow network nor a paused node or host makes it
 * last longer than its leader believes. */
#include "replication/lease/lease.h"

#include <stdio.h>

#include "base/invariant.h"
#include "base/log.h"
#include "replication/commit/idle_writer.h"
#include "replication/commit/proposals.h"
#include "replication/commit/slot_kept.h"
#include "replication/commit/staged_restore.h"
#include "replication/copy/health.h"
#include "replication/lease/lease_table.h"

/* A new lease is kept so long for the session that asked for it. If that was in
 * vain, the node does not keep one for OWE_PAUSE_US: it may be unable to write,
 * and must not slow the others down. */
#define OWE_US 1000000u
#define OWE_PAUSE_US 10000000u

/* From this round trip on, a commit takes longer than a handover. */
#define SLOW_COMMIT_US 250u

static uint64_t now(const struct database *db)
{
    return lease_clock_us(db->env);
}

static void wake_after(struct database *db, uint64_t us)
{
    db->env->wake_after(db->env->data, db, us);
}

static uint64_t distance_us(const struct database *db)
{
    const struct db_env *env = db->env;

    return env->distance_us == NULL ? 0
                                    : env->distance_us(env->data, db->group);
}

static bool is_valid(const struct database *db)
{
    return db->lease.held && now(db) < db->lease.until_us;
}

/* Valid, and from the leader through whom commits are learned. */
static bool is_current(const struct database *db)
{
    return is_valid(db) &&
           db->lease.term == db->env->term(db->env->data, db->group);
}

/* An import builds and proposes its transaction under the lease. */
static bool is_importing(const struct database *db)
{
    return db->copy.import.phase == IMPORT_PROPOSING;
}

bool lease_is_too_far(const struct database *db, char *why, size_t size)
{
    uint64_t us = distance_us(db), lease = db->env->times.lease_us;

    if (us <= lease - lease / 10) {
        return false;
    }
    snprintf(why, size,
             "a round trip to the voters takes %u ms, and a write lock needs "
             "less than %u ms. Write on a nearer node, or check the network",
             (unsigned)(us / 1000), (unsigned)(lease / 6 * 5 / 1000));
    return true;
}

bool lease_is_good(struct database *db)
{
    if (!is_valid(db) || (db->m != NULL && db->m->frozen)) {
        return false;
    }
    if (db->env->applied(db->env->data, db->group) < db->lease.index) {
        wake_after(db, 1000);
        return false;
    }
    return true;
}

/* The quantum starts after the fence. Otherwise two nodes could pass the lease
 * back and forth and commit nothing but fences. */
static void advance_handover(struct database *db)
{
    bool fenced = handover_is_fencing(db);

    if (handover_in_doubt(db) && lease_is_good(db) && handover_advance(db) &&
        fenced) {
        db->lease.since_us = now(db);
    }
}

bool lease_allows_lock(struct database *db)
{
    advance_handover(db);
    return lease_is_good(db) && !handover_blocks_lock(db);
}

uint64_t lease_share(struct database *db)
{
    ASSERT(db->lease.held);
    /* Read first, so that a suspension in between shortens the result. */
    uint64_t local = db->env->now_us(db->env->data);
    uint64_t t = now(db);

    slot_set_lease(db->slot, db->lease.until_us);
    return local + (t < db->lease.until_us ? db->lease.until_us - t : 0);
}

uint64_t lease_answer_wait(struct database *db, uint64_t since_us)
{
    uint64_t wait = lease_outlived_us(db->env->times.lease_us);
    uint64_t age = db->env->now_us(db->env->data) - since_us;

    if (is_current(db) || db->lease.returned || age >= wait) {
        return 0;
    }
    wake_after(db, wait - age);
    return wait - age;
}

/* ---- what the leader says ------------------------------------------------ */

bool lease_is_first(const struct database *db)
{
    return !db->lease.held && db->lease.released == 0;
}

/* Returns true if no other node can have held the lease since this node's
 * previous grant. */
static bool is_uninterrupted(const struct database *db,
                             const struct lease_message *l)
{
    return is_valid(db) || (db->lease.held && db->lease.epoch == l->epoch &&
                            db->lease.term == l->term);
}

static void begin_epoch(struct database *db)
{
    const struct session *first = session_first_waiting(db);
    bool owes = first != NULL && db->copy.state == DB_READY &&
                now(db) >= db->lease.owe_not_before_us;

    db->lease.granted_us = db->lease.since_us = now(db);
    db->lease.recalled = db->lease.returned = false;
    db->lease.owed = owes ? first->id : 0;
}

void lease_granted(struct database *db, const struct lease_message *l)
{
    uint64_t asked = l->stamp - db->env->start;
    uint64_t most = db->env->times.lease_us;
    uint64_t until = asked + (l->us < most ? l->us : most);
    bool same = db->lease.held && db->lease.epoch == l->epoch;

    /* The leader takes the request for one that crossed this grant, and would
     * repeat the grant permanently. Another request begins a new epoch. */
    if (l->epoch <= db->lease.released && asked <= now(db) &&
        asked >= db->lease.request - db->env->start) {
        db->lease.request = 0;
    }
    if (asked > now(db) || l->epoch <= db->lease.released ||
        l->term != db->env->term(db->env->data, db->group) ||
        (db->lease.held && l->epoch < db->lease.epoch) ||
        (same && l->term == db->lease.term && until <= db->lease.until_us)) {
        return; /* late, or not to us as we are now */
    }
    if (l->in_doubt != 0 && !is_uninterrupted(db, l)) {
        handover_begin(db, l->in_doubt);
    }
    if (!same) {
        begin_epoch(db);
    }
    db->lease.held = true;
    db->lease.asked = false;
    db->lease.epoch = l->epoch;
    db->lease.index = l->index;
    db->lease.term = l->term;
    db->lease.until_us = until;
    db->env->wake(db->env->data, db);
}

void lease_recalled(struct database *db, uint64_t epoch)
{
    if (db->lease.held && db->lease.epoch == epoch) {
        db->lease.recalled = true;
        db->env->wake(db->env->data, db);
    }
}

void lease_leader_changed(struct database *db)
{
    db->lease.asked = false;
    db->env->wake(db->env->data, db);
}

void lease_end_earlier(struct database *db, uint64_t term)
{
    if (!is_valid(db) || db->lease.term >= term) {
        return;
    }
    db->lease.until_us = now(db);
    slot_set_lease(db->slot, db->lease.until_us);
    slot_allow(db->slot, 0);
    /* An offered turn would otherwise last until its own deadline. */
    (void)chain_withdraw(db);
    db->env->wake(db->env->data, db);
}

/* ---- giving back --------------------------------------------------------- */

static void forget(struct database *db, uint64_t released)
{
    slot_allow(db->slot, 0);
    if (db->chain.direct.running) {
        (void)chain_withdraw(db);
    }
    db->lease =
        (struct lease_state){.released = released,
                             .used_us = db->lease.used_us,
                             .owe_not_before_us = db->lease.owe_not_before_us};
}

/* `doubt` is as in struct lease_message. */
static void send_release(struct database *db, uint64_t doubt)
{
    struct lease_message l = {.epoch = db->lease.epoch, .in_doubt = doubt};

    ASSERT(db->lease.held);
    forget(db, l.epoch);
    if (db->m == NULL) {
        return; /* the database was dropped, and its lease with it */
    }
    l.db = db->m->uuid;
    db->env->lease_send(db->env->data, db, MESSAGE_LEASE_RELEASE, &l);
}

/* `outstanding` is true if a transaction of this node can still commit. */
static void release(struct database *db, bool outstanding)
{
    send_release(db, outstanding ? DOUBT_UNBOUNDED : handover_doubt(db));
}

void lease_moved(struct database *db)
{
    forget(db, 0);
}

/* Returns true if the lease is in use or was lately. */
static bool is_used(struct database *db)
{
    if (db->owner != NULL || db->keeper != NULL || db->proposal != NULL ||
        !chain_is_idle(db) || is_importing(db) || handover_is_requested(db) ||
        restore_is_running(db->restore) || !list_empty(&db->waiters)) {
        db->lease.used_us = now(db);
    }
    return db->lease.used_us != 0 &&
           now(db) - db->lease.used_us < db->env->times.unused_us;
}

/* Does the end of its transaction depend on the session alone? */
static bool is_writing(const struct database *db)
{
    const struct session *s = session_writing(db);

    return s != NULL && (s->turn == TURN_OWNED || (s->turn == TURN_PROPOSING &&
                                                   !proposal_of(s)->complete));
}

/* Its transaction is in the log, whatever becomes of the session. The slot is
 * claimed, so that it has to ask for its next one. */
static bool is_only_publishing(const struct database *db)
{
    const struct proposal *p = proposal_next(db, NULL);

    while (p != NULL && p->accepted) {
        p = proposal_next(db, p);
    }
    return p == NULL && db->chain.writer == NULL && !db->chain.direct.running &&
           db->owner != NULL && db->owner->turn == TURN_COMMITTING;
}

/* A program at work keeps the lease however long that takes. One that has been
 * idle in its transaction for long loses it in the middle: its commit fails if
 * another node has granted a write lock since. */
static void release_if_idle(struct database *db)
{
    uint64_t limit = db->env->times.idle_us, idle = writer_idle_us(db);
    char program[64];

    if (session_is_deposed(session_writing(db))) {
        release(db, true); /* a paused instance must not block its successor */
        return;
    }
    if (limit == 0) {
        return;
    }
    if (idle < limit) {
        wake_after(db, limit - idle);
        return;
    }
    health_session_program(session_writing(db), program, sizeof program);
    log_warn("gave_way",
             "db=%s why=\"%s has been idle in a write transaction for %u s: "
             "another node writes now, and its commit may fail\"",
             db->name, program, (unsigned)(idle / 1000000u));
    release(db, true);
}

/* Returns the txid that this node's proposals lead to, if all of them have left
 * for the leader and no session can add another. Otherwise returns 0. */
static uint64_t last_proposed_txid(const struct database *db)
{
    uint64_t leader = db->env->leader(db->env->data, db->group), txid = 0;

    if (db->chain.writer != NULL || db->chain.direct.running ||
        db->keeper != NULL || db->orphan != 0 ||
        (db->owner != NULL && db->owner->turn == TURN_OWNED)) {
        return 0;
    }
    for (const struct proposal *p = proposal_next(db, NULL); p != NULL;
         p = proposal_next(db, p)) {
        if (!p->complete || p->bad || p->n_entries != 1 ||
            (!p->accepted && (p->n_sent != 1 || p->sent_leader != leader))) {
            return 0;
        }
        txid = p->base.txid + 1;
    }
    return txid;
}

/* Releases the lease behind the last proposal, without waiting for its commit.
 * The slot has been claimed. */
static void return_with_commit(struct database *db)
{
    uint64_t txid = last_proposed_txid(db);

    if (txid != 0 && is_current(db) && !handover_in_doubt(db) &&
        !is_importing(db) && db->m != NULL && db->m->page_size != 0 &&
        !db->m->frozen) {
        uint64_t term = db->lease.term;

        send_release(db, txid + 1);
        db->lease.term = term;
        db->lease.returned = true;
    }
}

/* Returns how long a recalled lease is kept. A handover takes about one round
 * trip, so writers that can share a commit get half of that. Any other writer
 * would have to wait for the last commit, during which the lease can travel. */
static uint64_t quantum_us(const struct database *db)
{
    const struct session *next = session_first_waiting(db);
    uint64_t quantum = db->env->times.quantum_us, trip = distance_us(db);

    if (next != NULL && next->chains) {
        return trip / 2 > quantum ? trip / 2 : quantum;
    }
    return trip >= SLOW_COMMIT_US && proposal_next(db, NULL) != NULL ? 0
                                                                     : quantum;
}

/* On a slow link, a new lease is usable only after the log has arrived, which
 * takes longer than a quantum. So the quantum begins with the turn of the
 * session that waited for the lease. A session that is granted the slot may
 * return to the head of the queue once, to renew its snapshot. */
static void track_owed_turn(struct database *db)
{
    const struct session *first = session_first_waiting(db);
    const struct session *writer = session_writing(db);
    struct lease_state *lease = &db->lease;
    uint64_t age = now(db) - lease->granted_us;

    if (lease->owed == 0 || (is_writing(db) && writer->id == lease->owed)) {
        return;
    }
    if (first == NULL || first->id != lease->owed) {
        lease->owed = 0;
    } else if (age >= OWE_US) {
        lease->owed = 0;
        lease->owe_not_before_us = now(db) + OWE_PAUSE_US;
    } else {
        lease->since_us = now(db);
        wake_after(db, OWE_US - age);
    }
}

/* Somebody else asks: give the lease back at the end of the quantum, between
 * transactions. */
static void release_if_free(struct database *db)
{
    uint64_t held = now(db) - db->lease.since_us;
    uint64_t quantum = quantum_us(db);

    if (db->lease.owed != 0) {
        return;
    }
    if (held < quantum) {
        wake_after(db, quantum - held);
        return;
    }
    if ((is_importing(db) && copy_is_busy(db)) ||
        restore_is_running(db->restore) ||
        (handover_is_fencing(db) && !list_empty(&db->waiters))) {
        return;
    }
    if (slot_claim(db) ? slot_is_free(db) : is_only_publishing(db)) {
        release(db, is_importing(db));
    } else {
        return_with_commit(db);
    }
}

/* A session can leave the lock and retake it without a message. If it commits
 * nothing, that looks like one endless transaction, so the session is asked to
 * report the end of this one. */
static void claim_long_turn(struct database *db)
{
    if (db->lease.recalled && db->owner != NULL &&
        db->owner->turn == TURN_OWNED &&
        db_now(db) - db->owner->since_us >= db->env->times.keep_us) {
        (void)slot_claim(db);
    }
}

/* Releases the lease if it is unused, or recalled and free. */
static void release_if_due(struct database *db)
{
    if (!db->lease.held) {
        return;
    }
    advance_handover(db);
    claim_long_turn(db);
    track_owed_turn(db);
    if (handover_doubt(db) == DOUBT_UNBOUNDED && handover_is_waiting(db)) {
        return; /* The next holder would fence without waiting. */
    }
    if (!db->lease.recalled) {
        if (!is_valid(db) && !is_used(db)) {
            release(db, false); /* or the others had to ask whether we live */
        }
    } else if (is_writing(db)) {
        release_if_idle(db);
    } else {
        release_if_free(db);
    }
}

bool lease_is_due_back(const struct database *db)
{
    return db->lease.recalled && db->lease.owed == 0 &&
           now(db) - db->lease.since_us >= quantum_us(db);
}

void lease_yield(struct database *db)
{
    track_owed_turn(db);
    if (lease_is_due_back(db)) {
        release_if_due(db);
    }
}

/* ---- asking -------------------------------------------------------------- */

/* Times in questions are ours alone, also after a start. */
static uint64_t stamp_of(const struct database *db, uint64_t us)
{
    return us + db->env->start;
}

/* Is it time to ask? A lease that is in use is renewed in good time. */
static bool is_due(struct database *db)
{
    const struct session *writer = session_writing(db);
    uint64_t half = db->env->times.lease_us / 2;
    uint64_t left = is_valid(db) ? db->lease.until_us - now(db) : 0;

    if (!db->lease.held) {
        /* A lease shortens lease_answer_wait(). After a return with the commit,
         * the request gives a busy writer its next turn sooner. */
        return !list_empty(&db->waiters) || proposal_waits(db) ||
               is_importing(db) || restore_is_running(db->restore) ||
               handover_is_requested(db) ||
               (writer != NULL && writer->confirm_us != 0);
    }
    if (!is_used(db)) {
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

void lease_step(struct database *db)
{
    release_if_due(db);
    maybe_ask(db);
}
