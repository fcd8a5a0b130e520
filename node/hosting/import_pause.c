#include "node/hosting/import_pause.h"

#include "node/core/catalog.h"
#include "node/hosting/roles.h"
#include "node/import/pending.h"

/* All imports of a node share one pause, so they do not wait for each other. */
static uint64_t own_instance(const struct node *n)
{
    return singleton_pause_instance(n->env.start);
}

static bool holds(const struct node *n, const struct role *r)
{
    return role_is_held(n, r) && r->state.instance == own_instance(n);
}

static bool may_use(const struct node *n, const struct role *r,
                    const struct database *db)
{
    const struct role *own = role_find(n, db->name);

    if (own != NULL && singleton_is_used(&own->state)) {
        return r == own;
    }
    return singleton_is_used(&r->state) && !uuid_is_none(&r->db);
}

/* The roles are taken in the order of their names, which prevents deadlocks. */
bool import_pause(struct node *n, struct database *db)
{
    for (unsigned i = 0; i < n->options->shards; i++) {
        if (!n->group[i].caught_up) {
            return false; /* That log may have a role. */
        }
    }
    db->import->pausing = true;
    for_each_role (r, n) {
        if (may_use(n, r, db) && !holds(n, r)) {
            (void)role_pause(n, r, own_instance(n));
            return false;
        }
    }
    return true;
}

static bool is_needed(const struct node *n, const struct role *r)
{
    for_each_database (db, n) {
        if (db->import != NULL && db->import->pausing && may_use(n, r, db)) {
            return true;
        }
    }
    return false;
}

void import_pause_tick(struct node *n)
{
    for_each_role (r, n) {
        if (n->groups == NULL || !holds(n, r)) {
            continue;
        }
        if (is_needed(n, r)) {
            (void)role_pause(n, r, own_instance(n));
        } else {
            (void)role_resume(n, r, own_instance(n));
        }
    }
}
