#include "node/cluster/lock_delay.h"

#define CHECK_US 100000u
/* A new leader grants no lease until those of its predecessor have expired. */
#define NEW_LEADER_LEASES 3u
/* A lease takes a request, a proof of leadership and perhaps a recall. */
#define LEASE_ROUND_TRIPS 4u

/* The leader grants no lease that a connected but silent voter may hold. */
static bool is_voter_silent(struct node *n, unsigned group)
{
    uint64_t voters[NODES_MAX];
    unsigned count = groups_voters(n->groups, group, voters);

    for (unsigned i = 0; i < count; i++) {
        if (groups_silent_ms(n->groups, voters[i]) >=
            n->env.times.lease_us / 1000) {
            return true;
        }
    }
    return false;
}

static bool is_cluster_the_cause(struct node *n, const struct database *db,
                                 uint64_t waited_us)
{
    uint64_t leader = n->env.leader(n, db->group);

    if (n->stopping || db->copy.state != DB_READY || db->m == NULL ||
        db->m->frozen || db->lease.held || !n->env.quorum_fresh(n, db->group)) {
        return true;
    }
    return db_now(db) - n->group[db->group].leader_changed_us <
               NEW_LEADER_LEASES * n->env.times.lease_us ||
           waited_us <
               LEASE_ROUND_TRIPS * groups_round_trip_us(n->groups, leader) ||
           is_voter_silent(n, db->group);
}

void lock_delay_step(struct node *n, struct database *db)
{
    uint64_t *since_us = &db->reads.lock_wait_us, now;

    if (list_empty(&db->waiters) || session_writing(db) != NULL) {
        *since_us = 0;
        return;
    }
    now = db_now(db);
    *since_us = *since_us != 0 ? *since_us : now;
    if (is_cluster_the_cause(n, db, now - *since_us)) {
        slot_set_delayed(db->slot, now + 2 * (uint64_t)CHECK_US);
    }
    db_wake_after(db, CHECK_US);
}
