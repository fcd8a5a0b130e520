/* What a write costs in round trips, with three voters that are 20 ms apart
 * each way, and mistakes in the protocols that save them. The figures are
 * printed. */
#include "node/core/catalog.h"
#include "replication/database.h"
#include "tests/sim/cluster/timing.h"
#include "wire/raft_message.h"

#define ONE_WAY_US (20 * MS)
#define WRITES 15u
#define RATE_TRIPS 100u

static struct sim *start(bool crowded, enum sim_mutant mutant)
{
    struct sim *s = timing_start(
        (struct sim_plan){.seed = 1, .voters = 3, .crowded = crowded});

    s->plan.mutant = mutant;
    for (unsigned i = 0; i < s->n_nodes; i++) {
        net_distance(s, i, ONE_WAY_US - MS / 2); /* Packets add this much. */
        s->nodes[i].disk.high_us = MS;
    }
    pass(s, 5 * SECOND);
    return s;
}

static double round_trips(uint64_t us)
{
    return (double)us / (2 * ONE_WAY_US);
}

static int by_value(const void *a, const void *b)
{
    const uint64_t *x = a, *y = b;

    return (*x > *y) - (*x < *y);
}

/* The writes begin `first` nodes after the leader, and advance by `step`. */
static void assert_median(struct sim *s, const char *name, unsigned first,
                          unsigned step, uint64_t pause_us, double limit)
{
    unsigned leader = timing_leader(s, timing_shard());
    uint64_t us[WRITES];

    for (unsigned i = 0; i < WRITES; i++) {
        pass(s, pause_us);
        us[i] = timing_write(s, (leader + first + i * step) % 3);
    }
    qsort(us, WRITES, sizeof us[0], by_value);
    print_message("%-44s %.2f round trips\n", name,
                  round_trips(us[WRITES / 2]));
    assert_true(round_trips(us[WRITES / 2]) <= limit);
}

static void single_writes_take_one_or_two_round_trips(void **state)
{
    struct sim *s = start(false, MUTANT_NONE);

    (void)state;
    assert_median(s, "at the leader, every 0.1 s", 0, 0, 100 * MS, 1.2);
    assert_median(s, "at a follower, every 0.1 s", 1, 0, 100 * MS, 1.3);
    assert_median(s, "at a follower, every 1.5 s", 1, 0, 1500 * MS, 2.4);
    assert_median(s, "on each node in turn, every 0.1 s", 0, 1, 100 * MS, 2.5);
    assert_median(s, "on each node in turn, every 1.5 s", 0, 1, 1500 * MS, 2.5);
    sim_free(s);
}

static uint64_t applied_txid(struct sim *s, unsigned node)
{
    return catalog_find(&s->nodes[node].node, sim_places[0])->m->position.txid;
}

/* After an outage, Raft sends to a follower at most every 100 ms. An idle shard
 * ticks only every 300 ms, so the test writes at each offset in that period. */
static void an_entry_reaches_a_follower_that_was_cut_off_soon(void **state)
{
    struct sim *s = timing_start((struct sim_plan){.seed = 1, .voters = 3});

    (void)state;
    for (unsigned ms = 0; ms < 300; ms += 20) {
        unsigned leader = timing_leader(s, timing_shard());
        unsigned follower = (leader + 1) % 3;

        timing_isolate(s, follower, true);
        pass(s, 3 * SECOND);
        timing_isolate(s, follower, false);
        pass(s, 10 * SECOND + ms * MS);
        (void)timing_write(s, leader);
        pass(s, 130 * MS);
        assert_int_equal(applied_txid(s, follower), applied_txid(s, leader));
    }
    sim_free(s);
}

/* Commits wait for the report of the leader, which learns of a commit last. */
static struct sim *start_with_readers(void)
{
    struct sim *s = start(false, MUTANT_NONE);

    for (unsigned i = 0; i < 3; i++) {
        s->nodes[i].node.own_options.read_your_writes = READ_YOUR_WRITES_ALWAYS;
        (void)timing_write(s, i);
    }
    pass(s, 5 * SECOND);
    return s;
}

static bool holds_lease(struct sim *s, unsigned node)
{
    return node_db(&s->nodes[node], 0)->lease.held;
}

static void take_lease(struct sim *s, unsigned node)
{
    (void)timing_write(s, node);
    assert_true(holds_lease(s, node));
}

static void a_write_after_another_follower_costs_one_recall(void **state)
{
    struct sim *s = start_with_readers();
    unsigned leader = timing_leader(s, timing_shard());
    unsigned follower = (leader + 1) % 3, third = (leader + 2) % 3;

    (void)state;
    take_lease(s, third);
    assert_true(round_trips(timing_write(s, follower)) <= 4.4);
    pass(s, 200 * MS);
    assert_false(holds_lease(s, third));
    sim_free(s);
}

static void an_unused_lease_is_returned(void **state)
{
    struct sim *s = start_with_readers();
    unsigned leader = timing_leader(s, timing_shard());

    (void)state;
    take_lease(s, (leader + 2) % 3);
    pass(s, 4 * SECOND);
    for (unsigned i = 0; i < 3; i++) {
        assert_false(holds_lease(s, i));
    }
    sim_free(s);
}

