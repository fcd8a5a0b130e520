/* Nodes that come and go, step by step. Random runs meet the same and more
 * (test_runs.c). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "consensus/event/core.h"
#include "consensus/groups_internal.h"
#include "node/cluster/membership.h"
#include "node/core/group_state.h"
#include "replication/database.h"
#include "replication/fsm/registry.h"
#include "tests/sim/check.h"
#include "tests/sim/cluster/pass.h"

#define KEEP 16u
#define LONG_US (30 * SECOND)

enum { A, B, C, D };

/* Nobody writes, nothing fails, and images travel when they may. */
static struct sim *begin(unsigned voters, enum sim_mutant mutant)
{
    struct sim_plan plan = {.seed = 1,
                            .voters = voters,
                            .spares = 1,
                            .members = true,
                            .quiet = true,
                            .mutant = mutant,
                            .log_entries_keep = KEEP,
                            .log_bytes_keep = 1u << 30};
    struct sim *s;

    log_set_level(LOG_ERROR + 1);
    s = sim_new(&plan);
    s->plan.print = getenv("MARMOT_TRACE") != NULL;
    return s;
}

static void start_all(struct sim *s)
{
    for (unsigned i = 0; i < s->plan.voters; i++) {
        node_start(&s->nodes[i]);
    }
    pass(s, 10 * SECOND);
    assert_true(check_followed(s));
}

static struct sim_node *leader_of(struct sim *s, unsigned group)
{
    for (unsigned i = 0; i < s->n_nodes; i++) {
        if (s->nodes[i].leads[group] != 0) {
            return &s->nodes[i];
        }
    }
    fail_msg("group %u has no leader", group);
    return NULL;
}

/* As its leader has it: RAFT_VOTER, ...; -1: not there. */
static int role_of(struct sim *s, unsigned group, unsigned node)
{
    return core_role(sim_core(leader_of(s, group), group), node + 1);
}

/* A node says that it holds a database that was never enrolled: a no-op. */
static void put(struct sim *s, unsigned group, uint64_t value)
{
    struct entry_holds e = {.db = {{0xee}}, .node = value};
    struct sim_node *n = leader_of(s, group);
    struct buf out;

    buf_init(&out, PACKET_BYTES_MAX);
    assert_int_equal(entry_encode_holds(&e, &out), 0);
    assert_int_equal(groups_propose(n->node.groups, group, payload_take(&out)),
                     0);
    node_turn_soon(n);
}

static void put_many(struct sim *s, unsigned group, unsigned n)
{
    for (uint64_t value = 1; value <= n; value++) {
        put(s, group, value);
        pass(s, 20 * MS);
    }
}

static void join(struct sim *s, unsigned node)
{
    struct sim_node *n = &s->nodes[node];

    n->joins = true;
    n->out = false;
    node_start(n);
    pass(s, LONG_US);
}

static void ask_removal(struct sim *s, unsigned via, unsigned node)
{
    char why[512] = "";

    if (membership_remove(&s->nodes[via].node, node + 1, why, sizeof why) !=
        0) {
        fail_msg("%s", why);
    }
    node_turn_soon(&s->nodes[via]);
}

/* ---- joining ------------------------------------------------------------- */

static void cut_off(struct sim *s, unsigned node, bool blocked)
{
    for (unsigned i = 0; i < s->n_nodes; i++) {
        if (i != node) {
            net_block(s, node, i, blocked);
            net_block(s, i, node, blocked);
        }
    }
}

/* Its leader's snapshot is of all that there is in the group. */
static bool is_all_in_snapshot(struct sim *s, unsigned group)
{
    struct sim_node *n = leader_of(s, group);

    return disk_snapshot_index(n, group) == core_last(sim_core(n, group));
}

static void who_joins_votes_also_where_nobody_writes(void **state)
{
    struct sim *s = begin(3, MUTANT_NONE);

    (void)state;
    start_all(s);
    s->nodes[D].out = false;
    node_start(&s->nodes[D]);
    while (!s->nodes[D].alive) {
        pass(s, MS);
    }
    cut_off(s, D, true);
    pass(s, 5 * SECOND);
    assert_int_equal(role_of(s, 1, D), RAFT_STANDBY);
    put_many(s, 1, 4 * KEEP);
    while (!is_all_in_snapshot(s, 1)) {
        put_many(s, 1, 1);
        pass(s, SECOND);
    }
    cut_off(s, D, false);
    pass(s, LONG_US);
    assert_true(s->report.installs > 0);
    assert_int_equal(role_of(s, 0, D), RAFT_VOTER);
    assert_int_equal(role_of(s, 1, D), RAFT_VOTER);
    assert_true(check_followed(s));
    sim_free(s);
}

