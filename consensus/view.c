#include "consensus/view.h"

#include <assert.h>
#include <time.h>

#include "base/version.h"
#include "consensus/groups_internal.h"

void groups_view_peer(struct groups *g, uint64_t id, struct peer_status *out)
{
    const struct member *m = g == NULL ? NULL : groups_member(g, id);

    *out = (struct peer_status){
        .id = id, .refused = "", .too_old = "", .secured = ""};
    if (m == NULL) {
        return;
    }
    out->witness = groups_is_witness(g, id);
    out->never_leads = m->never_leads;
    out->write_through = m->write_through;
    if (m->self || g->transport == NULL) {
        return;
    }
    out->round_trip_us = links_round_trip_us(m);
    out->connected = m->ready;
    out->silent_ms = transport_silent_ms(g->transport, id);
    out->heard = out->silent_ms != UINT64_MAX;
    out->refused = m->ready ? "" : m->refused;
    out->too_old = m->too_old ? VERSION_TOO_OLD : "";
    out->secured = transport_secured(g->transport, id);
    transport_traffic(g->transport, id, &out->sent_bytes, &out->received_bytes);
}

static const char *role_of(const struct group *g)
{
    switch (core_role(g->core, g->all->options.node_id)) {
    case RAFT_VOTER:
        return "voter";
    case RAFT_STANDBY:
        return "standby";
    case RAFT_SPARE:
        return "spare";
    default:
        return "none";
    }
}

void groups_view_group(const struct groups *g, unsigned group,
                       struct group_status *out)
{
    const struct group *one;
    uint64_t voters[NODES_MAX];

    assert(group < g->options.shards);
    one = g->groups[group];
    *out = (struct group_status){
        .number = group,
        .leader = one->leader,
        .quorum = groups_quorum_fresh(g, group),
        .term = core_term(one->core),
        .commit = core_commit(one->core),
        .applied = core_applied(one->core),
        .last = core_last(one->core),
        .log_entries = core_last(one->core) + 1 - core_first(one->core),
        .log_bytes = core_bytes(one->core) + one->pending_bytes,
        .preferred = one->preferred,
        .by_hand = one->by_hand && !one->stand_in,
        .voters = groups_voters(g, group, voters),
        .role = role_of(one)};
    for (unsigned i = 0; i < out->voters; i++) {
        out->connected_voters += groups_is_connected(g, voters[i]);
    }
}

const struct histogram *groups_view_syncs(const struct groups *g)
{
    static const struct histogram none;

    return g->store == NULL ? &none : store_times(g->store);
}

int64_t groups_view_expires(const struct groups *g)
{
    int64_t left =
        g->secrets == NULL ? INT64_MAX : secrets_expire_s(g->secrets);

    return left == INT64_MAX ? 0 : time(NULL) + left;
}
