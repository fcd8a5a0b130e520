/* Replaces replication/lease/handover.c at link time. With MUTANT_NO_DOUBT, a
 * node grants locks without fencing the previous lease holder. */
#include "tests/sim/sim.h"

void real_handover_begin(struct database *db, uint64_t doubt);

#define handover_begin real_handover_begin
#include "replication/lease/handover.c" /* NOLINT(bugprone-suspicious-include) */
#undef handover_begin

void handover_begin(struct database *db, uint64_t doubt)
{
    enum sim_mutant mutant = sim_now->plan.mutant;

    if (mutant != MUTANT_NO_DOUBT &&
        (mutant != MUTANT_NO_BOUND || doubt == DOUBT_UNBOUNDED)) {
        real_handover_begin(db, doubt);
    }
}
