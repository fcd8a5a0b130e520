/* Transactions whose pages travel in parts files, and not in the log. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "node/copy/redundancy.h"
#include "node/sessions/freshness.h"
#include "replication/lease/lease.h"
#include "tests/sim/cluster/calm.h"
#include "tests/sim/parts_files.h"
#include "wire/extension.h"
#include "wire/node_message.h"
#include "wire/parts_message.h"

#define WRITES_MAX 200u

static unsigned deaf; /* These nodes get no bytes of parts files; a mask. */

static bool gate(struct sim *s, unsigned from, unsigned to,
                 const struct packet *p)
{
    struct parts_message m;
    struct extension e;

    (void)s, (void)from;
    return (deaf >> to & 1) == 0 || p->kind != MESSAGE_EXTENSION ||
           extension_decode(p->payload, p->len, &e) != 0 ||
           e.subtype != EXTENSION_PARTS ||
           parts_message_decode(e.body, e.len, &m) != 0 || m.kind != PARTS_DATA;
}

/* With `witness`, node C hosts no database. */
static struct sim *start_large(bool witness, enum sim_mutant mutant)
{
    struct sim *s = create(3, 0);

    s->plan.large = true;
    s->plan.mutant = mutant;
    s->net.gate = gate;
    deaf = 0;
    if (witness) {
        s->nodes[C].witness = true;
        memset(s->nodes[C].flags, 0, sizeof s->nodes[C].flags);
    }
    for (unsigned i = 0; i < s->n_nodes; i++) {
        node_start(&s->nodes[i]);
        guests_init(&s->nodes[i]);
    }
    pass(s, 6 * SECOND);
    write_on(s, A, 3);
    assert_converges(s);
    parts_files_check_gone(s);
    return s;
}

/* Node A writes until `count` grows. Returns false if it never does, or if the
 * checks have found a violation. */
static bool write_until(struct sim *s, const uint64_t *count)
{
    struct guest *g = s->nodes[A].guests[0];
    uint64_t before = *count;

    for (unsigned i = 0; i < WRITES_MAX && *count == before; i++) {
        uint64_t commits = guest_commits(g);

        guest_ask(g);
        while (guest_commits(g) == commits && !guest_is_idle(g) &&
               (count == &s->report.large || *count == before)) {
            if (!sim_pass(s, MS)) {
                return false;
            }
        }
    }
    return *count > before;
}

static uint64_t txid_of(const struct sim *s, unsigned node)
{
    return node_db(&s->nodes[node], 0)->copy.at.position.txid;
}

static void all_copies_get_it_and_the_files_are_deleted(void **state)
{
    struct sim *s = start_large(false, MUTANT_NONE);

    (void)state;
    assert_true(write_until(s, &s->report.large));
    assert_int_equal(parts_files_count(&s->nodes[A]), 1);
    assert_converges(s);
    parts_files_check_gone(s);
    pass(s, 0);
    assert_int_equal(s->report.images, 0);
    assert_int_equal(redundancy_single_copies(&s->nodes[A].node, NULL, 0), 0);
    sim_free(s);
}

static void a_slow_node_copies_the_parts_after_the_commit(void **state)
{
    struct sim *s = start_large(false, MUTANT_NONE);

    (void)state;
    deaf = 1u << C;
    assert_true(write_until(s, &s->report.large));
    pass(s, SECOND);
    assert_true(txid_of(s, C) < txid_of(s, B));
    deaf = 0;
    assert_converges(s);
    sim_free(s);
}

static void a_node_that_was_down_fetches_the_pages(void **state)
{
    struct sim *s = start_large(false, MUTANT_NONE);

    (void)state;
    node_kill(&s->nodes[C], true);
    assert_true(write_until(s, &s->report.large));
    parts_files_check_gone(s);
    node_start(&s->nodes[C]);
    assert_converges(s);
    assert_true(s->report.catchups > 0);
    sim_free(s);
}

/* Node B is down during the commit, and A is lost `us` after it. Returns true
 * if B gets the commit nevertheless. */
static bool survives_on_the_witness(enum sim_mutant mutant, uint64_t us,
                                    bool is_witness_late)
{
    struct sim *s = start_large(true, mutant);
    bool survives;

    node_kill(&s->nodes[B], true);
    survives = write_until(s, &s->report.large) && sim_pass(s, us);
    node_kill(&s->nodes[A], true);
    node_kill(&s->nodes[C], true);
    deaf = is_witness_late ? 1u << B : 0;
    node_start(&s->nodes[B]);
    node_start(&s->nodes[C]);
    survives = survives && sim_pass(s, 10 * SECOND);
    deaf = 0;
    survives = survives && sim_pass(s, 10 * SECOND) &&
               node_is_ready(&s->nodes[B], 0) &&
               txid_of(s, B) == check_txid(s, 0);
    sim_free(s);
    return survives;
}

static void the_witness_replaces_a_lost_host(void **state)
{
    (void)state;
    assert_true(survives_on_the_witness(MUTANT_NONE, 0, false));
    assert_true(survives_on_the_witness(MUTANT_NONE, 90 * SECOND, false));
    assert_true(survives_on_the_witness(MUTANT_NONE, SECOND, true));
}

static void without_either_rule_the_commit_is_lost(void **state)
{
    (void)state;
    assert_false(survives_on_the_witness(MUTANT_PARTS_ON_ONE_DISK, 0, false));
    assert_false(survives_on_the_witness(MUTANT_PARTS_DELETED_EARLY,
                                         90 * SECOND, false));
}

