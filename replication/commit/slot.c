/* Who may write: the node's own queue of sessions. The node's lease is in
 * lease.c.
 *
 * A turn is granted only when the local file shows exactly the position that
 * the state machine has reached, so that the session builds on what is
 * committed. While any session has the slot nothing is appended to the file.
 * How a session takes and leaves it without a message is in slot_kept.c.
 *
 * A parked session sits in its application's busy handler and may never come
 * back, so its turn is only offered, for a short time. */
#include "replication/commit/slot.h"

#include <stdio.h>
#include <string.h>

#include "base/failpoint.h"
#include "base/invariant.h"
#include "replication/commit/empty_file.h"
#include "replication/commit/idle_writer.h"
#include "replication/commit/lock_conditions.h"
#include "replication/commit/proposals.h"
#include "replication/commit/slot_kept.h"
#include "replication/copy/file_position.h"
#include "replication/lease/lease.h"
#include "wire/node_message.h"

#define NEW_US 1000000u

static void say(struct session *s, uint8_t kind)
{
    struct session_message m = {.kind = kind};

    s->db->env->session_send(s->db->env->data, s, &m);
}

static uint64_t now(const struct database *db)
{
    return db->env->now_us(db->env->data);
}

static void wake(struct database *db)
{
    db->env->wake(db->env->data, db);
}

/* ---- turns --------------------------------------------------------------- */

/* A node that is stopped, or hears nobody, must not be the last to know that
 * others write: what it knows now counts for twice the time after which it
 * would look again, and never longer than the lease. */
static void allow(struct database *db)
{
    uint64_t until =
        db->env->now_us(db->env->data) + 2 * db->env->times.keep_us;

    if (lock_may_keep(db)) {
        uint64_t lease_end = lease_share(db);

        slot_allow(db->slot, until < lease_end ? until : lease_end);
    } else if (lock_is_refused(db)) {
        /* A fast writer commits megabytes before its permission expires. */
        slot_allow(db->slot, 0);
    }
}

static void slot_hand_over(struct session *s)
{
    allow(s->db);
    slot_offer(s->db->slot, (uint32_t)s->id, &s->db->copy.at.position);
}

/* Reclaims a retained write lock when it is due. */
static void slot_keep_step(struct database *db)
{
    uint64_t keep = db->env->times.keep_us, kept;

    if (db->owner != NULL || db->keeper != NULL || slot_offered(db) != NULL) {
        allow(db);
    }

    if (db->keeper != NULL) {
        kept = db->env->now_us(db->env->data) - db->keeper->since_us;
        if (kept >= keep || !lock_may_keep(db)) {
            if (slot_claim(db)) {
                db->env->wake(db->env->data, db); /* to start the WAL over */
            }
        } else {
            keep -= kept;
        }
    }
    /* An owner may have left without a word, after COMMITTED soon. */
    if (db->keeper != NULL ||
        (db->owner != NULL && db->owner->turn == TURN_COMMITTING)) {
        db->env->wake_after(db->env->data, db, keep);
    } else if (db->owner != NULL) {
        uint64_t reserved = slot_reservation_left_us(db->slot, now(db));

        db->env->wake_after(
            db->env->data, db,
            reserved > 0 && reserved < 10 * keep ? reserved : 10 * keep);
    }
}

static bool may_grant(struct database *db)
{
    return slot_is_free(db) && lock_may_grant(db);
}

/* The only function that grants the write lock on request. Only the head of the
 * queue can get it. Returns false if the session has to wait. */
static bool grant(struct session *s)
{
    struct database *db = s->db;
    struct session_message m = {.kind = SESSION_GRANT};

    if (!slot_claim(db) || s != session_first_waiting(db) ||
        !slot_is_free(db) ||
        !(s->local_lock ? lock_file_is_available(db) : lock_may_grant(db))) {
        return false;
    }
    ASSERT(s->local_lock || db->lease.held);
    slot_taken(s);
    s->was_granted = true;
    if (s->reserves) {
        slot_grant_reserved(db->slot, (uint32_t)s->id, now(db));
    } else {
        slot_grant(db->slot, (uint32_t)s->id);
    }
    m.position = s->base;
    FAILPOINT("node.granted");
    db->env->session_send(db->env->data, s, &m);
    FAILPOINT("node.granted_sent");
    return true;
}

