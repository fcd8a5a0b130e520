/* Witnesses, replicas that write, and where leaders go when links are bad. */
#include "tests/sim/cluster/timing.h"

#include <string.h>

#include "base/err.h"
#include "replication/database.h"

enum { A, B, WITNESS, REPLICA };

static void cut(struct sim *s, unsigned a, unsigned b, bool blocked)
{
    net_block(s, a, b, blocked);
    net_block(s, b, a, blocked);
}

static void assert_all_led_by(const struct sim *s, unsigned node)
{
    for (unsigned i = 0; i < SIM_SHARDS; i++) {
        assert_int_equal(timing_leader(s, i), node);
    }
}

/* ---- who leads ----------------------------------------------------------- */

static void a_voter_that_never_leads_gets_no_share(void **state)
{
    struct sim *s = timing_start(
        (struct sim_plan){.seed = 1, .voters = 3, .never_leads = 1u << A});

    (void)state;
    assert_int_equal(timing_leader(s, 0), 1);
    assert_int_equal(timing_leader(s, 1), 2);
    assert_int_equal(groups_prefer(s->nodes[1].node.groups, 0, A + 1, false),
                     ERR_READONLY);
    sim_free(s);
}

static void a_witness_with_the_newest_log_wins_and_hands_over(void **state)
{
    struct sim *s = timing_start(
        (struct sim_plan){.seed = 1, .voters = 3, .witness = true});
    uint64_t until;

    (void)state;
    node_kill(&s->nodes[B], false);
    (void)timing_write(s, A);
    node_kill(&s->nodes[A], false);
    node_start(&s->nodes[B]);
    until = s->now_us + 10 * SECOND;
    while (timing_leader(s, timing_shard()) != WITNESS) {
        assert_true(s->now_us < until);
        pass(s, MS);
    }
    pass(s, 4 * SECOND);
    assert_all_led_by(s, B);
    sim_free(s);
}

static void leaders_move_to_the_node_that_both_others_reach(void **state)
{
    (void)state;
    for (unsigned middle = 0; middle < 3; middle++) {
        struct sim *s = timing_start(
            (struct sim_plan){.seed = 1, .voters = 3, .witness = middle == 2});
        uint64_t elections;

        cut(s, (middle + 1) % 3, (middle + 2) % 3, true);
        pass(s, 6 * SECOND);
        assert_all_led_by(s, middle);
        elections = s->report.elections;
        (void)timing_write(s, A);
        (void)timing_write(s, B);
        pass(s, 10 * SECOND);
        assert_int_equal(s->report.elections, elections);
        cut(s, (middle + 1) % 3, (middle + 2) % 3, false);
        pass(s, 6 * SECOND);
        assert_int_equal(timing_leader(s, 0), A);
        assert_int_equal(timing_leader(s, 1), B);
        sim_free(s);
    }
}

static void a_moved_leader_yields_while_its_link_is_cut(void **state)
{
    enum { MIDDLE = 2 };
    struct sim *s = timing_start((struct sim_plan){.seed = 1, .voters = 3});
    uint64_t elections;

    (void)state;
    for (unsigned i = 0; i < 3; i++) {
        assert_int_equal(
            groups_prefer(s->nodes[i].node.groups, 0, B + 1, false), 0);
    }
    pass(s, 4 * SECOND);
    assert_all_led_by(s, B);
    cut(s, A, B, true);
    pass(s, 6 * SECOND);
    assert_all_led_by(s, MIDDLE);
    elections = s->report.elections;
    (void)timing_write(s, A);
    pass(s, 10 * SECOND);
    assert_int_equal(s->report.elections, elections);
    cut(s, A, B, false);
    pass(s, 6 * SECOND);
    assert_all_led_by(s, B);
    sim_free(s);
}