static bool hide_entries_after_snapshot(struct sim *s, unsigned from,
                                        unsigned to, const struct packet *p)
{
    (void)from;
    return to != B || p->group != 1 || p->kind != PACKET_RAFT ||
           disk_snapshot_index(&s->nodes[B], 1) == 0;
}

/* B has only a snapshot from before its admission when the leader crashes. */
static void a_shard_elects_a_leader_after_a_crash_during_a_join(void **state)
{
    struct sim *s = begin(1, MUTANT_NONE);

    (void)state;
    start_all(s);
    put_many(s, 1, 4 * KEEP);
    s->net.orderly = false; /* The gate loses packets. */
    s->net.gate = hide_entries_after_snapshot;
    join(s, B);
    assert_true(disk_snapshot_index(&s->nodes[B], 1) > 0);
    assert_int_equal(core_role(sim_core(&s->nodes[B], 1), B + 1), -1);
    node_kill(&s->nodes[A], false);
    s->net.gate = NULL;
    node_start(&s->nodes[A]);
    pass(s, LONG_US);
    assert_int_equal(role_of(s, 1, B), RAFT_VOTER);
    assert_true(check_followed(s));
    sim_free(s);
}

/* C was away as D came, and D leads group 0 now. */
static struct sim *away(enum sim_mutant mutant)
{
    struct sim *s = begin(3, mutant);

    start_all(s);
    node_kill(&s->nodes[C], false);
    join(s, D);
    for (unsigned i = 0; i < s->n_nodes; i++) {
        if (s->nodes[i].alive) {
            assert_int_equal(
                groups_prefer(s->nodes[i].node.groups, 0, D + 1, false), 0);
        }
    }
    pass(s, LONG_US);
    assert_true(s->nodes[D].leads[0] != 0);
    node_start(&s->nodes[C]);
    pass(s, 2500 * MS); /* Later, D would yield to a node that reaches C. */
    assert_true(s->nodes[D].leads[0] != 0);
    return s;
}

static bool has_caught_up(struct sim *s, unsigned node)
{
    return s->nodes[node].applied[0] == leader_of(s, 0)->applied[0];
}

static void who_was_away_is_told_of_a_leader_that_it_does_not_know(void **state)
{
    struct sim *s = away(MUTANT_NOT_TOLD);

    (void)state;
    assert_false(has_caught_up(s, C)); /* it lets nobody in */
    sim_free(s);
    s = away(MUTANT_NONE);
    assert_true(has_caught_up(s, C));
    pass(s, LONG_US);
    assert_int_equal(s->nodes[C].node.membership->n_told,
                     0); /* it has read it */
    assert_true(check_followed(s));
    sim_free(s);
}

/* D has the longest log, C has never heard of it, and B is lost: three of four
 * make a majority, and A alone can tell C. */
static struct sim *all_down_but_one_lost(enum sim_mutant mutant)
{
    static const unsigned left[] = {A, C, D};
    struct sim *s = begin(3, mutant);

    start_all(s);
    node_kill(&s->nodes[C], false);
    join(s, D);
    for (unsigned i = 0; i < s->n_nodes; i++) {
        if (s->nodes[i].alive) {
            (void)groups_prefer(s->nodes[i].node.groups, 0, D + 1, false);
        }
    }
    pass(s, LONG_US);
    node_kill(&s->nodes[A], false);
    node_kill(&s->nodes[B], true);
    put(s, 0, 1);
    pass(s, 50 * MS);
    node_kill(&s->nodes[D], false);
    for (unsigned i = 0; i < 3; i++) {
        node_start(&s->nodes[left[i]]);
    }
    pass(s, LONG_US);
    return s;
}

static void who_was_away_hears_of_whom_the_others_knew(void **state)
{
    struct sim *s = all_down_but_one_lost(MUTANT_NOT_TOLD);

    (void)state;
    for (unsigned i = 0; i < s->n_nodes; i++) {
        assert_int_equal(s->nodes[i].leads[0], 0);
    }
    sim_free(s);
    s = all_down_but_one_lost(MUTANT_NONE);
    assert_true(has_caught_up(s, C));
    sim_free(s);
}

static void cut_link(struct sim *s, unsigned a, unsigned b, bool blocked)
{
    net_block(s, a, b, blocked);
    net_block(s, b, a, blocked);
    net_break(s, a, b);
}

static void restart_elsewhere(struct sim_node *n)
{
    node_kill(n, false);
    n->moves++;
    node_start(n);
}

/* Both voters move. A replica that missed the first move reports the old
 * address to the restarted voter, which must keep dialling the new one. */
