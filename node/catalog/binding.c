#include "node/catalog/binding.h"

#include "base/invariant.h"
#include "node/catalog/db_group.h"
#include "node/catalog/dropped.h"
#include "node/copy/before_forgetting.h"
#include "node/copy/member_file.h"
#include "node/core/catalog.h"
#include "node/import/pending.h"
#include "node/transfer/images.h"
#include "replication/copy/file_position.h"
#include "replication/copy/plan.h"
#include "replication/lease/lease.h"

#define TO(state) (1u << BINDING_##state)

static const unsigned may_become[] = {
    [BINDING_NONE] = TO(NEW) | TO(UNDECIDED) | TO(SOUGHT),
    [BINDING_NEW] =
        TO(NEW) | TO(PROPOSED) | TO(UNDECIDED) | TO(SOUGHT) | TO(BOUND),
    [BINDING_PROPOSED] =
        TO(NEW) | TO(PROPOSED) | TO(UNDECIDED) | TO(SOUGHT) | TO(BOUND),
    [BINDING_UNDECIDED] = TO(PROPOSED) | TO(BOUND),
    [BINDING_SOUGHT] = TO(NEW) | TO(SOUGHT) | TO(BOUND),
    [BINDING_BOUND] = TO(NEW) | TO(UNDECIDED) | TO(SOUGHT),
};

static bool is_in(const struct database *db, unsigned states)
{
    return (states & 1u << db->catalog.binding) != 0;
}

/* This avoids is_in(): at -O2, GCC 12.2 on x86 compares a bit test with zero
 * instead of with the other operand of ==. */
void binding_check(const struct database *db)
{
    enum binding state = db->catalog.binding;
    bool follows = !uuid_is_none(&db->follows);
    bool proposed = !uuid_is_none(&db->proposed);

    ASSERT((state == BINDING_BOUND) == (db->m != NULL));
    if (db->m != NULL) {
        ASSERT(db->m->local == db);
        ASSERT(!follows || uuid_equal(&db->follows, &db->m->uuid));
        ASSERT(!proposed || database_has_proposed(db, &db->m->uuid));
    } else {
        ASSERT(follows == (state == BINDING_SOUGHT));
        ASSERT(proposed ==
               (state == BINDING_PROPOSED || state == BINDING_UNDECIDED));
        ASSERT(follows || !db->copy.record.member);
    }
}

static void become(struct node *n, struct database *db, enum binding next)
{
    ASSERT(may_become[db->catalog.binding] & 1u << next);
    db->catalog.binding = next;
    binding_check(db);
    node_wake(n, db);
}

bool binding_offer(struct group_state *g, struct machine_db *m)
{
    struct node *n = g->node;
    struct database *db = catalog_find_uuid(n, &m->uuid);

    if (db != NULL) {
        db_group_attach(g, db, m);
        return true;
    }
    db = catalog_find_follower(n, &m->uuid);
    if (db == NULL) {
        db = g->caught_up ? catalog_find(n, m->name) : NULL;
        if (db == NULL || !binding_goes_by_name(db)) {
            return false;
        }
        /* The shard rejects a proposal once another database has the name. */
        member_file_withdraw(n, db);
    } else if (database_awaits_successor(db) && !g->caught_up) {
        return false; /* The predecessors have the same stem. */
    }
    if (!copy_is_leaving(db)) {
        db_group_attach(g, db, m);
        become(n, db, BINDING_BOUND);
    }
    return db->m != NULL;
}

static struct machine_db *candidate(struct machine *shard,
                                    const struct database *db)
{
    if (binding_goes_by_name(db)) {
        return machine_find(shard, db->name);
    }
    if (is_in(db, TO(UNDECIDED))) {
        return machine_find_stem(shard, &db->proposed);
    }
    return machine_find_uuid(shard,
                             db->m != NULL ? &db->m->uuid : &db->follows);
}

/* Two shards can have a moving database, so the search visits all. */
static void search(struct node *n, const struct database *db)
{
    for (unsigned i = 0; i < n->options->shards; i++) {
        struct machine_db *m = candidate(&n->group[i].machine, db);

        if (m != NULL && m->local == NULL) {
            (void)binding_offer(&n->group[i], m);
        }
    }
}

void binding_begin(struct node *n, struct database *db)
{
    db_group_place_by_name(n, db);
    become(n, db,
           !uuid_is_none(&db->follows)    ? BINDING_SOUGHT
           : !uuid_is_none(&db->proposed) ? BINDING_UNDECIDED
                                          : BINDING_NEW);
    search(n, db);
}

/* The skipped entries may have enrolled a file, and moved its database away. */
void binding_skip_entries(struct group_state *g)
{
    for_each_in_shard (db, g->node, g->group) {
        if (is_in(db, TO(PROPOSED)) && !copy_is_leaving(db)) {
            become(g->node, db, BINDING_UNDECIDED);
        }
    }
}

bool binding_propose(struct node *n, struct database *db, const struct uuid *id)
{
    if (!copy_has_content(&db->copy) ||
        (database_has_proposed(db, id) && !database_awaits_successor(db))) {
        return true;
    }
    if (!member_file_propose(n, db, id)) {
        return false;
    }
    become(n, db, BINDING_PROPOSED);
    catalog_reindex(n, db);
    return true;
}

bool binding_waits(struct node *n, struct database *db)
{
    if (db->m == NULL) {
        search(n, db);
    }
    if (!is_in(db, TO(SOUGHT) | TO(UNDECIDED))) {
        return false;
    }
    if (!db_group_absence_is_certain(n) || dropped_missed_name(n, db) != NULL) {
        db_wake_after(db, DB_GROUP_SEEK_US);
        return true;
    }
    if (is_in(db, TO(UNDECIDED))) {
        db_group_place_by_name(n, db);
        become(n, db, BINDING_PROPOSED);
        search(n, db);
    } else if (db->import != NULL ? import_facts_of(db).installed
                                  : !dropped_meanwhile(n, db)) {
        member_file_disregard(n, db);
        binding_begin(n, db);
    }
    return copy_is_leaving(db);
}

void binding_follow(struct group_state *g, struct database *db,
                    struct machine_db *m)
{
    member_file_withdraw(g->node, db);
    db_group_attach(g, db, m);
    become(g->node, db, BINDING_BOUND);
}

void binding_release(struct node *n, struct database *db)
{
    struct machine_db *m = db->m;

    ASSERT(db->copy.state != DB_READY && db->copy.state != DB_FETCHING);
    forgetting_gone(n, db);
    file_position_parted(db);
    lease_moved(db);
    binding_begin(n, db); /* The search skips `m` while that has a file. */
    m->local = NULL;
}

void binding_make_anonymous(struct database *db)
{
    ASSERT(db->m == db->limbo);
    db->limbo->uuid = (struct uuid){};
    member_file_retarget(db, &db->limbo->uuid);
}

void binding_succeed(struct node *n, struct database *db,
                     const struct machine_db *m)
{
    image_fetch_cancel(db);
    if (db->copy.state == DB_READY || db->copy.state == DB_FETCHING) {
        copy_begin(db, ACTION_RELOCATE);
    }
    db_group_leave_limbo(db);
    file_position_parted(db);
    member_file_retarget(db, &m->uuid);
    binding_begin(n, db);
}