static void a_flapping_node_leads_again_only_when_it_is_stable(void **state)
{
    struct sim *s = timing_start((struct sim_plan){.seed = 1, .voters = 3});

    (void)state;
    for (unsigned flap = 0; flap < 6; flap++) {
        assert_int_equal(timing_leader(s, 0) == A, flap < 2);
        timing_isolate(s, A, true);
        pass(s, 4 * SECOND);
        timing_isolate(s, A, false);
        pass(s, 4 * SECOND);
    }
    pass(s, 10 * SECOND);
    assert_int_equal(timing_leader(s, 0), A);
    sim_free(s);
}

/* ---- the loss of a disk -------------------------------------------------- */

/* The simulation checks at each step that no acknowledged commit is lost. */
static void lose_disk(unsigned lost, uint64_t seed)
{
    struct sim *s =
        timing_start((struct sim_plan){.seed = seed,
                                       .voters = 3,
                                       .witness = true,
                                       .log_entries_keep = 16,
                                       .log_bytes_keep = 16u << 10});
    unsigned left = lost == A ? B : A, writer = lost == B ? B : A;
    unsigned absent = lost == WITNESS ? B : left;
    struct timing_writer w = {.guest = s->nodes[writer].guests[0]};
    uint64_t txid;

    timing_run(s, &w, 1, 200 * MS);
    if (seed % 2 == 0) {
        node_kill(&s->nodes[absent], true);
    }
    timing_run(s, &w, 1, 2 * SECOND + draw(s, 100 * MS));
    assert_true(w.commits > 100);
    txid = check_txid(s, 0);
    node_kill(&s->nodes[lost], true); /* It never starts again. */
    node_start(&s->nodes[absent]);
    (void)timing_write(s, left);
    pass(s, SECOND);
    assert_true(node_db(&s->nodes[left], 0)->copy.at.position.txid > txid);
    sim_free(s);
}

static void two_hosts_and_a_witness_survive_the_loss_of_any_disk(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 1 + seeds(5); seed++) {
        lose_disk(A, seed);
        lose_disk(B, seed);
        lose_disk(WITNESS, seed);
    }
}

/* ---- replicas that write ------------------------------------------------- */

static struct sim *with_far_replica(uint64_t seed, uint64_t one_way_us)
{
    struct sim *s = timing_start((struct sim_plan){
        .seed = seed, .voters = 3, .replicas = 1, .write_through = true});

    net_distance(s, REPLICA, one_way_us);
    pass(s, 5 * SECOND);
    return s;
}

static void a_far_replica_takes_turns_with_the_voters(void **state)
{
    (void)state;
    for (uint64_t one_way = 15 * MS; one_way <= 125 * MS; one_way += 55 * MS) {
        struct sim *s = with_far_replica(1, one_way);
        struct timing_writer w[] = {{.guest = s->nodes[A].guests[0]},
                                    {.guest = s->nodes[REPLICA].guests[0]}};

        timing_run(s, w, 2, 8 * SECOND);
        assert_in_range(w[0].longest_us, 0, 2 * SECOND);
        assert_in_range(w[1].longest_us, 0, 2 * SECOND);
        assert_int_equal(s->report.conflicts, 0);
        sim_free(s);
    }
}

static void a_commit_waits_one_round_trip_for_a_far_replica(void **state)
{
    const uint64_t round_trip_us = 100 * MS;
    struct sim *s = with_far_replica(1, round_trip_us / 2);

    (void)state;
    for (unsigned i = 0; i < s->n_nodes; i++) {
        s->nodes[i].node.own_options.read_your_writes = READ_YOUR_WRITES_ALWAYS;
        s->nodes[i].disk.high_us = MS;
    }
    (void)timing_write(s, A);
    pass(s, 5 * SECOND);
    for (unsigned voter = 0; voter < 3; voter++) {
        (void)timing_write(s, voter);
        for (unsigned i = 0; i < 5; i++) {
            assert_in_range(timing_write(s, voter), round_trip_us,
                            round_trip_us * 6 / 5);
        }
    }
    sim_free(s);
}

