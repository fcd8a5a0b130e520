/* How soon a new leader grants leases after its predecessor has gone, and that
 * no lease of an earlier term is still valid by then. */
#include "replication/lease/lease.h"
#include "tests/sim/cluster/timing.h"

/* A simulated node notices a closed connection within 50 ms. Waiting for the
 * second candidate's turn would add 0.15 s, and for a whole lease 0.34 s. */
#define SOON_US (140 * MS)

struct scene {
    struct sim *sim;
    unsigned leader;
};

static struct scene start(unsigned seed, unsigned voters)
{
    struct sim *s =
        timing_start((struct sim_plan){.seed = seed, .voters = voters});

    for (unsigned i = 0; i < s->n_nodes; i++) {
        s->nodes[i].disk.high_us = MS;
    }
    pass(s, 3 * SECOND);
    return (struct scene){s, timing_leader(s, timing_shard())};
}

static void write_for_a_while(struct sim *s, unsigned node)
{
    struct timing_writer w = {.guest = s->nodes[node].guests[0]};

    timing_run(s, &w, 1, SECOND + draw(s, 200 * MS));
    pass(s, 20 * MS);
}

static bool has_valid_lease(struct sim *s, unsigned node)
{
    const struct database *db = node_db(&s->nodes[node], 0);

    return db->lease.held && lease_clock_us(db->env) < db->lease.until_us;
}

/* The node lives on, but the others see its connections close. */
static void cut_off(struct sim *s, unsigned node)
{
    timing_isolate(s, node, true);
    for (unsigned i = 0; i < s->n_nodes; i++) {
        if (i != node) {
            net_break(s, node, i);
        }
    }
}

/* Lets `next` write, and checks that its lease does not overlap `holder`'s. */
static void take_over(struct sim *s, unsigned holder, unsigned next)
{
    uint64_t begun = s->now_us;

    assert_true(has_valid_lease(s, holder));
    guest_ask(s->nodes[next].guests[0]);
    while (!has_valid_lease(s, next)) {
        assert_true(s->now_us - begun < 5 * SECOND);
        pass(s, 200);
    }
    assert_false(has_valid_lease(s, holder));
    (void)timing_write(s, next);
}

static void a_surviving_writer_does_not_wait_for_its_own_lease(void **state)
{
    (void)state;
    for (unsigned seed = 1; seed <= seeds(6); seed++) {
        struct scene c = start(seed, 3);
        unsigned writer = (c.leader + 1 + seed % 2) % 3;

        write_for_a_while(c.sim, writer);
        node_kill(&c.sim->nodes[c.leader], false);
        assert_in_range(timing_write(c.sim, writer), 0, SOON_US);
        sim_free(c.sim);
    }
}

static void a_candidate_with_an_old_log_delays_no_other(void **state)
{
    (void)state;
    for (unsigned seed = 1; seed <= seeds(6); seed++) {
        struct scene c = start(seed, 3);
        unsigned writer = (c.leader + 1 + seed % 2) % 3;
        unsigned behind = 3 - c.leader - writer;

        write_for_a_while(c.sim, writer);
        net_block(c.sim, c.leader, behind, true);
        (void)timing_write(c.sim, writer);
        node_kill(&c.sim->nodes[c.leader], false);
        net_break(c.sim, c.leader, behind);
        assert_in_range(timing_write(c.sim, writer), 0, SOON_US);
        assert_int_equal(timing_leader(c.sim, timing_shard()), writer);
        sim_free(c.sim);
    }
}

static void a_writing_leader_leaves_only_a_short_lease(void **state)
{
    (void)state;
    for (unsigned seed = 1; seed <= seeds(6); seed++) {
        struct scene c = start(seed, 3);

        write_for_a_while(c.sim, c.leader);
        node_kill(&c.sim->nodes[c.leader], false);
        assert_in_range(timing_write(c.sim, (c.leader + 1) % 3), 0, 270 * MS);
        sim_free(c.sim);
    }
}

static uint64_t term_on(struct sim *s, unsigned node)
{
    return groups_term(s->nodes[node].node.groups, timing_shard());
}

/* The seed decides the number of voters, their distance and their disks. */
static struct scene start_slow(unsigned seed)
{
    struct scene c = start(seed, seed % 2 == 0 ? 5 : 3);

    for (unsigned i = 0; i < c.sim->n_nodes; i++) {
        net_distance(c.sim, i, seed % 3 * 15 * MS);
        c.sim->nodes[i].disk.high_us = (1 + seed % 5 * 5) * MS;
    }
    write_for_a_while(c.sim, c.leader);
    return c;
}

static void a_closed_connection_deposes_no_leader(void **state)
{
    (void)state;
    for (unsigned seed = 1; seed <= seeds(6); seed++) {
        struct scene c = start_slow(seed);
        uint64_t term = term_on(c.sim, c.leader);

        for (unsigned i = 1; i < c.sim->n_nodes; i++) {
            net_break(c.sim, c.leader, (c.leader + i) % c.sim->n_nodes);
            pass(c.sim, 2 * SECOND);
        }
        assert_int_equal(term_on(c.sim, c.leader), term);
        sim_free(c.sim);
    }
}

