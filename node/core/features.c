#include "node/core/features.h"

#include "node/core/group_state.h"
#include "node/core/send.h"
#include "node/node.h"
#include "wire/extension.h"
#include "wire/features.h"

bool features_enabled(const struct node *n, uint64_t feature)
{
    return (n->group[0].machine.features & feature) == feature;
}

bool features_have_base(const struct node *n)
{
    return features_enabled(n, FEATURES_BASE);
}

void features_announce(struct node *n, uint64_t peer)
{
    struct buf out;

    if (peer == n->env.node_id) {
        return;
    }
    buf_init(&out, PACKET_BYTES_MAX);
    if (extension_encode_features(features_supported(), &out) == 0) {
        send_to_node(n, peer, MESSAGE_EXTENSION, 0, &out);
    }
    buf_close(&out);
}

void features_receive(struct node *n, uint64_t peer, const void *body,
                      size_t len)
{
    uint64_t features;

    if (n->groups == NULL ||
        extension_decode_features(body, len, &features) != 0 ||
        (groups_features(n->groups, peer) & features) == features) {
        return;
    }
    groups_add_features(n->groups, peer, features);
    /* A peer discards messages until it has recorded a new connection, so it
     * may have missed this node's announcement. */
    features_announce(n, peer);
    features_step(n);
}

static void propose(const struct node *n, unsigned group, uint64_t features)
{
    struct buf out;

    buf_init(&out, PACKET_BYTES_MAX);
    (void)entry_encode_features(features, &out);
    (void)propose_entry(&n->env, group, &out);
}

static void enable(const struct node *n, uint64_t features)
{
    if (!features_enabled(n, features)) {
        propose(n, 0, features);
    }
}

bool features_shard_lacks_tenures(const struct node *n, unsigned group)
{
    return features_enabled(n, FEATURE_TENURES) &&
           !machine_has_tenures(&n->group[group].machine);
}

void features_enable_tenures(const struct node *n, unsigned group)
{
    if (features_shard_lacks_tenures(n, group)) {
        propose(n, group, FEATURE_TENURES);
    }
}

static bool may_propose(const struct node *n)
{
    return n->groups != NULL && !n->stopping && n->group[0].caught_up &&
           n->group[0].machine.registry.n > 0 && groups_is_level(n->groups, 0);
}

/* Only the leader's registry is sure to list every node that votes. */
void features_step(struct node *n)
{
    const struct registry *r = &n->group[0].machine.registry;
    uint64_t common = features_supported();

    if (!may_propose(n) || groups_leader(n->groups, 0) != n->env.node_id) {
        return;
    }
    for (unsigned i = 0; i < r->n; i++) {
        common &= groups_features(n->groups, r->members[i].info.id);
    }
    enable(n, FEATURES_BASE | common);
}

static bool is_connected_to_majority(const struct node *n)
{
    uint64_t voters[NODES_MAX];
    unsigned count = groups_voters(n->groups, 0, voters), connected = 0;

    for (unsigned i = 0; i < count; i++) {
        connected += groups_is_connected(n->groups, voters[i]);
    }
    return connected > count / 2;
}

/* This binds the tokens from before the upgrade to their present databases. */
static void enable_tenures_for_tokens(const struct node *n)
{
    if (!may_propose(n) || n->group[0].machine.tokens.count == 0) {
        return;
    }
    for (unsigned i = 1; i < n->options->shards; i++) {
        if (groups_leader(n->groups, i) == n->env.node_id) {
            features_enable_tenures(n, i);
        }
    }
}

void features_tick(struct node *n)
{
    if (!features_enabled(n, features_supported())) {
        for (unsigned i = 0; i < n->n_members; i++) {
            features_announce(n, n->members[i].id);
        }
    }
    features_step(n);
    enable_tenures_for_tokens(n);
    /* A leader of release 1.3.0 waits for every member, so a follower proposes
     * too. That leader may also serve older nodes, which the entry would stop.
     * They are not connected to this node, and must not be needed. */
    if (may_propose(n) && groups_leader(n->groups, 0) != n->env.node_id &&
        is_connected_to_majority(n)) {
        enable(n, FEATURES_BASE);
    }
}
