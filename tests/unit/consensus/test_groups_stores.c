/* Nodes and stores that the others do not let in. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "consensus/store/starts.h"
#include "tests/unit/consensus/nodes.h"
#include "wire/hello.h"

static void the_third_is_refused(struct cluster *c, const char *text)
{
    struct node *third = &c->nodes[2];
    char why[1024];

    wait_ms(c, 3000);
    groups_why_no_quorum(third->g, 0, why, sizeof why);
    print_message("%s\n", why);
    assert_non_null(strstr(why, text));
    assert_int_equal(third->peers_up, 0);
    assert_int_equal(groups_leader(third->g, 0), 0);
    assert_int_equal(third->fatal[0], 0); /* it goes on trying */
    assert_false(groups_quorum_fresh(third->g, 0));
    stop(third, 0);
    must(c, all_agree_on_leaders, "a leader among the other two");
    awaited = propose(leader_of(c, 0), 0, 10);
    assert_true(awaited != 0);
    must(c, all_have_awaited, "an entry of the other two");
}

static void a_wiped_store_may_not_come_back(void **state)
{
    struct cluster *c = running_cluster(1);

    (void)state;
    stop(&c->nodes[2], 0);
    run_command("rm -rf", c->nodes[2].folder, "");
    start(&c->nodes[2]);
    the_third_is_refused(c,
                         "node 3 joined with another store; its votes are "
                         "gone: start it with the -raft-path that it had, or "
                         "remove and add it again");
    cluster_free(c);
}

static bool second_is_refused(struct cluster *c)
{
    char why[1024];

    groups_why_no_quorum(c->nodes[1].g, 0, why, sizeof why);
    return strstr(why, "another store") != NULL;
}

static bool first_has_leader(struct cluster *c)
{
    return groups_leader(c->nodes[0].g, 0) != 0;
}

static bool third_has_leader(struct cluster *c)
{
    return groups_leader(c->nodes[2].g, 0) != 0;
}

/* Only node 1 has met the lost store, and only node 1 has the log. */
static void a_wiped_store_does_not_elect_a_node_that_never_met_it(void **state)
{
    struct cluster *c = cluster_new(3, 1);

    (void)state;
    start(&c->nodes[0]);
    start(&c->nodes[1]);
    must(c, first_has_leader, "a leader");
    stop(&c->nodes[1], 0);
    run_command("rm -rf", c->nodes[1].folder, "");
    start(&c->nodes[1]);
    must(c, second_is_refused, "the refusal");
    stop(&c->nodes[0], 0);
    start(&c->nodes[2]);
    assert_false(run_until(c, third_has_leader, 2500));
    start(&c->nodes[0]);
    must(c, third_has_leader, "a leader with the log");
    cluster_free(c);
}

static void an_old_copy_of_a_store_may_not_come_back(void **state)
{
    struct cluster *c = running_cluster(1);
    struct node *third = &c->nodes[2];
    char copy[128];

    (void)state;
    snprintf(copy, sizeof copy, "%s/copy", c->folder);
    stop(third, 0);
    run_command("cp -r", third->folder, copy);
    start(third);
    must(c, all_caught_up, "the third node");
    must(c, all_peers_up, "all connections");
    stop(third, 0);
    run_command("rm -rf", third->folder, "");
    run_command("cp -r", copy, third->folder);
    start(third); /* as often as the other one */
    the_third_is_refused(c, "old copy of its store");
    for (unsigned i = 0; i < 3; i++) {
        start(third); /* more often, while nobody is there */
        stop(third, 0);
    }
    start(third);
    the_third_is_refused(c, "old copy of its store");
    cluster_free(c);
}

static uint64_t start_of(uint64_t count, uint64_t mark)
{
    return count << STORE_START_BITS | mark;
}