/* The node with the lease is cut off, perhaps in the middle of a renewal. */
static void the_last_writer_may_fall_silent(void **state)
{
    (void)state;
    for (unsigned round = 0; round < 8; round++) {
        struct sim *s = start_with_readers();
        unsigned leader = timing_leader(s, timing_shard());
        unsigned follower = (leader + 1) % 3, third = (leader + 2) % 3;

        take_lease(s, third);
        pass(s, round * 20 * MS);
        timing_isolate(s, third, true);
        assert_true(timing_write(s, follower) < 5 * SECOND);
        timing_isolate(s, third, false);
        (void)timing_write(s, third);
        assert_int_equal(s->report.conflicts, 0);
        sim_free(s);
    }
}

static void assert_rate(uint64_t one_way_us, unsigned per_node,
                        enum read_your_writes mode, double least)
{
    static const unsigned guests[] = {0, 3, 4, 5}; /* These use database 0. */
    struct sim *s = start(true, MUTANT_NONE);
    struct timing_writer w[12];
    uint64_t commits = 0, longest_us = 0;
    double rate, longest;

    for (unsigned i = 0; i < 3; i++) {
        s->nodes[i].node.own_options.read_your_writes = mode;
        net_distance(s, i, one_way_us - MS / 2);
    }
    pass(s, 3 * SECOND);
    for (unsigned i = 0; i < 3 * per_node; i++) {
        w[i].guest = s->nodes[i % 3].guests[guests[i / 3]];
    }
    timing_run(s, w, 3 * per_node, 2 * one_way_us * RATE_TRIPS);
    for (unsigned i = 0; i < 3 * per_node; i++) {
        commits += w[i].commits;
        longest_us =
            w[i].longest_us > longest_us ? w[i].longest_us : longest_us;
    }
    rate = (double)commits / RATE_TRIPS;
    longest = (double)longest_us / (double)(2 * one_way_us);
    print_message(
        "%u busy on each node: %.2f commits per round trip, longest wait "
        "%.1f\n",
        per_node, rate, longest);
    assert_true(rate >= least && longest <= 15);
    assert_int_equal(s->report.conflicts, 0);
    sim_free(s);
}

static void busy_writers_on_all_nodes_share_round_trips(void **state)
{
    (void)state;
    assert_rate(ONE_WAY_US, 1, READ_YOUR_WRITES_NEVER, 0.7);
    assert_rate(ONE_WAY_US, 4, READ_YOUR_WRITES_NEVER, 2.5);
    print_message("with -read-your-writes always:\n");
    assert_rate(ONE_WAY_US, 1, READ_YOUR_WRITES_ALWAYS, 0.4);
    assert_rate(ONE_WAY_US, 4, READ_YOUR_WRITES_ALWAYS, 1.4);
}

static void near_nodes_pass_the_lease_during_the_commit(void **state)
{
    (void)state;
    assert_rate(MS, 1, READ_YOUR_WRITES_ALWAYS, 0.34);
}

/* A node falls silent, or the leader moves, while leases go round with their
 * commits. No transaction may be rolled back, since no node has died. */
static void no_returned_commit_is_lost_to_a_new_leader(void **state)
{
    struct sim *s = start(false, MUTANT_NONE);
    struct timing_writer w[3];

    (void)state;
    for (unsigned i = 0; i < 3; i++) {
        w[i].guest = s->nodes[i].guests[0];
    }
    for (unsigned round = 0; round < seeds(40); round++) {
        unsigned node = (unsigned)draw(s, 3), leader;
        timing_run(s, w, 3, SECOND + draw(s, 200 * MS));
        leader = timing_leader(s, timing_shard());
        if (leader < 3 && round % 2 == 0) {
            (void)groups_transfer(s->nodes[leader].node.groups, timing_shard(),
                                  (leader + 1) % 3 + 1);
        }
        timing_isolate(s, node, true);
        timing_run(s, w, 3, draw(s, 2 * SECOND));
        timing_isolate(s, node, false);
    }
    assert_int_equal(s->report.conflicts, 0);
    sim_free(s);
}

static void write_until_release(struct sim *s, struct timing_writer w[3],
                                unsigned node)
{
    uint64_t end = s->now_us + 10 * SECOND;

    while (!holds_lease(s, node) && s->now_us < end) {
        timing_run(s, w, 3, MS);
    }
    while (holds_lease(s, node) && s->now_us < end) {
        pass(s, 20);
    }
    assert_true(s->now_us < end);
}

/* Both are lost in the last moment before a leader resigns. */
static bool no_proposals_or_grants(struct sim *s, unsigned from, unsigned to,
                                   const struct packet *p)
{
    (void)s;
    (void)from;
    (void)to;
    return p->kind != PACKET_PROPOSE && p->kind != MESSAGE_LEASE_GRANT;
}

/* One node hears of each new leader late, so it is slow to repeat the proposal
 * that the former leader has dropped. */
