#include "node/core/features.h"

#include "node/node.h"
#include "wire/features.h"

bool features_enabled(const struct node *n, uint32_t feature)
{
    return (n->group[0].machine.features & feature) == feature;
}

bool features_of_member(const struct node *n, uint64_t id, uint32_t feature)
{
    return features_enabled(n, feature) ||
           (n->groups != NULL &&
            (groups_features(n->groups, id) & feature) == feature);
}

/* Only the leader proposes, because only its registry is sure to list every
 * node that votes. */
void features_step(struct node *n)
{
    const struct registry *r = &n->group[0].machine.registry;
    uint32_t common = FEATURES_SUPPORTED;
    struct buf out;

    if (n->groups == NULL || n->stopping || !n->group[0].caught_up ||
        r->n == 0 || groups_leader(n->groups, 0) != n->env.node_id ||
        !groups_is_level(n->groups, 0)) {
        return;
    }
    for (unsigned i = 0; i < r->n; i++) {
        common &= groups_features(n->groups, r->members[i].info.id);
    }
    /* Without FEATURE_CATALOG a member cannot read the entry itself. */
    if ((common & FEATURE_CATALOG) == 0 || features_enabled(n, common)) {
        return;
    }
    buf_init(&out, PACKET_BYTES_MAX);
    (void)entry_encode_features(common, &out);
    (void)propose_entry(&n->env, 0, &out);
}
