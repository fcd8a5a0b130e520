/* The singleton role of a database (wire/singleton.h). */
#include "replication/fsm/state_machine_internal.h"

/* Only a new generation may have another holder, or end a vacancy. */
static bool may_follow(const struct singleton *now,
                       const struct singleton *next)
{
    if (next->version != now->version + 1) {
        return false;
    }
    return next->generation == now->generation + 1 ||
           (next->generation == now->generation &&
            now->phase != SINGLETON_VACANT && next->node == now->node &&
            next->instance == now->instance);
}

void machine_singleton(struct machine *m, const struct entry_singleton *e)
{
    struct machine_db *db = machine_find_uuid(m, &e->db);
    bool renewed;

    /* A frozen database may already have its state in another shard. */
    if (db == NULL || db->frozen || !may_follow(&db->singleton, &e->role)) {
        m->ignored++;
        return;
    }
    renewed = e->role.generation != db->singleton.generation ||
              e->role.renewed_us != db->singleton.renewed_us;
    db->singleton = e->role;
    if (renewed && m->events->singleton_renewed != NULL) {
        m->events->singleton_renewed(m->events->data, db);
    }
}
