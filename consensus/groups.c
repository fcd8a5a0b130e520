/* What can be asked of all groups, by node/ and by the other files here. */
#include "consensus/groups.h"

#include <assert.h>
#include <stdio.h>

#include "consensus/groups_internal.h"

uint64_t groups_now(const struct groups *g)
{
    return uv_now(g->options.loop);
}

void groups_fatal(struct groups *g, const char *why)
{
    if (!g->fatal) {
        g->fatal = true;
        g->options.fatal(g->options.node, why);
    }
}

uint64_t groups_leader(const struct groups *g, unsigned group)
{
    assert(group < g->options.shards);
    return g->groups[group]->leader;
}

uint64_t groups_applied(const struct groups *g, unsigned group)
{
    assert(group < g->options.shards);
    return core_applied(g->groups[group]->core);
}

struct piece groups_last_snapshot(const struct groups *g, unsigned group)
{
    const struct store_snapshot *s = core_snapshot(g->groups[group]->core);

    return piece_of(s->data, s->data_len);
}

void groups_reread(const struct groups *g, unsigned group,
                   void (*take)(void *data, struct piece entry), void *data)
{
    const struct core *c = g->groups[group]->core;

    for (raft_index i = core_snapshot(c)->index + 1;
         i <= core_applied(c) && !core_is_installing(c); i++) {
        struct piece entry = core_command(c, i);
        if (entry.len > 0) {
            take(data, entry);
        }
    }
}

uint64_t groups_last_index(const struct groups *g, unsigned group)
{
    assert(group < g->options.shards);
    return core_last(g->groups[group]->core);
}

struct piece groups_command(const struct groups *g, unsigned group,
                            uint64_t index)
{
    assert(group < g->options.shards);
    return core_command(g->groups[group]->core, index);
}

bool groups_is_new(const struct groups *g, unsigned group)
{
    assert(group < g->options.shards);
    return !core_has_command(g->groups[group]->core);
}

uint64_t groups_term(const struct groups *g, unsigned group)
{
    assert(group < g->options.shards);
    return core_term(g->groups[group]->core);
}

bool groups_will_sync(const struct groups *g)
{
    return g->store != NULL && store_submits_here(g->store);
}

bool groups_disk_full(const struct groups *g, char *why, size_t size)
{
    return g->store != NULL && store_full(g->store, why, size);
}

bool groups_disk_hangs(const struct groups *g, char *why, size_t size)
{
    bool hangs = g->store != NULL && store_hangs(g->store);

    if (hangs) {
        snprintf(why, size, "the disk of %s does not respond", g->options.path);
    }
    return hangs;
}

uint64_t groups_log_bytes(const struct groups *g)
{
    uint64_t bytes = g->intake.bytes;

    for (unsigned i = 0; i < g->options.shards; i++) {
        bytes += core_bytes(g->groups[i]->core) + g->groups[i]->pending_bytes;
    }
    return bytes;
}

struct uuid groups_cluster(const struct groups *g)
{
    return g->identity.cluster;
}

struct uuid groups_store(const struct groups *g)
{
    return g->identity.store;
}
