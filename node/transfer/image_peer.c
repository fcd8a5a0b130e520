#include "node/transfer/image_peer.h"

#include "node/core/members.h"
#include "node/transfer/copies.h"
#include "node/transfer/image_fetch.h"
#include "replication/database.h"
#include "replication/fsm/state_machine.h"

/* A first source may lag, and be farther than the nearest, by this much. */
#define SOURCE_LAG_MS_MAX 2000u
#define SOURCE_SLACK_US 20000u

/* In turn; 0: there is no other. */
static uint64_t next_member(struct node *n, struct image_fetch *f,
                            const struct machine_db *holders)
{
    for (unsigned i = 0; i < n->n_members; i++) {
        uint64_t id = n->members[f->turn++ % n->n_members].id;
        if (id != n->env.node_id &&
            (holders == NULL || machine_holds(holders, id))) {
            return id;
        }
    }
    return 0;
}

/* Returns the round trip to a connected holder that is neither behind nor
 * leaving, and UINT64_MAX for any other member. */
static uint64_t distance_of_source(struct node *n, const struct database *db,
                                   const struct groups_member *m)
{
    struct copy_told told;

    if (m->id == n->env.node_id || m->leaving || !member_reached(n, m->id) ||
        !machine_holds(db->m, m->id) ||
        (copies_told(n, db->group, m->id, &db->m->uuid, &told) &&
         (!told.kept || told.copy.state != COPY_READY ||
          told.copy.lag_ms >= SOURCE_LAG_MS_MAX))) {
        return UINT64_MAX;
    }
    return groups_round_trip_us(n->groups, m->id);
}

/* Returns the index of the member that is asked first for a first copy. Nodes
 * with consecutive ids choose different ones of the nearest sources, and so do
 * the shards of one node. */
static unsigned first_source(struct node *n, const struct database *db)
{
    uint64_t us[NODES_MAX], nearest = UINT64_MAX;
    unsigned sources[NODES_MAX] = {0}, count = 0;

    for (unsigned i = 0; i < n->n_members; i++) {
        us[i] = distance_of_source(n, db, &n->members[i]);
        nearest = us[i] != 0 && us[i] < nearest ? us[i] : nearest;
    }
    for (unsigned i = 0; i < n->n_members; i++) {
        if (us[i] != UINT64_MAX &&
            (us[i] == 0 || us[i] - nearest <= SOURCE_SLACK_US)) {
            sources[count++] = i;
        }
    }
    return count == 0 ? 0 : sources[(n->env.node_id + db->group) % count];
}

/* At first those that are known to have had the content: when a database is
 * new, most do not. */
uint64_t image_choose_peer(struct node *n, const struct database *db)
{
    struct image_fetch *f = db->fetch;
    bool first = f->turn == 0 || f->soon;
    uint64_t id;

    if (node_is_follower(n)) {
        return db->limbo == NULL ? n->env.leader(n, db->group) : 0;
    }
    if (f->turn == 0 && db->checksum.pages == 0) {
        f->turn = first_source(n, db);
    }
    id = first ? next_member(n, f, db->m) : 0;
    f->soon = false;
    return id != 0 ? id : next_member(n, f, NULL);
}
