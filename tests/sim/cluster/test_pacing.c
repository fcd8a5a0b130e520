/* A follower that the majority does not need is sent entries in batches, and
 * one whose files are waited for commits them by itself. */
#include "tests/sim/cluster/timing.h"

#include "consensus/event/core.h"
#include "replication/database.h"
#include "tests/sim/wrap.h"

static uint64_t commit_messages;

WRAP(void, core_tell_commit, (struct core * c, raft_id id, raft_index match));

void sim_core_tell_commit(struct core *c, raft_id id, raft_index match)
{
    commit_messages++;
    real_core_tell_commit(c, id, match);
}

struct scene {
    struct sim *sim;
    unsigned leader, needed, spare;
    struct timing_writer writer;
    uint64_t syncs[3]; /* Each node made so many during the last run. */
};

static void run(struct scene *c, uint64_t us)
{
    struct sim *s = c->sim;

    for (unsigned i = 0; i < 3; i++) {
        c->syncs[i] = store_syncs(s->nodes[i].store);
    }
    timing_run(s, &c->writer, 1, us);
    for (unsigned i = 0; i < 3; i++) {
        c->syncs[i] = store_syncs(s->nodes[i].store) - c->syncs[i];
    }
}

/* One writer commits at the leader, about once a millisecond. */
static struct scene start(void)
{
    struct scene c = {
        .sim = timing_start((struct sim_plan){.seed = 1, .voters = 3})};
    struct sim *s = c.sim;

    s->net.low_us = s->net.high_us = 50;
    for (unsigned i = 0; i < 3; i++) {
        s->nodes[i].disk.low_us = s->nodes[i].disk.high_us = 100;
    }
    pass(s, 5 * SECOND);
    c.leader = timing_leader(s, timing_shard());
    c.writer.guest = s->nodes[c.leader].guests[0];
    run(&c, 300 * MS);
    c.needed = (c.leader + 1) % 3;
    c.spare = (c.leader + 2) % 3;
    if (c.syncs[c.spare] > c.syncs[c.needed]) {
        c.spare = c.needed;
        c.needed = (c.leader + 2) % 3;
    }
    return c;
}

static void the_spare_follower_syncs_less_and_gets_everything(void **state)
{
    struct scene c = start();
    struct sim *s = c.sim;

    (void)state;
    assert_true(c.writer.commits > 200);
    assert_true(c.syncs[c.needed] + c.syncs[c.spare] <
                c.writer.commits * 5 / 4);
    pass(s, 10 * MS);
    assert_int_equal(node_db(&s->nodes[c.spare], 0)->m->position.txid,
                     node_db(&s->nodes[c.leader], 0)->m->position.txid);
    sim_free(s);
}

static void the_spare_follower_takes_over_from_a_stalled_one(void **state)
{
    struct scene c = start();
    uint64_t before = c.writer.commits;

    (void)state;
    c.sim->nodes[c.needed].disk.stalled_until_us = c.sim->now_us + SECOND;
    run(&c, 300 * MS);
    assert_true(c.writer.longest_us <= 9 * MS);
    assert_true(c.writer.commits >= before * 9 / 10);
    sim_free(c.sim);
}

/* The heartbeats of the lost follower and of the other one get out of phase. */
static void occasional_writes_do_not_wait_for_a_heartbeat(void **state)
{
    struct scene c = start();

    (void)state;
    timing_isolate(c.sim, c.spare, true);
    pass(c.sim, 5 * SECOND);
    for (unsigned i = 1; i <= 30; i++) {
        pass(c.sim, 37 * MS * i);
        assert_in_range(timing_write(c.sim, c.leader), 0, 20 * MS);
    }
    sim_free(c.sim);
}

static void followers_that_are_waited_for_need_no_commit_message(void **state)
{
    struct scene c = start();

    (void)state;
    for (unsigned i = 0; i < 3; i++) {
        c.sim->nodes[i].node.own_options.read_your_writes =
            READ_YOUR_WRITES_ALWAYS;
    }
    run(&c, 300 * MS);
    commit_messages = 0;
    run(&c, 300 * MS);
    assert_int_equal(
        node_db(&c.sim->nodes[c.leader], 0)->reads.visibility.n_peers, 2);
    assert_true(c.writer.commits > 200);
    assert_in_range(c.writer.longest_us, 0, 3 * MS);
    /* The followers sometimes commit an entry before the leader has synced. */
    assert_in_range(commit_messages, 0, c.writer.commits / 4);
    sim_free(c.sim);
}

static uint64_t raft_packets;

static bool count_raft_packet(struct sim *s, unsigned from, unsigned to,
                              const struct packet *p)
{
    (void)s, (void)from, (void)to;
    raft_packets += p->kind == PACKET_RAFT;
    return true;
}

/* Each heartbeat goes to two followers, which answer it. */
static void idle_shards_send_three_heartbeats_a_second(void **state)
{
    struct scene c = start();

    (void)state;
    pass(c.sim, 10 * SECOND);
    c.sim->net.gate = count_raft_packet;
    pass(c.sim, 10 * SECOND);
    assert_in_range(raft_packets / 4 / SIM_SHARDS, 28, 36);
    assert_int_equal(timing_leader(c.sim, timing_shard()), c.leader);
    sim_free(c.sim);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_spare_follower_syncs_less_and_gets_everything),
        cmocka_unit_test(the_spare_follower_takes_over_from_a_stalled_one),
        cmocka_unit_test(occasional_writes_do_not_wait_for_a_heartbeat),
        cmocka_unit_test(idle_shards_send_three_heartbeats_a_second),
        cmocka_unit_test(followers_that_are_waited_for_need_no_commit_message),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
