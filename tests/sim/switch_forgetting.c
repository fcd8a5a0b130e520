/* node/copy/before_forgetting.c with its mutants. This object replaces the
 * product's at the link. */
#include "node/copy/redundancy.h"
#include "node/core/catalog.h"
#include "tests/sim/check.h"

static bool is_enough(const struct node *n, unsigned group,
                      const struct machine_db *m, uint64_t txid)
{
    return (sim_now->plan.mutant == MUTANT_ONE_FILE && m->local != NULL) ||
           redundancy_is_enough(n, group, m, txid);
}

static void compacting(struct node *n, unsigned group, struct machine_db *m)
{
    enum sim_mutant mutant = sim_now->plan.mutant;

    if (mutant == MUTANT_ONE_FILE ? !redundancy_bound_passed(n)
                                  : mutant == MUTANT_SILENT_BOUND) {
        m->filed.txid =
            m->filed.wanted > m->filed.txid ? m->filed.wanted : m->filed.txid;
        return;
    }
    redundancy_compacting(n, group, m);
    check_disks_shown(sim_now, m);
}

#define redundancy_is_enough(n, group, m, txid) is_enough(n, group, m, txid)
#define redundancy_compacting(n, group, m) compacting(n, group, m)
#include "node/copy/before_forgetting.c" /* NOLINT(bugprone-suspicious-include) */
