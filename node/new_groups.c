#include "node/new_groups.h"

#include <stdlib.h>

#include "base/failpoint.h"
#include "base/log.h"
#include "node/catalog/db_group.h"
#include "node/cluster/membership.h"
#include "node/cluster/move.h"
#include "node/core/catalog.h"
#include "node/events.h"
#include "replication/fsm/registry.h"

static int by_id(const void *a, const void *b)
{
    const struct groups_member *x = a, *y = b;

    return (x->id > y->id) - (x->id < y->id);
}

/* One increase of the number of shards, with the new shards' initial members.
 * Without members, the shards begin empty. Each increase has its own record,
 * because a replayed log may contain several, each with the members of its
 * time. */
struct growth {
    struct list link;
    unsigned shards, n_members;
    struct groups_member members[NODES_MAX];
};

/* Every node has the same registry when it applies the entry. */
static void keep_members(struct growth *to, const struct registry *r)
{
    for (unsigned i = 0; i < r->n; i++) {
        const struct registered *m = &r->members[i];
        if (!m->leaving) {
            to->members[to->n_members].id = m->info.id;
            to->members[to->n_members++].replica = m->info.replica;
        }
    }
    qsort(to->members, to->n_members, sizeof to->members[0], by_id);
}

void new_groups_decided(struct node *n, unsigned shards, bool exact)
{
    struct growth *g;

    if (shards <= n->options->shards) {
        return;
    }
    g = calloc(1, sizeof *g);
    if (g == NULL) {
        node_fatal(n, "out of memory"); /* A restart replays the decision. */
        return;
    }
    g->shards = shards;
    if (exact) {
        keep_members(g, &n->group[0].machine.registry);
    }
    list_init(&g->link);
    list_push(&n->growths, &g->link);
    node_wake(n, NULL);
}

static void begin_groups(struct node *n, const struct growth *g)
{
    unsigned from = n->options->shards;

    if (g->shards <= from) {
        return;
    }
    log_info("shards", "from=%u to=%u begin=%s", from, g->shards,
             g->n_members > 0 ? "with-members" : "empty");
    for (unsigned i = from; i < g->shards; i++) {
        events_init_group(n, i);
    }
    n->own_options.shards = g->shards;
    FAILPOINT("shards.grow");
    groups_grow(n->groups, g->shards, g->members, g->n_members);
}

void new_groups_begin(struct node *n)
{
    unsigned shards = n->options->shards;
    struct list *l;

    if (n->groups == NULL || n->stopping) {
        return;
    }
    while ((l = list_pop(&n->growths)) != NULL) {
        struct growth *g = LIST_ENTRY(l, struct growth, link);
        begin_groups(n, g);
        free(g);
    }
    if (shards == n->options->shards) {
        return;
    }
    for_each_database (db, n) {
        if (db->m == NULL) {
            db_group_place_by_name(n, db);
        }
        node_wake(n, db);
    }
    membership_changed(n);
    move_wake(n);
}
