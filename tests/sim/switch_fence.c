/* Replaces node/hosting/singleton_fence.c at link time, with one mutant for
 * each of its two rules and one for release 1.0.0, which had neither. */
#include "node/core/features.h"
#include "node/hosting/singleton_fence.h"
#include "node/sessions/read_index.h"
#include "tests/sim/sim.h"

static bool has_feature(const struct node *n, uint64_t feature)
{
    return sim_now->plan.mutant != MUTANT_NO_EPOCHS &&
           features_enabled(n, feature);
}

static bool confirm(struct group_state *g, uint64_t moment_us,
                    struct database *db)
{
    return sim_now->plan.mutant == MUTANT_STAMP_UNREAD ||
           read_index_confirm(g, moment_us, db);
}

bool real_fence_raise(struct node *n, struct role *r, char *why, size_t size);

#define features_enabled has_feature
#define read_index_confirm confirm
#define singleton_fence_raise real_fence_raise
/* NOLINTNEXTLINE(bugprone-suspicious-include) */
#include "node/hosting/singleton_fence.c"
#undef singleton_fence_raise

bool singleton_fence_raise(struct node *n, struct role *r, char *why,
                           size_t size)
{
    return sim_now->plan.mutant == MUTANT_NO_RAISE ||
           real_fence_raise(n, r, why, size);
}
