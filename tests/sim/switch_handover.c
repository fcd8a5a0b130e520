/* Replaces replication/lease/handover.c at link time. With MUTANT_NO_DOUBT, a
 * node grants locks without fencing the previous lease holder. */
#include "tests/sim/sim.h"

void real_handover_begin(struct database *db);

#define handover_begin real_handover_begin
#include "replication/lease/handover.c" /* NOLINT(bugprone-suspicious-include) */
#undef handover_begin

void handover_begin(struct database *db)
{
    if (sim_now->plan.mutant != MUTANT_NO_DOUBT) {
        real_handover_begin(db);
    }
}