static void a_copy_was_opened_less_often_or_otherwise(void **state)
{
    (void)state;
    assert_false(starts_are_older(start_of(7, 1), 0));
    assert_false(starts_are_older(start_of(7, 1), start_of(7, 1)));
    assert_false(starts_are_older(start_of(8, 1), start_of(7, 2)));
    assert_true(starts_are_older(start_of(7, 2), start_of(7, 1)));
    assert_true(starts_are_older(start_of(6, 9), start_of(7, 1)));
}

static void a_copy_does_not_know_what_its_peers_remember(void **state)
{
    struct store_identity id = {.store = {{7}}, .starts = start_of(6, 1)};
    const struct uuid other = {{8}};

    (void)state;
    starts_next(&id, 1);
    starts_next(&id, 2);
    assert_true(id.starts == start_of(8, 2));
    assert_false(starts_were_others(&id, 0));
    assert_false(
        starts_were_others(&id, starts_remembered(&id.store, start_of(7, 1))));
    assert_true(
        starts_were_others(&id, starts_remembered(&id.store, start_of(7, 2))));
    assert_true(
        starts_were_others(&id, starts_remembered(&id.store, start_of(8, 1))));
    /* It was dialled at the address of somebody else. */
    assert_false(
        starts_were_others(&id, starts_remembered(&other, start_of(7, 2))));
    /* Before the list. */
    assert_false(
        starts_were_others(&id, starts_remembered(&id.store, start_of(6, 2))));
    for (uint64_t i = 9; i < 8 + STORE_OPENED_MAX; i++) {
        starts_next(&id, i);
    }
    assert_true(
        starts_were_others(&id, starts_remembered(&id.store, start_of(8, 1))));
    starts_next(&id, 0);
    assert_false(
        starts_were_others(&id, starts_remembered(&id.store, start_of(8, 1))));
    assert_int_equal(id.n_opened, STORE_OPENED_MAX);
    id.starts = start_of(900, 1); /* another version has opened it */
    starts_next(&id, 5);
    assert_int_equal(id.n_opened, 1);
}

static void a_copied_folder_is_no_other_node(void **state)
{
    struct cluster *c = cluster_new(3, 1);
    struct node *third = &c->nodes[2];
    char why[512] = "";

    (void)state;
    start(&c->nodes[1]);
    stop(&c->nodes[1], 0);
    run_command("cp -rT", c->nodes[1].folder, third->folder);
    assert_int_equal(try_start(third, why, sizeof why), ERR_MISMATCH);
    assert_non_null(strstr(why, "belongs to node 2"));
    third->g = NULL;
    cluster_free(c);
}

static void nodes_with_other_shards_or_members_are_refused(void **state)
{
    struct cluster *c = cluster_new(3, 2);

    (void)state;
    start(&c->nodes[0]);
    start(&c->nodes[1]);
    c->shards = 3;
    for (unsigned i = 0; i < 3; i++) {
        c->nodes[i].values[2] = malloc(ENTRIES_MAX * sizeof(uint64_t));
    }
    start(&c->nodes[2]);
    c->shards = 2;
    c->n = 2; /* to look at */
    must(c, all_agree_on_leaders, "two agree");
    c->n = 3;
    the_third_is_refused(c, "-shards");
    for (unsigned i = 0; i < 3; i++) {
        free(c->nodes[i].values[2]);
    }
    run_command("rm -rf", c->nodes[2].folder, "");
    c->replica[2] = true;
    start(&c->nodes[2]);
    the_third_is_refused(c, "names the members 1,2,3/replica");
    cluster_free(c);
}

#define TEST(name) cmocka_unit_test(name)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_wiped_store_may_not_come_back),
        TEST(a_wiped_store_does_not_elect_a_node_that_never_met_it),
        TEST(an_old_copy_of_a_store_may_not_come_back),
        TEST(a_copy_was_opened_less_often_or_otherwise),
        TEST(a_copy_does_not_know_what_its_peers_remember),
        TEST(a_copied_folder_is_no_other_node),
        TEST(nodes_with_other_shards_or_members_are_refused),
    };

    log_set_level(getenv("MARMOT_TEST_LOG") != NULL ? LOG_DEBUG : LOG_ERROR);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
