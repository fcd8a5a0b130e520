/* Two voters host the databases, and a third only votes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "base/log.h"
#include "node/copy/redundancy.h"
#include "replication/database.h"
#include "tests/sim/cluster/pass.h"
#include "tests/sim/file_faults.h"
#include "tests/sim/guest.h"
#include "wire/node_message.h"

#define LARGE (64u << 20)
#define SMALL (16u << 10)

enum { A, B, WITNESS };

/* Starts all nodes, and writers on node A. */
static struct sim *start_with(bool witness, uint64_t absent_log_bytes,
                              bool refuse)
{
    struct sim_plan plan = {.seed = 1,
                            .voters = 3,
                            .witness = witness,
                            .refuse_single_copy = refuse,
                            .log_entries_keep = 16,
                            .log_bytes_keep = 16u << 10,
                            .absent_log_bytes = absent_log_bytes};
    struct sim *s = sim_new(&plan);

    log_set_level(LOG_ERROR + 1);
    for (unsigned i = 0; i < s->n_nodes; i++) {
        node_start(&s->nodes[i]);
    }
    guests_init(&s->nodes[A]);
    return s;
}

static struct sim *start(uint64_t absent_log_bytes, bool refuse)
{
    return start_with(true, absent_log_bytes, refuse);
}

/* Node A writes for a while with all nodes up, and then without node B. */
static struct sim *write_without_b(uint64_t absent_log_bytes, bool refuse)
{
    struct sim *s = start(absent_log_bytes, refuse);

    pass(s, 6 * SECOND);
    node_kill(&s->nodes[B], true);
    pass(s, 40 * SECOND);
    return s;
}

static bool is_shown(struct sim *s, unsigned node)
{
    return redundancy_single_copies(&s->nodes[node].node, NULL, 0) > 0;
}

static void assert_b_has_everything(struct sim *s)
{
    pass(s, 10 * SECOND);
    for (unsigned i = 0; i < SIM_DBS; i++) {
        assert_true(node_is_ready(&s->nodes[B], i));
        assert_int_equal(node_db(&s->nodes[B], i)->copy.at.position.txid,
                         check_txid(s, i));
    }
}

static void lose_a_after_b_returns(uint64_t us)
{
    struct sim *s = write_without_b(LARGE, false);
    char why[1024];

    s->calm = s->no_images = true;
    assert_false(is_shown(s, A) || is_shown(s, WITNESS));
    assert_false(
        redundancy_only_on(&s->nodes[WITNESS].node, A + 1, why, sizeof why));
    node_start(&s->nodes[B]);
    pass(s, us);
    node_kill(&s->nodes[A], true);
    assert_b_has_everything(s);
    sim_free(s);
}

static void the_log_of_the_third_voter_replaces_a_lost_host(void **state)
{
    (void)state;
    lose_a_after_b_returns(0);
}

static void a_host_may_be_lost_while_the_other_catches_up(void **state)
{
    (void)state;
    for (uint64_t us = 10 * MS; us < SECOND; us *= 4) {
        lose_a_after_b_returns(us);
    }
}

static void beyond_the_bound_all_nodes_warn_until_b_is_back(void **state)
{
    struct sim *s = write_without_b(SMALL, false);
    char why[1024];

    (void)state;
    s->calm = true;
    pass(s, 2 * SECOND); /* A's report of its last sync arrives. */
    assert_true(is_shown(s, A) && is_shown(s, WITNESS));
    assert_true(
        redundancy_only_on(&s->nodes[WITNESS].node, A + 1, why, sizeof why));
    assert_non_null(strstr(why, "transactions "));
    assert_false(
        redundancy_only_on(&s->nodes[WITNESS].node, B + 1, why, sizeof why));
    node_start(&s->nodes[B]);
    assert_b_has_everything(s);
    assert_false(is_shown(s, A) || is_shown(s, B) || is_shown(s, WITNESS));
    sim_free(s);
}

static void refuse_stops_writers_before_anything_is_on_one_disk(void **state)
{
    struct sim *s = write_without_b(4 * SMALL, true);
    uint64_t txid = check_txid(s, 0);

    (void)state;
    pass(s, 3 * SECOND);
    assert_int_equal(check_txid(s, 0), txid);
    assert_false(is_shown(s, A) || is_shown(s, WITNESS));
    node_start(&s->nodes[B]);
    pass(s, 8 * SECOND);
    assert_true(check_txid(s, 0) > txid);
    sim_free(s);
}

/* The bound drops below the size of the log, as if one large transaction had
 * passed it. */
static void refuse_keeps_the_second_copy_beyond_the_bound(void **state)
{
    struct sim *s = write_without_b(4 * SMALL, true);

    (void)state;
    s->calm = s->no_images = true;
    s->nodes[A].node.own_options.absent_log_bytes = 1;
    s->nodes[WITNESS].node.own_options.absent_log_bytes = 1;
    assert_true(redundancy_bound_passed(&s->nodes[WITNESS].node));
    pass(s, 10 * SECOND);
    assert_false(is_shown(s, A) || is_shown(s, WITNESS));
    node_kill(&s->nodes[A], true);
    node_start(&s->nodes[B]);
    assert_b_has_everything(s);
    sim_free(s);
}

static bool drop_reports_of_b(struct sim *s, unsigned from, unsigned to,
                              const struct packet *p)
{
    (void)s;
    (void)to;
    return from != B || (p->kind != MESSAGE_DURABLE &&
                         (p->kind != MESSAGE_REPORT_CHANGES ||
                          *(const uint8_t *)p->payload != MESSAGE_DURABLE));
}

