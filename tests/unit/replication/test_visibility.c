/* A commit waits for the copies that are in step, and a copy asks for that. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/replication/fake_guest.h"
#include "wire/visible.h"

#define MS 1000u
#define NODE_THIRD 3
#define SENT_MAX 64u

static struct {
    uint64_t to;
    struct visible record;
} sent[SENT_MAX];
static unsigned n_sent;

static void note_sent(void *data, uint64_t to, const struct visible *record)
{
    (void)data;
    assert_true(n_sent < SENT_MAX);
    sent[n_sent].to = to;
    sent[n_sent++].record = *record;
}

/* Asserts that exactly this record was sent since the last call. */
static uint64_t only_sent(enum visible_kind kind, uint64_t to)
{
    assert_int_equal(n_sent, 1);
    assert_int_equal(sent[0].record.kind, kind);
    assert_int_equal(sent[0].to, to);
    n_sent = 0;
    return sent[0].record.value;
}

static int setup(void **state)
{
    struct world *w = world_open(3);

    w->env.send_visible = note_sent;
    n_sent = 0;
    visibility_step(&w->db, false);
    only_sent(VISIBLE_QUERY, VISIBLE_TO_ALL);
    *state = w;
    return 0;
}

static int teardown(void **state)
{
    world_close(*state);
    return 0;
}

static void receive(struct world *w, uint64_t node, enum visible_kind kind,
                    uint64_t txid)
{
    visibility_receive(&w->db, node,
                       &(struct visible){w->db.m->uuid, txid, kind});
    world_settle(w);
}

/* Returns a session whose transaction 1 has been accepted. */
static struct guest *commit(struct world *w)
{
    struct guest *g = guest_owner(w);

    guest_last(w, g, 2);
    world_deliver_all(w);
    assert_int_equal(w->db.m->position.txid, 1);
    return g;
}

static void a_commit_waits_for_every_copy_that_is_in_step(void **state)
{
    struct world *w = *state;
    struct guest *g;

    receive(w, NODE_THERE, VISIBLE_JOIN, 0);
    receive(w, NODE_THIRD, VISIBLE_JOIN, 0);
    g = commit(w);
    receive(w, NODE_THERE, VISIBLE_PROGRESS, 1);
    guest_not_told(g);
    receive(w, NODE_THIRD, VISIBLE_PROGRESS, 1);
    guest_told(g, SESSION_COMMITTED);
    assert_int_equal(n_sent, 0);
}

static void a_copy_that_leaves_ends_the_wait(void **state)
{
    struct world *w = *state;
    struct guest *g;

    receive(w, NODE_THERE, VISIBLE_JOIN, 0);
    g = commit(w);
    receive(w, NODE_THERE, VISIBLE_LEAVE, 0);
    guest_told(g, SESSION_COMMITTED);
    assert_int_equal(w->db.reads.visibility.timeouts, 0);
}

static void a_silent_copy_is_expelled_within_the_limit(void **state)
{
    struct world *w = *state;
    struct guest *g;

    receive(w, NODE_THERE, VISIBLE_JOIN, 0);
    g = commit(w);
    world_pass(w, 330 * MS);
    guest_not_told(g);
    world_pass(w, 10 * MS);
    guest_told(g, SESSION_COMMITTED);
    only_sent(VISIBLE_EXPELLED, NODE_THERE);
    assert_int_equal(w->db.reads.visibility.timeouts, 1);
    /* A report that was under way does not bring it back. */
    receive(w, NODE_THERE, VISIBLE_PROGRESS, 1);
    assert_false(visibility_in_step(&w->db, NODE_THERE));
}

static void a_large_transaction_waits_longer_and_then_expels(void **state)
{
    struct world *w = *state;
    uint64_t accepted_us = w->now_us;

    receive(w, NODE_THERE, VISIBLE_JOIN, 0);
    w->now_us += visibility_limit_us(&w->env) + 1999 * MS;
    assert_false(visibility_reached(&w->db, 1, accepted_us, 8 << 20));
    w->now_us += MS;
    assert_false(visibility_reached(&w->db, 1, accepted_us, 8 << 20));
    assert_int_equal(n_sent, 0);
    w->now_us += MS;
    assert_true(visibility_reached(&w->db, 1, accepted_us, 8 << 20));
    only_sent(VISIBLE_EXPELLED, NODE_THERE);
}

