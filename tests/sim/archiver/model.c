#include "tests/sim/archiver/model.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "archive/timestamp.h"
#include "node/core/group_state.h"

static void tell(const char *what, const struct uuid *db, const char *name)
{
    char id[UUID_TEXT_BYTES];

    if (sim_now->plan.print) {
        uuid_text(db, id);
        printf("model: %lld %s %s %s\n", (long long)timestamp_now(), id, what,
               name);
    }
}

static void observe_name(struct model *m, unsigned shard,
                         const struct machine_db *db)
{
    struct tenure *next = &m->tenures[m->n_tenures];

    for_each_tenure (t, m) {
        if (t->to_ms != MODEL_OPEN || !uuid_equal(&t->db, &db->uuid)) {
            continue;
        }
        if (strcmp(t->name, db->name) == 0) {
            t->shard = shard;
            return;
        }
        t->to_ms = timestamp_now();
    }
    assert(m->n_tenures < MODEL_ITEMS_MAX);
    m->n_tenures++;
    *next = (struct tenure){.db = db->uuid,
                            .shard = shard,
                            .from_ms = timestamp_now(),
                            .to_ms = MODEL_OPEN};
    memcpy(next->name, db->name, sizeof next->name);
    tell("gets the name", &db->uuid, db->name);
}

static void observe_state(struct model *m, const struct machine_db *db)
{
    if (model_state_of(m, &db->uuid, db->checksum) != NULL) {
        return;
    }
    for (unsigned i = 0; i < m->n_states; i++) {
        if (m->states[i].to_ms == MODEL_OPEN &&
            uuid_equal(&m->states[i].db, &db->uuid)) {
            m->states[i].to_ms = timestamp_now();
        }
    }
    assert(m->n_states < MODEL_ITEMS_MAX);
    m->states[m->n_states++] = (struct model_state){
        db->uuid, db->checksum, timestamp_now(), MODEL_OPEN};
    tell("has a new state in", &db->uuid, db->name);
}

/* A database that moves is frozen in its old shard, and leaves that shard only
 * after the new one has adopted it. */
void model_observe(struct model *m, struct group_state *g, uint64_t index)
{
    const struct list *all = &g->machine.dbs;

    if (index <= m->applied[g->group]) {
        return;
    }
    m->applied[g->group] = index;
    for_each_tenure (t, m) {
        if (t->to_ms == MODEL_OPEN && t->shard == g->group &&
            machine_find_uuid(&g->machine, &t->db) == NULL) {
            t->to_ms = timestamp_now();
            tell("is dropped as", &t->db, t->name);
        }
    }
    for (const struct list *l = all->next; l != all; l = l->next) {
        const struct machine_db *db = LIST_ENTRY(l, struct machine_db, link);

        if (!db->frozen && db->pages > 0) {
            observe_name(m, g->group, db);
            observe_state(m, db);
        }
    }
}

struct tenure *model_holder(struct model *m, const char *name, int64_t ms)
{
    for_each_tenure (t, m) {
        if (t->from_ms <= ms && ms < t->to_ms && strcmp(t->name, name) == 0) {
            return t;
        }
    }
    return NULL;
}

const struct model_state *model_state_of(const struct model *m,
                                         const struct uuid *db,
                                         uint64_t checksum)
{
    for (unsigned i = 0; i < m->n_states; i++) {
        if (m->states[i].checksum == checksum &&
            uuid_equal(&m->states[i].db, db)) {
            return &m->states[i];
        }
    }
    return NULL;
}
