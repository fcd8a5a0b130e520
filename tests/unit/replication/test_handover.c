/* A write lock after a lease that is in doubt, or after a suspension. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/replication/fake_guest.h"

static uint64_t suspended_us;

static uint64_t boot_clock(void *data)
{
    return world_now(data) + suspended_us;
}

static int setup(void **state)
{
    struct world *w = world_open(3);

    suspended_us = 0;
    w->env.lease_now_us = boot_clock;
    *state = w;
    return 0;
}

static int teardown(void **state)
{
    world_close(*state);
    return 0;
}

/* Returns a session that waits for the lock under a lease that is in doubt. */
static struct guest *wait_in_doubt(struct world *w)
{
    struct guest *g = guest_open(w);
    struct lease_message l = {.db = w->db.m->uuid,
                              .epoch = world_epoch(w, 1),
                              .index = w->applied,
                              .term = w->term,
                              .us = w->env.times.lease_us,
                              .in_doubt = true};

    guest_lock(w, g);
    l.stamp = w->ask.stamp;
    lease_granted(&w->db, &l);
    world_settle(w);
    guest_not_told(g);
    assert_int_equal(world_in_flight(w), 1);
    return g;
}

static void the_lock_is_granted_after_the_fence(void **state)
{
    struct world *w = *state;
    struct guest *g = wait_in_doubt(w);

    world_deliver_all(w);
    assert_int_equal(guest_told(g, SESSION_GRANT).position.txid, 1);
}

static void a_fence_that_loses_is_followed_by_another(void **state)
{
    struct world *w = *state;
    struct guest *g = wait_in_doubt(w);

    world_foreign(w);
    guest_not_told(g);
    world_deliver_all(w);
    assert_int_equal(guest_told(g, SESSION_GRANT).position.txid, 2);
}

static void a_recall_waits_for_the_fence_and_one_turn(void **state)
{
    struct world *w = *state;
    struct guest *g = wait_in_doubt(w);

    world_recall(w, 1);
    world_pass(w, 4 * w->env.times.quantum_us);
    world_deliver_all(w);
    assert_int_equal(w->n_released, 0);
    guest_told(g, SESSION_GRANT);
}

static void a_lease_expires_while_the_host_is_suspended(void **state)
{
    struct world *w = *state;

    slot_reset(w->db.slot, 7);
    guest_owner(w);
    assert_true(lease_is_good(&w->db));
    assert_false(slot_lease_expired(w->db.slot, boot_clock(w)));
    suspended_us = w->env.times.lease_us;
    assert_false(lease_is_good(&w->db));
    assert_true(slot_lease_expired(w->db.slot, boot_clock(w)));
    slot_reset(w->db.slot, 8); /* A released node sets no such time. */
    assert_false(slot_lease_expired(w->db.slot, boot_clock(w)));
}

static void released_libraries_get_times_on_the_monotonic_clock(void **state)
{
    struct world *w = *state;

    guest_owner(w);
    suspended_us = 1000;
    assert_int_equal(lease_share(&w->db),
                     w->now_us + w->env.times.lease_us - suspended_us);
}

#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(the_lock_is_granted_after_the_fence),
        T(a_fence_that_loses_is_followed_by_another),
        T(a_recall_waits_for_the_fence_and_one_turn),
        T(a_lease_expires_while_the_host_is_suspended),
        T(released_libraries_get_times_on_the_monotonic_clock),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
