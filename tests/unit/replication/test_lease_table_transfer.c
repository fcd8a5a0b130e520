/* The transfer of the lease table from one leader to the next. */
#include "tests/unit/replication/lease_table_fixture.h"

static const struct uuid second = {{2}};

/* The next leader, which does not know yet what is held. */
static struct lease_table *next_leader(void)
{
    static struct lease_table t;

    lease_table_init(&t, NULL, on_send);
    lease_table_begin(&t, TERM + 1, now + OUTLIVED);
    return &t;
}

static void the_next_leader_takes_over_what_is_held(void **state)
{
    struct lease_table *old = *state, *t = next_leader();
    struct buf out;

    ask(old, 1);
    ask(t, 2);
    ask_as(t, 1, granted.epoch);
    now += VALID;
    heard();
    buf_init(&out, 1024);
    assert_int_equal(lease_table_hand_over(old, TERM + 1, now, &out), 0);
    assert_int_equal(lease_table_take_over(t, out.data, out.len, now), 0);
    assert_int_equal(holder(t), 1);
    step(t);
    assert_string_equal(heard(), "G1 R1 "); /* it had asked */
    give_back(t, 1);
    assert_string_equal(heard(), "G2 ");
    ask(old, 3);
    assert_string_equal(heard(), ""); /* it has given them away */
    buf_close(&out);
    lease_table_clear(t);
}

static void what_was_taken_over_is_held_as_before(void **state)
{
    struct lease_table *old = *state, *t = next_leader();
    struct buf out;

    ask(old, 1);
    now += OUTLIVED - 800;
    buf_init(&out, 1024);
    assert_int_equal(lease_table_hand_over(old, TERM + 1, now, &out), 0);
    assert_int_equal(lease_table_take_over(t, out.data, out.len, now), 0);
    ask(t, 2);
    now += 899;
    lease_table_alive(t, 1, now);
    step(t);
    assert_int_equal(holder(t), 1);
    now++;
    step(t);
    assert_int_equal(holder(t), 1);
    lease_table_alive(t, 1, now);
    step(t);
    assert_int_equal(holder(t), 2);
    buf_close(&out);
    lease_table_clear(t);
}

static bool is_not_1(void *data, uint64_t node)
{
    (void)data;
    return node != 1;
}

/* No link to it will be lost any more, which would tell. */
static void who_was_gone_before_the_table_came_is_not_waited_for(void **state)
{
    struct lease_table *old = *state, *t = next_leader();
    struct buf out;

    ask(old, 1);
    buf_init(&out, 1024);
    assert_int_equal(lease_table_hand_over(old, TERM + 1, now, &out), 0);
    assert_int_equal(lease_table_take_over(t, out.data, out.len, now), 0);
    lease_table_drop_absent(t, is_not_1);
    ask(t, 2);
    assert_int_equal(holder(t), 1); /* it may write until it has run out */
    now += 2 * OUTLIVED;
    step(t);
    assert_int_equal(holder(t), 2);
    buf_close(&out);
    lease_table_clear(t);
}

static void who_is_silent_is_handed_over_and_who_gave_it_back_is_not(
    void **state)
{
    struct lease_table *old = *state, *t = next_leader();
    struct lease_message l = {.db = second};
    struct buf out;

    ask(old, 1);
    give_back(old, 1);
    lease_table_ask(old, 2, &l, now);
    step(old);
    now += OUTLIVED;
    buf_init(&out, 1024);
    lease_table_begin(t, TERM + 1, now + 1);
    assert_int_equal(lease_table_hand_over(old, TERM + 1, now, &out), 0);
    assert_int_equal(lease_table_take_over(t, out.data, out.len, now), 0);
    assert_int_equal(lease_table_holder(t, &db, now), 0);
    assert_int_equal(lease_table_holder(t, &second, now), 2);
    buf_close(&out);
    lease_table_clear(t);
}

/* It was taken for dead, and another one has it now. */
static void a_table_counts_more_than_what_a_node_says_it_holds(void **state)
{
    struct lease_table *old = *state, *t = next_leader();
    struct buf out;

    ask(old, 1);
    ask_as(t, 1, granted.epoch);
    give_back(old, 1);
    ask(old, 2);
    heard();
    buf_init(&out, 1024);
    assert_int_equal(lease_table_hand_over(old, TERM + 1, now, &out), 0);
    assert_int_equal(lease_table_take_over(t, out.data, out.len, now), 0);
    step(t);
    assert_int_equal(holder(t), 2);
    assert_string_equal(heard(), "");
    lease_table_release(
        t, 2, &(struct lease_message){.db = db, .epoch = granted.epoch});
    step(t);
    assert_string_equal(heard(), "G1 ");
    buf_close(&out);
    lease_table_clear(t);
}

