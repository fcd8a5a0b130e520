/* The measurement of waits for the write lock. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "replication/commit/lock_wait.h"
#include "tests/unit/replication/fake_guest.h"

#define RETRY_US UINT64_C(100000)
#define SECOND_US UINT64_C(1000000)

struct scene {
    struct world *w;
    struct guest *holder, *waiter;
};

static int setup(void **state)
{
    static struct scene s;

    s.w = world_open(3);
    s.holder = guest_owner(s.w);
    s.waiter = guest_open(s.w);
    s.w->db.stats.waits = (struct write_waits){0};
    *state = &s;
    return 0;
}

static int teardown(void **state)
{
    world_close(((struct scene *)*state)->w);
    return 0;
}

/* Asks as SQLite's busy handler does. The last request is `us` from now. */
static void keep_asking(struct scene *s, uint64_t us)
{
    for (uint64_t passed = 0; passed <= us; passed += RETRY_US) {
        world_pass(s->w, passed > 0 ? RETRY_US : 0);
        guest_lock(s->w, s->waiter);
        guest_park(s->w, s->waiter);
        guest_told(s->waiter, SESSION_PARKED);
    }
}

static void take_lock(struct scene *s)
{
    guest_lock(s->w, s->waiter);
    guest_unlock(s->w, s->holder, UNLOCK_NOTHING);
    guest_told(s->waiter, SESSION_GRANT);
}

static void assert_waits(const struct scene *s, uint64_t sum_us,
                         unsigned n_long)
{
    assert_int_equal(s->w->db.stats.waits.lock.sum_us, sum_us);
    assert_int_equal(s->w->db.stats.long_waits.count, n_long);
}

static void repeated_requests_are_one_wait(void **state)
{
    keep_asking(*state, 3 * SECOND_US);
    assert_waits(*state, 0, 0);
    take_lock(*state);
    assert_waits(*state, 3 * SECOND_US, 1);
}

static void a_wait_below_a_second_is_only_counted(void **state)
{
    keep_asking(*state, SECOND_US - RETRY_US);
    take_lock(*state);
    assert_waits(*state, SECOND_US - RETRY_US, 0);
}

static void a_wait_that_is_given_up_ends_with_its_last_request(void **state)
{
    struct scene *s = *state;

    keep_asking(s, 2 * SECOND_US);
    lock_wait_expire(&s->w->db);
    assert_waits(s, 0, 0);
    world_pass(s->w, 5 * SECOND_US);
    lock_wait_expire(&s->w->db);
    assert_waits(s, 2 * SECOND_US, 1);
    guest_close(s->w, s->waiter);
    assert_waits(s, 2 * SECOND_US, 1);
}

static void a_request_after_a_silence_begins_another_wait(void **state)
{
    struct scene *s = *state;

    keep_asking(s, RETRY_US);
    world_pass(s->w, 5 * SECOND_US);
    keep_asking(s, RETRY_US);
    take_lock(s);
    assert_waits(s, 2 * RETRY_US, 0);
}

static void a_session_that_closes_has_waited_until_then(void **state)
{
    struct scene *s = *state;

    keep_asking(s, 2 * SECOND_US);
    guest_close(s->w, s->waiter);
    assert_waits(s, 2 * SECOND_US, 1);
}

static void an_earlier_transaction_is_not_blamed(void **state)
{
    struct scene *s = *state;
    struct database *db = &s->w->db;

    /* Its node has fallen silent. */
    db->stats.lock_holder = (struct long_transaction){
        .node = 2, .seen_us = db_now(db), .is_open = true};
    assert_non_null(lock_wait_holder(db));
    keep_asking(s, 3 * SECOND_US);
    assert_null(lock_wait_holder(db));
    take_lock(s);
    assert_waits(s, 3 * SECOND_US, 1);
    assert_int_equal(db->stats.long_waits.holder.node, 0);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(repeated_requests_are_one_wait),
        TEST(a_wait_below_a_second_is_only_counted),
        TEST(a_wait_that_is_given_up_ends_with_its_last_request),
        TEST(a_request_after_a_silence_begins_another_wait),
        TEST(a_session_that_closes_has_waited_until_then),
        TEST(an_earlier_transaction_is_not_blamed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
