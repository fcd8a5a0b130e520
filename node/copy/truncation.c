#include "node/copy/truncation.h"

#include "replication/commit/fence.h"
#include "replication/commit/slot.h"
#include "replication/database.h"

/* A program that truncates an idle database every minute commits nothing. */
void truncation_announce(struct database *db)
{
    if (db->m != NULL && db->m->position.txid != db->truncation.txid) {
        db->truncation.is_owed = true;
        db_wake(db);
    }
}

void truncation_step(struct database *db)
{
    struct db_truncation *t = &db->truncation;

    if (t->is_owed) {
        t->is_owed = db->m != NULL && db_env_may_write(db->env);
        slot_commit_empty(db, t->is_owed);
    }
}

/* The node that owed the fence needs no second truncation. */
void truncation_accepted(struct database *db, uint64_t txid,
                         const struct token *token)
{
    struct db_truncation *t = &db->truncation;

    if (!fence_truncates(token)) {
        return;
    }
    t->txid = txid;
    if (t->is_owed && token->node == db->env->node_id &&
        token->start == db->env->start) {
        t->is_owed = false;
        slot_commit_empty(db, false);
    } else {
        truncation_assume(db);
    }
}

void truncation_assume(struct database *db)
{
    db->truncation.is_due = true;
    db->truncation.has_salt = false;
}

enum truncation_need truncation_need(struct database *db)
{
    struct db_truncation *t = &db->truncation;
    uint32_t frames, backfilled, salt;

    if (!t->is_due || db->copy.at.position.txid < t->txid ||
        !apply_wal_salt(db->apply, &salt)) {
        return TRUNCATION_NONE;
    }
    if (!t->has_salt) {
        t->has_salt = true;
        t->salt = salt;
    }
    apply_frames(db->apply, &frames, &backfilled);
    return frames == 0 || salt != t->salt ? TRUNCATION_CUT : TRUNCATION_RESET;
}

/* Another fence may have arrived during the job. */
void truncation_done(struct database *db)
{
    db->truncation.is_due = !db->truncation.has_salt;
}