/* The session may take the offered slot without asking, or send LOCK. */
static void offer(struct session *s)
{
    session_turn(s, TURN_OFFERED);
    slot_hand_over(s);
    say(s, SESSION_OFFER);
    s->db->env->wake_after(s->db->env->data, s->db, s->db->env->times.offer_us);
}

/* An offer that nobody took is over: on to the next. */
static void end_stale_offer(struct database *db)
{
    struct session *s = session_first_waiting(db);
    uint64_t age;

    if (s == NULL || s->turn != TURN_OFFERED) {
        return;
    }
    age = now(db) - s->since_us;
    if (age >= db->env->times.offer_us && slot_claim(db)) {
        session_missed_turn(s);
    } else if (age < db->env->times.offer_us) {
        db->env->wake_after(db->env->data, db, db->env->times.offer_us - age);
    }
}

/* Is what it builds on still the newest, and will it stay so? */
static void answer_confirm(struct database *db)
{
    struct session *s = session_writing(db);
    struct session_message m = {.kind = SESSION_GRANT};
    bool newest;
    uint64_t age, deadline = db->env->times.deadline_us;

    if (s == NULL || s->confirm_us == 0) {
        return;
    }
    age = now(db) - s->confirm_us;
    m.position = s->base;
    newest = db->m != NULL && position_equal(&s->base, &db->m->position);
    if (s->turn != TURN_OWNED || !(newest || chain_is_written(db))) {
        say(s, SESSION_CONFLICT);
    } else if (newest && lease_is_good(db)) {
        db->env->session_send(db->env->data, s, &m);
    } else if (age >= deadline) {
        session_refuse(s, REASON_BUSY, "no quorum before the deadline");
    } else {
        db->env->wake_after(db->env->data, db, deadline - age);
        return;
    }
    s->confirm_us = 0;
}

/* Nobody is granted the lock before the cluster has the content of a database
 * that was brought, or while another file takes the place of one. A program
 * that was there before must not be refused because of it: it is asked to wait.
 */
static void ask_for_patience(struct database *db)
{
    const struct db_env *env = db->env;
    bool arriving = db->m == NULL || db->copy.state == DB_RESTORING ||
                    !content_majority_holds(db) ||
                    db->enrollment.permissions_pending;

    if (arriving && session_first_waiting(db) != NULL &&
        env->quorum_fresh(env->data, db->group)) {
        slot_be_new(db->slot, now(db) + NEW_US);
        env->wake_after(env->data, db, NEW_US / 2);
    } else if (!arriving) {
        slot_be_new(db->slot, 0);
    }
}

void slot_commit_empty(struct database *db, bool is_wanted)
{
    handover_request(db, is_wanted && !lock_is_refused(db));
    if (handover_is_requested(db) && slot_claim(db) && may_grant(db)) {
        /* The next may_grant() proposes the fence that this doubt requires. */
        handover_begin(db, DOUBT_UNBOUNDED);
        db_wake(db);
    }
}

void slot_step(struct database *db)
{
    struct session *s;

    ask_for_patience(db);
    answer_confirm(db);
    end_stale_offer(db);
    lease_yield(db);
    chain_step(db);
    s = session_first_waiting(db);
    if (s != NULL && s->turn == TURN_WAITING) {
        (void)grant(s);
    } else if (s != NULL && s->turn == TURN_PARKED && slot_claim(db) &&
               may_grant(db)) {
        offer(s);
    }
    writer_step(db);
    lease_step(db);
    slot_keep_step(db);
}

/* ---- what a session says ------------------------------------------------- */

/* During a replay or a move, a later entry may restore the file's path. */
static bool was_renamed(const struct database *db)
{
    return db->m != NULL && db->caught_up && !db->m->frozen &&
           database_path_is_outdated(db);
}

