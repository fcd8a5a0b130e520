/* Mistakes of sources and followers, made at the link. */
#include <string.h>

#include "node/follow/followers.h"
#include "node/sessions/freshness.h"
#include "tests/sim/followers_internal.h"
#include "tests/sim/wrap.h"

WRAP(bool, follower_token_grants,
     (const struct follower_token *, const struct follower_record *));
WRAP(bool, follower_state_has,
     (const struct follower_state_file *, uint64_t proof, uint64_t *txid));
WRAP(void, follower_place, (struct node * n, struct database *db));
WRAP(void, freshness_each_behind,
     (struct group_state *, freshness_visit *, void *));

bool sim_follower_token_grants(const struct follower_token *token,
                               const struct follower_record *r)
{
    struct follower_token by_name;

    if (sim_now->plan.mutant != MUTANT_NO_TENURES) {
        return sim_now->plan.mutant == MUTANT_ANY_NAME ||
               real_follower_token_grants(token, r);
    }
    by_name = *token;
    for (unsigned i = 0; i < FOLLOWER_NAMES_MAX; i++) {
        by_name.tenures[i] = TENURE_ANY;
    }
    return real_follower_token_grants(&by_name, r);
}

bool sim_follower_state_has(const struct follower_state_file *s, uint64_t proof,
                            uint64_t *txid)
{
    return sim_now->plan.mutant != MUTANT_NO_PROOFS &&
           real_follower_state_has(s, proof, txid);
}

/* The mutant expects an import for every orphan, permanently. */
void sim_follower_place(struct node *n, struct database *db)
{
    if (sim_now->plan.mutant == MUTANT_KEEP_ORPHANS && node_is_follower(n)) {
        db->following.kept_us = sim_now->now_us + 1000 * SECOND;
    }
    real_follower_place(n, db);
}

void sim_freshness_each_behind(struct group_state *g, freshness_visit *visit,
                               void *arg)
{
    if (sim_now->plan.mutant != MUTANT_NEVER_BEHIND) {
        real_freshness_each_behind(g, visit, arg);
    }
}
