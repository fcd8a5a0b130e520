/* Elections that must come to an end. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>

#include "base/log.h"
#include "consensus/event/core.h"
#include "node/core/group_state.h"
#include "tests/sim/stage.h"
#include "wire/raft_message.h"

enum { A, B, C };

/* ---- terms that differ --------------------------------------------------- */

/* B's candidacy is heard, but no vote for it. */
static bool no_votes_for_b(unsigned from, unsigned to,
                           const struct raft_message *m)
{
    (void)to;
    return from != B || m->type != RAFT_REQUEST_VOTE ||
           m->request_vote.pre_vote;
}

/* B has the highest term and a short log, C a low term and the longest log:
 * nobody but C can be elected, and C has to learn B's term first. The core
 * answers a pre-vote with the candidate's own term. */
static void the_longest_log_wins_whatever_its_term(void **state)
{
    struct stage *t = stage_open(3, A);
    uint64_t until;

    (void)state;
    stage_put(t, A, 1);
    stage_pass(t, 500 * MS);
    stage_isolate(t, A, false);
    stage_forget(t, C);
    t->script = no_votes_for_b;
    stage_may_stand(t, B);
    stage_pass(t, 20 * SECOND); /* a term at every attempt */
    t->calm = ~0u;
    node_kill(&t->sim->nodes[B], false);
    node_start(&t->sim->nodes[B]);
    stage_isolate(t, B, false);
    stage_link(t, A, C, true);
    stage_forget(t, C);
    assert_true(stage_elect(t, A));
    stage_put(t, A, 2);
    stage_pass(t, 500 * MS);
    assert_true(stage_has(t, 2));
    node_kill(&t->sim->nodes[A], false);
    assert_true(core_term(sim_core(&t->sim->nodes[B], 0)) >
                core_term(sim_core(&t->sim->nodes[C], 0)) + 1);
    t->script = NULL;
    stage_link(t, B, C, true);
    stage_may_stand(t, B);
    stage_may_stand(t, C);
    until = t->sim->now_us + 20 * SECOND;
    while (!stage_leads(t, C) && t->sim->now_us < until) {
        stage_pass(t, 100 * MS);
    }
    assert_true(stage_leads(t, C));
    stage_close(t);
}

/* ---- slow disks ---------------------------------------------------------- */

static bool somebody_leads(const struct sim *s, unsigned group)
{
    for (unsigned i = 0; i < s->n_nodes; i++) {
        if (s->nodes[i].leads[group] != 0) {
            return true;
        }
    }
    return false;
}

/* A vote takes a sync here and one there. */
static void a_slow_disk_keeps_nobody_from_being_elected(void **state)
{
    (void)state;
    log_set_level(LOG_ERROR + 1);
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct sim_plan plan = {.seed = seed, .voters = 3, .quiet = true};
        struct sim *s = sim_new(&plan);
        for (unsigned i = 0; i < s->n_nodes; i++) {
            s->nodes[i].disk.low_us = s->nodes[i].disk.high_us = 200 * MS;
            node_start_after(&s->nodes[i], draw(s, 300 * MS));
        }
        assert_true(sim_pass(s, 15 * SECOND));
        for (unsigned group = 0; group < SIM_SHARDS; group++) {
            assert_true(somebody_leads(s, group));
        }
        sim_free(s);
    }
}

/* ---- a leader that dies ---------------------------------------------------
 */

static struct sim_node *leader_of(struct sim *s, unsigned group)
{
    for (unsigned i = 0; i < s->n_nodes; i++) {
        if (s->nodes[i].alive && core_leads(sim_core(&s->nodes[i], group))) {
            return &s->nodes[i];
        }
    }
    return NULL;
}

/* Its connections close with it, so nobody waits for the election timeout,
 * which is 1 to 2 s. Nor do two stand at the same moment.
 */
static void a_leader_that_dies_is_followed_soon(void **state)
{
    unsigned soon = 0, runs = 20;

    (void)state;
    log_set_level(LOG_ERROR + 1);
    for (uint64_t seed = 1; seed <= runs; seed++) {
        struct sim_plan plan = {.seed = seed, .voters = 3, .quiet = true};
        struct sim *s = sim_new(&plan);
        for (unsigned i = 0; i < s->n_nodes; i++) {
            node_start_after(&s->nodes[i], draw(s, 300 * MS));
        }
        assert_true(sim_pass(s, 10 * SECOND));
        assert_non_null(leader_of(s, 0));
        node_kill(leader_of(s, 0), false);
        assert_true(sim_pass(s, 200 * MS));
        soon += leader_of(s, 0) != NULL;
        sim_free(s);
    }
    assert_int_equal(soon, runs);
}