static void distant_voters_need_only_one_election(void **state)
{
    (void)state;
    for (unsigned seed = 1; seed <= seeds(6); seed++) {
        struct scene c = start_slow(seed);
        unsigned other = (c.leader + 1) % c.sim->n_nodes;
        uint64_t term = term_on(c.sim, other);

        node_kill(&c.sim->nodes[c.leader], false);
        (void)timing_write(c.sim, other);
        assert_int_equal(term_on(c.sim, other), term + 1);
        sim_free(c.sim);
    }
}

static void the_lease_of_a_cut_off_leader_runs_out_first(void **state)
{
    (void)state;
    for (unsigned seed = 1; seed <= seeds(6); seed++) {
        unsigned voters = seed % 2 == 0 ? 5 : 3;
        struct scene c = start(seed, voters);

        write_for_a_while(c.sim, c.leader);
        cut_off(c.sim, c.leader);
        take_over(c.sim, c.leader, (c.leader + 1) % voters);
        sim_free(c.sim);
    }
}

static void the_lease_of_a_cut_off_follower_runs_out_first(void **state)
{
    (void)state;
    for (unsigned seed = 1; seed <= seeds(4); seed++) {
        struct scene c = start(seed, 5);
        unsigned holder = (c.leader + 1) % 5;

        write_for_a_while(c.sim, holder);
        cut_off(c.sim, holder);
        node_kill(&c.sim->nodes[c.leader], false);
        take_over(c.sim, holder, (c.leader + 2) % 5);
        sim_free(c.sim);
    }
}

static bool loses_requests(struct sim *s, unsigned from, unsigned to,
                           const struct packet *p)
{
    struct lease_message l;

    (void)s;
    (void)from;
    (void)to;
    return p->kind != MESSAGE_LEASE_ASK ||
           lease_message_decode(p->payload, p->len, &l) != 0 || l.epoch == 0;
}

/* The holder's claim is lost, so the new leader takes the lease for free. */
static void a_voter_ends_its_lease_when_it_reports(void **state)
{
    (void)state;
    for (unsigned seed = 1; seed <= seeds(6); seed++) {
        struct scene c = start(seed, 3);
        unsigned holder = (c.leader + 1 + seed % 2) % 3;

        write_for_a_while(c.sim, holder);
        c.sim->net.gate = loses_requests;
        node_kill(&c.sim->nodes[c.leader], false);
        take_over(c.sim, holder, 3 - c.leader - holder);
        sim_free(c.sim);
    }
}

static unsigned unprobed;

static bool loses_probes(struct sim *s, unsigned from, unsigned to,
                         const struct packet *p)
{
    (void)s;
    (void)from;
    return p->kind != MESSAGE_LEASE_PROBE || to != unprobed;
}

/* Returns when the leader's lease has just been renewed. */
static void wait_for_renewal(struct scene c)
{
    const struct database *db = node_db(&c.sim->nodes[c.leader], 0);
    uint64_t until = db->lease.until_us, begun = c.sim->now_us;

    while (db->lease.until_us <= until) {
        assert_true(c.sim->now_us - begun < SECOND);
        pass(c.sim, MS);
    }
}

/* The leader's lease rests on one voter alone, which restarts. The two other
 * nodes then elect a leader, and neither remembers a promise. */
static void a_restarted_voter_assumes_that_it_has_promised(void **state)
{
    unsigned in_time = 0;

    (void)state;
    for (unsigned seed = 1; seed <= seeds(6) + 18; seed++) {
        struct scene c = start(seed, 3);
        struct sim *s = c.sim;
        unsigned restarted = (c.leader + 1 + seed % 2) % 3;

        unprobed = 3 - c.leader - restarted;
        net_distance(s, c.leader, 8 * MS); /* The lease is long then. */
        pass(s, 5 * SECOND);
        s->net.gate = loses_probes;
        write_for_a_while(s, c.leader);
        wait_for_renewal(c);
        s->net.gate = NULL;
        timing_isolate(s, c.leader, true);
        node_kill(&s->nodes[restarted], false);
        node_start(&s->nodes[restarted]);
        while (s->nodes[restarted].node.groups == NULL ||
               !groups_is_connected(s->nodes[restarted].node.groups,
                                    unprobed + 1)) {
            pass(s, MS);
        }
        cut_off(s, c.leader);
        while (has_valid_lease(s, c.leader) &&
               timing_leader(s, timing_shard()) == c.leader) {
            pass(s, MS);
        }
        if (has_valid_lease(s, c.leader)) {
            in_time++;
            take_over(s, c.leader, unprobed);
        }
        sim_free(s);
    }
    assert_true(in_time >= 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_surviving_writer_does_not_wait_for_its_own_lease),
        cmocka_unit_test(a_candidate_with_an_old_log_delays_no_other),
        cmocka_unit_test(a_writing_leader_leaves_only_a_short_lease),
        cmocka_unit_test(a_closed_connection_deposes_no_leader),
        cmocka_unit_test(distant_voters_need_only_one_election),
        cmocka_unit_test(the_lease_of_a_cut_off_leader_runs_out_first),
        cmocka_unit_test(the_lease_of_a_cut_off_follower_runs_out_first),
        cmocka_unit_test(a_voter_ends_its_lease_when_it_reports),
        cmocka_unit_test(a_restarted_voter_assumes_that_it_has_promised),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
