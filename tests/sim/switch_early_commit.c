/* Replaces consensus/early_commit.c at link time. With MUTANT_EARLY_ANNOUNCE,
 * the leader announces entries that are not on its disk yet. */
#include "consensus/event/core.h"
#include "tests/sim/sim.h"

static raft_index announced(const struct core *c)
{
    return sim_now->plan.mutant == MUTANT_EARLY_ANNOUNCE ? core_last(c)
                                                         : core_stored(c);
}

#define core_stored announced
#include "consensus/early_commit.c" /* NOLINT(bugprone-suspicious-include) */
