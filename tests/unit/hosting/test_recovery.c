/* When a singleton that does not work is restarted or moved. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "hosting/role/recovery.h"

#define SECOND_US 1000000u
#define DAY_S 86400u

struct host {
    struct recovery recovery;
    uint64_t now_us;
};

static const struct recovery_facts working = {.active = true, .works = true};
static const struct recovery_facts failing = {.active = true,
                                              .has_standby = true};
static const struct recovery_facts stopped = {.active = false};

/* Returns the seconds until the action changes to another than none, or
 * `limit`.
 */
static unsigned run(struct host *h, struct recovery_facts facts, unsigned limit)
{
    enum recovery_action before = h->recovery.action;

    for (unsigned s = 1; s < limit; s++) {
        h->now_us += SECOND_US;
        recovery_step(&h->recovery, &facts, h->now_us);
        if (h->recovery.action != before &&
            h->recovery.action != RECOVERY_NONE) {
            return s;
        }
    }
    return limit;
}

static void fail_until_restart(struct host *h)
{
    run(h, working, 60);
    assert_int_equal(run(h, failing, DAY_S), 30);
    assert_int_equal(h->recovery.action, RECOVERY_RESTART);
    run(h, stopped, 3);
}

static void a_failure_is_restarted_and_then_moved(void **state)
{
    struct host h = {.now_us = 0};

    (void)state;
    fail_until_restart(&h);
    assert_false(recovery_refuses_role(&h.recovery, h.now_us));
    assert_in_range(run(&h, failing, DAY_S), 30, 32);
    assert_int_equal(h.recovery.action, RECOVERY_MOVE);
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
    struct host h = {.now_us = 0};

    (void)state;
    fail_until_restart(&h);
    run(&h, failing, DAY_S);
    assert_int_equal(run(&h, failing, DAY_S), 4);
    assert_int_equal(h.recovery.action, RECOVERY_RESTART);
}

static void a_failure_long_after_a_restart_is_restarted_again(void **state)
{
    struct host h = {.now_us = 0};

    (void)state;
    fail_until_restart(&h);
    run(&h, working, 600);
    fail_until_restart(&h);
}

static void short_failures_do_not_add_up(void **state)
{
    struct host h = {.now_us = 0};

    (void)state;
    for (int i = 0; i < 10; i++) {
        run(&h, working, 2);
        assert_int_equal(run(&h, failing, 29), 29);
    }
}

static void a_slow_start_does_not_count_but_a_failed_unit_does(void **state)
{
    struct recovery_facts facts = failing;
    struct host slow = {.now_us = 0}, down = slow;

    (void)state;
    assert_in_range(run(&slow, facts, DAY_S), 600, 601);
    assert_int_equal(slow.recovery.action, RECOVERY_MOVE);
    facts.down = facts.busy = true;
    assert_in_range(run(&down, facts, DAY_S), 30, 31);
}

static void a_restart_may_take_twice_as_long_as_the_first_start(void **state)
{
    struct host h = {.now_us = 0};

    (void)state;
    run(&h, failing, 101);
    fail_until_restart(&h);
    assert_in_range(run(&h, failing, DAY_S), 230, 232);
}

static void a_start_by_systemd_may_be_slow_once(void **state)
{
    struct recovery_facts facts = failing;
    struct host h = {.now_us = 0};

    (void)state;
    run(&h, working, 60);
    facts.starts++;
    assert_int_equal(run(&h, facts, 501), 501);
    facts.starts++;
    assert_in_range(run(&h, facts, DAY_S), 100, 101);
}

static void a_migration_does_not_count(void **state)
{
    struct recovery_facts facts = failing;
    struct host h = {.now_us = 0};

    (void)state;
    run(&h, working, 60);
    facts.busy = true;
    assert_int_equal(run(&h, facts, DAY_S), DAY_S);
    assert_int_equal(run(&h, failing, DAY_S), 30);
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
    struct recovery hosts[3] = {{.attempts = 0}};
    unsigned active = 0, moves[24] = {0};

    (void)state;
    for (unsigned s = 0; s < DAY_S; s++) {
        uint64_t now_us = (uint64_t)s * SECOND_US;
        unsigned standby = find_standby(hosts, active, now_us);
        struct recovery_facts facts = {
            .active = true, .down = true, .has_standby = standby != active};
        enum recovery_action action;

        recovery_step(&hosts[active], &facts, now_us);
        action = hosts[active].action;
        if (action != RECOVERY_NONE) {
            recovery_step(&hosts[active], &stopped, now_us);
        }
        if (action == RECOVERY_MOVE) {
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
        cmocka_unit_test(a_slow_start_does_not_count_but_a_failed_unit_does),
        cmocka_unit_test(a_restart_may_take_twice_as_long_as_the_first_start),
        cmocka_unit_test(a_start_by_systemd_may_be_slow_once),
        cmocka_unit_test(a_migration_does_not_count),
        cmocka_unit_test(a_fault_of_all_hosts_moves_the_role_ever_more_slowly),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
