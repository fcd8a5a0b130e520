#include "replication/lease/handover.h"

#include "replication/commit/fence.h"
#include "wire/node_message.h"

/* A node that is silent for this long loses its connection, and its lock. */
#define AWAIT_US 3000000u

void handover_begin(struct database *db, uint64_t doubt)
{
    struct handover *h = &db->handover;

    *h = (struct handover){.in_doubt = true,
                           .is_requested = h->is_requested,
                           .bounded = doubt > DOUBT_UNBOUNDED,
                           .awaited_txid = h->awaited_txid,
                           .awaited_until_us = h->awaited_until_us};
    if (h->bounded && h->awaited_txid != doubt - 1) {
        h->awaited_txid = doubt - 1;
        h->awaited_until_us = db_now(db) + AWAIT_US;
    }
}

void handover_request(struct database *db, bool is_requested)
{
    db->handover.is_requested = is_requested;
}

bool handover_is_requested(const struct database *db)
{
    return db->handover.is_requested;
}

uint64_t handover_doubt(const struct database *db)
{
    const struct handover *h = &db->handover;

    if (h->in_doubt && h->bounded && h->leader == 0) {
        return h->awaited_txid + 1;
    }
    return h->in_doubt ? DOUBT_UNBOUNDED : 0;
}

bool handover_is_waiting(struct database *db)
{
    const struct handover *h = &db->handover;
    uint64_t now;

    if (!handover_blocks_lock(db) || db->m->position.txid >= h->awaited_txid) {
        return false;
    }
    now = db_now(db);
    if (now < h->awaited_until_us) {
        db_wake_after(db, h->awaited_until_us - now);
    }
    return now < h->awaited_until_us;
}

static bool newest_is_ours(const struct database *db)
{
    struct token token;
    uint64_t hash;

    return machine_token(db->m, db->m->position.txid, &token, &hash) &&
           token.node == db->env->node_id && token.start == db->env->start;
}

bool handover_advance(struct database *db)
{
    struct handover *h = &db->handover;

    if (!h->in_doubt || db->m == NULL) {
        return false;
    }
    /* A fence of this node must not stay in flight beside its transactions. */
    if (h->bounded && h->leader == 0 &&
        db->m->position.txid >= h->awaited_txid) {
        h->in_doubt = false;
        return true;
    }
    if (!h->marked) {
        h->marked = true;
        h->txid = db->m->position.txid;
    }
    h->in_doubt = db->m->position.txid <= h->txid || !newest_is_ours(db);
    return !h->in_doubt;
}

bool handover_in_doubt(const struct database *db)
{
    return db->handover.in_doubt;
}

bool handover_blocks_lock(const struct database *db)
{
    return db->handover.in_doubt && db->m != NULL && db->m->page_size != 0;
}

bool handover_is_fencing(const struct database *db)
{
    const struct db_env *env = db->env;
    const struct handover *h = &db->handover;

    return handover_blocks_lock(db) && h->leader != 0 &&
           env->now_us(env->data) - h->sent_us < env->times.propose_again_us;
}

static bool is_on_its_way(const struct database *db, uint64_t leader)
{
    return handover_is_fencing(db) && db->handover.leader == leader &&
           db->handover.sent_txid == db->m->position.txid;
}

void handover_fence(struct database *db)
{
    const struct db_env *env = db->env;
    struct handover *h = &db->handover;
    uint64_t leader = env->leader(env->data, db->group);

    if (!handover_blocks_lock(db) || handover_is_waiting(db)) {
        return;
    }
    if (leader != 0 && !is_on_its_way(db, leader) &&
        fence_position(env, db->group, db->m, db->truncation.is_owed) == 0) {
        h->leader = leader;
        h->sent_us = env->now_us(env->data);
        h->sent_txid = db->m->position.txid;
    }
    env->wake_after(env->data, db, env->times.ask_again_us);
}
