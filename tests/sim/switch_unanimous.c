/* consensus/unanimous.c and standings.c with switches that are off:
 * MUTANT_MAJORITY goes on with more than half of the stores, MUTANT_NO_FLOOR
 * elects whoever is up to date with more than half. Takes the place of the
 * product's own object at the link, so that there is no second copy of its
 * text. */
#include <string.h>

#include "consensus/unanimous.h"
#include "tests/sim/sim.h"

static unsigned needed(unsigned members)
{
    return sim_now->plan.mutant == MUTANT_MAJORITY ? members / 2 + 1
                                                   : unanimous_needed(members);
}

static bool before(const struct log_end *a, const struct log_end *b,
                   const char *asked_by)
{
    return (sim_now->plan.mutant != MUTANT_NO_FLOOR ||
            strcmp(asked_by, "is_below") != 0) &&
           log_end_before(a, b);
}

#define unanimous_needed(members) needed(members)
#define log_end_before(a, b) before(a, b, __func__)
/* NOLINTBEGIN(bugprone-suspicious-include) */
#include "consensus/standings.c"
#include "consensus/unanimous.c"
/* NOLINTEND(bugprone-suspicious-include) */
