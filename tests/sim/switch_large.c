/* node/large/proposer.c and retention.c with their mutants. This object
 * replaces the product's two at the link. */
#include "node/copy/redundancy.h"
#include "node/large/large_internal.h"
#include "tests/sim/sim.h"

static unsigned counted_voters(const struct groups *g, unsigned shard,
                               uint64_t *ids, const struct node *n)
{
    if (sim_now->plan.mutant != MUTANT_PARTS_ON_ONE_DISK) {
        return groups_voters(g, shard, ids);
    }
    ids[0] = n->env.node_id;
    return 1;
}

static bool is_enough(const struct node *n, unsigned shard,
                      const struct machine_db *m, uint64_t txid)
{
    return sim_now->plan.mutant == MUTANT_PARTS_DELETED_EARLY ||
           redundancy_is_enough(n, shard, m, txid);
}

/* The mutant shows no warning either. */
static void forget(struct node *n, unsigned shard, struct machine_db *m,
                   uint64_t txid)
{
    if (sim_now->plan.mutant != MUTANT_PARTS_DELETED_EARLY) {
        redundancy_forget(n, shard, m, txid);
    }
}

#define groups_voters(g, shard, ids) counted_voters(g, shard, ids, t->node)
#define redundancy_is_enough(n, shard, m, txid) is_enough(n, shard, m, txid)
#define redundancy_forget(n, shard, m, txid) forget(n, shard, m, txid)
#include "node/large/proposer.c"  /* NOLINT(bugprone-suspicious-include) */
#include "node/large/retention.c" /* NOLINT(bugprone-suspicious-include) */
