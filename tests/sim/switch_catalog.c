/* replication/fsm/state_machine_catalog.c with one mutant for each of its
 * rules. This object replaces the product's own at the link. */
#include "tests/sim/sim.h"

#define CATALOG_RULE(name, holds) \
    (sim_now->plan.mutant == MUTANT_CATALOG_##name || (holds))
/* NOLINTNEXTLINE(bugprone-suspicious-include) */
#include "replication/fsm/state_machine_catalog.c"
