/* Computes the standing (wire/standing.h) of a node without a majority, and the
 * decision that follows from the standings of all nodes (unanimous.c). */
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "base/out_of_memory.h"
#include "consensus/unanimous.h"

/* ---- the decision -------------------------------------------------------- */

void unanimous_decide(const struct standing *const *all, unsigned n,
                      struct standing *out)
{
    XXH3_state_t *hash = XXH3_createState();
    XXH128_hash_t id;
    struct buf bytes;

    if (hash == NULL) {
        abort();
    }
    *out = *all[0];
    buf_init(&bytes, PACKET_BYTES_MAX);
    XXH3_128bits_reset(hash);
    for (unsigned i = 0; i < n; i++) {
        buf_reset(&bytes);
        standing_encode(all[i], &bytes);
        XXH3_128bits_update(hash, bytes.data, bytes.len);
        for (uint32_t k = 0; k < out->n; k++) {
            if (log_end_before(&out->ends[k], &all[i]->ends[k])) {
                out->ends[k] = all[i]->ends[k];
            }
        }
    }
    id = XXH3_128bits_digest(hash);
    memcpy(out->cluster.b, &id, sizeof out->cluster.b);
    XXH3_freeState(hash);
    buf_close(&bytes);
}

/* ---- a replica has the best log ------------------------------------------ */

struct promotion {
    struct store_write append, meta;
    struct raft_entry entry;
};

static void promoted(struct store_write *write)
{
    struct promotion *p = write->data;

    raft_free(p->entry.buf.base);
    free(p);
}

static void meta_written(struct store_write *write)
{
    (void)write;
}

static void write_vote(struct group *g, const struct log_end *end)
{
    struct promotion *p = must_alloc(sizeof *p);
    struct groups_member list[NODES_MAX];
    uint64_t ids[NODES_MAX];
    unsigned n = core_servers(g->core, ids, NODES_MAX);
    struct store *store = g->all->store;

    for (unsigned i = 0; i < n; i++) {
        list[i].id = ids[i];
        list[i].replica = ids[i] != g->all->options.node_id &&
                          core_role(g->core, ids[i]) != RAFT_VOTER;
    }
    p->entry = (struct raft_entry){.term = end->term, .type = RAFT_CHANGE};
    if (members_conf_of(list, n, &p->entry.buf) != 0) {
        out_of_memory(n);
    }
    p->append = (struct store_write){.kind = STORE_APPEND,
                                     .group = g->number,
                                     .index = end->index,
                                     .entries = &p->entry,
                                     .n = 1,
                                     .done = promoted,
                                     .data = p};
    if (core_term(g->core) < end->term) {
        p->meta = (struct store_write){.kind = STORE_META,
                                       .group = g->number,
                                       .term = end->term,
                                       .done = meta_written};
        store_push(store, &p->meta);
    }
    store_push(store, &p->append);
}

void unanimous_let_vote(struct group *g, const struct standing *const *all,
                        unsigned n, struct log_end *end)
{
    uint64_t first = 0;

    for (unsigned i = n; i-- > 0;) {
        if (log_end_before(&all[i]->ends[g->number], end)) {
            continue;
        }
        if (core_role(g->core, all[i]->id) == RAFT_VOTER) {
            return;
        }
        first = all[i]->id;
    }
    end->term++;
    end->index++;
    if (first == g->all->options.node_id) {
        write_vote(g, end);
    }
}

/* ---- this node's standing ------------------------------------------------ */

struct log_end unanimous_end(const struct group *g)
{
    raft_index last = core_last(g->core);

    return (struct log_end){.term = core_term_of(g->core, last), .index = last};
}

/* A sum, so that the order does not matter. */
static uint64_t hash_of(uint64_t group, uint64_t id, int role)
{
    uint64_t name[3] = {group, id, (uint64_t)(role + 1)};

    return XXH3_64bits(name, sizeof name);
}

static uint64_t hash_members(const struct groups *g)
{
    uint64_t sum = 0;

    for (unsigned i = 0; i < g->n_members; i++) {
        const struct member *m = &g->members[i];
        for (unsigned k = 0; m->id != 0 && k < g->options.shards; k++) {
            sum += hash_of(k, m->id, core_role(g->groups[k]->core, m->id));
        }
    }
    return sum;
}

void unanimous_look(const struct groups *g, bool stuck, struct standing *out)
{
    memset(out, 0, sizeof *out);
    out->id = g->options.node_id;
    out->store = g->identity.store;
    out->cluster = g->identity.cluster;
    out->members = hash_members(g);
    out->stuck = stuck;
    out->n = g->options.shards;
    for (unsigned i = 0; i < out->n; i++) {
        out->ends[i] = unanimous_end(g->groups[i]);
    }
}

/* Returns true if no leader can be elected, and the shard's configuration
 * matches the member list. */
static bool is_stuck_in(const struct group *g, unsigned members)
{
    uint64_t ids[NODES_MAX];
    unsigned n = core_servers(g->core, ids, NODES_MAX);

    for (unsigned i = 0; i < n; i++) {
        if (groups_member(g->all, ids[i]) == NULL) {
            return false;
        }
    }
    return n == members && !core_is_installing(g->core) &&
           !quorum_is_connected(g);
}

bool unanimous_is_stuck(const struct groups *g)
{
    uint64_t now = groups_now(g);
    unsigned members = 0, there = 0, old = 0;

    for (unsigned i = 0; i < g->n_members; i++) {
        const struct member *m = &g->members[i];
        bool refused = m->old_ms != 0 && now - m->old_ms < UNANIMOUS_FRESH_MS;
        if (m->id == 0) {
            continue;
        }
        if (m->told || m->leaving) {
            return false;
        }
        members++;
        there += m->self || m->ready || refused;
        old += !m->self && !m->ready && refused;
    }
    for (unsigned i = 0; i < g->options.shards; i++) {
        if (!is_stuck_in(g->groups[i], members)) {
            return false;
        }
    }
    return old > 0 && g->options.again != NULL &&
           there >= unanimous_needed(members) &&
           !uuid_is_none(&g->identity.cluster) &&
           !unanimous_heard_stranger(g) && !unanimous_is_apart(g);
}
