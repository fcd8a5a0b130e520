#include "node/hosting/singleton_fence.h"

#include <stdio.h>

#include "node/core/catalog.h"
#include "node/core/features.h"
#include "node/hosting/roles.h"
#include "node/sessions/read_index.h"
#include "replication/lease/lease.h"
#include "wire/provisional.h"

#define PROPOSE_AGAIN_US 300000u

static void propose_epoch(struct node *n, unsigned shard, const struct uuid *id)
{
    uint64_t seen = n->group[shard].machine.epoch;
    struct entry_epoch e = {*id, seen != 0 ? seen + 1 : EPOCH_FIRST};
    struct buf out;

    buf_init(&out, PACKET_BYTES_MAX);
    (void)entry_encode_epoch(&e, &out);
    (void)propose_entry(&n->env, shard, &out);
}

/* Returns true at most once in PROPOSE_AGAIN_US. */
static bool is_due(const struct node *n, uint64_t *due_us)
{
    uint64_t now = lease_clock_us(&n->env);

    if (now < *due_us) {
        return false;
    }
    *due_us = now + PROPOSE_AGAIN_US;
    return true;
}

/* Shard 0 can know of shards that this node has not started yet. */
static bool has_all_shards(const struct node *n)
{
    return n->options->shards >= n->group[0].machine.shards;
}

/* ---- the successor ------------------------------------------------------- */

/* A drop can give the role back to a holder, in another database. Others may
 * have run since that holder last raised the epochs. */
static bool begin_fence(struct role *r)
{
    struct role_fence f = {.db = r->db,
                           .generation = r->state.generation,
                           .instance = r->state.instance};

    if (uuid_equal(&r->fence.db, &f.db) &&
        r->fence.generation == f.generation &&
        r->fence.instance == f.instance) {
        return true;
    }
    if (uuid_random(&f.id) != 0) {
        return false;
    }
    r->fence = f;
    return true;
}

/* Returns the first shard from `shard` on that is not fenced, or their count.
 */
static unsigned next_unfenced(const struct node *n, const struct role_fence *f,
                              unsigned shard)
{
    while (shard < n->options->shards && f->raised[shard]) {
        shard++;
    }
    return shard;
}

/* The entry in shard 0 follows every increase of the number of shards that was
 * committed before the role was taken. */
bool singleton_fence_raise(struct node *n, struct role *r, char *why,
                           size_t size)
{
    struct role_fence *f = &r->fence;
    unsigned first;

    if (!begin_fence(r)) {
        snprintf(why, size, "the kernel provides no random numbers");
        return false;
    }
    first = next_unfenced(n, f, 0);
    if (first == n->options->shards && has_all_shards(n)) {
        f->done_us = f->done_us != 0 ? f->done_us : lease_clock_us(&n->env);
        return true;
    }
    f->done_us = 0;
    if (is_due(n, &f->due_us)) {
        for (unsigned i = first; i < n->options->shards;
             i = next_unfenced(n, f, i + 1)) {
            propose_epoch(n, i, &f->id);
        }
    }
    snprintf(why, size,
             "shard %u has not yet shut out the writes of earlier instances",
             first);
    return false;
}

void singleton_fence_raised(void *data, const struct uuid *id)
{
    const struct group_state *g = data;

    for_each_role (r, g->node) {
        if (uuid_equal(&r->fence.id, id)) {
            r->fence.raised[g->group] = true;
        }
    }
}

/* ---- the standing of an instance ----------------------------------------- */

enum standing {
    STANDING_HOLDS,
    STANDING_DEPOSED,
    STANDING_UNKNOWN, /* Its supervisor has not reported it yet. */
    STANDING_FOREIGN  /* Its role belongs to another cluster. */
};

/* A program's role can pass to another database after a drop or a rename, so
 * the supervisor's latest report is what links the two. */
static const struct role *reported_role(const struct node *n,
                                        const struct singleton_instance *i)
{
    const struct role *found = NULL;

    for_each_role (r, n) {
        if (r->supervisor.generation == i->generation &&
            uuid_equal(&r->supervisor.origin, &i->db) &&
            (found == NULL ||
             r->supervisor.reported_us > found->supervisor.reported_us)) {
            found = r;
        }
    }
    return found;
}

/* The holder is compared too, because generations can begin again at 1. */
static bool has_ended(const struct node *n, const struct singleton *role,
                      uint64_t generation)
{
    return role->generation != generation || role->phase == SINGLETON_VACANT ||
           role->node != n->env.node_id;
}

/* A log that is still being read can show an earlier generation. */
static bool has_ended_in(const struct node *n, const struct uuid *db,
                         uint64_t generation)
{
    for_each_role (r, n) {
        if (uuid_equal(&r->db, db) && singleton_is_used(&r->state) &&
            r->state.generation >= generation &&
            has_ended(n, &r->state, generation)) {
            return true;
        }
    }
    return false;
}

