#include "replication/commit/outcomes.h"

#include <stdlib.h>

#include "replication/fsm/state_machine.h"

struct block {
    struct list link;
    struct uuid db;
    uint64_t first_txid, saved_us;
    unsigned count;
    struct outcome outcomes[];
};

void outcomes_init(struct outcomes *o)
{
    list_init(&o->blocks);
    o->n_blocks = 0;
}

static void drop_oldest(struct outcomes *o)
{
    free(LIST_ENTRY(list_pop(&o->blocks), struct block, link));
    o->n_blocks--;
}

void outcomes_close(struct outcomes *o)
{
    while (o->n_blocks > 0) {
        drop_oldest(o);
    }
}

static bool must_drop(const struct outcomes *o, uint64_t now_us)
{
    const struct block *oldest;

    if (o->n_blocks < OUTCOME_BLOCKS_MIN) {
        return false;
    }
    oldest = LIST_ENTRY(o->blocks.next, struct block, link);
    return o->n_blocks >= OUTCOME_BLOCKS_MAX ||
           now_us - oldest->saved_us > OUTCOME_KEEP_US;
}

/* Returns NULL if memory is short. The history then has a gap. */
static struct block *append_block(struct outcomes *o, const struct uuid *db,
                                  unsigned count, uint64_t now_us)
{
    struct block *b;

    while (must_drop(o, now_us)) {
        drop_oldest(o);
    }
    b = calloc(1, sizeof *b + count * sizeof b->outcomes[0]);
    if (b != NULL) {
        b->db = *db;
        b->saved_us = now_us;
        list_push(&o->blocks, &b->link);
        o->n_blocks++;
    }
    return b;
}

bool outcome_of_machine(const struct machine_db *m, uint64_t txid,
                        struct outcome *out)
{
    struct token token;

    if (!machine_token(m, txid, &token, &out->hash)) {
        return false;
    }
    out->digest = outcome_digest(&token);
    return true;
}

void outcomes_accepted(struct outcomes *o, const struct machine_db *m,
                       const struct db_env *env)
{
    uint64_t last = m->position.txid;
    struct block *b;

    if (last % TOKEN_RING != 0) {
        return;
    }
    b = append_block(o, &m->uuid, TOKEN_RING, env->now_us(env->data));
    /* After a snapshot the ring can lack its oldest transactions. */
    for (uint64_t txid = last - TOKEN_RING + 1; b != NULL && txid <= last;
         txid++) {
        if (outcome_of_machine(m, txid, &b->outcomes[b->count]) &&
            b->count++ == 0) {
            b->first_txid = txid;
        }
    }
}

void outcomes_add(struct outcomes *o, const struct outcome_message *answer,
                  uint64_t now_us)
{
    struct block *b = append_block(o, &answer->db, 1, now_us);

    if (b != NULL) {
        b->first_txid = answer->txid;
        b->count = 1;
        b->outcomes[0] = answer->outcome;
    }
}

bool outcomes_find(const struct outcomes *o, const struct uuid *db,
                   uint64_t txid, struct outcome *out)
{
    for (const struct list *l = o->blocks.prev; l != &o->blocks; l = l->prev) {
        const struct block *b = LIST_ENTRY(l, struct block, link);
        if (txid >= b->first_txid && txid - b->first_txid < b->count &&
            uuid_equal(&b->db, db)) {
            *out = b->outcomes[txid - b->first_txid];
            return true;
        }
    }
    return false;
}

enum outcome_search outcome_search(struct database *db, uint64_t txid,
                                   uint64_t *asked_us, struct outcome *out)
{
    const struct db_env *env = db->env;

    if (db->m != NULL && outcome_of_machine(db->m, txid, out)) {
        return OUTCOME_FOUND;
    }
    if (env->find_outcome == NULL || txid == 0) {
        return OUTCOME_FORGOTTEN;
    }
    return env->find_outcome(env->data, db, txid, asked_us, out)
               ? OUTCOME_FOUND
               : OUTCOME_PENDING;
}