static void a_replica_that_is_too_far_says_so_and_delays_nobody(void **state)
{
    struct sim *s = with_far_replica(1, 160 * MS);
    struct timing_writer w[] = {{.guest = s->nodes[A].guests[0]},
                                {.guest = s->nodes[REPLICA].guests[0]}};
    struct diagnosis d;

    (void)state;
    timing_run(s, w, 2, SECOND);
    assert_in_range(w[0].longest_us, 0, 100 * MS);
    pass(s, SECOND);
    health_look(node_db(&s->nodes[REPLICA], 0), &d);
    assert_int_equal(d.trouble, TROUBLE_LOCKED);
    assert_non_null(strstr(d.why, "a round trip to the voters takes 32"));
    sim_free(s);
}

/* The replica is silent in the middle of its transaction, for longer than the
 * election takes. A voter waits for the lock meanwhile. */
static void a_new_leader_waits_for_the_claim_of_a_replica(void **state)
{
    struct sim *s = with_far_replica(1, 40 * MS);
    struct guest *g = s->nodes[REPLICA].guests[0];
    unsigned leader = timing_leader(s, timing_shard());

    (void)state;
    guest_ask(g);
    for (uint64_t end_us = s->now_us + 2 * SECOND; g->state != GUEST_WRITING;) {
        assert_true(sim_step(s, end_us));
    }
    timing_isolate(s, REPLICA, true);
    node_kill(&s->nodes[leader], false);
    guest_ask(s->nodes[(leader + 1) % 3].guests[0]);
    pass(s, 2 * SECOND);
    timing_isolate(s, REPLICA, false);
    pass(s, 4 * SECOND);
    assert_int_equal(guest_commits(g), 1);
    assert_int_equal(s->report.conflicts, 0);
    sim_free(s);
}

/* The simulation checks every answer against the log. */
static void the_link_of_a_replica_may_break_at_any_step(void **state)
{
    struct sim *s = with_far_replica(1, 40 * MS);

    (void)state;
    for (uint64_t us = 0; us < 300 * MS; us += 20 * MS) {
        guest_ask(s->nodes[REPLICA].guests[0]);
        pass(s, us);
        timing_isolate(s, REPLICA, true);
        assert_in_range(timing_write(s, A), 0, 4 * SECOND);
        timing_isolate(s, REPLICA, false);
        (void)timing_write(s, REPLICA);
        pass(s, 2 * SECOND);
    }
    sim_free(s);
}

static void a_replica_notices_that_the_voters_are_separated(void **state)
{
    struct sim *s = with_far_replica(1, MS);

    (void)state;
    for (unsigned round = 0; round < 2; round++) {
        bool separated = round == 0;

        for (unsigned voter = 0; voter < 3; voter++) {
            cut(s, voter, (voter + 1) % 3, separated);
        }
        pass(s, 6 * SECOND);
        for (unsigned shard = 0; shard < SIM_SHARDS; shard++) {
            assert_int_equal(
                groups_quorum_fresh(s->nodes[REPLICA].node.groups, shard),
                !separated);
        }
    }
    sim_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_voter_that_never_leads_gets_no_share),
        cmocka_unit_test(a_witness_with_the_newest_log_wins_and_hands_over),
        cmocka_unit_test(leaders_move_to_the_node_that_both_others_reach),
        cmocka_unit_test(a_moved_leader_yields_while_its_link_is_cut),
        cmocka_unit_test(a_flapping_node_leads_again_only_when_it_is_stable),
        cmocka_unit_test(two_hosts_and_a_witness_survive_the_loss_of_any_disk),
        cmocka_unit_test(a_far_replica_takes_turns_with_the_voters),
        cmocka_unit_test(a_commit_waits_one_round_trip_for_a_far_replica),
        cmocka_unit_test(a_replica_that_is_too_far_says_so_and_delays_nobody),
        cmocka_unit_test(a_new_leader_waits_for_the_claim_of_a_replica),
        cmocka_unit_test(the_link_of_a_replica_may_break_at_any_step),
        cmocka_unit_test(a_replica_notices_that_the_voters_are_separated),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
