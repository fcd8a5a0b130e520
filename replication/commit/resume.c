/* A session asks what became of a transaction whose answer it never got,
 * because its connection, or the node behind it, went away.
 *
 * The log knows: the token that took the database past the transaction's base
 * is recorded. As long as the database still stands at that base, a copy of the
 * transaction may be on its way and win. So an empty transaction is proposed
 * upon the same base, as a fence: whichever of the two is first excludes the
 * other, by the compare-and-swap that decides everything here.
 *
 * One of a chain (chain.h) may be further ahead. Fences follow each other until
 * it is accepted or the chain is broken. */
#include "replication/commit/resume.h"

#include <string.h>

#include "base/failpoint.h"
#include "replication/commit/fence.h"
#include "replication/commit/outcomes.h"
#include "replication/commit/proposals.h"
#include "replication/lease/lease.h"

/* A node normally catches up from the log within this time. */
#define CATCH_UP_US 1000000u

static void answer(struct session *s, uint8_t kind,
                   const struct position *position)
{
    struct session_message m = {.kind = kind};

    if (position != NULL) {
        m.position = *position;
    }
    s->resume.wanted = false;
    s->db->env->session_send(s->db->env->data, s, &m);
}

/* If this returns false, the session has its answer or is looked at again
 * later. A session that gets no answer gives up at its own deadline. */
static bool look_up(struct session *s, uint64_t txid, struct outcome *out)
{
    enum outcome_search search =
        outcome_search(s->db, txid, &s->resume.asked_us, out);

    if (search == OUTCOME_FORGOTTEN) {
        answer(s, SESSION_UNKNOWN, NULL);
    }
    return search == OUTCOME_FOUND;
}

/* A node that is still behind this long after a peer has answered needs a
 * snapshot. It never reads the transaction, so its change stream has a gap
 * whether or not the session waits for the events. */
static bool skips_transaction(const struct session *s)
{
    const struct db_env *env = s->db->env;

    return !s->db->caught_up && env->now_us(env->data) - s->resume.found_us >=
                                    2 * (uint64_t)CATCH_UP_US;
}

static void answer_committed(struct session *s, const struct position *after)
{
    struct database *db = s->db;

    if (s->resume.found_us == 0) {
        s->resume.found_us = db->env->now_us(db->env->data);
    }
    if (lease_answer_wait(db, s->resume.found_us) == 0 &&
        (proposal_may_show(db, after->txid) || skips_transaction(s)) &&
        visibility_reached(db, after->txid, s->resume.found_us, 0)) {
        if (!db->caught_up || !db->copy.scanned) {
            db->resumed.valid = true;
            db->resumed.txn =
                (struct session_resume){s->resume.token, s->resume.base};
            db->resumed.hash = after->hash;
        }
        answer(s, SESSION_COMMITTED, after);
    }
}

/* All databases begin at the same position, so the base of a first commit does
 * not identify its database. The name may have belonged to a dropped one, or
 * the path may have followed another one before this start. */
static bool may_be_in_another_database(const struct session *s)
{
    const struct database *db = s->db;

    return db->catalog.releases > 0 ||
           (s->resume.token.start != db->env->start &&
            uuid_is_none(&db->follows));
}

/* Answers according to the transaction that followed the base. */
static void answer_from_log(struct session *s)
{
    const struct position *base = &s->resume.base;
    struct outcome winner, at_base = {.hash = base->hash};

    if (!look_up(s, base->txid + 1, &winner)) {
        return;
    }
    if (winner.digest == outcome_digest(&s->resume.token)) {
        answer_committed(s, &(struct position){base->txid + 1, winner.hash});
    } else if (base->txid == 0 && may_be_in_another_database(s)) {
        answer(s, SESSION_UNKNOWN, NULL);
    } else if (base->txid == 0 || look_up(s, base->txid, &at_base)) {
        /* With another hash, this is a new database of the same name. */
        answer(s,
               at_base.hash == base->hash ? SESSION_CONFLICT : SESSION_UNKNOWN,
               NULL);
    }
}

static int propose_fence(struct database *db, struct session *s)
{
    const struct token token = {
        .node = db->env->node_id,
        .start = db->env->start,
        .session = s->id,
        .sequence = FENCE_SEQUENCE + s->resume.fences++};

    return fence_propose(db->env, db->group, db->m, &token);
}

static void fence(struct database *db, struct session *s)
{
    const struct db_env *env = db->env;
    uint64_t now = env->now_us(env->data);
    uint64_t leader = env->leader(env->data, db->group);
    bool due = now - s->resume.fenced_us >= env->times.propose_again_us ||
               db->m->position.txid != s->resume.fenced_txid;

    if (leader != 0 && (due || leader != s->resume.leader) &&
        propose_fence(db, s) == 0) {
        FAILPOINT("node.fence");
        s->resume.leader = leader;
        s->resume.fenced_us = now;
        s->resume.fenced_txid = db->m->position.txid;
    }
    env->wake_after(env->data, db, env->times.propose_again_us);
}

