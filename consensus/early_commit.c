/* Early commit, the leader's side, and its packet. event/core.c has the rule.
 */
#include "consensus/groups_internal.h"
#include "consensus/unanimous.h"
#include "wire/stored.h"

/* On a faster link, the packet would cost more time than it saves. Nodes of
 * earlier releases have no known round trip, and get none either. */
#define ROUND_TRIP_MIN_US 250u

void early_commit_announce(struct group *g)
{
    struct groups *all = g->all;
    struct stored now = {core_term(g->core), core_stored(g->core)};
    uint8_t bytes[STORED_BYTES];

    if (now.index == g->announced || !core_leads(g->core) ||
        now.index <= core_commit(g->core)) {
        return;
    }
    g->announced = now.index;
    stored_encode(&now, bytes);
    for (unsigned i = 0; i < all->n_members; i++) {
        const struct member *m = &all->members[i];
        if (m->ready && links_round_trip_us(m) >= ROUND_TRIP_MIN_US &&
            core_commits_in_pairs(g->core, m->id) && !pacing_is_spare(g, m)) {
            (void)transport_send(all->transport, m->id, PACKET_STORED,
                                 g->number, bytes, sizeof bytes);
        }
    }
}

void early_commit_receive(struct group *g, uint64_t peer, const void *bytes,
                          size_t len)
{
    struct stored told;

    if (stored_decode(bytes, len, &told) == 0 && !unanimous_is_frozen(g->all)) {
        core_leader_stored(g->core, peer, told.term, told.index);
    }
}
