/* Small messages keep their deadlines beside bulk data on slow links, and bulk
 * data still fills the link.
 *
 * The simulated databases are tiny. The bulk data therefore consists of parts
 * with an outdated base, which is how commits, VACUUM, restores and mirrored
 * files travel, and of answers to a fetch that no node has begun.
 * tests/e2e/cluster/test_bulk_data.py has the real operations. */

#include "node/core/group_state.h"
#include "replication/database.h"
#include "tests/sim/cluster/timing.h"
#include "wire/bulk.h"
#include "wire/entry.h"
#include "wire/link_report.h"

#define MBIT 125000ull /* in bytes a second */
#define PAGE 4096u
#define PAGES (ENTRY_PAGE_BYTES / PAGE)
#define RUN_US (8 * SECOND)
/* A singleton must complete two renewals within 4 s. */
#define RENEWAL_US (1800 * MS)
/* A lease lasts 0.3 s from its request. */
#define MESSAGE_US (150 * MS)

struct scene {
    struct sim *sim;
    unsigned leader, follower, other;
    struct payload *part;
    unsigned source;   /* This node proposes the parts. */
    unsigned ahead;    /* It keeps this many ahead of its log. */
    uint64_t proposed; /* This includes the entries ignored before the test. */
    uint64_t terms;
};

static struct payload *make_part(struct sim *s)
{
    static uint8_t images[PAGES * PAGE];
    const struct entry_txn e = {.db = node_db(&s->nodes[0], 2)->m->uuid,
                                .pages = {.page_size = PAGE, .count = PAGES}};
    uint32_t numbers[PAGES];
    struct buf out;

    draw_bytes(s, images, sizeof images);
    for (uint32_t i = 0; i < PAGES; i++) {
        numbers[i] = i + 2;
    }
    buf_init(&out, PACKET_BYTES_MAX);
    assert_int_equal(entry_encode_txn(ENTRY_PART, &e, numbers, images, &out),
                     0);
    return payload_take(&out);
}

static uint64_t parts_on(const struct scene *c, unsigned node)
{
    return c->sim->nodes[node].node.group[timing_shard()].machine.ignored;
}

static uint64_t sum_of_terms(const struct scene *c)
{
    uint64_t sum = 0;

    for (unsigned i = 0; i < SIM_SHARDS; i++) {
        sum += groups_term(c->sim->nodes[c->leader].node.groups, i);
    }
    return sum;
}

/* All links of a node share its uplink. */
static struct scene start(unsigned voters, uint64_t uplink)
{
    struct sim *s =
        timing_start((struct sim_plan){.seed = 1, .voters = voters});
    unsigned leader = timing_leader(s, timing_shard());
    struct scene c = {.sim = s,
                      .leader = leader,
                      .follower = (leader + 1) % voters,
                      .other = (leader + 2) % voters,
                      .part = make_part(s),
                      .source = leader,
                      .ahead = 3};

    for (unsigned i = 0; i < voters; i++) {
        s->net.uplinks[i].bytes_per_s = uplink;
        s->nodes[i].disk.high_us = MS;
    }
    c.proposed = parts_on(&c, leader);
    c.terms = sum_of_terms(&c);
    return c;
}

static void finish(struct scene *c)
{
    assert_int_equal(sum_of_terms(c), c->terms);
    assert_int_equal(c->sim->report.conflicts + c->sim->report.unknown, 0);
    payload_unref(c->part);
    sim_free(c->sim);
}

static void propose_parts(struct scene *c)
{
    struct sim_node *n = &c->sim->nodes[c->source];

    for (; c->proposed < parts_on(c, c->source) + c->ahead; c->proposed++) {
        assert_int_equal(groups_propose(n->node.groups, timing_shard(),
                                        payload_ref(c->part)),
                         0);
        node_turn_soon(n);
    }
}

/* Commits to `db` four times a second beside the parts. Returns the time of the
 * longest commit. Database 0 is in the shard of the parts. */
static uint64_t longest_commit(struct scene *c, unsigned node, unsigned db)
{
    struct sim *s = c->sim;
    struct guest *g = s->nodes[node].guests[db];
    uint64_t end = s->now_us + RUN_US, longest = 0;

    while (s->now_us < end) {
        uint64_t begun = s->now_us, commits = guest_commits(g);

        guest_ask(g);
        while (guest_commits(g) == commits || s->now_us < begun + 250 * MS) {
            if (guest_commits(g) == commits && s->now_us - begun > longest) {
                longest = s->now_us - begun;
            }
            assert_in_range(longest, 0, RUN_US);
            propose_parts(c);
            pass(s, MS);
        }
    }
    return longest;
}

/* Returns the longest time that a packet has waited for a link. */
static uint64_t longest_wait(const struct scene *c)
{
    return c->sim->net.longest_wait_us;
}

static void assert_rate(const struct scene *c, unsigned node, uint64_t least)
{
    uint64_t bytes = parts_on(c, node) * c->part->len;

    assert_in_range(bytes * SECOND / RUN_US, least, UINT32_MAX);
}

