/* The rules around C-Raft's event core, with switches: plan.off is a mask of
 * OFF_R1 and so on (tests/unit/consensus/rules_off.h). */
#include "tests/sim/sim.h"

static unsigned rules_off(void);

#include "tests/unit/consensus/rules_off.h"

static unsigned rules_off(void)
{
    return sim_now->plan.off;
}
