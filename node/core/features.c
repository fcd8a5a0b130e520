#include "node/core/features.h"

#include "node/core/group_state.h"
#include "node/core/roles.h"
#include "node/core/send.h"
#include "node/node.h"
#include "wire/extension.h"
#include "wire/features.h"

bool features_enabled(const struct node *n, uint64_t feature)
{
    return (n->group[0].machine.features & feature) == feature;
}

bool features_of_member(const struct node *n, uint64_t id, uint64_t feature)
{
    return features_enabled(n, feature) ||
           (n->groups != NULL &&
            (groups_features(n->groups, id) & feature) == feature);
}

void features_announce(struct node *n, uint64_t peer)
{
    struct buf out;

    if (peer == n->env.node_id ||
        !features_of_member(n, peer, FEATURE_EXTENSION)) {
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

    roles_greet(n); /* The peer now listens, which it may not have before. */
    if (n->groups == NULL ||
        extension_decode_features(body, len, &features) != 0 ||
        features_of_member(n, peer, features)) {
        return;
    }
    groups_add_features(n->groups, peer, features);
    /* A peer discards messages until it has recorded a new connection, so it
     * may have missed this node's announcement. */
    features_announce(n, peer);
    features_step(n);
}

/* Returns false if the entry is needed and could not be proposed. */
static bool enable(const struct node *n, uint64_t features)
{
    struct buf out;

    if (features_enabled(n, features)) {
        return true;
    }
    buf_init(&out, PACKET_BYTES_MAX);
    (void)entry_encode_features(features, &out);
    return propose_entry(&n->env, 0, &out) == 0;
}

/* Returns false if a member with these features is known to lack `feature`,
 * which is beyond the hello. Its announcement may still be on its way. */
static bool may_support(uint64_t features, uint64_t feature)
{
    return (features & ~FEATURES_IN_HELLO) == 0
               ? (features & FEATURE_EXTENSION) != 0
               : (features & feature) != 0;
}

/* Returns the features that all members support. Singletons wait for the
 * epochs that fence them, unless a member is known to lack those. */
static uint64_t common_features(const struct node *n)
{
    const struct registry *r = &n->group[0].machine.registry;
    uint64_t common = features_supported();
    bool expects_epochs = (common & FEATURE_EPOCHS) != 0;

    for (unsigned i = 0; i < r->n; i++) {
        uint64_t features = groups_features(n->groups, r->members[i].info.id);

        common &= features;
        expects_epochs &= may_support(features, FEATURE_EPOCHS);
    }
    if (expects_epochs && (common & FEATURE_EPOCHS) == 0) {
        common &= ~FEATURE_APPLICATIONS;
    }
    return common;
}

/* Only the leader proposes, because only its registry is sure to list every
 * node that votes. */
void features_step(struct node *n)
{
    const struct registry *r = &n->group[0].machine.registry;
    uint64_t common;

    if (n->groups == NULL || n->stopping || !n->group[0].caught_up ||
        r->n == 0 || groups_leader(n->groups, 0) != n->env.node_id ||
        !groups_is_level(n->groups, 0)) {
        return;
    }
    common = common_features(n);
    /* Without FEATURE_CATALOG a member cannot read the entry itself. */
    if ((common & FEATURE_CATALOG) == 0) {
        return;
    }
    /* Enabling FEATURE_EXTENSION excludes earlier releases, so it waits until a
     * later feature needs it. It then gets an entry before that feature,
     * because those releases cannot decode a bit above 31. The second entry
     * can be lost, so singletons and their epochs are both in that one. */
    if ((common & ~FEATURES_IN_HELLO) == 0) {
        (void)enable(n, common & ~FEATURE_EXTENSION);
    } else if (enable(n, common & FEATURES_IN_HELLO & ~FEATURE_APPLICATIONS)) {
        (void)enable(n, common);
    }
}

void features_tick(struct node *n)
{
    if (!features_enabled(n, features_supported() & ~FEATURES_IN_HELLO)) {
        for (unsigned i = 0; i < n->n_members; i++) {
            features_announce(n, n->members[i].id);
        }
    }
    features_step(n);
}
