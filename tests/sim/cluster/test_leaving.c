/* Imports, commits and failures that race with the removal of a node. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "base/log.h"
#include "node/admin/member_conditions.h"
#include "node/catalog/commands.h"
#include "node/cluster/membership.h"
#include "node/cluster/move.h"
#include "node/cluster/role.h"
#include "node/core/members.h"
#include "node/peers/reports.h"
#include "pane/conditions.h"
#include "replication/database.h"
#include "tests/sim/check.h"
#include "tests/sim/cluster/timing.h"

#define PLACE 1u /* Its name belongs to shard 1. */

enum { A, B, C };

static bool hide_shard_0_from_c(struct sim *s, unsigned from, unsigned to,
                                const struct packet *p)
{
    (void)s;
    (void)from;
    return to != C || p->group != 0 || p->kind != PACKET_RAFT;
}

/* Starts three voters. C has a file that it has not attached. */
static struct sim *start(void)
{
    struct sim_plan plan = {
        .seed = 1, .voters = 3, .members = true, .quiet = true};
    struct sim *s = sim_new(&plan);
    char why[TEXT_MAX];

    log_set_level(LOG_ERROR + 1);
    s->net.orderly = false; /* The gate loses packets. */
    for (unsigned k = A; k <= C; k++) {
        node_start(&s->nodes[k]);
    }
    pass(s, 5 * SECOND);
    assert_int_equal(
        commands_detach(&s->nodes[C].node, sim_places[PLACE], why, sizeof why),
        0);
    node_turn_soon(&s->nodes[C]);
    pass(s, SECOND);
    file_bring_new(&s->nodes[C].files[PLACE]);
    return s;
}

static void remove_c(struct sim *s)
{
    char why[TEXT_MAX];

    assert_int_equal(
        membership_remove(&s->nodes[A].node, C + 1, why, sizeof why), 0);
    node_turn_soon(&s->nodes[A]);
}

static void attach_on_c(struct sim *s)
{
    char path[64], why[TEXT_MAX];

    path_of(&s->nodes[C], PLACE, path, sizeof path);
    assert_int_equal(commands_attach(&s->nodes[C].node, sim_places[PLACE], path,
                                     why, sizeof why),
                     0);
    node_turn_soon(&s->nodes[C]);
}

/* C does not learn of its removal. Slow disks widen the race. */
static void an_import_that_races_with_the_removal_is_whole_or_void(void **state)
{
    unsigned enrolled = 0, tries = 0;

    (void)state;
    for (uint64_t us = 0; us < 200 * MS; us += 10 * MS, tries++) {
        struct sim *s = start();

        for (unsigned k = A; k <= C; k++) {
            s->nodes[k].disk.low_us = s->nodes[k].disk.high_us = 40 * MS;
        }
        s->net.gate = hide_shard_0_from_c;
        remove_c(s);
        pass(s, us);
        attach_on_c(s);
        pass(s, 8 * SECOND);
        assert_int_equal(check_registry(s)->n, 2);
        if (check_name(s, PLACE) != NULL) {
            assert_true(node_is_ready(&s->nodes[A], PLACE) ||
                        node_is_ready(&s->nodes[B], PLACE));
            enrolled++;
        }
        sim_free(s);
    }
    assert_in_range(enrolled, 1, tries - 1);
}

static void a_node_that_knows_of_its_removal_imports_nothing(void **state)
{
    struct sim *s = start();
    struct sim_node *c = &s->nodes[C];
    char why[TEXT_MAX];

    (void)state;
    remove_c(s);
    for (unsigned i = 0; i < 1000 && !c->node.removed; i++) {
        pass(s, MS);
    }
    attach_on_c(s);
    pass(s, 5 * SECOND);
    assert_null(check_name(s, PLACE));
    assert_int_equal(node_db(c, PLACE)->copy.blocked, BLOCKED_NOT_ENROLLED);
    assert_int_equal(
        commands_detach(&c->node, sim_places[PLACE], why, sizeof why), 0);
    sim_free(s);
}

static bool hide_reports_of_b(struct sim *s, unsigned from, unsigned to,
                              const struct packet *p)
{
    (void)s;
    (void)to;
    return from != B ||
           (p->kind != MESSAGE_COPIES && p->kind != MESSAGE_REPORT_CHANGES);
}

/* A leads shard 0 and hosts nothing. The log lists B as a holder of database 0,
 * but B has detached it, and A has no report from B. */
