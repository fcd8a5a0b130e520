/* A majority of the initial members can create a cluster. If that majority has
 * only lost its disks, an absent member still has the earlier cluster. */
#include "consensus/groups_internal.h"

void groups_await_founders(struct groups *g, bool await)
{
    g->awaits_founders = await;
}

uint64_t groups_awaited_founder(const struct groups *g)
{
    uint64_t absent = 0;

    if (!g->awaits_founders || !uuid_is_none(&g->identity.cluster)) {
        return 0;
    }
    for (unsigned i = 0; i < g->n_members; i++) {
        const struct member *m = &g->members[i];
        if (m->ready && m->in_cluster) {
            return 0; /* The cluster exists, and has accepted this node. */
        }
        if (absent == 0 && !m->self && !m->ready) {
            absent = m->id;
        }
    }
    return absent;
}

bool founders_let_in(const struct groups *g, const struct raft_message *m)
{
    return m->type != RAFT_REQUEST_VOTE || groups_awaited_founder(g) == 0;
}

void founders_note_hello(struct member *m, const struct hello *peer)
{
    const struct uuid *own = &m->all->identity.cluster;

    if (m->up || uuid_is_none(own) || uuid_equal(own, &peer->cluster)) {
        return;
    }
    if (m->known && !uuid_equal(&m->store.store, &peer->store)) {
        m->conflict = CONFLICT_LOST_STORE;
    } else if (!m->known && !uuid_is_none(&peer->cluster) &&
               !groups_was_cluster(m->all, &peer->cluster)) {
        m->conflict = CONFLICT_EARLIER_CLUSTER;
    }
}

enum groups_conflict groups_conflict(const struct groups *g, uint64_t id)
{
    const struct member *m = groups_peek_member(g, id);

    return m == NULL ? CONFLICT_NONE : m->conflict;
}
