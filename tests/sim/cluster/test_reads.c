/* Directed runs for read-your-writes (check_reads.h) and for strict reads. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "replication/database.h"
#include "tests/sim/check.h"
#include "tests/sim/cluster/script.h"
#include "tests/sim/stage.h"

enum { A, B, C };

/* Returns how long the commit took. */
static uint64_t commit(struct stage *t, unsigned node)
{
    struct guest *g = t->sim->nodes[node].guests[0];
    uint64_t began_us = t->sim->now_us, before = guest_commits(g);

    while (guest_commits(g) == before && !t->sim->report.violated) {
        assert_true(t->sim->now_us - began_us < 30 * SECOND);
        if (guest_is_idle(g)) {
            guest_ask(g);
        }
        stage_pass(t, MS);
    }
    return t->sim->now_us - began_us;
}

static bool cut_off_c(struct sim *s, unsigned from, unsigned to,
                      const struct packet *p)
{
    (void)s;
    (void)p;
    return from != C && to != C;
}

static bool waits_for_c(struct stage *t)
{
    return visibility_in_step(node_db(&t->sim->nodes[A], 0), C + 1);
}

static void lose_a_reading_node(struct stage *t)
{
    uint64_t limit_us = visibility_limit_us(&t->sim->nodes[A].node.env);
    uint64_t delay_us;

    t->sim->nodes[C].node.own_options.read_your_writes =
        READ_YOUR_WRITES_ALWAYS;
    for (unsigned i = 0; i < 5; i++) {
        commit(t, A);
    }
    assert_true(waits_for_c(t));
    t->sim->net.gate = cut_off_c;
    delay_us = commit(t, A);
    if (t->sim->report.violated) {
        return;
    }
    assert_true(delay_us >= limit_us);
    assert_false(waits_for_c(t));
    commit(t, A);
    assert_int_equal(node_db(&t->sim->nodes[A], 0)->reads.visibility.timeouts,
                     1);
    t->sim->net.gate = NULL;
    net_break(t->sim, A, C);
    stage_pass(t, 10 * SECOND);
    assert_true(waits_for_c(t));
}

/* A hears nothing of the election, and still believes that it leads. */
static void read_at_a_deposed_leader(struct stage *t)
{
    t->sim->plan.steady = true; /* No program pauses until A steps down. */
    commit(t, B);
    stage_pass(t, 100 * MS);
    stage_isolate(t, A, false);
    stage_forget(t, C);
    assert_true(stage_elect(t, B));
    commit(t, B);
    assert_true(stage_leads(t, A));
    answers_read_once(&t->sim->nodes[A], 0);
    stage_pass(t, SECOND);
}

static struct sim_report play(void (*script)(struct stage *t),
                              enum sim_mutant mutant)
{
    return script_run(script_stage(mutant), script);
}

static void a_lost_reader_delays_one_commit(void **state)
{
    (void)state;
    assert_string_equal(play(lose_a_reading_node, MUTANT_NONE).why, "");
    assert_non_null(strstr(play(lose_a_reading_node, MUTANT_NO_VISIBILITY).why,
                           "which is in step"));
}

static void a_strict_read_needs_a_majority(void **state)
{
    (void)state;
    assert_string_equal(play(read_at_a_deposed_leader, MUTANT_NONE).why, "");
    assert_non_null(
        strstr(play(read_at_a_deposed_leader, MUTANT_READ_UNPROVED).why,
               "a strict read"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_lost_reader_delays_one_commit),
        cmocka_unit_test(a_strict_read_needs_a_majority),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
