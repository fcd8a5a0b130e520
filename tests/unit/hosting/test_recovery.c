/* When a singleton that does not work is restarted or moved. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>

#include "hosting/role/recovery.h"

#define SECOND_US 1000000u
#define DAY_S 86400u

struct host {
    struct recovery recovery;
    uint64_t now_us;
};

static const struct host fresh = {.recovery.grace_us =
                                      UINT64_C(600) * SECOND_US};
static const struct recovery_facts working = {.active = true, .works = true};
static const struct recovery_facts failing = {.active = true,
                                              .failed = true,
                                              .has_standby = true};
static const struct recovery_facts waiting = {.active = true,
                                              .has_standby = true};
static const struct recovery_facts stopped = {.active = false};

/* Returns the seconds from the first step until the next remedy, or `limit`. */
static unsigned run(struct host *h, struct recovery_facts facts, unsigned limit)
{
    const struct recovery before = h->recovery, *r = &h->recovery;

    for (unsigned s = 0; s < limit; s++, h->now_us += SECOND_US) {
        recovery_step(&h->recovery, &facts, h->now_us);
        if ((r->state != before.state && recovery_ends_run(r)) ||
            r->unit_restarts != before.unit_restarts) {
            return s;
        }
    }
    return limit;
}

static void fail_until_restart(struct host *h)
{
    run(h, working, 60);
    assert_int_equal(run(h, failing, DAY_S), 30);
    assert_int_equal(h->recovery.state, RECOVERY_RESTARTING);
    run(h, stopped, 3);
}

static void a_failure_is_restarted_and_then_moved(void **state)
{
    struct host h = fresh;

    (void)state;
    fail_until_restart(&h);
    assert_false(recovery_refuses_role(&h.recovery, h.now_us));
    assert_in_range(run(&h, failing, DAY_S), 30, 32);
    assert_int_equal(h.recovery.state, RECOVERY_OFFERING);
    run(&h, stopped, 100);
    assert_true(recovery_refuses_role(&h.recovery, h.now_us));
    run(&h, (struct recovery_facts){.works = true}, 44);
    assert_true(recovery_refuses_role(&h.recovery, h.now_us));
    run(&h, (struct recovery_facts){.works = true}, 5);
    assert_false(recovery_refuses_role(&h.recovery, h.now_us));
    fail_until_restart(&h);
}

static void a_move_that_no_standby_accepts_becomes_a_restart(void **state)
{
    struct host h = fresh;

    (void)state;
    fail_until_restart(&h);
    run(&h, failing, DAY_S);
    assert_int_equal(run(&h, failing, DAY_S), 4);
    assert_int_equal(h.recovery.state, RECOVERY_RESTARTING);
}

static void a_failure_long_after_a_restart_is_restarted_again(void **state)
{
    struct host h = fresh;

    (void)state;
    fail_until_restart(&h);
    run(&h, working, 600);
    fail_until_restart(&h);
}

static void short_failures_do_not_add_up(void **state)
{
    struct host h = fresh;

    (void)state;
    for (int i = 0; i < 10; i++) {
        run(&h, working, 2);
        assert_int_equal(run(&h, failing, 29), 29);
    }
}

static void a_first_start_that_never_finishes_is_moved(void **state)
{
    struct host h = fresh;

    (void)state;
    assert_int_equal(run(&h, waiting, DAY_S), 600);
    assert_int_equal(h.recovery.state, RECOVERY_OFFERING);
}

static void an_intended_state_and_the_next_start_each_get_the_grace(
    void **state)
{
    struct host h = fresh;

    (void)state;
    run(&h, working, 60);
    assert_in_range(run(&h, waiting, DAY_S), 599, 600);
    assert_int_equal(h.recovery.state, RECOVERY_RESTARTING);
    run(&h, stopped, 3);
    assert_int_equal(run(&h, waiting, DAY_S), 600);
}

static void a_short_grace_does_not_hurry_a_failure(void **state)
{
    struct host h = {.recovery.grace_us = SECOND_US};

    (void)state;
    fail_until_restart(&h);
}

static void failures_between_starts_do_not_renew_the_grace(void **state)
{
    struct host h = fresh;

    (void)state;
    for (int i = 0; i < 15; i++) {
        assert_int_equal(run(&h, waiting, 20) + run(&h, failing, 20), 40);
    }
    assert_int_equal(run(&h, waiting, 20), 0);
}

