#include "node/admin/blocked_writers.h"

#include "node/admin/db_state.h"
#include "node/core/members.h"
#include "pane/conditions.h"
#include "replication/database.h"
#include "replication/fsm/state_machine.h"

/* By default, an idle transaction loses the write lock before this time. */
#define BLOCKED_US 25000000u
/* A program that gives up and connects again within this time still waits. */
#define RETRY_US 10000000u

/* The node does not see a connection wait for another one of the same process,
 * so every other session counts. */
static bool blocks_others(const struct database *db,
                          const struct session *writer)
{
    return db_now(db) - writer->since_us >= BLOCKED_US &&
           (db->lease.recalled || list_length(&db->sessions) > 1);
}

static bool waits_for_other_node(struct database *db)
{
    struct lease_wait *wait = &db->admin->lease_wait;
    uint64_t now = db_now(db), txid = db->m != NULL ? db->m->position.txid : 0;

    if (db->lease.held || wait->released != db->lease.released ||
        wait->txid != txid || now - wait->seen_us > RETRY_US) {
        *wait =
            (struct lease_wait){.released = db->lease.released, .txid = txid};
    }
    if (!db->lease.held && !list_empty(&db->waiters)) {
        wait->since_us = wait->since_us != 0 ? wait->since_us : now;
        wait->seen_us = now;
    }
    return wait->seen_us - wait->since_us >= BLOCKED_US;
}

void blocked_writers_check(struct database *db, struct conditions *found)
{
    const struct session *writer = session_writing(db);
    const struct long_transaction *holder = lock_wait_holder(db);
    bool waits = waits_for_other_node(db);
    char program[64], label[NODE_LABEL_BYTES];

    if (waits && holder != NULL) {
        conditions_add(found, CONDITION_WRITERS_BLOCKED,
                       "a long transaction of %s on %s blocks the writers of "
                       "database %s. Let it finish, or stop the program",
                       holder->program,
                       member_label(db->env->data, holder->node, label),
                       db->name);
    } else if (waits) {
        conditions_add(
            found, CONDITION_WRITERS_BLOCKED,
            "a transaction on another node blocks the writers of database %s. "
            "Run marmot status on the other hosts to find its program",
            db->name);
    } else if (writer != NULL && blocks_others(db, writer)) {
        health_session_program(writer, program, sizeof program);
        conditions_add(found, CONDITION_WRITERS_BLOCKED,
                       "a long transaction of %s blocks the other writers of "
                       "database %s. Let it finish, or stop the program",
                       program, db->name);
    }
}
