#include "consensus/view.h"

#include <assert.h>
#include <time.h>

#include "consensus/groups_internal.h"

void groups_view_peer(struct groups *g, uint64_t id,
                      struct groups_peer_view *out)
{
    const struct member *m = groups_member(g, id);

    *out = (struct groups_peer_view){.refused = "", .secured = ""};
    if (m == NULL || m->self) {
        return;
    }
    out->ready = m->ready;
    out->silent_ms = transport_silent_ms(g->transport, id);
    out->heard = out->silent_ms != UINT64_MAX;
    out->refused = m->ready ? "" : m->refused;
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
                       struct groups_group_view *out)
{
    const struct group *one;

    assert(group < g->options.shards);
    one = g->groups[group];
    *out = (struct groups_group_view){
        .leader = one->leader,
        .term = core_term(one->core),
        .commit = core_commit(one->core),
        .applied = core_applied(one->core),
        .last = core_last(one->core),
        .entries = core_last(one->core) + 1 - core_first(one->core),
        .bytes = core_bytes(one->core) + one->pending_bytes,
        .preferred = one->preferred,
        .by_hand = one->by_hand,
        .role = role_of(one)};
}

const struct histogram *groups_view_syncs(const struct groups *g)
{
    return store_times(g->store);
}

int64_t groups_view_expires(const struct groups *g)
{
    int64_t left =
        g->secrets == NULL ? INT64_MAX : secrets_expire_s(g->secrets);

    return left == INT64_MAX ? 0 : time(NULL) + left;
}