static void a_missing_report_does_not_let_the_only_holder_leave(void **state)
{
    struct sim_plan plan = {
        .seed = 1, .voters = 3, .members = true, .quiet = true};
    struct sim *s = sim_new(&plan);
    struct node *b = &s->nodes[B].node;
    char path[64], why[TEXT_MAX];

    (void)state;
    log_set_level(LOG_ERROR + 1);
    s->net.orderly = false;
    s->net.gate = hide_reports_of_b;
    memset(s->nodes[A].flags, 0, sizeof s->nodes[A].flags);
    for (unsigned k = A; k <= C; k++) {
        node_start(&s->nodes[k]);
    }
    guests_init(&s->nodes[C]);
    pass(s, 5 * SECOND);
    guest_ask(s->nodes[C].guests[0]);
    pass(s, 5 * SECOND);
    assert_int_equal(timing_leader(s, timing_shard()), A);
    assert_true(machine_holds(node_db(&s->nodes[C], 0)->m, B + 1));
    assert_int_equal(commands_detach(b, sim_places[0], why, sizeof why), 0);
    node_turn_soon(&s->nodes[B]);
    pass(s, SECOND);
    remove_c(s);
    pass(s, 30 * SECOND);
    assert_int_equal(check_registry(s)->n, 3);

    s->net.gate = NULL;
    path_of(&s->nodes[B], 0, path, sizeof path);
    assert_int_equal(commands_attach(b, sim_places[0], path, why, sizeof why),
                     0);
    node_turn_soon(&s->nodes[B]);
    pass(s, 30 * SECOND);
    assert_int_equal(check_registry(s)->n, 2);
    assert_true(node_is_ready(&s->nodes[B], 0));
    /* The id may return with an empty disk. */
    assert_null(reports_of(&s->nodes[A].node, timing_shard(), C + 1));
    sim_free(s);
}

/* Shard 1 has no database that needs C, so it removes C at once. */
static void a_move_does_not_let_the_only_holder_leave(void **state)
{
    struct sim_plan plan = {
        .seed = 1, .voters = 3, .members = true, .quiet = true};
    struct sim *s = sim_new(&plan);
    struct sim_node *a = &s->nodes[A];
    char path[64], why[TEXT_MAX];

    (void)state;
    log_set_level(LOG_ERROR + 1);
    s->calm = true;
    memset(a->flags, 0, sizeof a->flags);
    memset(s->nodes[B].flags, 0, sizeof s->nodes[B].flags);
    for (unsigned k = A; k <= C; k++) {
        node_start(&s->nodes[k]);
    }
    guests_init(&s->nodes[C]);
    pass(s, 5 * SECOND);
    guest_ask(s->nodes[C].guests[0]);
    pass(s, 5 * SECOND);
    remove_c(s);
    pass(s, 5 * SECOND);
    assert_int_equal(
        move_rename(&a->node, sim_places[0], "shops-3", NULL, why, sizeof why),
        0);
    node_turn_soon(a);
    pass(s, 30 * SECOND);
    assert_int_equal(check_registry(s)->n, 3);

    path_of(a, 0, path, sizeof path);
    assert_int_equal(
        commands_attach(&a->node, sim_places[0], path, why, sizeof why), 0);
    node_turn_soon(a);
    pass(s, 30 * SECOND);
    assert_int_equal(check_registry(s)->n, 2);
    assert_int_equal(node_db(a, 0)->copy.at.position.txid, 1);
    sim_free(s);
}

/* The other voters commit C's last transaction before C has stored it. */
static void a_slow_node_learns_of_its_last_commit_before_it_leaves(void **state)
{
    (void)state;
    for (unsigned seed = 1; seed <= 24; seed++) {
        struct sim *s = timing_start((struct sim_plan){.seed = seed,
                                                       .voters = 3 + seed % 3,
                                                       .members = true,
                                                       .quiet = true});
        struct sim_node *c = &s->nodes[C];
        struct timing_writer writer = {.guest = c->guests[0]};

        c->disk.low_us = c->disk.high_us = 80 * MS;
        net_distance(s, C, seed % 2 * 30 * MS);
        timing_run(s, &writer, 1, SECOND + seed * 7 * MS);
        assert_true(writer.commits > 0);
        remove_c(s);
        timing_run(s, &writer, 1, 5 * SECOND);
        assert_int_equal(check_registry(s)->n, s->n_nodes - 1);
        assert_int_not_equal(writer.guest->state, GUEST_WAITING);
        assert_int_equal(s->report.unknown, 0);
        sim_free(s);
    }
}

