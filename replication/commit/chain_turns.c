/* Chooses the next writer of a chain, in the order of the queue of slot.c. */
#include "base/failpoint.h"
#include "base/invariant.h"
#include "replication/commit/lock_conditions.h"
#include "replication/commit/slot_kept.h"
#include "replication/database.h"
#include "replication/lease/lease.h"

/* A session that has its answer does not count: it may retain the write lock
 * and begin again without a message. */
static bool is_on_its_way(const struct database *db)
{
    return !list_empty(&db->chain.proposals) ||
           (db->owner != NULL && db->owner->turn == TURN_PROPOSING);
}

/* A pass of a checkpoint can start only between chains. The last pass holds the
 * writers, so it must start before more frames collect. */
static bool yields_to_checkpoint(const struct database *db)
{
    return !copy_is_busy(db) &&
           db->wal.frames >= db_wal_scaled(&db->wal, CHECKPOINT_DUE_FRAMES) &&
           (db->chain.length >= CHAIN_TOTAL_MIN || db->wal.written_back);
}

/* Returns true if another transaction may follow the present one. */
static bool may_go_on(struct database *db)
{
    const struct chain *c = &db->chain;

    return c->open && !yields_to_checkpoint(db) &&
           db->copy.at.position.txid >= c->sure_txid &&
           c->position.txid - db->copy.at.position.txid < CHAIN_LENGTH_MAX &&
           chain_leads_to(db, &c->position) && lock_may_chain(db) &&
           !lease_is_due_back(db) && !slot_rests(db->slot, 0);
}

static bool may_offer(struct database *db)
{
    const struct chain *c = &db->chain;

    return c->writer == NULL && !c->direct.running && is_on_its_way(db) &&
           db->copy.at.position.txid < c->position.txid && may_go_on(db) &&
           direct_prepare(db);
}

static void offer(struct database *db, struct session *s)
{
    struct chain *c = &db->chain;

    ASSERT(c->open && c->writer == NULL);
    (void)slot_claim(db); /* The owner must not retain the write lock. */
    c->writer = s;
    s->base = c->position;
    list_remove(&s->wait);
    session_turn(s, TURN_INVITED);
    slot_set_chain(db->slot, true);
    direct_invite(db, s);
    FAILPOINT("node.chain_offered");
    db->env->wake_after(db->env->data, db, db->env->times.offer_us);
}

static void end_stale_offer(struct database *db)
{
    struct session *s = db->chain.writer;
    uint64_t age, most = db->env->times.offer_us;

    if (s == NULL || s->turn != TURN_INVITED) {
        return;
    }
    age = db->env->now_us(db->env->data) - s->since_us;
    if (age < most) {
        db->env->wake_after(db->env->data, db, most - age);
    } else if (chain_withdraw(db)) {
        session_missed_turn(s);
    }
}

void chain_step(struct database *db)
{
    struct session *s;

    slot_look(db);
    end_stale_offer(db);
    if (db->chain.direct.running || db->chain.direct.current) {
        direct_step(db, may_go_on(db), is_on_its_way(db));
    }
    s = session_first_waiting(db);
    if (s != NULL && s->chains && s->turn != TURN_OFFERED && may_offer(db)) {
        offer(db, s);
    }
    if (chain_is_idle(db) && db->proposal == NULL) {
        db->chain.open = false;
        chain_stop_passing(db);
        overlay_clear(&db->chain.pages);
        if (slot_chain_word(db->slot) != 0) {
            slot_set_chain(db->slot, false);
        }
    }
}

void chain_enter(struct session *s)
{
    ASSERT(chain_is_idle(s->db));
    chain_begin(s->db);
    s->db->chain.writer = s;
    slot_set_chain(s->db->slot, true);
}

void chain_leave(struct session *s, bool gone)
{
    struct database *db = s->db;
    struct proposal *p = proposal_of(s);

    if (db->chain.writer == s) {
        db->chain.writer = NULL;
        direct_end_turn(s, gone);
        slot_set_chain(db->slot, true);
    }
    if (p != NULL) {
        p->session = NULL; /* proposal_step() finishes the proposal. */
    }
    session_turn(s, TURN_NONE);
    db->env->wake(db->env->data, db);
}
