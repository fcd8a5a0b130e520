/* MUTANT_NO_FORMER_NAMES: the nodes ignore former names, as version 1.1.0 does.
 */
#include "replication/fsm/state_machine.h"
#include "tests/sim/sim.h"
#include "tests/sim/wrap.h"

WRAP(struct former_name *, machine_find_former_name,
     (const struct machine *m, const char *name));

struct former_name *sim_machine_find_former_name(const struct machine *m,
                                                 const char *name)
{
    return sim_now->plan.mutant == MUTANT_NO_FORMER_NAMES
               ? NULL
               : real_machine_find_former_name(m, name);
}

WRAP(void, former_name_tick, (struct node * n));

void sim_former_name_tick(struct node *n)
{
    if (sim_now->plan.mutant != MUTANT_NO_FORMER_NAMES) {
        real_former_name_tick(n);
    }
}
