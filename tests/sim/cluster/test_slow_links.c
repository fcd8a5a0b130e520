/* Writers near and far take turns, also over links that are slower than the
 * interval at which a node repeats its lease request. */
#include "tests/sim/cluster/timing.h"

static void near_and_far_writers_take_turns(void **state)
{
    (void)state;
    for (uint64_t one_way = 10 * MS; one_way <= 100 * MS; one_way += 30 * MS) {
        struct sim *s =
            timing_start((struct sim_plan){.seed = one_way, .voters = 3});
        unsigned near = timing_leader(s, timing_shard()), far = (near + 1) % 3;
        struct timing_writer w[] = {{.guest = s->nodes[near].guests[0]},
                                    {.guest = s->nodes[far].guests[0]}};
        uint64_t fences = check_txid(s, 0);

        net_distance(s, far, one_way);
        timing_run(s, w, 2, 6 * SECOND);
        for (unsigned i = 0; i < 2; i++) {
            assert_in_range(w[i].longest_us, 0, 12 * one_way + 50 * MS);
            fences += w[i].commits;
        }
        assert_in_range(check_txid(s, 0) - fences, 0, 2);
        assert_int_equal(s->report.conflicts, 0);
        sim_free(s);
    }
}

/* The node is granted the lease, but its log does not advance. */
static void a_node_that_cannot_write_delays_the_others_only_once(void **state)
{
    struct sim *s = timing_start((struct sim_plan){.seed = 1, .voters = 3});
    unsigned leader = timing_leader(s, timing_shard());
    struct sim_node *stuck = &s->nodes[(leader + 1) % 3];
    struct timing_writer w[] = {{.guest = s->nodes[leader].guests[0]},
                                {.guest = stuck->guests[0]}};

    (void)state;
    stuck->disk.stopped = true;
    (void)timing_write(s, leader);
    timing_run(s, w, 2, 2 * SECOND);
    timing_run(s, w, 2, 3 * SECOND);
    assert_in_range(w[0].longest_us, 0, 200 * MS);
    disk_resume(stuck);
    sim_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(near_and_far_writers_take_turns),
        cmocka_unit_test(a_node_that_cannot_write_delays_the_others_only_once),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
