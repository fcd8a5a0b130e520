/* Once an instance of a singleton has started, no database accepts a commit of
 * its predecessors, and its host has all that they have committed.
 *
 * The predecessor of an instance is the holder that its supervisor replaced. */
#include <inttypes.h>
#include <xxhash.h>

#include "replication/database.h"
#include "tests/sim/check.h"
#include "tests/sim/singleton.h"

static void put(struct map *m, uint64_t key, uint64_t value)
{
    bool is_new;

    *map_at(m, key, &is_new) = value;
}

uint64_t instance_key(const struct singleton *role)
{
    return role->generation == 0
               ? 0
               : XXH3_64bits_withSeed(&role->instance, sizeof role->instance,
                                      role->generation);
}

/* Databases count from 1 in the order of their enrollment. */
static unsigned number_of(const struct check *c, const struct uuid *db)
{
    unsigned number = c->n_dbs;

    while (number > 0 && !uuid_equal(&c->dbs[number - 1]->uuid, db)) {
        number--;
    }
    return number;
}

/* A supervisor can use a generation again if the cluster has lost the role. */
void check_role_wanted(struct sim *s, const struct uuid *db,
                       const struct singleton *was,
                       const struct singleton *next)
{
    put(&s->check->singleton.origins, instance_key(next),
        number_of(s->check, db));
    put(&s->check->singleton.predecessors, instance_key(next),
        instance_key(was));
    put(&s->check->singleton.succeeded, instance_key(next), 0);
}

/* A drop can lose the later generations. One that has never run then becomes
 * the first instance of the new database's role, until it has a successor. */
void check_role_restored(struct sim *s, const struct singleton *role)
{
    put(&s->check->singleton.succeeded, instance_key(role), 0);
}

/* Once a shard has forgotten the drop of an instance's database, the instance
 * looks like one of another cluster, which is not fenced. */
static bool may_be_forgotten(const struct check *c, uint64_t key)
{
    uint64_t origin = map_get(&c->singleton.origins, key);
    unsigned drops = 0;

    for (unsigned i = 0; i < c->n_dbs; i++) {
        drops += c->dbs[i]->dropped;
    }
    return drops > CATALOG_DROPS && origin != 0 && c->dbs[origin - 1]->dropped;
}

void check_may_start(const struct supervisor *v, const struct singleton *role)
{
    struct sim *s = v->node->sim;
    uint64_t before =
        map_get(&s->check->singleton.predecessors, instance_key(role));

    for (unsigned i = 0; before != 0 && i < SIM_DBS; i++) {
        const struct database *db = node_db(v->node, i);
        const struct model_db *m =
            db == NULL || db->m == NULL || copy_is_leaving(db)
                ? NULL
                : model_find(s->check, &db->m->uuid);

        if (m != NULL && !m->dropped && m->instance.key == before &&
            db->copy.at.position.txid < m->instance.txid &&
            !exempt(s, EXEMPT_FORGOTTEN_DROP,
                    may_be_forgotten(s->check, before))) {
            violation(s,
                      "node %u db %u: an instance may start without commit "
                      "%" PRIu64 " of its predecessor",
                      v->node->number + 1, i, m->instance.txid);
        }
    }
}

/* Two databases would each have a role, and neither would fence the other. */
static void check_one_role(const struct supervisor *v)
{
    struct sim *s = v->node->sim;
    const struct model_db *own = model_find(s->check, &v->instance.db);

    for (unsigned i = 0; own != NULL && i < s->n_nodes; i++) {
        const struct supervisor *other = s->nodes[i].supervisor;
        const struct model_db *m =
            other != NULL && other->candidate.running
                ? model_find(s->check, &other->instance.db)
                : NULL;

        if (m != NULL && m != own &&
            !exempt(s, EXEMPT_DROPPED_ROLE, own->dropped || m->dropped)) {
            violation(s, "two instances run, on nodes %u and %u", i + 1,
                      v->node->number + 1);
        }
    }
}

void check_started(const struct supervisor *v)
{
    struct check *c = v->node->sim->check;
    uint64_t key = instance_key(&v->candidate.seen.role);

    check_one_role(v);
    c->singleton.place = v->place;
    put(&c->singleton.origins, key, number_of(c, &v->instance.db));
    while ((key = map_get(&c->singleton.predecessors, key)) != 0 &&
           map_get(&c->singleton.succeeded, key) == 0) {
        put(&c->singleton.succeeded, key, 1);
    }
}

void check_instance_proposed(const struct guest *g)
{
    struct check *c = g->node->sim->check;

    if (g->instance_key != 0 && g->content != 0) {
        put(&c->singleton.writers, token_key(c->dbs[g->content - 1], &g->token),
            g->instance_key);
    }
}

void check_instance_accepted(struct sim *s, struct model_db *m, uint64_t token)
{
    const struct check *c = s->check;
    uint64_t key = map_get(&c->singleton.writers, token);

    if (key == 0) {
        return;
    }
    check_files_precede(s, m, token);
    s->report.instance_commits++;
    m->instance.key = key;
    m->instance.txid = m->position.txid;
    if (map_get(&c->singleton.succeeded, key) != 0 &&
        !exempt(s, EXEMPT_FORGOTTEN_DROP, may_be_forgotten(c, key))) {
        violation(s,
                  "%s: transaction %" PRIu64
                  " is a late commit of a former instance, in %s database",
                  sim_places[m->place], m->position.txid,
                  m->place == c->singleton.place ? "the role's" : "another");
    }
}
