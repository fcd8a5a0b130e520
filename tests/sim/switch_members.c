/* consensus/membership.c with switches that are off: MUTANT_EARLY_VOTER makes a
 * voter of whoever is there, MUTANT_HASTY_CHANGE does not wait for an entry of
 * the leader's own term. Takes the place of the product's own object at the
 * link, so that there is no second copy of its text. */
#include "consensus/groups_internal.h"
#include "tests/sim/sim.h"
#include "wire/raft_message.h"

static bool is(enum sim_mutant mutant)
{
    return sim_now->plan.mutant == mutant;
}

static bool lags(const struct group *g, uint64_t id, uint64_t entries)
{
    return !is(MUTANT_EARLY_VOTER) && leadership_lags(g, id, entries);
}

static raft_index own_first(const struct core *c)
{
    return is(MUTANT_HASTY_CHANGE) ? 0 : core_own_first(c);
}

static bool quorum_fresh(const struct groups *g, unsigned group)
{
    return is(MUTANT_OLD_LIST) || groups_quorum_fresh(g, group);
}

static raft_index commit_heard(const struct core *c)
{
    return is(MUTANT_OLD_LIST) ? 0 : core_commit_heard(c);
}

/* Linked with --wrap. */
void receive_one(struct core *c,
                 struct raft_message *m) __asm__("__real_core_receive");
void receive_stray(struct core *c,
                   struct raft_message *m) __asm__("__wrap_core_receive");

/* MUTANT_STRAY_VOTE: once somebody was removed, whatever vote comes counts for
 * every voter. */
void receive_stray(struct core *c, struct raft_message *m)
{
    uint64_t ids[NODES_MAX];
    unsigned n = is(MUTANT_STRAY_VOTE) && m->type == RAFT_REQUEST_VOTE_RESULT &&
                         m->request_vote_result.vote_granted &&
                         sim_now->report.removals > 0
                     ? core_voters(c, ids, NODES_MAX)
                     : 0;

    for (unsigned i = 0; i < n; i++) {
        struct raft_message copy = *m;
        copy.server_id = ids[i];
        receive_one(c, &copy);
    }
    receive_one(c, m);
}

#define leadership_lags(g, id, entries) lags(g, id, entries)
#define groups_quorum_fresh(g, group) quorum_fresh(g, group)
#define core_commit_heard(c) commit_heard(c)
#define core_own_first(c) own_first(c)
#include "consensus/membership.c" /* NOLINT(bugprone-suspicious-include) */