static void an_outdated_address_does_not_replace_a_known_one(void **state)
{
    struct sim *s = begin(2, MUTANT_NONE);

    (void)state;
    start_all(s);
    s->nodes[C].replica = true;
    join(s, C);
    cut_link(s, A, C, true);
    cut_link(s, B, C, true);
    restart_elsewhere(&s->nodes[A]);
    pass(s, LONG_US);
    cut_link(s, A, B, true);
    restart_elsewhere(&s->nodes[B]);
    cut_link(s, B, C, false);
    pass(s, 5 * SECOND);
    cut_link(s, A, B, false);
    pass(s, LONG_US);
    assert_non_null(leader_of(s, 0));
    sim_free(s);
}

/* C is a founder whose first start comes late. */
static void a_founder_that_comes_last_is_told_too(void **state)
{
    struct sim *s = begin(3, MUTANT_NONE);

    (void)state;
    node_start(&s->nodes[A]);
    node_start(&s->nodes[B]);
    pass(s, 10 * SECOND);
    join(s, D);
    ask_removal(s, B, A);
    pass(s, LONG_US);
    for (unsigned i = B; i <= D; i += D - B) {
        assert_int_equal(
            groups_prefer(s->nodes[i].node.groups, 0, D + 1, false), 0);
    }
    pass(s, LONG_US);
    assert_true(s->nodes[D].leads[0] != 0);
    s->nodes[C].disk.low_us = s->nodes[C].disk.high_us = 50 * MS;
    node_start(&s->nodes[C]); /* who tells it is ready before it is */
    pass(s, LONG_US);
    assert_true(has_caught_up(s, C));
    assert_true(check_followed(s));
    sim_free(s);
}

/* The answer is all that D has heard when everybody dies. */
static void who_was_answered_asks_nobody_again(void **state)
{
    struct sim *s = begin(3, MUTANT_NONE);

    (void)state;
    start_all(s);
    s->nodes[D].out = false;
    node_start(&s->nodes[D]);
    while (!s->nodes[D].alive) {
        pass(s, MS);
    }
    for (unsigned i = A; i <= D; i++) {
        node_kill(&s->nodes[i], false);
    }
    assert_true(s->nodes[D].disk.roster.joining);
    node_start(&s->nodes[D]); /* the others may need it to have a leader */
    assert_true(s->nodes[D].alive);
    for (unsigned i = A; i <= C; i++) {
        node_start(&s->nodes[i]);
    }
    pass(s, LONG_US);
    assert_int_equal(role_of(s, 0, D), RAFT_VOTER);
    assert_true(check_followed(s));
    sim_free(s);
}

/* C has asked, and has no answer yet, when A and B are to leave. */
static struct sim *left_to_a_newcomer(void)
{
    struct sim *s = begin(2, MUTANT_NONE);

    start_all(s);
    s->nodes[C].out = false;
    node_start(&s->nodes[C]);
    while (registry_find(check_registry(s), C + 1) == NULL) {
        pass(s, MS);
    }
    assert_false(s->nodes[C].alive);
    ask_removal(s, B, A);
    ask_removal(s, A, B);
    return s;
}

static void assert_is_alone(struct sim *s, unsigned node)
{
    assert_int_equal(check_registry(s)->n, 1);
    assert_int_equal(role_of(s, 0, node), RAFT_VOTER);
    assert_int_equal(role_of(s, 1, node), RAFT_VOTER);
    assert_true(check_followed(s));
}

static void who_joins_knows_those_who_leave(void **state)
{
    struct sim *s = left_to_a_newcomer();

    (void)state;
    pass(s, LONG_US);
    assert_is_alone(s, C);
    sim_free(s);
}

static void the_last_voter_is_told_that_it_cannot_be_a_replica(void **state)
{
    struct sim *s = left_to_a_newcomer();

    (void)state;
    members_give_up(&s->nodes[C]);
    s->nodes[C].replica = true;
    node_start(&s->nodes[C]);
    pass(s, LONG_US);
    assert_int_equal(s->report.refusals, 1);
    assert_is_alone(s, C);
    sim_free(s);
}

/* ---- leaving ------------------------------------------------------------- */

static void who_leaves_is_in_no_group_any_more(void **state)
{
    struct sim *s = begin(3, MUTANT_NONE);

    (void)state;
    start_all(s);
    ask_removal(s, B, A); /* which led group 0 */
    pass(s, LONG_US);
    assert_int_equal(role_of(s, 0, A), -1);
    assert_int_equal(role_of(s, 1, A), -1);
    assert_true(check_followed(s));
    assert_int_equal(check_registry(s)->n, 2);
    sim_free(s);
}

/* The file that the cluster began with is A's; B could not fetch it. */
static struct sim *alone_with_content(enum sim_mutant mutant)
{
    struct sim *s = begin(2, mutant);
    file_bring_new(&s->nodes[A].files[0]);
    s->no_images = true;
    start_all(s);
    ask_removal(s, B, A);
    pass(s, LONG_US);
    return s;
}