static void the_wait_behind_a_large_transaction_begins_after_it(void **state)
{
    struct world *w = *state;
    uint64_t accepted_us = w->now_us;

    receive(w, NODE_THERE, VISIBLE_JOIN, 0);
    for (unsigned ms = 0; ms < 1000; ms += 10, w->now_us += 10 * MS) {
        assert_false(visibility_reached(&w->db, 1, accepted_us, 8 << 20));
        assert_false(visibility_reached(&w->db, 2, accepted_us, 4096));
    }
    receive(w, NODE_THERE, VISIBLE_PROGRESS, 1);
    assert_true(visibility_reached(&w->db, 1, accepted_us, 8 << 20));
    w->now_us += visibility_limit_us(&w->env);
    assert_false(visibility_reached(&w->db, 2, accepted_us, 4096));
    assert_int_equal(n_sent, 0);
    w->now_us += MS;
    assert_true(visibility_reached(&w->db, 2, accepted_us, 4096));
    only_sent(VISIBLE_EXPELLED, NODE_THERE);
}

static void accept_and_append(struct world *w, uint64_t writer)
{
    visibility_accepted(&w->db, w->db.m->position.txid + 1, writer);
    world_foreign(w);
}

static void progress_goes_to_the_nodes_that_wrote(void **state)
{
    struct world *w = *state;

    visibility_step(&w->db, true);
    assert_int_equal(only_sent(VISIBLE_JOIN, VISIBLE_TO_ALL), 0);
    accept_and_append(w, NODE_THERE);
    visibility_step(&w->db, true);
    assert_int_equal(only_sent(VISIBLE_PROGRESS, NODE_THERE), 1);
    accept_and_append(w, NODE_THERE);
    accept_and_append(w, NODE_THIRD);
    visibility_step(&w->db, true);
    assert_int_equal(only_sent(VISIBLE_PROGRESS, VISIBLE_TO_ALL), 3);
    world_foreign(w); /* As after a snapshot, the writer is unknown. */
    visibility_step(&w->db, true);
    assert_int_equal(only_sent(VISIBLE_PROGRESS, VISIBLE_TO_ALL), 4);
    visibility_step(&w->db, false);
    only_sent(VISIBLE_LEAVE, VISIBLE_TO_ALL);
}

/* Returns how long the copy stays out of step after an expulsion. */
static uint64_t expel(struct world *w)
{
    uint64_t began_us = w->now_us;

    receive(w, NODE_THERE, VISIBLE_EXPELLED, 0);
    only_sent(VISIBLE_LEAVE, VISIBLE_TO_ALL);
    while (n_sent == 0 && w->now_us - began_us < 100000 * MS) {
        w->now_us += 100 * MS;
        visibility_step(&w->db, true);
    }
    only_sent(VISIBLE_JOIN, VISIBLE_TO_ALL);
    return (w->now_us - began_us) / MS;
}

static void the_pause_doubles_up_to_a_minute(void **state)
{
    static const unsigned seconds[] = {1, 2, 4, 8, 16, 32, 60, 60};
    struct world *w = *state;

    visibility_step(&w->db, true);
    only_sent(VISIBLE_JOIN, VISIBLE_TO_ALL);
    for (size_t i = 0; i < sizeof seconds / sizeof seconds[0]; i++) {
        assert_int_equal(expel(w), seconds[i] * 1000);
    }
    w->now_us += 60000 * MS;
    assert_int_equal(expel(w), 1000);
}

static void a_copy_without_a_majority_does_not_join(void **state)
{
    struct world *w = *state;

    w->fresh = false;
    visibility_step(&w->db, true);
    assert_int_equal(n_sent, 0);
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_commit_waits_for_every_copy_that_is_in_step),
        TEST(a_copy_that_leaves_ends_the_wait),
        TEST(a_silent_copy_is_expelled_within_the_limit),
        TEST(a_large_transaction_waits_longer_and_then_expels),
        TEST(the_wait_behind_a_large_transaction_begins_after_it),
        TEST(progress_goes_to_the_nodes_that_wrote),
        TEST(the_pause_doubles_up_to_a_minute),
        TEST(a_copy_without_a_majority_does_not_join),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