static void lock(struct session *s, bool reserves)
{
    struct database *db = s->db;
    char why[TEXT_MAX / 2];

    FAILPOINT("node.lock");
    slot_look(db);
    if (!db_env_may_write(db->env) ||
        (db->env->replica && database_is_empty(db))) {
        session_refuse(s, REASON_READONLY,
                       db->env->write_through
                           ? "this node is a replica: create the database on "
                             "a voter"
                           : "this node is a replica: write on a voter, or "
                             "start this node with -write-through");
        return;
    }
    if (db->copy.state == DB_REFUSED || db->copy.blocked == BLOCKED_ALIAS ||
        db->copy.blocked == BLOCKED_FORMER_NAME) {
        session_refuse(s, REASON_IO, copy_blocked_text(&db->copy));
        return;
    }
    if (db->copy.blocked == BLOCKED_PERMISSION) {
        session_refuse(s, REASON_READONLY, copy_blocked_text(&db->copy));
        return;
    }
    s->reserves = reserves;
    if (s->turn == TURN_OFFERED && grant(s)) {
        return;
    }
    if (database_disk_full(db, why, sizeof why)) {
        session_refuse(s, REASON_FULL, why);
        return;
    }
    if (!db->env->quorum_fresh(db->env->data, db->group)) {
        db->env->why_no_quorum(db->env->data, db->group, why, sizeof why);
        session_refuse(s, REASON_BUSY, why);
        return;
    }
    if (db->forgetting.writes_refused || lease_is_too_far(db, NULL, 0) ||
        was_renamed(db)) {
        database_why_closed(db, why, sizeof why);
        session_refuse(s, REASON_BUSY, why);
        return;
    }
    if (db->keeper == s) {
        slot_claim(db);
    }
    if (db->owner == s || session_is_chained(s)) {
        /* A faulty guest: it is writing and asks again. */
        session_refuse(s, REASON_BUSY, "this session has the lock already");
        return;
    }
    if (s->turn == TURN_NONE) {
        list_push(&db->waiters, &s->wait);
    }
    if (s->turn != TURN_WAITING) {
        session_turn(s, TURN_WAITING);
    }
    wake(db);
}

static void lock_outside_chain(struct session *s, bool reserves)
{
    s->chains = s->was_granted = false;
    if (s->db->chain.writer == s) {
        (void)chain_withdraw(s->db);
    }
    lock(s, reserves);
}

void slot_lock(struct session *s)
{
    lock_outside_chain(s, false);
}

void slot_reserve(struct session *s)
{
    lock_outside_chain(s, true);
}

void slot_lock_or_chain(struct session *s)
{
    s->chains = !s->lacks_buffer;
    s->was_granted = false;
    if (s->turn != TURN_INVITED) { /* or its TURN is on its way */
        lock(s, false);
    }
}

/* The request goes ahead of writers that wait for the cluster. It never passes
 * an offer, because that session may have taken the lock already. */
void slot_lock_locally(struct session *s)
{
    struct database *db = s->db;
    const struct session *first;

    slot_look(db);
    if (db->keeper == s) {
        slot_claim(db);
    }
    first = session_first_waiting(db);
    if (s->turn == TURN_NONE &&
        (first == NULL || first->turn != TURN_OFFERED)) {
        list_push_front(&db->waiters, &s->wait);
        session_turn(s, TURN_WAITING);
        s->local_lock = true;
        s->reserves = false;
        if (grant(s)) {
            return;
        }
        list_remove(&s->wait);
        session_turn(s, TURN_NONE);
    }
    session_refuse(s, REASON_BUSY, "the database file is in use");
}

void slot_queue(struct session *s, bool may_write)
{
    struct database *db = s->db;

    slot_look(db);
    if (!may_write || s->turn != TURN_NONE || !db_env_may_write(db->env) ||
        db->copy.state != DB_READY) {
        say(s, SESSION_OFFER); /* it asks, and is told why not */
        return;
    }
    s->chains = !s->lacks_buffer;
    s->reserves = false;
    list_push(&db->waiters, &s->wait);
    session_turn(s, TURN_WAITING);
    session_turn(s, TURN_PARKED);
    wake(db);
}