static void nobody_is_let_go_with_what_only_it_has(void **state)
{
    struct sim *s = alone_with_content(MUTANT_LET_GO);

    (void)state;
    assert_int_equal(role_of(s, 0, A), -1);
    sim_free(s);
    s = alone_with_content(MUTANT_NONE);
    assert_int_equal(role_of(s, 0, A), RAFT_VOTER);
    assert_int_equal(role_of(s, 1, A), -1); /* which has nothing of it */
    s->no_images = false;
    pass(s, LONG_US);
    assert_int_equal(node_db(&s->nodes[B], 0)->copy.state, DB_READY);
    assert_int_equal(role_of(s, 0, A), -1);
    assert_true(check_followed(s));
    sim_free(s);
}

/* ---- a store that is lost ------------------------------------------------ */

static void lose_store(struct sim *s, unsigned node)
{
    node_kill(&s->nodes[node], false);
    check_wiped(&s->nodes[node]);
    disk_wipe(&s->nodes[node]);
}

static bool is_heard(struct sim *s, unsigned by, unsigned node)
{
    const struct member *m = groups_member(s->nodes[by].node.groups, node + 1);

    return m != NULL && m->ready;
}

static void an_empty_store_is_not_listened_to(void **state)
{
    struct sim *s = begin(3, MUTANT_NONE);

    (void)state;
    start_all(s);
    assert_true(is_heard(s, A, C));
    lose_store(s, C);
    node_start(&s->nodes[C]); /* with the flags of its first start */
    pass(s, LONG_US);
    assert_true(s->nodes[C].alive);
    assert_false(is_heard(s, A, C));
    assert_false(is_heard(s, B, C));
    sim_free(s);
}

static void an_empty_store_joins_once_the_lost_one_is_gone(void **state)
{
    struct sim *s = begin(3, MUTANT_NONE);

    (void)state;
    start_all(s);
    lose_store(s, C);
    join(s, C);
    assert_false(s->nodes[C].alive);
    assert_true(s->report.refusals > 0); /* there is one already */
    ask_removal(s, A, C);
    pass(s, LONG_US);
    assert_true(s->nodes[C].alive);
    assert_int_equal(role_of(s, 0, C), RAFT_VOTER);
    assert_int_equal(role_of(s, 1, C), RAFT_VOTER);
    assert_true(check_followed(s));
    sim_free(s);
}

static void assert_vacancies(struct sim *s, unsigned node, unsigned expected)
{
    assert_int_equal(s->nodes[node].node.group[0].machine.registry.vacancies,
                     expected);
}

static void a_vacancy_survives_compaction_and_a_restart(void **state)
{
    struct sim *s = begin(3, MUTANT_NONE);

    (void)state;
    start_all(s);
    node_kill(&s->nodes[C], false);
    pass(s, 10 * SECOND);
    ask_removal(s, A, C);
    pass(s, LONG_US);
    put_many(s, 0, 4 * KEEP);
    assert_true(disk_snapshot_index(&s->nodes[B], 0) > KEEP);
    node_kill(&s->nodes[B], false);
    node_start(&s->nodes[B]);
    pass(s, LONG_US);
    assert_vacancies(s, B, 1);
    join(s, D);
    assert_vacancies(s, D, 0);
    ask_removal(s, A, D);
    pass(s, LONG_US);
    assert_vacancies(s, B, 1);
    ask_removal(s, A, B);
    pass(s, LONG_US);
    assert_vacancies(s, A, 0);
    sim_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(who_joins_votes_also_where_nobody_writes),
        cmocka_unit_test(a_shard_elects_a_leader_after_a_crash_during_a_join),
        cmocka_unit_test(
            who_was_away_is_told_of_a_leader_that_it_does_not_know),
        cmocka_unit_test(who_was_away_hears_of_whom_the_others_knew),
        cmocka_unit_test(an_outdated_address_does_not_replace_a_known_one),
        cmocka_unit_test(a_founder_that_comes_last_is_told_too),
        cmocka_unit_test(who_was_answered_asks_nobody_again),
        cmocka_unit_test(who_joins_knows_those_who_leave),
        cmocka_unit_test(the_last_voter_is_told_that_it_cannot_be_a_replica),
        cmocka_unit_test(who_leaves_is_in_no_group_any_more),
        cmocka_unit_test(nobody_is_let_go_with_what_only_it_has),
        cmocka_unit_test(an_empty_store_is_not_listened_to),
        cmocka_unit_test(an_empty_store_joins_once_the_lost_one_is_gone),
        cmocka_unit_test(a_vacancy_survives_compaction_and_a_restart),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