static void the_unit_comes_before_the_application_and_the_role(void **state)
{
    static const enum recovery_state after[] = {
        RECOVERY_WAITING, RECOVERY_RESTARTING, RECOVERY_OFFERING};
    struct recovery_facts facts = failing;
    struct host h = fresh;

    (void)state;
    facts.partial = true;
    for (size_t i = 0; i < sizeof after / sizeof *after; i++) {
        run(&h, working, 60);
        assert_int_equal(run(&h, facts, DAY_S), 30);
        assert_int_equal(h.recovery.state, after[i]);
        assert_int_equal(h.recovery.unit_restarts, 1);
        run(&h, stopped, recovery_ends_run(&h.recovery));
    }
}

static void a_migration_suspends_the_deadline_for_five_hours(void **state)
{
    struct recovery_facts facts = failing;
    struct host h = fresh;

    (void)state;
    run(&h, working, 60);
    facts.migrating = true;
    assert_in_range(run(&h, facts, DAY_S), 5 * 3600, 5 * 3600 + 30);
}

/* recovery_step() asserts them. */
static void the_invariants_hold_for_any_facts(void **state)
{
    struct host h = fresh;
    unsigned seed = 1, reached = 0;

    (void)state;
    for (int i = 0; i < 200000; i++) {
        unsigned bits = (unsigned)rand_r(&seed);
        struct recovery_facts facts = {bits & 7,  !(bits & 24), bits & 32,
                                       bits & 64, bits & 128,   bits & 256};

        h.now_us += UINT64_C(1) << (bits >> 9) % 32;
        recovery_step(&h.recovery, &facts, h.now_us);
        reached |= 1u << h.recovery.state;
    }
    assert_int_equal(reached, (1u << RECOVERY_STATES) - 1);
}

/* Returns a host other than `active` that accepts the role, or `active`. */
static unsigned find_standby(const struct recovery hosts[3], unsigned active,
                             uint64_t now_us)
{
    for (unsigned i = (active + 1) % 3; i != active; i = (i + 1) % 3) {
        if (!recovery_refuses_role(&hosts[i], now_us)) {
            return i;
        }
    }
    return active;
}

static void a_fault_of_all_hosts_moves_the_role_ever_more_slowly(void **state)
{
    struct recovery hosts[3] = {fresh.recovery, fresh.recovery, fresh.recovery};
    unsigned active = 0, moves[24] = {0};

    (void)state;
    for (unsigned s = 0; s < DAY_S; s++) {
        uint64_t now_us = (uint64_t)s * SECOND_US;
        unsigned standby = find_standby(hosts, active, now_us);
        struct recovery_facts facts = {
            .active = true, .failed = true, .has_standby = standby != active};
        enum recovery_state action;

        recovery_step(&hosts[active], &facts, now_us);
        action = hosts[active].state;
        if (recovery_ends_run(&hosts[active])) {
            recovery_step(&hosts[active], &stopped, now_us);
        }
        if (action == RECOVERY_OFFERING) {
            active = standby;
            moves[s / 3600]++;
        }
    }
    assert_in_range(moves[0], 3, 7);
    for (unsigned hour = 1; hour < 24; hour++) {
        assert_in_range(moves[hour], 1, 3);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_failure_is_restarted_and_then_moved),
        cmocka_unit_test(a_move_that_no_standby_accepts_becomes_a_restart),
        cmocka_unit_test(a_failure_long_after_a_restart_is_restarted_again),
        cmocka_unit_test(short_failures_do_not_add_up),
        cmocka_unit_test(a_first_start_that_never_finishes_is_moved),
        cmocka_unit_test(
            an_intended_state_and_the_next_start_each_get_the_grace),
        cmocka_unit_test(a_short_grace_does_not_hurry_a_failure),
        cmocka_unit_test(failures_between_starts_do_not_renew_the_grace),
        cmocka_unit_test(the_unit_comes_before_the_application_and_the_role),
        cmocka_unit_test(a_migration_suspends_the_deadline_for_five_hours),
        cmocka_unit_test(the_invariants_hold_for_any_facts),
        cmocka_unit_test(a_fault_of_all_hosts_moves_the_role_ever_more_slowly),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
