/* A commit needs only a majority. While entries follow each other closely, the
 * leader sends each at once to the followers that recently made a majority. The
 * spare followers get a batch every SPARE_US, which saves them most of their
 * syncs. If a needed follower stalls, a spare one answers first after at most
 * that time, and takes its place. */
#include "base/clock.h"
#include "consensus/groups_internal.h"

/* This spans several syncs of a group commit. */
#define SPARE_US (3 * PUSH_US)
/* Farther away, a follower's early commit is worth more than its syncs. */
#define NEAR_US 1000u
/* A node counts as a writer for this long after its last proposal. */
#define WRITER_US 100000u

static bool is_preferred(const struct member *a, const struct member *b)
{
    return a->needed_us != b->needed_us ? a->needed_us > b->needed_us
                                        : a->id < b->id;
}

/* Returns true if the leader and preferred followers are a majority. */
static bool has_majority_without(const struct group *g, const struct member *m)
{
    uint64_t voters[NODES_MAX];
    unsigned n = core_voters(g->core, voters, NODES_MAX), others = 0;
    bool votes = core_role(g->core, m->id) == RAFT_VOTER;

    for (unsigned i = 0; votes && i < n; i++) {
        const struct member *v = groups_peek_member(g->all, voters[i]);
        others += v != NULL && v != m &&
                  (v->self || (v->ready && is_preferred(v, m)));
    }
    return !votes || others > n / 2;
}

bool pacing_is_spare(const struct group *g, const struct member *m)
{
    return !m->eager && links_round_trip_us(m) < NEAR_US &&
           clock_us() - m->proposed_us >= WRITER_US &&
           has_majority_without(g, m);
}

/* The entries of all shards leave in the same turn, and share a sync. */
bool pacing_may_send(void *data, raft_id id)
{
    struct group *g = data;
    struct member *m = groups_member(g->all, id);
    uint64_t now = clock_us();

    if (m == NULL || m->sent_turn == g->all->turns) {
        return true;
    }
    if (now - m->sent_us < SPARE_US && pacing_is_spare(g, m)) {
        g->held_back = true;
        groups_push_soon(g->all);
        return false;
    }
    m->sent_us = now;
    m->sent_turn = g->all->turns;
    return true;
}

bool pacing_is_backlogged(void *data, raft_id id)
{
    struct group *g = data;
    const struct member *m = groups_member(g->all, id);
    bool backlogged =
        m != NULL && bulk_is_backlogged(m, bulk_log_stream(g->number));

    g->held_back = g->held_back || backlogged;
    return backlogged;
}

void pacing_note_answer(struct group *g, const struct raft_message *m)
{
    struct member *from = groups_member(g->all, m->server_id);

    if (m->type == RAFT_APPEND_ENTRIES_RESULT && from != NULL &&
        m->append_entries_result.rejected == 0 &&
        m->append_entries_result.last_log_index > core_commit(g->core)) {
        from->needed_us = clock_us();
    }
}

void pacing_step(struct group *g)
{
    if (g->held_back) {
        g->held_back = false;
        core_send_waiting(g->core);
    }
}
