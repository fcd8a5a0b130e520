#include "replication/database.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/out_of_memory.h"
#include "replication/commit/proposals.h"
#include "replication/lease/lease.h"

const struct db_times db_times_default = {
    .quantum_us = 5000,
    .offer_us = 50000,
    .deadline_us = 10000000,
    .idle_us = 20000000,
    .propose_again_us = 1000000,
    .ask_again_us = 50000,
    .lease_us = 300000,
    .unused_us = 1000000,
    .keep_us = 50000,
    .gather_us = 1000,
};

void database_init(struct database *db, const struct db_env *env,
                   const char *name, unsigned group)
{
    memset(db, 0, sizeof *db);
    db->env = env;
    db->group = group;
    snprintf(db->name, sizeof db->name, "%s", name);
    db->path = must_alloc(1);
    checksum_init(&db->checksum);
    list_init(&db->link);
    copy_init(db);
    list_init(&db->image_asks);
    list_init(&db->sessions);
    list_init(&db->waiters);
    list_init(&db->chain.proposals);
    list_init(&db->wake_link);
    list_init(&db->reads.active);
    db->slot = &db->own_slot;
    db->slot_fd = -1;
}

void database_close(struct database *db)
{
    copy_close(db);
    health_fault(db, NULL);
    while (proposal_next(db, NULL) != NULL) {
        proposal_drop(db, proposal_next(db, NULL));
    }
    overlay_clear(&db->chain.pages);
    direct_close(db);
    visibility_close(&db->reads.visibility);
    list_remove(&db->reads.active);
    list_remove(&db->wake_link);
    free(db->import);
    slot_page_close(db->slot_fd, db->slot);
    checksum_close(&db->checksum);
    free(db->limbo);
    free(db->path);
}

void database_why_locked(struct database *db, char *out, size_t size)
{
    const struct long_transaction *holder = lock_wait_holder(db);
    char program[64];

    database_why_closed(db, out, size);
    if (out[0] != '\0') {
        return;
    }
    if (session_writing(db) != NULL) {
        health_session_program(session_writing(db), program, sizeof program);
        snprintf(out, size, "%s on this node is writing", program);
    } else if (holder != NULL && holder->node != db->env->node_id) {
        snprintf(out, size, "%s on node %" PRIu64 " is writing",
                 holder->program, holder->node);
    } else if (!list_empty(&db->waiters) && !lease_is_good(db)) {
        snprintf(out, size, "another node is writing");
    }
}

void database_status(struct database *db, char *out, size_t size)
{
    const struct db_env *env = db->env;
    uint64_t known = db->m == NULL ? 0 : db->m->position.txid;
    char why[TEXT_MAX / 2], image[32] = "", lag[32] = "unknown";

    database_why_locked(db, why, sizeof why);
    if (env->quorum_fresh(env->data, db->group)) {
        snprintf(lag, sizeof lag, "%" PRIu64,
                 known > db->copy.at.position.txid
                     ? known - db->copy.at.position.txid
                     : 0);
    }
    if (db->image.pages > 0) {
        snprintf(image, sizeof image, " image=%u%%", db->image.percent);
    }
    snprintf(out, size,
             "node=%" PRIu64 " role=%s db=%s state=%s shard=%u leader=%" PRIu64
             " lease=%s position=%" PRIu64 ":%016" PRIx64
             " lag=%s"
             " commits=%" PRIu64 " conflicts=%" PRIu64 " chained=%" PRIu64
             "%s%s%s%s",
             env->node_id, env->replica ? "replica" : "voter", db->name,
             database_state(db), db->group, env->leader(env->data, db->group),
             lease_is_good(db) ? "here" : "elsewhere",
             db->copy.at.position.txid, db->copy.at.position.hash, lag,
             db->stats.commits, db->stats.conflicts, db->stats.chained_commits,
             image, why[0] ? " why=\"" : "", why, why[0] ? "\"" : "");
}
