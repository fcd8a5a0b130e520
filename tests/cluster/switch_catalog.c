/* replication/state_machine_catalog.c with one mutant for each of its rules.
 * This object replaces the product's own at the link. */
#include "tests/cluster/sim.h"

#define CATALOG_RULE(name, holds) \
    (sim_now->plan.mutant == MUTANT_CATALOG_##name || (holds))
/* NOLINTNEXTLINE(bugprone-suspicious-include) */
#include "replication/state_machine_catalog.c"