/* Has a transaction been accepted that is surely none of its chain? */
static bool is_broken(const struct machine_db *m, const struct session_link *l)
{
    struct token last;
    uint64_t hash;

    return m->position.txid > l->sure_txid &&
           machine_token(m, m->position.txid, &last, &hash) &&
           (last.node != l->token.node || last.start != l->token.start ||
            last.sequence >= FENCE_SEQUENCE);
}

/* Its session has no slot: the applier shows what was accepted. */
static void decide_chained(struct database *db, struct session *s)
{
    const struct session_link *l = &s->resume.link;
    const struct machine_db *m = db->m;
    struct outcome winner;

    if (m == NULL || !uuid_equal(&m->uuid, &l->db) || m->page_size == 0 ||
        m->position.txid < l->sure_txid) {
        answer(s, SESSION_UNKNOWN, NULL);
    } else if (m->position.txid < l->txid && !is_broken(m, l)) {
        fence(db, s);
    } else if (m->position.txid < l->txid) {
        answer(s, SESSION_CONFLICT, NULL);
    } else if (look_up(s, l->txid, &winner)) {
        if (winner.digest != outcome_digest(&l->token)) {
            answer(s, SESSION_CONFLICT, NULL);
        } else if (db->copy.located && db->copy.at.position.txid >= l->txid) {
            answer_committed(s, &(struct position){l->txid, winner.hash});
        }
    }
}

/* Returns true if a shard that is still being read may have the commit. */
static bool may_be_elsewhere(const struct database *db, const struct session *s)
{
    if (db->m == NULL) {
        return !uuid_is_none(&db->follows);
    }
    return db->m->frozen && db->m->position.txid < s->resume.base.txid;
}

/* A node that needs a snapshot accepts it only after it has opened its files,
 * and the session holds the write lock of this file until it has its answer.
 * Only the peers can answer then. */
static bool blocks_catch_up(const struct database *db, const struct session *s)
{
    const struct db_env *env = db->env;

    return !db->caught_up && db->copy.state == DB_OPENING &&
           !s->resume.chained && env->find_outcome != NULL &&
           env->now_us(env->data) - s->resume.since_us >= CATCH_UP_US;
}

static void decide(struct database *db, struct session *s)
{
    const struct position *base = &s->resume.base;
    const struct machine_db *m = db->m;

    if (blocks_catch_up(db, s)) {
        answer_from_log(s);
        return;
    }
    if (!db->caught_up || may_be_elsewhere(db, s) ||
        (m != NULL && proposal_find(db, &s->resume.token) != NULL)) {
        return; /* we are woken when that changes */
    }
    if (s->resume.chained) {
        decide_chained(db, s);
    } else if (m != NULL && m->position.txid > base->txid) {
        answer_from_log(s);
    } else if (m == NULL || m->page_size == 0 ||
               !position_equal(&m->position, base)) {
        /* An empty database has no empty transaction: the first one makes
         * it. */
        answer(s, SESSION_UNKNOWN, NULL);
    } else {
        fence(db, s);
    }
}

void resume_begin(struct session *s, const struct session_resume *r)
{
    FAILPOINT("node.resume");
    s->resume.leader = s->resume.found_us = 0;
    s->resume.since_us = s->db->env->now_us(s->db->env->data);
    s->resume.wanted = true;
    s->resume.chained = false;
    s->resume.token = r->token;
    s->resume.base = r->base;
    s->db->env->wake(s->db->env->data, s->db);
}

void resume_chained(struct session *s, const struct session_link *link)
{
    const struct session_resume r = {link->token, {.txid = link->txid - 1}};

    resume_begin(s, &r);
    s->resume.chained = true;
    s->resume.link = *link;
}

/* The session may have written a transaction into the file that this node's log
 * will never contain. A position is a hash over the checksum, so the scan
 * proves whether it did. Without this the file would be in an unknown state. */
void resume_identify_file(struct database *db)
{
    const struct session_resume *txn = &db->resumed.txn;
    struct position after;

    if (!db->resumed.valid || !db->copy.scanned || copy_is_busy(db)) {
        return;
    }
    after = position_next(&txn->base, &txn->token, db->checksum.pages,
                          db->checksum.sum);
    db->resumed.valid = false;
    if (after.hash == db->resumed.hash) {
        copy_may_have(db, &(struct db_version){after, db->checksum.sum,
                                               db->checksum.pages});
    }
}

void resume_step(struct database *db)
{
    struct list *next;

    for (struct list *l = db->sessions.next; l != &db->sessions; l = next) {
        struct session *s = LIST_ENTRY(l, struct session, link);
        next = l->next; /* a broken socket takes the session out */
        if (s->resume.wanted) {
            decide(db, s);
        }
    }
}
