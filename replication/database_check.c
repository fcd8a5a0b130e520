/* The invariants of a database. They hold at the end of each of its steps,
 * whatever its sessions and the other nodes have sent. */
#include "base/invariant.h"
#include "replication/database.h"
#include "replication/fsm/state_machine.h"

static void check_catalog(const struct database *db)
{
    ASSERT(db->m == NULL || db->m->local == db);
    ASSERT(db->limbo == NULL || db->m == db->limbo || db->m == NULL);
    ASSERT(db->limbo == NULL || db->limbo->frozen);
    ASSERT(db->name[0] != '\0');
}

static void check_write_lock(const struct database *db)
{
    const struct session *owner = db->owner, *keeper = db->keeper;
    const struct session *first = session_first_waiting(db);

    ASSERT(owner == NULL || keeper == NULL);
    ASSERT(keeper == NULL || keeper->turn == TURN_KEEPING);
    ASSERT(owner == NULL || owner->turn == TURN_OWNED ||
           owner->turn == TURN_PROPOSING || owner->turn == TURN_COMMITTING);
    ASSERT(first == NULL || first->turn == TURN_WAITING ||
           first->turn == TURN_PARKED || first->turn == TURN_OFFERED);
    ASSERT(first == NULL || first->turn != TURN_OFFERED ||
           (owner == NULL && keeper == NULL));
    ASSERT(db->chain.writer == NULL || db->chain.writer != owner);
}

static void check_proposal(const struct database *db)
{
    const struct proposal *p = db->proposal;

    if (db->owner != NULL && db->owner->turn != TURN_OWNED) {
        ASSERT(p != NULL && p->session == db->owner);
        ASSERT(db->owner->turn != TURN_COMMITTING || p->accepted);
    }
    if (p != NULL) {
        ASSERT(!p->chained);
        ASSERT(p->session == NULL || p->session == db->owner);
        ASSERT(p->complete || !p->sent);
        ASSERT(p->sent || !p->accepted);
    }
}

static void check_lease(const struct database *db)
{
    ASSERT(db->lease.held || !db->lease.recalled);
    ASSERT(!db->lease.held || db->lease.epoch > db->lease.released);
}

void database_check(const struct database *db)
{
    check_catalog(db);
    check_write_lock(db);
    check_proposal(db);
    check_lease(db);
    copy_check(db);
}
