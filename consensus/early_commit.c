/* Early commit, the leader's side, and its packet. event/core.c has the rule.
 */
#include "consensus/groups_internal.h"
#include "consensus/unanimous.h"
#include "wire/stored.h"

/* On a faster link, the packet costs more time than it saves, unless writers
 * wait for the member's files. */
#define ROUND_TRIP_MIN_US 250u

static bool gains_by_announcement(const struct group *g, const struct member *m)
{
    return m->ready &&
           links_round_trip_us(m) >= (m->eager ? 1 : ROUND_TRIP_MIN_US) &&
           core_commits_in_pairs(g->core, m->id) && !pacing_is_spare(g, m);
}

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
        if (gains_by_announcement(g, m) &&
            transport_send(all->transport, m->id, PACKET_STORED, g->number,
                           bytes, sizeof bytes) == 0) {
            g->announced_to[i] = now.index;
        }
    }
}

static bool awaits_announcement(const struct groups *all, uint64_t leader)
{
    for (unsigned i = 0; i < all->options.shards; i++) {
        const struct core *c = all->groups[i]->core;
        if (core_leader(c) == leader && core_stored(c) > core_commit(c) &&
            core_commits_in_pairs(c, leader)) {
            return true;
        }
    }
    return false;
}

void early_commit_poll(struct groups *all)
{
    for (unsigned i = 0; i < all->n_members; i++) {
        const struct member *m = &all->members[i];
        if (m->ready && !m->self && awaits_announcement(all, m->id)) {
            transport_poll(all->transport, m->id);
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
