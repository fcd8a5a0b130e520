/* The singleton role of a database (wire/singleton.h). */
#include "replication/fsm/state_machine_internal.h"

/* Only a new generation may have another holder, or end a vacancy. The first
 * entry may continue the role of a dropped database (node/hosting/roles.h). */
static bool may_follow(const struct singleton *now,
                       const struct singleton *next)
{
    if (next->version != now->version + 1) {
        return false;
    }
    return (now->version == 0 && next->generation != 0) ||
           next->generation == now->generation + 1 ||
           (next->generation == now->generation &&
            now->phase != SINGLETON_VACANT && next->node == now->node &&
            next->instance == now->instance);
}

void machine_singleton(struct machine *m, const struct entry_singleton *e)
{
    struct machine_db *db = machine_find_uuid(m, &e->db);

    /* A frozen database may already have its state in another shard. */
    if (db == NULL || db->frozen || !may_follow(&db->singleton, &e->role)) {
        m->ignored++;
        return;
    }
    db->singleton = e->role;
    if (m->events->singleton_changed != NULL) {
        m->events->singleton_changed(m->events->data, db);
    }
}
