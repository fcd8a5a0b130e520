/* consensus/event/repair.c with a mutant for each of its rules. This file takes
 * the place of the product's object at the link. */
#include "consensus/event/server.h"
#include "tests/sim/sim.h"

static raft_term term_of(const struct core *c, raft_index index)
{
    return sim_now->plan.mutant == MUTANT_EARLY_REPAIR && core_leader(c) != 0
               ? core_term(c)
               : core_term_of(c, index);
}

raft_term real_begin(struct core *c);
bool real_drops(const struct core *c, const struct raft_message *m);
bool real_may_stand(const struct core *c);

#define repair_begin real_begin
#define core_term_of term_of
#define repair_drops real_drops
#define repair_may_stand real_may_stand
/* NOLINTNEXTLINE(bugprone-suspicious-include) */
#include "consensus/event/repair.c"
#undef repair_drops
#undef repair_may_stand
#undef repair_begin

raft_term repair_begin(struct core *c)
{
    raft_term term = real_begin(c);

    return sim_now->plan.mutant == MUTANT_CORRUPT_OLD_TERM ? c->term : term;
}

bool repair_drops(const struct core *c, const struct raft_message *m)
{
    return sim_now->plan.mutant != MUTANT_CORRUPT_VOTES && real_drops(c, m);
}

bool repair_may_stand(const struct core *c)
{
    return sim_now->plan.mutant == MUTANT_CORRUPT_STANDS || real_may_stand(c);
}
