/* Directed runs for the rules of check_answers.h. Each run must pass, and must
 * break its rule when the mutant is on. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "node/cluster/move.h"
#include "node/core/group_state.h"
#include "replication/database.h"
#include "tests/sim/check_answers.h"
#include "tests/sim/cluster/script.h"
#include "tests/sim/stage.h"
#include "wire/placement.h"

enum { A, B, C };

#define DEADLINE_US (600 * SECOND)
#define STEPS_MAX 200000

static struct guest *guest_on(struct stage *t, unsigned node)
{
    return t->sim->nodes[node].guests[0];
}

static void commit_many(struct stage *t, unsigned node, unsigned count)
{
    struct guest *g = guest_on(t, node);

    g->asked += count;
    for (unsigned i = 0; i < 3000 && !guest_is_idle(g); i++) {
        stage_pass(t, 100 * MS);
    }
    assert_true(guest_is_idle(g));
}

static void take_lock(struct stage *t, unsigned node)
{
    struct guest *g = guest_on(t, node);

    guest_ask(g);
    for (unsigned i = 0; i < STEPS_MAX && g->state != GUEST_WRITING; i++) {
        stage_pass(t, 50);
    }
    assert_int_equal(g->state, GUEST_WRITING);
}

static void partition_c(struct stage *t, bool blocked)
{
    for (unsigned other = A; other <= B; other++) {
        net_block(t->sim, C, other, blocked);
        net_block(t->sim, other, C, blocked);
        net_break(t->sim, C, other);
    }
}

/* C commits while it is partitioned, and A takes the lock without writing. */
static void lock_during_partition(struct stage *t)
{
    take_lock(t, C);
    partition_c(t, true);
    take_lock(t, A);
    guest_on(t, A)->asked = 0;
    guest_kill(guest_on(t, A));
    partition_c(t, false);
    stage_pass(t, 10 * SECOND);
}

/* C dies after the log has accepted its commit. */
static void kill_during_commit(struct stage *t)
{
    uint64_t txid;

    take_lock(t, C);
    net_block(t->sim, A, C, true); /* C must not learn the outcome. */
    txid = check_txid(t->sim, 0);
    for (unsigned i = 0; i < STEPS_MAX && check_txid(t->sim, 0) == txid; i++) {
        stage_pass(t, 50);
    }
    assert_int_equal(guest_on(t, C)->state, GUEST_WAITING);
    node_kill(&t->sim->nodes[C], false);
    net_block(t->sim, A, C, false);
}

static void restart_during_commit(struct stage *t)
{
    kill_during_commit(t);
    commit_many(t, A, TOKEN_RING + 10);
    node_start(&t->sim->nodes[C]);
    stage_pass(t, 10 * SECOND);
    assert_true(t->sim->report.violated || guest_commits(guest_on(t, C)) == 1);
}

static bool hide_shard_1_from_c(struct sim *s, unsigned from, unsigned to,
                                const struct packet *p)
{
    (void)s;
    return p->group != 1 || (from != C && to != C);
}

static bool hide_shard_0_from_c(struct sim *s, unsigned from, unsigned to,
                                const struct packet *p)
{
    (void)s;
    (void)from;
    return to != C || p->group != 0 || p->kind != PACKET_RAFT;
}

static void move_to_shard_1(struct stage *t)
{
    struct sim_node *a = &t->sim->nodes[A];
    char name[DB_NAME_MAX + 1];
    unsigned suffix = 0;

    do {
        snprintf(name, sizeof name, "%s%u", sim_places[0], suffix++);
    } while (placement_group(name, SIM_SHARDS) != 1);
    stage_pass(t, 5 * SECOND);
    move_begin(&a->node.group[0], node_db(a, 0)->m, name, 1);
    node_turn_soon(a);
    stage_pass(t, 3 * SECOND);
    assert_int_equal(node_db(a, 0)->group, 1);
}

/* C answers its session from the new shard, whose log lacks that commit. */
static void restart_after_move(struct stage *t)
{
    kill_during_commit(t);
    commit_many(t, A, 3);
    move_to_shard_1(t);
    t->sim->net.gate = hide_shard_0_from_c;
    node_start(&t->sim->nodes[C]);
    stage_pass(t, 10 * SECOND);
    assert_true(t->sim->report.violated ||
                (guest_commits(guest_on(t, C)) == 1 &&
                 node_is_ready(&t->sim->nodes[C], 0)));
}

/* The database moves to a shard that C cannot read, and is written there. */
static void read_after_move(struct stage *t)
{
    t->sim->net.gate = hide_shard_1_from_c;
    move_to_shard_1(t);
    commit_many(t, A, 1);
    answers_read_once(&t->sim->nodes[C], 0);
    stage_pass(t, SECOND);
}

static struct sim_report play(void (*script)(struct stage *t),
                              enum sim_mutant mutant)
{
    struct stage *t = script_stage(mutant);

    t->sim->net.orderly = true;
    t->sim->answer_us = t->sim->times.deadline_us = DEADLINE_US;
    for (unsigned i = A; i <= C; i++) {
        t->sim->nodes[i].node.env.times.deadline_us = DEADLINE_US;
    }
    commit_many(t, A, 3);
    return script_run(t, script);
}

static void assert_rule(void (*script)(struct stage *t), enum sim_mutant mutant,
                        const char *message)
{
    assert_string_equal(play(script, MUTANT_NONE).why, "");
    assert_non_null(strstr(play(script, mutant).why, message));
}

static void a_transaction_that_a_lock_did_not_show_never_commits(void **state)
{
    (void)state;
    assert_rule(lock_during_partition, MUTANT_NO_DOUBT, "showed it absent");
}

static void the_outcome_is_definite_after_many_other_commits(void **state)
{
    (void)state;
    assert_rule(restart_during_commit, MUTANT_NO_HISTORY, "outcome unknown");
}

static void a_strict_read_does_not_trust_the_old_shard(void **state)
{
    (void)state;
    assert_rule(read_after_move, MUTANT_READ_FROZEN, "a strict read");
}

static void a_commit_that_ends_after_a_move_leaves_a_known_file(void **state)
{
    (void)state;
    assert_string_equal(play(restart_after_move, MUTANT_NONE).why, "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_transaction_that_a_lock_did_not_show_never_commits),
        cmocka_unit_test(the_outcome_is_definite_after_many_other_commits),
        cmocka_unit_test(a_strict_read_does_not_trust_the_old_shard),
        cmocka_unit_test(a_commit_that_ends_after_a_move_leaves_a_known_file),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