static void only_the_leader_of_the_term_before_hands_over(void **state)
{
    struct lease_table *t = *state;
    struct buf out;

    buf_init(&out, 1024);
    assert_int_equal(lease_table_hand_over(t, TERM, now, &out), ERR_NOT_LEADER);
    ask(t, 1);
    assert_string_equal(heard(), "G1 "); /* still open */
    assert_int_equal(lease_table_hand_over(t, TERM + 2, now, &out),
                     ERR_NOT_LEADER);
    assert_int_equal(out.len, 0);
    assert_false(lease_table_is_open(t, now));
    buf_close(&out);
}

static void who_never_led_hands_nothing_over(void **state)
{
    struct lease_table t;
    struct buf out;

    (void)state;
    lease_table_init(&t, NULL, on_send);
    buf_init(&out, 1024);
    assert_int_equal(lease_table_hand_over(&t, 1, now, &out), ERR_NOT_LEADER);
    buf_close(&out);
}

static void who_waits_itself_hands_nothing_over(void **state)
{
    struct lease_table *t = *state;
    struct buf out;

    lease_table_begin(t, TERM, now + 1);
    buf_init(&out, 1024);
    assert_int_equal(lease_table_hand_over(t, TERM + 1, now, &out),
                     ERR_NOT_LEADER);
    buf_close(&out);
}

/* Node 1 releases with a commit, and the grant to node 2 is lost. */
static void a_lease_that_awaits_a_proposal_is_not_handed_over(void **state)
{
    struct lease_table *old = *state, *t = next_leader();
    struct lease_message release = {.db = db, .in_doubt = DOUBT_UNBOUNDED + 5};
    struct buf out;

    ask(old, 1);
    ask(old, 2);
    release.epoch = granted.epoch;
    lease_table_release(old, 1, &release);
    step(old);
    assert_string_equal(heard(), "G1 R1 G2 ");
    buf_init(&out, 1024);
    assert_int_equal(lease_table_hand_over(old, TERM + 1, now, &out), 0);
    assert_int_equal(lease_table_take_over(t, out.data, out.len, now), 0);
    ask(t, 2);
    assert_string_equal(heard(), "");
    assert_int_equal(lease_table_hand_over(t, TERM + 2, now, &out),
                     ERR_NOT_LEADER);
    t->heard_all = true;
    assert_int_equal(lease_table_hand_over(t, TERM + 2, now, &out), 0);
    buf_close(&out);
    lease_table_clear(t);
}

static void a_table_that_is_not_for_this_leader_is_ignored(void **state)
{
    struct lease_table *old = *state, *t = next_leader();
    struct buf out;

    ask(old, 1);
    buf_init(&out, 1024);
    lease_table_hand_over(old, TERM + 1, now, &out);
    for (size_t n = 0; n < out.len; n++) {
        if (n != MESSAGE_LEASE_BYTES) {
            assert_int_equal(lease_table_take_over(t, out.data, n, now),
                             ERR_CORRUPT);
        }
    }
    lease_table_begin(t, TERM + 2, now + OUTLIVED);
    assert_int_equal(lease_table_take_over(t, out.data, out.len, now),
                     ERR_NOT_LEADER);
    assert_false(lease_table_is_open(t, now));
    lease_table_begin(t, TERM + 1, now); /* it has waited long enough */
    assert_int_equal(lease_table_take_over(t, out.data, out.len, now),
                     ERR_NOT_LEADER);
    assert_int_equal(holder(t), 0);
    buf_close(&out);
    lease_table_clear(t);
}

static void a_table_with_impossible_times_is_refused(void **state)
{
    struct lease_table *t = next_leader();
    struct lease_message head = {.term = TERM + 1},
                         l = {.db = db, .node = 1, .us = UINT64_MAX};
    struct buf out;

    (void)state;
    buf_init(&out, 1024);
    lease_message_encode(&head, &out);
    lease_message_encode(&l, &out);
    assert_int_equal(lease_table_take_over(t, out.data, out.len, now),
                     ERR_CORRUPT);
    assert_false(lease_table_is_open(t, now));
    buf_close(&out);
    lease_table_clear(t);
}

int main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(the_next_leader_takes_over_what_is_held),
        T(what_was_taken_over_is_held_as_before),
        T(who_was_gone_before_the_table_came_is_not_waited_for),
        T(who_is_silent_is_handed_over_and_who_gave_it_back_is_not),
        T(a_table_counts_more_than_what_a_node_says_it_holds),
        T(only_the_leader_of_the_term_before_hands_over),
        T(who_never_led_hands_nothing_over),
        T(who_waits_itself_hands_nothing_over),
        T(a_lease_that_awaits_a_proposal_is_not_handed_over),
        T(a_table_that_is_not_for_this_leader_is_ignored),
        T(a_table_with_impossible_times_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