static void commits_in_the_same_shard_overtake_a_large_one(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 4; i++) {
        struct scene c = start(3, 10 * MBIT);

        c.source = i / 2 == 0 ? c.leader : c.follower;
        assert_in_range(longest_commit(&c, i % 2 ? c.leader : c.follower, 0), 0,
                        RENEWAL_US);
        assert_in_range(longest_wait(&c), 0, MESSAGE_US);
        assert_rate(&c, c.leader, 4 * MBIT);
        finish(&c);
    }
}

static void another_shard_waits_for_no_part(void **state)
{
    struct scene c = start(3, 10 * MBIT);

    (void)state;
    /* The first commit may need a second round trip, for its lease. */
    guest_ask(c.sim->nodes[c.leader].guests[1]);
    pass(c.sim, 100 * MS);
    assert_in_range(longest_commit(&c, c.leader, 1), 0, MESSAGE_US);
    finish(&c);
}

static void four_followers_share_a_slow_uplink(void **state)
{
    struct scene c = start(5, 10 * MBIT);

    (void)state;
    assert_in_range(longest_commit(&c, c.follower, 0), 0, RENEWAL_US);
    assert_in_range(longest_wait(&c), 0, 2 * MESSAGE_US);
    assert_rate(&c, c.leader, 3 * MBIT / 2);
    finish(&c);
}

static void a_writer_behind_the_only_slow_link_keeps_up(void **state)
{
    struct scene c = start(3, 200 * MBIT);

    (void)state;
    c.sim->net.wires[c.leader][c.other].rate.bytes_per_s = 10 * MBIT;
    (void)timing_write(c.sim, c.other);
    assert_in_range(longest_commit(&c, c.other, 0), 0, RENEWAL_US);
    assert_rate(&c, c.leader, 8 * MBIT);
    finish(&c);
}

static void a_slow_follower_without_writers_delays_nothing(void **state)
{
    struct scene c = start(3, 0);

    (void)state;
    c.sim->net.wires[c.leader][c.follower].rate.bytes_per_s = 50 * MBIT;
    c.sim->net.wires[c.leader][c.other].rate.bytes_per_s = 10 * MBIT;
    (void)longest_commit(&c, c.leader, 0);
    assert_rate(&c, c.leader, 40 * MBIT);
    assert_rate(&c, c.other, 7 * MBIT);
    assert_in_range(longest_wait(&c), 0, MESSAGE_US);
    finish(&c);
}

static void a_long_fast_link_is_filled(void **state)
{
    struct scene c = start(3, 100 * MBIT);

    (void)state;
    net_distance(c.sim, c.leader, 40 * MS);
    pass(c.sim, 12 * SECOND);
    c.ahead = 8;
    assert_in_range(longest_commit(&c, c.leader, 0), 0, SECOND);
    assert_rate(&c, c.leader, 43 * MBIT);
    finish(&c);
}

static uint64_t fetched_bytes;

static bool counts_fetched(struct sim *s, unsigned from, unsigned to,
                           const struct packet *p)
{
    struct fragment f;

    (void)s;
    (void)from;
    (void)to;
    if (p->kind == PACKET_FRAGMENT &&
        fragment_decode(p->payload, p->len, &f) == 0 &&
        f.kind == MESSAGE_IMAGE_PAGES) {
        fetched_bytes += f.len;
    }
    return true;
}

static void commits_overtake_a_fetch(void **state)
{
    struct scene c = start(3, 10 * MBIT);
    const unsigned answers = 20;

    (void)state;
    c.ahead = 0;
    c.sim->net.gate = counts_fetched;
    for (unsigned i = 0; i < answers; i++) {
        assert_int_equal(
            groups_send_bulk(c.sim->nodes[c.leader].node.groups, c.follower + 1,
                             MESSAGE_IMAGE_PAGES, 0, 1, payload_ref(c.part)),
            0);
    }
    assert_in_range(longest_commit(&c, c.follower, 0), 0, 3 * MESSAGE_US);
    assert_in_range(longest_wait(&c), 0, MESSAGE_US);
    assert_int_equal(fetched_bytes, answers * c.part->len);
    finish(&c);
}

static void a_broken_connection_loses_no_entry(void **state)
{
    struct scene c = start(3, 10 * MBIT);
    uint64_t before = parts_on(&c, c.other);

    (void)state;
    propose_parts(&c);
    pass(c.sim, 200 * MS);
    net_break(c.sim, c.leader, c.other);
    pass(c.sim, 5 * SECOND);
    assert_int_equal(parts_on(&c, c.other), before + c.ahead);
    finish(&c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(commits_in_the_same_shard_overtake_a_large_one),
        cmocka_unit_test(another_shard_waits_for_no_part),
        cmocka_unit_test(four_followers_share_a_slow_uplink),
        cmocka_unit_test(a_writer_behind_the_only_slow_link_keeps_up),
        cmocka_unit_test(a_slow_follower_without_writers_delays_nothing),
        cmocka_unit_test(a_long_fast_link_is_filled),
        cmocka_unit_test(commits_overtake_a_fetch),
        cmocka_unit_test(a_broken_connection_loses_no_entry),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