static void a_writer_whose_disk_hangs_is_still_removed(void **state)
{
    struct sim *s = timing_start((struct sim_plan){
        .seed = 1, .voters = 3, .members = true, .quiet = true});
    struct sim_node *c = &s->nodes[C];
    struct timing_writer writer = {.guest = c->guests[0]};

    (void)state;
    timing_run(s, &writer, 1, 100 * MS);
    c->disk.low_us = c->disk.high_us = 600 * SECOND;
    remove_c(s);
    timing_run(s, &writer, 1, 8 * SECOND);
    assert_int_equal(check_registry(s)->n, 2);
    sim_free(s);
}

static void silence_b(struct sim *s, bool silent)
{
    net_block(s, B, A, silent);
    net_block(s, B, C, silent);
    net_block(s, A, B, silent);
    net_block(s, C, B, silent);
}

static void expect_a_majority_of(struct sim *s, unsigned voters)
{
    const struct node *a = &s->nodes[A].node;
    uint64_t ids[NODES_MAX];

    pass(s, 30 * SECOND);
    for (unsigned shard = 0; shard < a->options->shards; shard++) {
        assert_int_equal(groups_voters(a->groups, shard, ids), voters);
        assert_true(groups_quorum_fresh(a->groups, shard));
    }
}

/* Returns the verdict that follows from the members alone. */
static enum grade verdict_of_a(const struct sim *s)
{
    struct conditions found = {0};
    enum grade verdict;

    member_conditions(&s->nodes[A].node, &found);
    verdict = conditions_verdict(&found, NULL, 0);
    conditions_close(&found);
    return verdict;
}

static void a_removal_waits_while_the_majority_needs_the_vote(void **state)
{
    struct sim *s = start();
    char why[TEXT_MAX];

    (void)state;
    silence_b(s, true);
    pass(s, 10 * MS);
    remove_c(s);
    expect_a_majority_of(s, 3);
    assert_int_equal(
        membership_remove(&s->nodes[A].node, B + 1, why, sizeof why), 0);
    expect_a_majority_of(s, 1);
    sim_free(s);
}

static void a_demotion_waits_while_the_majority_needs_the_vote(void **state)
{
    struct sim *s = start();
    char why[TEXT_MAX];
    unsigned left;

    (void)state;
    silence_b(s, true);
    pass(s, 10 * MS);
    assert_int_equal(
        role_change(&s->nodes[A].node, C + 1, true, &left, why, sizeof why), 0);
    node_turn_soon(&s->nodes[A]);
    expect_a_majority_of(s, 3);
    assert_int_equal(verdict_of_a(s), GRADE_DEGRADED);
    silence_b(s, false);
    expect_a_majority_of(s, 2);
    assert_int_equal(verdict_of_a(s), GRADE_HEALTHY);
    silence_b(s, true);
    pass(s, 30 * SECOND);
    assert_int_equal(verdict_of_a(s), GRADE_UNHEALTHY);
    sim_free(s);
}

static bool hide_shard_1_from_b(struct sim *s, unsigned from, unsigned to,
                                const struct packet *p)
{
    (void)s;
    return (from != B && to != B) || p->group != 1 || p->kind != PACKET_RAFT;
}

/* B leads when the removal begins, and again after C has crashed. */
static void a_returning_leader_waits_anew_for_the_only_copy(void **state)
{
    struct sim *s = start();
    const struct node *b = &s->nodes[B].node;

    (void)state;
    s->no_images = true;
    attach_on_c(s);
    pass(s, 2 * SECOND);
    remove_c(s);
    pass(s, SECOND);
    assert_int_equal(groups_leader(b->groups, 1), B + 1);
    s->net.gate = hide_shard_1_from_b;
    pass(s, 25 * SECOND);
    s->net.gate = NULL;
    node_kill(&s->nodes[C], false);
    pass(s, 15 * SECOND);
    assert_int_equal(groups_leader(b->groups, 1), B + 1);
    assert_non_null(member_find(b, C + 1));
    pass(s, 15 * SECOND);
    assert_null(member_find(b, C + 1));
    sim_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(
            an_import_that_races_with_the_removal_is_whole_or_void),
        cmocka_unit_test(a_missing_report_does_not_let_the_only_holder_leave),
        cmocka_unit_test(a_move_does_not_let_the_only_holder_leave),
        cmocka_unit_test(a_node_that_knows_of_its_removal_imports_nothing),
        cmocka_unit_test(
            a_slow_node_learns_of_its_last_commit_before_it_leaves),
        cmocka_unit_test(a_writer_whose_disk_hangs_is_still_removed),
        cmocka_unit_test(a_removal_waits_while_the_majority_needs_the_vote),
        cmocka_unit_test(a_demotion_waits_while_the_majority_needs_the_vote),
        cmocka_unit_test(a_returning_leader_waits_anew_for_the_only_copy),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
