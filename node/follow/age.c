/* A copy that lacks nothing is as fresh as the source's last confirmation. Any
 * other copy is as fresh as it was when it fell behind. A database without a
 * copy is as fresh as the last confirmation that did not include it. So is a
 * copy that has yet to move to its new path. */
#include "node/core/catalog.h"
#include "node/directory/location.h"
#include "node/follow/feed.h"
#include "node/sessions/freshness.h"
#include "node/sessions/read_index.h"

bool follower_has_failed(const struct database *db)
{
    return db == NULL || database_is_refused(db) || db->health.fault != NULL;
}

static void consider(struct follower_age *age, const char *name,
                     struct database *db, uint64_t fresh_us)
{
    age->failed += follower_has_failed(db);
    if (age->behind++ == 0 || fresh_us < age->fresh_us) {
        age->name = name;
        age->db = db;
        age->fresh_us = fresh_us < age->fresh_us ? fresh_us : age->fresh_us;
    }
}

struct search {
    struct follower_age age;
    unsigned bound; /* So many files are the copy of a listed database. */
};

static void visit(void *search, struct database *db, uint64_t fresh_us)
{
    struct search *s = search;

    s->bound -= db->m == NULL || db->limbo != NULL;
    if (db->m != NULL && !copy_has_content(&db->copy) && !db->copy.watched) {
        fresh_us = db->m->absent_us;
    }
    consider(&s->age, db->name, db, fresh_us);
}

struct follower_age follower_age_find(struct node *n)
{
    struct group_state *g = &n->group[0];
    struct search s = {{.fresh_us = g->read->confirmed_us}, catalog_count(n)};
    const struct list *all = &g->machine.dbs;

    freshness_each_behind(g, visit, &s);
    for_each_active (db, n) {
        if (db->m != NULL && db->limbo == NULL && location_is_outdated(n, db)) {
            consider(&s.age, db->name, db, db->m->absent_us);
        }
    }
    if (s.bound == g->machine.n_dbs) {
        return s.age;
    }
    for (const struct list *l = all->next; l != all; l = l->next) {
        const struct machine_db *m = LIST_ENTRY(l, struct machine_db, link);

        if (m->local == NULL) {
            consider(&s.age, m->name, NULL, m->absent_us);
        }
    }
    return s.age;
}
