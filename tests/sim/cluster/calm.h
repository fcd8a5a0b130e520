/* A cluster that has only the faults and the writes that a test asks for. */
#ifndef TESTS_SIM_CLUSTER_CALM_H
#define TESTS_SIM_CLUSTER_CALM_H

#include <stdlib.h>

#include "base/log.h"
#include "tests/sim/cluster/pass.h"
#include "tests/sim/file_faults.h"
#include "tests/sim/guest.h"

enum { A, B, C };

static inline struct file *file_of(struct sim *s, unsigned node)
{
    return &s->nodes[node].files[0];
}

static void assert_converges(struct sim *s)
{
    pass(s, 2 * SECOND);
    for (unsigned i = 0; i < 300 && !check_drained(s); i++) {
        pass(s, 100 * MS);
    }
    if (!check_drained(s)) {
        check_explain(s);
    }
    check_kept_at_end(s);
    pass(s, 0);
}

static void write_on(struct sim *s, unsigned node, unsigned commits)
{
    struct guest *g = s->nodes[node].guests[0];

    for (unsigned i = 0; i < commits; i++) {
        guest_ask(g);
    }
    for (unsigned i = 0; i < 30000 && !guest_is_idle(g); i++) {
        pass(s, 20 * MS);
    }
    assert_true(guest_is_idle(g));
}

static struct sim *create(unsigned voters, unsigned replicas)
{
    struct sim_plan plan = {.seed = 1,
                            .voters = voters,
                            .replicas = replicas,
                            .quiet = true,
                            .print = getenv("MARMOT_TRACE") != NULL,
                            .log_entries_keep = 1000,
                            .log_bytes_keep = 1u << 30};
    struct sim *s = sim_new(&plan);

    log_set_level(plan.print ? LOG_DEBUG : LOG_ERROR + 1);
    s->calm = true;
    s->rest_us = 200;
    return s;
}

static inline struct sim *start(struct sim *s)
{
    for (unsigned i = 0; i < s->n_nodes; i++) {
        node_start(&s->nodes[i]);
        guests_init(&s->nodes[i]);
    }
    pass(s, 5 * SECOND);
    return s;
}

/* Node A brings a database, and has committed `commits` transactions to it. */
static inline struct sim *cluster(unsigned voters, unsigned commits)
{
    struct sim *s = create(voters, 0);

    file_bring_new(file_of(s, A));
    write_on(start(s), A, commits);
    assert_converges(s);
    return s;
}

/* The node can write again, and all copies agree. */
static inline void finish(struct sim *s, unsigned node)
{
    assert_converges(s);
    write_on(s, node, 1);
    assert_converges(s);
    sim_free(s);
}

#endif