void slot_confirm(struct session *s)
{
    slot_look(s->db);
    if (session_writing(s->db) != s) {
        say(s, SESSION_CONFLICT);
        return;
    }
    s->confirm_us = now(s->db);
    wake(s->db);
}

/* It may cross a TURN. Without a LOCK, it asks about an empty file. */
void slot_park(struct session *s)
{
    char why[TEXT_MAX / 2];

    /* The GRANT also answers this PARK, even if the session has released the
     * lock since. It would mistake a PARKED for the answer to its commit. */
    if (s->was_granted) {
        return;
    }
    if (s->turn == TURN_WAITING) {
        session_turn(s, TURN_PARKED);
    } else if (!s->chains && empty_file_refuses(s->db, why, sizeof why)) {
        session_refuse(s, REASON_BUSY, why);
        return;
    }
    say(s, SESSION_PARKED);
    wake(s->db);
}

static void unlocked(struct database *db, struct session *s, uint8_t kind)
{
    ASSERT(db->owner == s);
    db->owner = NULL;
    if (slot_state_of(db->slot, (uint32_t)s->id) == SLOT_OWNED) {
        slot_clear(db->slot); /* a session that does not know of the word */
    }
    if (s->turn == TURN_OWNED && kind == UNLOCK_STALE) {
        session_turn(s, TURN_OFFERED);
        list_push_front(&db->waiters, &s->wait);
        if (may_grant(db)) {
            slot_hand_over(s);
        }
    } else if (s->turn == TURN_OWNED && kind == UNLOCK_CHAINED &&
               db->m != NULL && slot_is_free(db)) {
        chain_enter(s);
    } else {
        session_turn(s, TURN_NONE);
    }
}

void slot_unlock(struct session *s, const struct session_unlock *u)
{
    struct database *db = s->db;

    FAILPOINT("node.unlock");
    s->was_granted = false;
    if (session_is_chained(s)) {
        chain_leave(s, false);
        return;
    }
    if (s->turn == TURN_OFFERED && db->owner == NULL && db->keeper == NULL) {
        slot_taken(s); /* and left before we looked */
    }
    if (db->owner != s) {
        return; /* an UNLOCK that crossed something: nothing is held */
    }
    if (s->turn == TURN_COMMITTING && u->kind == UNLOCK_PUBLISHED) {
        proposal_published(db, &u->state);
    } else if (s->turn == TURN_COMMITTING) {
        /* told COMMITTED, yet not published: the applier does it */
        copy_mark_stale(db);
        proposal_free(db);
    } else if (s->turn == TURN_PROPOSING) {
        proposal_left(db);
    }
    unlocked(db, s, u->kind);
    slot_step(db);
    wake(db);
}

void slot_gone(struct session *s)
{
    struct database *db = s->db;

    slot_look(db);
    list_remove(&s->wait);
    if (session_is_chained(s)) {
        chain_leave(s, true);
    }
    if (db->owner == s && s->turn == TURN_PROPOSING && db->proposal->complete &&
        !db->proposal->accepted) {
        db->proposal->session = NULL; /* it goes on without the session */
    } else if (db->owner == s && s->turn != TURN_OWNED) {
        /* After COMMITTED it may or may not have published: look at the file
         * before anything is appended to it. A drop does not wait for an
         * unanswered session, which still writes its accepted commit if a
         * restarted node answers it. The node must not append that commit. */
        if (s->turn == TURN_COMMITTING ||
            (copy_is_dropped(&db->copy) && s->turn == TURN_PROPOSING &&
             db->proposal->accepted)) {
            copy_mark_stale(db);
        }
        proposal_free(db);
    }
    if (db->owner == s || db->keeper == s || s->turn == TURN_OFFERED) {
        slot_owner_gone(db, s);
    }
    lock_wait_turn(s, TURN_NONE, now(db));
    s->turn = TURN_NONE;
    wake(db);
}
