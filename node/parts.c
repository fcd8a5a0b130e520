#include "node/parts.h"

#include <stdlib.h>

#include "base/out_of_memory.h"
#include "node/admin/db_state.h"
#include "node/admin/node_health.h"
#include "node/catalog/db_state.h"
#include "node/catalog/descriptors.h"
#include "node/cluster/in_step.h"
#include "node/cluster/locator.h"
#include "node/cluster/membership.h"
#include "node/copy/db_state.h"
#include "node/copy/readers.h"
#include "node/core/catalog.h"
#include "node/core/disks.h"
#include "node/core/pace.h"
#include "node/directory/db_state.h"
#include "node/directory/unconnected.h"
#include "node/large/large.h"
#include "node/sessions/db_state.h"
#include "node/transfer/transfers.h"
#include "replication/commit/outcomes.h"
#include "wire/placement.h"

/* A database and its parts, in one allocation. */
struct hosted_database {
    struct database db;
    struct catalog_entry entry;
    struct db_files files;
    struct db_saved saved;
    struct db_standby standby;
    struct db_scrub scrub;
    struct db_wal_limit wal_limit;
    struct db_readers readers;
    struct db_freshness freshness;
    struct db_descriptors descriptors;
    struct db_relocation relocation;
    struct db_admin admin;
};

static struct database *new_database(struct node *n, const char *name)
{
    struct hosted_database *h = must_alloc(sizeof *h);
    struct database *db = &h->db;

    database_init(db, &n->env, name, placement_group(name, n->options->shards));
    db->entry = &h->entry;
    db->files = &h->files;
    db->saved = &h->saved;
    db->standby = &h->standby;
    db->scrub = &h->scrub;
    db->wal_limit = &h->wal_limit;
    db->readers = &h->readers;
    db->freshness = &h->freshness;
    db->descriptors = &h->descriptors;
    db->relocation = &h->relocation;
    db->admin = &h->admin;
    h->entry.db = h->readers.db = h->freshness.db = h->descriptors.db = db;
    list_init(&h->readers.link);
    list_init(&h->freshness.waiting);
    list_init(&h->freshness.behind);
    list_init(&h->descriptors.open);
    list_init(&h->descriptors.mapped);
    return db;
}

static void free_database(struct database *db)
{
    database_close(db);
    list_remove(&db->readers->link);
    list_remove(&db->freshness->waiting);
    list_remove(&db->freshness->behind);
    free(db->saved->before_swap);
    free(db->saved->whole_copy);
    free(db); /* It is the first member of its hosted_database. */
}

void node_parts_init(struct node *n)
{
    n->new_database = new_database;
    n->free_database = free_database;
    list_init(&n->growths);
    list_init(&n->unattached);
    list_init(&n->other_names);
    list_init(&n->roles);
    list_init(&n->file_requests);
    list_init(&n->large_txns);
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
    large_close(n);
    free(n->follower_addresses);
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