/* ---- a leader whose disk hangs --------------------------------------------
 */

static void propose(struct sim_node *n, uint64_t value)
{
    size_t len = 0;
    uint8_t *bytes = stage_entry(value, &len);

    assert_int_equal(groups_propose(n->node.groups, 0, payload_new(bytes, len)),
                     0);
    node_turn_soon(n);
}

/* It hears and answers, so nobody would elect another one. */
static void a_leader_whose_disk_hangs_gives_way(void **state)
{
    struct sim_plan plan = {.seed = 1, .voters = 3, .quiet = true};
    struct sim *s = sim_new(&plan);
    struct sim_node *before;

    (void)state;
    log_set_level(LOG_ERROR + 1);
    for (unsigned i = 0; i < s->n_nodes; i++) {
        node_start_after(&s->nodes[i], draw(s, 300 * MS));
    }
    assert_true(sim_pass(s, 10 * SECOND));
    before = leader_of(s, 0);
    assert_non_null(before);
    before->disk.stalled_until_us = s->now_us + 60 * SECOND;
    propose(before, 1);
    assert_true(sim_pass(s, 5 * SECOND));
    assert_non_null(leader_of(s, 0));
    assert_ptr_not_equal(leader_of(s, 0), before);
    sim_free(s);
}

static bool nobody_is_invited(unsigned from, unsigned to,
                              const struct raft_message *m)
{
    (void)from;
    (void)to;
    return m->type != RAFT_TIMEOUT_NOW;
}

static void it_gives_way_though_transfers_have_failed(void **state)
{
    struct stage *t = stage_open(3, A);
    struct sim_node *a = &t->sim->nodes[A];

    (void)state;
    t->script = nobody_is_invited;
    for (unsigned i = 0; i < 3; i++) {
        assert_int_equal(groups_transfer(a->node.groups, 0, B + 1), 0);
        stage_pass(t, 3 * SECOND);
    }
    t->script = NULL;
    stage_may_stand(t, B);
    stage_may_stand(t, C);
    a->disk.stalled_until_us = t->sim->now_us + 60 * SECOND;
    propose(a, 1);
    stage_pass(t, 3 * SECOND);
    assert_true(stage_leads(t, B) || stage_leads(t, C));
    stage_close(t);
}

/* ---- after a start ------------------------------------------------------- */

/* Else what is not read yet would be taken for dropped. */
static void an_old_heartbeat_is_not_the_end_of_the_log(void **state)
{
    struct stage *t = stage_open(3, A);
    struct sim_node *b = &t->sim->nodes[B];
    raft_term term = core_term(sim_core(b, 0));
    struct raft_message old = {
        .type = RAFT_APPEND_ENTRIES,
        .server_id = A + 1,
        .append_entries = {.term = term,
                           .prev_log_index = stage_last(t, A),
                           .prev_log_term = term,
                           .leader_commit = stage_last(t, A)}};

    (void)state;
    stage_put(t, A, 1);
    stage_pass(t, 500 * MS);
    stage_isolate(t, B, false);
    node_kill(b, false);
    node_start(b);
    stage_pass(t, 500 * MS);
    core_receive(sim_core(b, 0), &old);
    stage_pass(t, 100 * MS);
    assert_int_equal(core_applied(sim_core(b, 0)), stage_last(t, A) - 1);
    assert_false(b->node.group[0].caught_up);
    stage_isolate(t, B, true);
    stage_pass(t, SECOND);
    assert_true(b->node.group[0].caught_up);
    stage_close(t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_longest_log_wins_whatever_its_term),
        cmocka_unit_test(a_slow_disk_keeps_nobody_from_being_elected),
        cmocka_unit_test(a_leader_that_dies_is_followed_soon),
        cmocka_unit_test(a_leader_whose_disk_hangs_gives_way),
        cmocka_unit_test(it_gives_way_though_transfers_have_failed),
        cmocka_unit_test(an_old_heartbeat_is_not_the_end_of_the_log),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