static void move_leaders_past_a_late_node(unsigned voters)
{
    struct sim *s =
        timing_start((struct sim_plan){.seed = 1, .voters = voters});
    struct timing_writer w[3];

    for (unsigned i = 0; i < 3; i++) {
        w[i].guest = s->nodes[i].guests[0];
    }
    for (unsigned round = 0; round < seeds(40); round++) {
        unsigned late = (unsigned)draw(s, 3), leader, next;

        write_until_release(s, w, late);
        s->net.gate = no_proposals_or_grants;
        pass(s, 3 * MS);
        s->net.gate = NULL;
        leader = timing_leader(s, timing_shard());
        assert_true(leader < voters);
        next = (leader + 1) % voters;
        (void)groups_transfer(s->nodes[leader].node.groups, timing_shard(),
                              next + 1);
        net_block(s, next, late, next != late);
        timing_run(s, w, 3, draw(s, 200 * MS));
        net_block(s, next, late, false);
        timing_run(s, w, 3, 200 * MS);
    }
    assert_true(s->report.elections >= seeds(40));
    assert_int_equal(s->report.conflicts, 0);
    sim_free(s);
}

static void no_returned_commit_is_fenced_after_a_transfer(void **state)
{
    (void)state;
    for (unsigned voters = 3; voters <= 5; voters++) {
        move_leaders_past_a_late_node(voters);
    }
}

static bool only_node_1_stands(struct sim *s, unsigned from, unsigned to,
                               const struct packet *p)
{
    struct raft_message m = {.type = RAFT_APPEND_ENTRIES};
    bool stands;

    (void)s;
    (void)to;
    if (from == 0 || p->kind != PACKET_RAFT ||
        raft_message_decode(p->payload, p->len, &m) != 0) {
        return true;
    }
    stands = m.type == RAFT_REQUEST_VOTE;
    raft_message_close(&m);
    return !stands;
}

/* The leader steps down, drops the proposals that arrive, and is elected again.
 * The other nodes see the same leader in a new term. */
static void no_returned_commit_is_lost_to_a_reelected_leader(void **state)
{
    struct sim *s = start(false, MUTANT_NONE);
    struct timing_writer w[3];

    (void)state;
    for (unsigned i = 0; i < 3; i++) {
        w[i].guest = s->nodes[i].guests[0];
    }
    s->net.gate = only_node_1_stands;
    for (unsigned round = 0; round < seeds(20); round++) {
        timing_run(s, w, 3, 3 * SECOND + draw(s, 200 * MS));
        timing_isolate(s, 0, true);
        timing_run(s, w, 3, 2 * SECOND + draw(s, 500 * MS));
        timing_isolate(s, 0, false);
    }
    assert_int_equal(s->report.conflicts, 0);
    sim_free(s);
}

/* Returns true if a follower's write commits
 * while the leader's disk is stopped and the third voter is cut off. */
static bool is_committed_on_one_disk(enum sim_mutant mutant)
{
    struct sim *s = start(false, mutant);
    unsigned leader = timing_leader(s, timing_shard());
    struct guest *g = s->nodes[(leader + 1) % 3].guests[0];
    uint64_t commits;
    bool committed;

    (void)timing_write(s, (leader + 1) % 3);
    commits = guest_commits(g);
    s->nodes[leader].disk.stopped = true;
    timing_isolate(s, (leader + 2) % 3, true);
    guest_ask(g);
    committed = !sim_pass(s, 500 * MS) || guest_commits(g) > commits;
    sim_free(s);
    return committed;
}

static void a_follower_waits_for_the_disk_of_the_leader(void **state)
{
    (void)state;
    assert_false(is_committed_on_one_disk(MUTANT_NONE));
    assert_true(is_committed_on_one_disk(MUTANT_EARLY_ANNOUNCE));
}

static void ignoring_the_returned_commit_is_detected(void **state)
{
    struct sim *s = start(false, MUTANT_NO_BOUND);

    (void)state;
    for (unsigned i = 0; i < 3 * 50; i++) {
        guest_ask(s->nodes[i % 3].guests[0]);
    }
    assert_true(!sim_pass(s, 4 * SECOND) || s->report.conflicts > 0);
    sim_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(single_writes_take_one_or_two_round_trips),
        cmocka_unit_test(an_entry_reaches_a_follower_that_was_cut_off_soon),
        cmocka_unit_test(a_write_after_another_follower_costs_one_recall),
        cmocka_unit_test(an_unused_lease_is_returned),
        cmocka_unit_test(the_last_writer_may_fall_silent),
        cmocka_unit_test(busy_writers_on_all_nodes_share_round_trips),
        cmocka_unit_test(near_nodes_pass_the_lease_during_the_commit),
        cmocka_unit_test(no_returned_commit_is_lost_to_a_new_leader),
        cmocka_unit_test(no_returned_commit_is_fenced_after_a_transfer),
        cmocka_unit_test(no_returned_commit_is_lost_to_a_reelected_leader),
        cmocka_unit_test(a_follower_waits_for_the_disk_of_the_leader),
        cmocka_unit_test(ignoring_the_returned_commit_is_detected),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
