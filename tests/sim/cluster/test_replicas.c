/* What replicas send when nothing happens, and what they report as their age.
 */
#include "node/transfer/copies.h"
#include "tests/sim/cluster/timing.h"

#define VOTERS 3u
#define FIRST VOTERS /* The number of the first replica. */
#define WRITES_MAX 2000u
/* A replica learns of a commit from a peer's report within this time. */
#define NEWS_US (1500 * MS)

/* ---- idle links ---------------------------------------------------------- */

static unsigned between_replicas;

static bool count_packet(struct sim *s, unsigned from, unsigned to,
                         const struct packet *p)
{
    (void)s;
    (void)p;
    between_replicas += from >= FIRST && to >= FIRST;
    return true;
}

static struct sim *idle_cluster(unsigned replicas)
{
    struct sim *s = timing_start(
        (struct sim_plan){.seed = 1, .voters = VOTERS, .replicas = replicas});

    pass(s, 30 * SECOND);
    return s;
}

static bool hears(const struct sim *s, unsigned node, unsigned other)
{
    return groups_is_connected(s->nodes[node].node.groups, other + 1);
}

static unsigned packets_of_one_replica(unsigned replicas)
{
    struct sim *s = idle_cluster(replicas);
    uint64_t connections = s->net.next_connection;

    between_replicas = 0;
    s->net.gate = count_packet;
    pass(s, 80 * SECOND);
    assert_int_equal(s->net.next_connection, connections);
    sim_free(s);
    return between_replicas / replicas;
}

static void a_replica_sends_four_others_no_more_than_one(void **state)
{
    unsigned to_one = packets_of_one_replica(2);

    (void)state;
    assert_in_range(packets_of_one_replica(5), to_one / 2, to_one * 11 / 10);
}

static void replicas_notice_a_silent_one_and_its_return(void **state)
{
    struct sim *s = idle_cluster(5);

    (void)state;
    timing_isolate(s, FIRST, true);
    pass(s, 4 * SECOND);
    assert_false(hears(s, FIRST + 1, FIRST));
    assert_true(hears(s, FIRST + 1, FIRST + 2));
    assert_int_equal(groups_stretch(s->nodes[FIRST + 1].node.groups, FIRST + 3),
                     3);
    timing_isolate(s, FIRST, false);
    pass(s, 10 * SECOND);
    assert_int_equal(groups_stretch(s->nodes[FIRST + 1].node.groups, FIRST + 1),
                     4);
    assert_int_equal(groups_stretch(s->nodes[FIRST + 1].node.groups, 1), 1);
    sim_free(s);
}

/* ---- the age of a copy --------------------------------------------------- */

struct history {
    struct sim *sim;
    uint64_t base;                        /* This txid precedes the writes. */
    uint64_t acknowledged_us[WRITES_MAX]; /* The index is txid - base - 1. */
    unsigned count;
    uint64_t oldest_us; /* The greatest age while it heard its leader. */
};

static struct history *begin_history(void)
{
    static struct history h;

    h = (struct history){.sim = timing_start((struct sim_plan){
                             .seed = 1, .voters = VOTERS, .replicas = 1})};
    h.base = check_txid(h.sim, 0);
    return &h;
}

static void write_once(struct history *h)
{
    (void)timing_write(h->sim, 0);
    while (h->base + h->count < check_txid(h->sim, 0)) {
        assert_true(h->count < WRITES_MAX);
        h->acknowledged_us[h->count++] = h->sim->now_us;
    }
}

/* A voter shows what the replica has reported, which takes a second more. */
static void check_voter(struct history *h, uint64_t age_us)
{
    struct sim_node *n = &h->sim->nodes[0];
    struct pane_copy copies[NODES_MAX];

    assert_int_equal(copies_list(&n->node, node_db(n, 0), copies), VOTERS + 1);
    if (age_us > 4 * SECOND) {
        assert_in_range(copies[FIRST].lag_ms, (age_us - 4 * SECOND) / MS + 1,
                        PANE_LAG_UNKNOWN);
    }
}

static void check_age(struct history *h, uint64_t slack_us)
{
    struct sim_node *n = &h->sim->nodes[FIRST];
    struct database *db = node_db(n, 0);
    struct diagnosis d;
    uint64_t has, age;

    has = db->copy.at.position.txid - h->base;
    age = has < h->count ? h->sim->now_us - h->acknowledged_us[has] : 0;
    health_look(db, &d);
    check_voter(h, age);
    if (groups_quorum_fresh(n->node.groups, db->group) && age > h->oldest_us) {
        h->oldest_us = age;
    }
    if (!copies_know_lag(&n->node, db->group)) {
        return;
    }
    if (age > slack_us) {
        assert_in_range(d.lag_us, age - slack_us, UINT64_MAX);
    }
    if (age > HEALTH_PATIENCE_US + slack_us) {
        assert_true(d.reads_fail);
    }
}

static void write_and_check(struct history *h, uint64_t us, uint64_t slack_us)
{
    for (uint64_t end = h->sim->now_us + us; h->sim->now_us < end;) {
        write_once(h);
        for (unsigned i = 0; i < 10; i++) {
            pass(h->sim, 10 * MS);
            check_age(h, slack_us);
        }
    }
}

static void limit_rate(struct sim *s, uint64_t bytes_per_s)
{
    for (unsigned i = 0; i < VOTERS; i++) {
        s->net.wires[i][FIRST].rate.bytes_per_s = bytes_per_s;
    }
}

static void end_history(struct history *h, uint64_t oldest_us)
{
    struct diagnosis d;

    assert_in_range(h->oldest_us, oldest_us, UINT64_MAX);
    limit_rate(h->sim, 0);
    pass(h->sim, 150 * SECOND); /* The queue empties at the former rate. */
    health_look(node_db(&h->sim->nodes[FIRST], 0), &d);
    assert_int_equal(d.lag_us, 0);
    assert_int_equal(d.trouble, TROUBLE_NONE);
    sim_free(h->sim);
}

static void the_lag_includes_the_time_of_a_partition(void **state)
{
    struct history *h = begin_history();

    (void)state;
    timing_isolate(h->sim, FIRST, true);
    write_and_check(h, 20 * SECOND, NEWS_US);
    limit_rate(h->sim, 4000);
    timing_isolate(h->sim, FIRST, false);
    write_and_check(h, 10 * SECOND, NEWS_US);
    end_history(h, 15 * SECOND);
}

static void the_lag_includes_the_time_on_a_slow_link(void **state)
{
    struct history *h = begin_history();

    (void)state;
    limit_rate(h->sim, 1500);
    write_and_check(h, 60 * SECOND, NEWS_US);
    end_history(h, 10 * SECOND);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_replica_sends_four_others_no_more_than_one),
        cmocka_unit_test(replicas_notice_a_silent_one_and_its_return),
        cmocka_unit_test(the_lag_includes_the_time_of_a_partition),
        cmocka_unit_test(the_lag_includes_the_time_on_a_slow_link),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
