/* The file of one database fails, and its node keeps running. */
#include <stdlib.h>

#include "replication/database.h"
#include "tests/sim/cluster/calm.h"
#include "tests/sim/fs.h"

#define KEEP_BYTES (16u << 10)
/* Both rounds of assert_left_behind() take about half of this. */
#define STUCK_US (400 * SECOND)

/* ---- a failed sync ------------------------------------------------------- */

/* The idle checkpoint after the commits fails to sync the WAL. */
static void fail_a_sync(struct sim *s, unsigned node)
{
    struct sim_node *n = &s->nodes[node];
    uint64_t until_us = s->now_us + 30 * SECOND;

    write_on(s, A, 5);
    n->failing_sync = 1;
    while (n->failing_sync != 0) {
        assert_true(sim_step(s, until_us));
    }
}

static void assert_recovers(struct sim *s, unsigned node, uint64_t life)
{
    struct file *f = file_of(s, node);

    assert_converges(s);
    assert_int_equal(s->nodes[node].life, life);
    assert_false(node_db(&s->nodes[node], 0)->copy.unsynced);
    assert_int_equal(file_now(f)->sum, node_db(f->node, 0)->m->checksum);
    assert_int_equal(s->report.asides, 0);
    finish(s, node);
}

static void a_failed_sync_stops_no_node(void **state)
{
    (void)state;
    for (unsigned voters = 1; voters <= 3; voters += 2) {
        struct sim *s = cluster(voters, 1);
        uint64_t life = s->nodes[A].life;

        fail_a_sync(s, A);
        assert_recovers(s, A, life);
    }
}

/* No other copy exists, so the commits must come from the node's own log. */
static void frames_that_the_kernel_discards_are_applied_again(void **state)
{
    struct sim *s = cluster(1, 1);
    uint64_t life = s->nodes[A].life, txid;
    struct inode *wal;

    (void)state;
    fail_a_sync(s, A);
    txid = check_txid(s, 0);
    wal = file_inode(file_of(s, A), FILE_PART_WAL);
    inode_corrupt(wal, wal->size - 1);
    assert_converges(s);
    assert_int_equal(check_txid(s, 0), txid);
    assert_recovers(s, A, life);
}

static void a_disk_that_keeps_failing_is_reported(void **state)
{
    struct sim *s = cluster(3, 1);
    struct sim_node *c = &s->nodes[C];
    uint64_t life = c->life, until_us;

    (void)state;
    fail_a_sync(s, C);
    for (until_us = s->now_us + 5 * SECOND; s->now_us < until_us;) {
        c->failing_sync = 1;
        assert_true(sim_step(s, until_us + SECOND));
    }
    assert_int_equal(node_db(c, 0)->copy.blocked, BLOCKED_SYSTEM);
    assert_int_equal(node_db(c, 0)->copy.durable.txid, 0);
    c->failing_sync = 0;
    write_on(s, A, 3);
    assert_recovers(s, C, life);
}

/* ---- a file that takes no commits ---------------------------------------- */

static struct sim *cluster_with_short_logs(void)
{
    struct sim *s = create(3, 0);

    s->plan.log_bytes_keep = s->plan.absent_log_bytes = KEEP_BYTES;
    file_bring_new(file_of(s, A));
    write_on(start(s), A, 1);
    assert_converges(s);
    return s;
}

static uint64_t log_bytes(struct sim *s, unsigned node)
{
    return groups_log_bytes(s->nodes[node].node.groups);
}

static void outgrow_the_bound(struct sim *s)
{
    for (unsigned i = 0; log_bytes(s, C) < 2 * KEEP_BYTES; i++) {
        assert_true(i < 1000);
        write_on(s, A, 1);
    }
}

/* The second round begins with a file that is already behind the log. */
static void assert_left_behind(struct sim *s)
{
    uint64_t life = s->nodes[C].life;

    for (unsigned round = 0; round < 2; round++) {
        outgrow_the_bound(s);
        pass(s, 40 * SECOND);
        assert_true(log_bytes(s, C) < 2 * KEEP_BYTES);
        assert_true(node_db(&s->nodes[C], 0)->copy.at.position.txid <
                    check_txid(s, 0));
    }
    pass(s, STUCK_US);
    assert_recovers(s, C, life);
}

static void a_full_disk_does_not_hold_the_log_back(void **state)
{
    struct sim *s = cluster_with_short_logs();

    (void)state;
    fault_disk_full(file_of(s, C), STUCK_US);
    assert_left_behind(s);
}

static void an_open_transaction_does_not_hold_the_log_back(void **state)
{
    struct sim *s = cluster_with_short_logs();
    struct guest *g = s->nodes[C].guests[0];

    (void)state;
    guest_ask(g);
    while (g->state != GUEST_WRITING) {
        pass(s, 10);
    }
    guest_continue(g, GUEST_WRITING, STUCK_US);
    pass(s, s->times.idle_us + SECOND);
    assert_left_behind(s);
}

static void the_log_stays_while_no_majority_has_synced(void **state)
{
    struct sim *s = cluster_with_short_logs();

    (void)state;
    fault_disk_full(file_of(s, B), STUCK_US);
    fault_disk_full(file_of(s, C), STUCK_US);
    outgrow_the_bound(s);
    pass(s, 40 * SECOND);
    assert_true(log_bytes(s, C) >= 2 * KEEP_BYTES);
    pass(s, STUCK_US);
    finish(s, C);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_failed_sync_stops_no_node),
        cmocka_unit_test(frames_that_the_kernel_discards_are_applied_again),
        cmocka_unit_test(a_disk_that_keeps_failing_is_reported),
        cmocka_unit_test(a_full_disk_does_not_hold_the_log_back),
        cmocka_unit_test(an_open_transaction_does_not_hold_the_log_back),
        cmocka_unit_test(the_log_stays_while_no_majority_has_synced),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
