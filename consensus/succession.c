/* Decides when this node stands for election after its leader's connection has
 * closed.
 *
 * A process that exits closes its connections, so the voters need not wait for
 * an election timeout. They stand in turns, because split votes would cost a
 * whole timeout. The first turn begins almost at once. If a candidate's log is
 * too old, the voter after it does not wait for the end of that turn.
 *
 * Silence never starts these turns, so a slow or distant leader is not deposed.
 * Neither is a leader that has lost one connection: the voters that still hear
 * it refuse the pre-vote. */
#include "consensus/groups_internal.h"

/* Returns the turn of voter `id`, counted from 0. Each shard begins with
 * another voter, and voters that never lead come last. */
static unsigned turn_of(const struct group *g, uint64_t id)
{
    uint64_t ids[NODES_MAX];
    unsigned n = groups_voters(g->all, g->number, ids);
    unsigned ahead = 0, left = 0, below = 0;
    bool last = groups_never_leads(g->all, id);

    for (unsigned i = 0; i < n; i++) {
        bool alike = groups_never_leads(g->all, ids[i]) == last;
        if (ids[i] != g->lost_leader) {
            ahead += last && !alike;
            left += alike;
            below += alike && ids[i] < id;
        }
    }
    return left == 0 ? 0 : ahead + (below + g->number) % left;
}

static unsigned half_turn_ms(const struct group *g)
{
    return g->all->options.election_ms / 20;
}

/* By default the turns begin after 5, 150, 250 ms and so on. The first delay
 * lets the other voters see their connections close. All nodes must use the
 * same later ones, so that their turns stay apart. */
static void stand_after(struct group *g, unsigned turns)
{
    unsigned half = half_turn_ms(g);
    unsigned ms = turns == 0 ? half / 10 : (1 + 2 * turns) * half;

    core_hasten(g->core, ms, ms + 1);
}

void succession_peer_down(struct group *g, uint64_t peer)
{
    if (g->leader == peer && core_follows(g->core)) {
        g->lost_leader = peer;
        g->lost_ms = groups_now(g->all);
        g->lost_term = core_term(g->core);
        core_lose_leader(g->core);
        stand_after(g, turn_of(g, g->all->options.node_id));
    }
}

static bool has_newer_log(const struct core *c,
                          const struct raft_request_vote *v)
{
    raft_index last = core_last(c);
    raft_term term = core_term_of(c, last);

    return term > v->last_log_term ||
           (term == v->last_log_term && last > v->last_log_index);
}

static void skip_turn_of(struct group *g, uint64_t candidate)
{
    unsigned own = turn_of(g, g->all->options.node_id);
    unsigned theirs = turn_of(g, candidate);

    if (own > theirs) {
        stand_after(g, own - theirs - 1);
    }
}

void succession_note_message(struct group *g, const struct raft_message *m)
{
    /* In a later term, the pre-votes are over and the election is under way. */
    if (!core_leader_is_gone(g->core) || core_term(g->core) != g->lost_term) {
        return;
    }
    if (m->type == RAFT_REQUEST_VOTE && m->request_vote.pre_vote &&
        has_newer_log(g->core, &m->request_vote)) {
        skip_turn_of(g, m->server_id);
    } else if (m->type == RAFT_REQUEST_VOTE_RESULT &&
               !m->request_vote_result.vote_granted &&
               groups_now(g->all) - g->lost_ms < half_turn_ms(g)) {
        stand_after(g, 0); /* That voter's connection may close a bit later. */
    }
}