static bool drop_reports_of_b_to_witness(struct sim *s, unsigned from,
                                         unsigned to, const struct packet *p)
{
    return to != WITNESS || drop_reports_of_b(s, from, to, p);
}

/* The hosts know of two copies, so their writers do not stop. */
static void refuse_does_not_pin_a_log_that_misses_reports(void **state)
{
    struct sim *s = start(SMALL, true);

    (void)state;
    s->net.gate = drop_reports_of_b_to_witness;
    pass(s, 40 * SECOND);
    assert_true(is_shown(s, WITNESS)); /* It has compacted its log. */
    assert_false(is_shown(s, A));
    sim_free(s);
}

/* The log overflows before "refuse" is set, as it can before an upgrade. */
static void refuse_holds_after_an_overflow_without_any_report(void **state)
{
    struct sim *s = start(SMALL, false);
    struct sim_node *a = &s->nodes[A];
    uint64_t txid;

    (void)state;
    s->net.gate = drop_reports_of_b;
    pass(s, 40 * SECOND);
    assert_true(is_shown(s, A));
    a->node.own_options.refuse_single_copy = true;
    a->node.own_options.absent_log_bytes = LARGE;
    pass(s, 3 * SECOND);
    /* A transaction that was already open may still commit. */
    for (unsigned i = 0; session_writing(node_db(a, 0)) != NULL; i++) {
        assert_true(i < 20);
        pass(s, SECOND);
    }
    txid = check_txid(s, 0);
    pass(s, 5 * SECOND);
    assert_int_equal(check_txid(s, 0), txid);
    s->net.gate = NULL;
    pass(s, 15 * SECOND);
    assert_true(check_txid(s, 0) > txid);
    sim_free(s);
}

/* The positions in B's MESSAGE_COPIES still arrive. They may not be synced, so
 * node A must keep its log. */
static void applied_positions_do_not_replace_lost_reports(void **state)
{
    struct sim *s = start(LARGE, false);

    (void)state;
    s->net.gate = drop_reports_of_b;
    pass(s, 20 * SECOND);
    assert_true(check_txid(s, 0) > 16);
    assert_int_equal(node_db(&s->nodes[A], 0)->m->filed.txid, 0);
    s->net.gate = NULL;
    pass(s, 10 * SECOND);
    assert_true(node_db(&s->nodes[A], 0)->m->filed.txid > 0);
    sim_free(s);
}

static bool drop_reports_to_a(struct sim *s, unsigned from, unsigned to,
                              const struct packet *p)
{
    (void)from;
    return to != A || drop_reports_of_b(s, B, to, p);
}

/* All three voters host the databases. The file of A is lost while A waits for
 * the reports of the others, and a full disk prevents A from rebuilding it. */
static void a_file_that_is_lost_after_its_sync_keeps_the_log(void **state)
{
    struct sim *s = start_with(false, LARGE, false);
    struct sim_node *a = &s->nodes[A];
    struct file_state other;

    (void)state;
    s->net.gate = drop_reports_to_a;
    pass(s, 20 * SECOND);
    s->calm = true;
    pass(s, 2 * SECOND);
    assert_true(node_db(a, 1)->m->filed.wanted > 0);
    pages_fill(s, &other);
    fault_overwrite(&a->files[1], &other);
    a->data_full_until_us = s->now_us + 60 * SECOND;
    pass(s, 2 * SECOND);
    s->net.gate = NULL;
    pass(s, 10 * SECOND);
    assert_int_equal(node_db(a, 1)->m->filed.txid, 0);
    pass(s, 60 * SECOND);
    assert_true(node_db(a, 1)->m->filed.txid > 0);
    sim_free(s);
}

static void assert_detected(enum sim_mutant mutant)
{
    for (uint64_t seed = 7; seed < 400; seed += 8) {
        struct sim_plan plan = sim_plan_of(seed);
        struct sim_report r;
        plan.mutant = mutant;
        r = sim_run(&plan);
        if (r.violated) {
            assert_non_null(strstr(r.why, "on one disk"));
            return;
        }
    }
    fail_msg("the mutant was not detected");
}

static void compacting_with_one_file_is_detected(void **state)
{
    (void)state;
    assert_detected(MUTANT_ONE_FILE);
}

static void passing_the_bound_in_silence_is_detected(void **state)
{
    (void)state;
    assert_detected(MUTANT_SILENT_BOUND);
}

static void reporting_an_unsynced_file_is_detected(void **state)
{
    (void)state;
    assert_detected(MUTANT_UNSYNCED_REPORT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_log_of_the_third_voter_replaces_a_lost_host),
        cmocka_unit_test(a_host_may_be_lost_while_the_other_catches_up),
        cmocka_unit_test(beyond_the_bound_all_nodes_warn_until_b_is_back),
        cmocka_unit_test(refuse_stops_writers_before_anything_is_on_one_disk),
        cmocka_unit_test(refuse_keeps_the_second_copy_beyond_the_bound),
        cmocka_unit_test(refuse_does_not_pin_a_log_that_misses_reports),
        cmocka_unit_test(refuse_holds_after_an_overflow_without_any_report),
        cmocka_unit_test(applied_positions_do_not_replace_lost_reports),
        cmocka_unit_test(a_file_that_is_lost_after_its_sync_keeps_the_log),
        cmocka_unit_test(compacting_with_one_file_is_detected),
        cmocka_unit_test(passing_the_bound_in_silence_is_detected),
        cmocka_unit_test(reporting_an_unsynced_file_is_detected),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
