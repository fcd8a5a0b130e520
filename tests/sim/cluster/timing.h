/* A simulated cluster without faults, with slow links and with writers whose
 * commits are timed. All writers use database 0. */
#ifndef TESTS_SIM_CLUSTER_TIMING_H
#define TESTS_SIM_CLUSTER_TIMING_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>

#include "base/log.h"
#include "tests/seeds.h"
#include "tests/sim/cluster/pass.h"
#include "tests/sim/guest.h"

/* Starts all nodes, and lets node 1 create the databases. */
static inline struct sim *timing_start(struct sim_plan plan)
{
    struct sim *s;

    plan.steady = true;
    s = sim_new(&plan);
    s->plan.print = getenv("MARMOT_TRACE") != NULL;
    log_set_level(s->plan.print ? LOG_DEBUG : LOG_ERROR + 1);
    s->calm = true;
    for (unsigned i = 0; i < s->n_nodes; i++) {
        node_start(&s->nodes[i]);
        guests_init(&s->nodes[i]);
    }
    for (unsigned i = 0; i < SIM_DBS; i++) {
        guest_ask(s->nodes[0].guests[i]);
    }
    pass(s, 10 * SECOND);
    return s;
}

/* Blocks or opens all links of `node`, in both directions. */
static inline void timing_isolate(struct sim *s, unsigned node, bool blocked)
{
    for (unsigned i = 0; i < s->n_nodes; i++) {
        net_block(s, node, i, blocked && i != node);
        net_block(s, i, node, blocked && i != node);
    }
}

/* Returns the shard of database 0. */
static inline unsigned timing_shard(void)
{
    return placement_group(sim_places[0], SIM_SHARDS);
}

/* Returns the number of the node that leads `shard`. */
static inline unsigned timing_leader(const struct sim *s, unsigned shard)
{
    unsigned found = SIM_NODES_MAX;
    uint64_t term = 0;

    for (unsigned i = 0; i < s->n_nodes; i++) {
        if (s->nodes[i].leads[shard] > term) {
            term = s->nodes[i].leads[shard];
            found = i;
        }
    }
    return found;
}

/* Commits once on `node`. Returns how long that took. */
static inline uint64_t timing_write(struct sim *s, unsigned node)
{
    struct guest *g = s->nodes[node].guests[0];
    uint64_t begun = s->now_us, commits = guest_commits(g);

    guest_ask(g);
    while (guest_commits(g) == commits) {
        assert_true(s->now_us - begun < 30 * SECOND);
        pass(s, 200);
    }
    return s->now_us - begun;
}

struct timing_writer {
    struct guest *guest;
    uint64_t commits, longest_us; /* timing_run() fills these. */
    uint64_t seen, last_us;
};

/* Lets `n` sessions write without a pause for `us`. */
static inline void timing_run(struct sim *s, struct timing_writer *writers,
                              unsigned n, uint64_t us)
{
    uint64_t end = s->now_us + us;

    for (struct timing_writer *w = writers; w < writers + n; w++) {
        w->seen = guest_commits(w->guest);
        w->last_us = s->now_us;
        w->commits = w->longest_us = 0;
    }
    while (s->now_us < end) {
        for (struct timing_writer *w = writers; w < writers + n; w++) {
            if (s->now_us - w->last_us > w->longest_us) {
                w->longest_us = s->now_us - w->last_us;
            }
            if (guest_commits(w->guest) > w->seen) {
                w->commits += guest_commits(w->guest) - w->seen;
                w->seen = guest_commits(w->guest);
                w->last_us = s->now_us;
            }
            while (w->guest->asked < 2) {
                guest_ask(w->guest);
            }
        }
        pass(s, MS);
    }
}

#endif
