/* node/copy/durable_reports.c with MUTANT_UNSYNCED_REPORT. This object
 * replaces the product's at the link. */
#include "node/core/catalog.h"
#include "tests/sim/sim.h"
#include "wire/durable.h"

static int encode(struct node *n, struct durable *d, struct buf *out)
{
    if (sim_now->plan.mutant == MUTANT_UNSYNCED_REPORT &&
        d->state == DURABLE_SYNCED && catalog_find_uuid(n, &d->db) != NULL) {
        d->synced = catalog_find_uuid(n, &d->db)->copy.at.position.txid;
    }
    return durable_encode(d, out);
}

#define durable_encode(d, out) encode(n, d, out)
#include "node/copy/durable_reports.c" /* NOLINT(bugprone-suspicious-include) */
