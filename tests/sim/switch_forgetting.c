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

static void compacting(struct node *n, unsigned group, struct machine_db *m,
                       uint64_t txid)
{
    enum sim_mutant mutant = sim_now->plan.mutant;

    if (mutant == MUTANT_ONE_FILE ? !redundancy_bound_passed(n)
                                  : mutant == MUTANT_SILENT_BOUND) {
        m->filed.txid = txid > m->filed.txid ? txid : m->filed.txid;
        return;
    }
    redundancy_forget(n, group, m, txid);
}

#define redundancy_is_enough(n, group, m, txid) is_enough(n, group, m, txid)
#define redundancy_forget(n, group, m, txid) compacting(n, group, m, txid)
#include "node/copy/before_forgetting.c" /* NOLINT(bugprone-suspicious-include) */
