#include "node/parts.h"

#include <stdlib.h>

#include "base/out_of_memory.h"
#include "node/admin/node_health.h"
#include "node/catalog/descriptors.h"
#include "node/cluster/in_step.h"
#include "node/cluster/locator.h"
#include "node/cluster/membership.h"
#include "node/copy/readers.h"
#include "node/core/catalog.h"
#include "node/core/disks.h"
#include "node/core/pace.h"
#include "node/directory/unconnected.h"
#include "node/transfer/transfers.h"
#include "replication/commit/outcomes.h"

void node_parts_init(struct node *n)
{
    list_init(&n->growths);
    list_init(&n->unattached);
    list_init(&n->other_names);
    list_init(&n->roles);
    list_init(&n->file_requests);
    n->limits.mappings = INT32_MAX;

    catalog_init(n);
    n->disks = disks_new();
    n->pace = pace_new();
    n->readers = readers_new();
    n->transfers = must_alloc(sizeof *n->transfers);
    n->outcomes = must_alloc(sizeof *n->outcomes);
    outcomes_init(n->outcomes);
    n->descriptors = descriptors_new();
    n->unconnected = unconnected_new();
    n->roster = must_alloc(sizeof *n->roster);
    n->membership = must_alloc(sizeof *n->membership);
    n->locator = locator_new();
    n->in_step = in_step_new();
    n->watch = must_alloc(sizeof *n->watch);
    list_init(&n->watch->verifies);
}

void node_parts_close(struct node *n)
{
    free(n->watch);
    in_step_free(n->in_step);
    free(n->locator);
    free(n->membership);
    free(n->roster);
    free(n->unconnected);
    free(n->descriptors);
    outcomes_close(n->outcomes);
    free(n->outcomes);
    free(n->transfers);
    free(n->readers);
    free(n->pace);
    free(n->disks);
    catalog_close(n);
}
