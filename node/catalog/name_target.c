#include "node/catalog/name_target.h"

#include <string.h>

#include "node/catalog/binding.h"
#include "node/catalog/db_group.h"
#include "node/core/catalog.h"

/* A chain has one record for each successor that was renamed again, so a search
 * of this length is taken to be in a cycle. */
#define CHAIN_MAX 64u

struct group_state *name_target_shard(const struct node *n, const char *name)
{
    return &n->group[placement_group(name, n->options->shards)];
}

/* A record stays in its shard when marmot shards gives the name another. */
static bool may_be_in_any_shard(const struct node *n, const char *name)
{
    return name_target_shard(n, name)->machine.moves.rule_to != 0;
}

const struct former_name *name_target_record(const struct node *n,
                                             const char *name)
{
    const struct former_name *f =
        machine_find_former_name(&name_target_shard(n, name)->machine, name);

    for (unsigned i = 0; f == NULL && i < n->options->shards; i++) {
        f = machine_find_former_name(&n->group[i].machine, name);
    }
    return f;
}

static struct shard_match find_by_stem(const struct node *n,
                                       const struct uuid *id)
{
    for (unsigned i = 0; i < n->options->shards; i++) {
        const struct machine_db *m =
            machine_find_stem(&n->group[i].machine, id);

        if (m != NULL) {
            return shard_search(n, &m->uuid, NULL);
        }
    }
    return (struct shard_match){0};
}

static void take_if_live(struct name_target *t, struct shard_match found)
{
    if (found.m != NULL) {
        *t = (struct name_target){TARGET_LIVE, found, found.m->uuid,
                                  found.m->name};
    }
}

struct name_target name_target_of_record(const struct node *n,
                                         const struct former_name *f)
{
    struct name_target t = {.state = TARGET_DROPPED, .name = f->new_name};

    if (!uuid_is_none(&f->db)) {
        const struct catalog_drop *drop = catalog_find_drop(n, &f->db);

        /* A confirmed record would have been corrected after marmot drop. */
        if (drop != NULL ? drop->name[0] != '\0' : f->confirmed) {
            t.state = TARGET_DELETED;
            t.id = f->db;
            t.name = drop != NULL ? drop->name : t.name;
        }
        take_if_live(&t, find_by_stem(n, &f->db));
    }
    return t;
}

/* A claim looks like the record of a deleted database. If a cycle has several,
 * all nodes must choose the same one. */
static bool is_preferred(const struct name_target *t,
                         const struct name_target *other)
{
    return t->state != other->state ? t->state == TARGET_DELETED
                                    : strcmp(t->name, other->name) < 0;
}

struct name_target name_target_follow(const struct node *n,
                                      const struct former_name *f)
{
    struct name_target best = {0};

    for (unsigned i = 0; i < 2 * CHAIN_MAX; i++) {
        struct name_target t = name_target_of_record(n, f);

        if (t.state != TARGET_LIVE) {
            take_if_live(&t, shard_search(n, NULL, t.name));
        }
        f = t.state == TARGET_LIVE ? NULL : name_target_record(n, t.name);
        if (f == NULL) {
            return t;
        }
        if (i <= CHAIN_MAX || is_preferred(&t, &best)) {
            best = t;
        }
    }
    best.state = TARGET_DELETED;
    return best;
}

/* `f` may be NULL. */
static struct name_target resolve(struct node *n, const struct former_name *f)
{
    if (f == NULL || !db_group_absence_is_certain(n)) {
        return (struct name_target){.state = f == NULL ? TARGET_NONE
                                                       : TARGET_UNKNOWN};
    }
    return name_target_follow(n, f);
}

struct name_target name_target_of_file(struct node *n,
                                       const struct database *db)
{
    if (!db->caught_up ||
        (may_be_in_any_shard(n, db->name) && !db_group_all_read(n))) {
        return (struct name_target){.state = TARGET_UNKNOWN};
    }
    return resolve(n, name_target_record(n, db->name));
}

bool name_target_has_bound(struct node *n, const struct database *db)
{
    struct name_target t = resolve(n, name_target_record(n, db->name));

    return t.state == TARGET_UNKNOWN || uuid_equal(&t.id, &db->m->uuid);
}

void name_target_list(struct node *n,
                      void (*each)(void *arg, const char *name,
                                   const char *current),
                      void *arg)
{
    for (unsigned i = 0; i < n->options->shards; i++) {
        const struct machine *m = &n->group[i].machine;

        for (unsigned k = 0; k < m->n_former_names; k++) {
            struct name_target t = name_target_follow(n, &m->former_names[k]);

            if (t.state != TARGET_DROPPED) {
                each(arg, m->former_names[k].name, t.name);
            }
        }
    }
}

bool name_target_reserves(struct node *n, const struct machine_db *m)
{
    for (unsigned i = 0; i < n->options->n_dbs; i++) {
        const struct database *db = catalog_find(n, n->options->dbs[i].name);

        if (db != NULL && db->flag != NULL && binding_goes_by_name(db)) {
            struct name_target t = name_target_of_file(n, db);

            if (t.state == TARGET_UNKNOWN || uuid_equal(&t.id, &m->uuid)) {
                return true;
            }
        }
    }
    return false;
}