static bool is_or_was_enrolled(const struct node *n, const struct uuid *db)
{
    for (unsigned i = 0; i < n->options->shards; i++) {
        struct machine *m = &n->group[i].machine;

        if (machine_find_stem(m, db) != NULL ||
            machine_find_drop(m, db) != NULL) {
            return true;
        }
    }
    return false;
}

static bool has_read_all_shards(const struct node *n)
{
    for (unsigned i = 0; i < n->options->shards; i++) {
        if (!n->group[i].caught_up) {
            return false;
        }
    }
    return true;
}

static bool may_hold(const struct node *n, uint64_t generation)
{
    if (!has_read_all_shards(n)) {
        return true;
    }
    for_each_role (r, n) {
        if (!has_ended(n, &r->state, generation)) {
            return true;
        }
    }
    return false;
}

/* A drop can hide that the role has passed on under another name. Only a report
 * after `read_us`, when this node had read all shards, then rules that out. */
static enum standing standing_of(const struct node *n,
                                 const struct singleton_instance *i,
                                 uint64_t read_us)
{
    const struct role *r = reported_role(n, i);

    if (r != NULL && (has_ended(n, &r->state, i->generation) ||
                      has_ended_in(n, &r->supervisor.db, i->generation))) {
        return STANDING_DEPOSED;
    }
    if (r != NULL) {
        return r->supervisor.reported_us > read_us ||
                       shard_search(n, &r->supervisor.db, NULL).m != NULL
                   ? STANDING_HOLDS
                   : STANDING_UNKNOWN;
    }
    if (!is_or_was_enrolled(n, &i->db)) {
        return STANDING_FOREIGN;
    }
    return has_ended_in(n, &i->db, i->generation) || !may_hold(n, i->generation)
               ? STANDING_DEPOSED
               : STANDING_UNKNOWN;
}

bool singleton_is_deposed(void *data, const struct session *s)
{
    const struct node *n = data;
    enum standing standing = standing_of(n, &s->singleton, 0);

    /* The cluster forgets old drops, so the safe assumption is that a database
     * with a role has replaced the unknown one. */
    if (standing == STANDING_FOREIGN) {
        return s->db->caught_up && s->db->m != NULL &&
               has_ended_in(n, &s->db->m->uuid, s->singleton.generation);
    }
    return standing == STANDING_DEPOSED;
}

/* ---- stamps -------------------------------------------------------------- */

/* Returns true once this node has applied all that any shard had committed when
 * it first saw the present epoch of `g`. From then on, g->epoch.seen_us is the
 * time of that confirmation. */
static bool confirm_epoch(struct group_state *g)
{
    struct node *n = g->node;
    bool confirmed = has_all_shards(n);

    if (g->epoch.seen != g->machine.epoch) {
        g->epoch.seen = g->machine.epoch;
        g->epoch.seen_us = lease_clock_us(&n->env);
        g->epoch.is_confirmed = false;
    }
    if (g->epoch.is_confirmed) {
        return true;
    }
    for (unsigned i = 0; i < n->options->shards; i++) {
        confirmed &= read_index_confirm(&n->group[i], g->epoch.seen_us, NULL);
    }
    if (confirmed) {
        g->epoch.is_confirmed = true;
        g->epoch.seen_us = lease_clock_us(&n->env);
    }
    return confirmed;
}

/* Returns false if the shard has no epoch yet, and proposes one if possible.
 * The shard is then new, or an instance is older than the feature. */
static bool require_epoch(struct group_state *g)
{
    if (g->machine.epoch == 0 && features_have_base(g->node) && g->caught_up &&
        is_due(g->node, &g->epoch.due_us)) {
        propose_epoch(g->node, g->group, &(struct uuid){{1}});
    }
    return g->machine.epoch != 0;
}

enum stamp_result singleton_stamp_write(void *data,
                                        const struct singleton_instance *writer,
                                        unsigned shard,
                                        struct epoch_stamp *stamp)
{
    struct node *n = data;
    struct group_state *g = &n->group[shard];
    enum standing standing;

    if (stamp->epoch != 0 && stamp->shard == shard &&
        stamp->epoch == g->machine.epoch) {
        return STAMP_VALID; /* A copy with this stamp may still be accepted. */
    }
    if (!require_epoch(g) || !confirm_epoch(g)) {
        return STAMP_PENDING;
    }
    standing = standing_of(n, writer, g->epoch.seen_us);
    if (standing == STANDING_UNKNOWN) {
        return STAMP_PENDING;
    }
    if (standing == STANDING_DEPOSED) {
        return STAMP_DEPOSED;
    }
    *stamp = (struct epoch_stamp){g->machine.epoch, shard};
    return STAMP_VALID;
}