static void a_fetch_without_a_source_ends_when_the_parts_arrive(void **state)
{
    struct sim *s = start_large(false, MUTANT_NONE);

    (void)state;
    node_kill(&s->nodes[C], true);
    assert_true(write_until(s, &s->report.large));
    node_kill(&s->nodes[A], true);
    s->no_images = true;
    s->nodes[B].node.sessions_closed = true; /* It reports no parts file. */
    node_start(&s->nodes[C]);
    pass(s, 10 * SECOND);
    assert_int_equal(node_db(&s->nodes[C], 0)->copy.state, DB_FETCHING);
    s->nodes[B].node.sessions_closed = false;
    pass(s, 5 * SECOND);
    assert_true(node_is_ready(&s->nodes[C], 0));
    assert_int_equal(txid_of(s, C), check_txid(s, 0));
    sim_free(s);
}

static void it_fails_if_a_majority_cannot_apply_it(void **state)
{
    struct sim *s = start_large(false, MUTANT_NONE);
    uint64_t large = s->report.large;

    (void)state;
    s->nodes[B].data_full_until_us = s->nodes[C].data_full_until_us =
        UINT64_MAX;
    assert_true(write_until(s, &s->report.failures));
    s->nodes[A].guests[0]->asked = 0;
    assert_int_equal(s->report.large, large);
    pass(s, 100 * MS);
    for (unsigned i = A; i <= C; i++) {
        assert_int_equal(parts_files_count(&s->nodes[i]), 0);
    }
    s->nodes[B].data_full_until_us = 0;
    assert_true(write_until(s, &s->report.large));
    sim_free(s);
}

static void a_host_is_not_removed_while_only_its_file_has_it(void **state)
{
    struct sim *s = start_large(true, MUTANT_NONE);
    char why[1024];

    (void)state;
    assert_false(redundancy_only_on(&s->nodes[C].node, A + 1, why, sizeof why));
    node_kill(&s->nodes[B], true);
    assert_true(write_until(s, &s->report.large));
    pass(s, 3 * SECOND);
    assert_true(redundancy_only_on(&s->nodes[C].node, A + 1, why, sizeof why));
    sim_free(s);
}

static void a_file_that_is_being_rebuilt_is_not_fresh(void **state)
{
    struct sim *s = start_large(false, MUTANT_NONE);
    struct node *n = &s->nodes[C].node;
    struct file_state other;
    uint64_t moment_us;

    (void)state;
    assert_true(write_until(s, &s->report.large));
    parts_files_check_gone(s);
    moment_us = lease_clock_us(&n->env);
    while (!freshness_of_replicated(n, moment_us, NULL, 0)) {
        pass(s, MS);
    }
    pages_fill(s, &other);
    fault_overwrite(file_of(s, C), &other);
    for (unsigned i = 0; i < 60000 && txid_of(s, C) == txid_of(s, A); i++) {
        pass(s, MS);
    }
    pass(s, SECOND);
    assert_true(txid_of(s, C) < txid_of(s, A));
    assert_false(freshness_of_replicated(n, moment_us, NULL, 0));
    assert_converges(s);
    assert_true(freshness_of_replicated(n, moment_us, NULL, 0));
    sim_free(s);
}

/* Node A commits without node B, and the bound then drops to what is kept. */
static struct sim *fill_the_bound(bool refuse)
{
    struct sim *s = start_large(true, MUTANT_NONE);

    for (unsigned i = A; i <= C; i++) {
        s->nodes[i].node.own_options.refuse_single_copy = refuse;
    }
    node_kill(&s->nodes[B], true);
    assert_true(write_until(s, &s->report.large));
    pass(s, 5 * SECOND);
    assert_false(
        redundancy_refuses_writes(&s->nodes[A].node, node_db(&s->nodes[A], 0)));
    for (unsigned i = A; i <= C; i += C) {
        struct node *n = &s->nodes[i].node;

        assert_true(n->absent_parts_bytes > 0);
        n->own_options.max_log_bytes = groups_log_bytes(n->groups) + 1;
        n->own_options.absent_log_bytes = n->absent_parts_bytes;
    }
    return s;
}

static void parts_for_an_absent_host_stop_writers_at_the_bound(void **state)
{
    struct sim *s = fill_the_bound(true);

    (void)state;
    assert_true(
        redundancy_refuses_writes(&s->nodes[A].node, node_db(&s->nodes[A], 0)));
    pass(s, 5 * SECOND);
    assert_true(parts_files_count(&s->nodes[C]) > 0);
    node_start(&s->nodes[B]);
    assert_converges(s);
    assert_true(write_until(s, &s->report.large));
    sim_free(s);
}

static void with_warn_they_are_deleted_at_the_bound_instead(void **state)
{
    struct sim *s = fill_the_bound(false);

    (void)state;
    pass(s, 3 * SECOND);
    for (unsigned i = A; i <= C; i += C) {
        assert_int_equal(parts_files_count(&s->nodes[i]), 0);
        assert_true(redundancy_single_copies(&s->nodes[i].node, NULL, 0) > 0);
    }
    sim_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(all_copies_get_it_and_the_files_are_deleted),
        cmocka_unit_test(a_slow_node_copies_the_parts_after_the_commit),
        cmocka_unit_test(a_node_that_was_down_fetches_the_pages),
        cmocka_unit_test(the_witness_replaces_a_lost_host),
        cmocka_unit_test(without_either_rule_the_commit_is_lost),
        cmocka_unit_test(a_fetch_without_a_source_ends_when_the_parts_arrive),
        cmocka_unit_test(it_fails_if_a_majority_cannot_apply_it),
        cmocka_unit_test(a_host_is_not_removed_while_only_its_file_has_it),
        cmocka_unit_test(a_file_that_is_being_rebuilt_is_not_fresh),
        cmocka_unit_test(parts_for_an_absent_host_stop_writers_at_the_bound),
        cmocka_unit_test(with_warn_they_are_deleted_at_the_bound_instead),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
