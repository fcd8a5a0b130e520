/* How a companion judges the output of systemctl show. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "hosting/companion/systemctl.h"
#include "hosting/companion/unit_watch.h"

#define SECOND_US 1000000u
#define UP "ActiveState=active\n"
#define IDLE "ActiveState=inactive\n"
#define FAILED "ActiveState=failed\nResult=exit-code\n"
#define WAITS "ActiveState=activating\nSubState=auto-restart\n"

static const struct application shop = {.units = {{"each@.service", true, true},
                                                  {"web.service", true, false},
                                                  {"job.service", true, true}},
                                        .n_units = 3};
static struct unit_watch watch;

static struct units_health show(const char *web, const char *job,
                                unsigned second)
{
    struct companion_report report;
    char text[1024];

    snprintf(text, sizeof text, "LoadState=loaded\n%s\nLoadState=loaded\n%s",
             web, job);
    assert_true(
        unit_watch_read(&watch, text, (1 + (uint64_t)second) * SECOND_US));
    unit_watch_report(&watch, true, &report);
    return report.health;
}

static void each_state_of_a_service_has_its_health(void **state)
{
    static const struct {
        const char *properties;
        enum unit_health health;
    } rows[] = {{UP, UNIT_UP},
                {"ActiveState=reloading\n", UNIT_UP},
                {IDLE, UNIT_DOWN},
                {IDLE "Type=oneshot\n", UNIT_UP},
                {IDLE "Type=oneshot\nLoadState=masked\n", UNIT_DOWN},
                {IDLE "Job=12\n", UNIT_STARTING},
                {"ActiveState=activating\nSubState=start-pre\n", UNIT_STARTING},
                {"ActiveState=deactivating\n", UNIT_STARTING},
                {WAITS "Result=signal\n", UNIT_DOWN},
                {WAITS "Result=success\n", UNIT_UP},
                {FAILED, UNIT_DOWN}};

    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        unit_watch_init(&watch, &shop);
        assert_int_equal(show(rows[i].properties, IDLE, 0).main,
                         rows[i].health);
    }
}

static void a_failed_job_is_reported_but_needs_no_recovery(void **state)
{
    struct units_health h;

    (void)state;
    unit_watch_init(&watch, &shop);
    assert_int_equal(show(UP, IDLE, 0).all, UNIT_UP);
    h = show(UP, FAILED, 1);
    assert_int_equal(h.all, UNIT_DOUBTFUL);
    assert_int_equal(h.singletons, UNIT_UP);
    assert_non_null(strstr(h.why, "job.service has failed"));
}

static void a_fault_of_an_inspection_lasts_until_the_next_start(void **state)
{
    struct units_health h;

    (void)state;
    unit_watch_init(&watch, &shop);
    show(UP "InvocationID=1\n", IDLE, 0);
    watch.units[1].fault = UNIT_FAULT_LACKS_MARMOT;
    h = show(UP "InvocationID=1\n", IDLE, 1);
    assert_true(h.is_broken && h.singletons == UNIT_DOWN);
    assert_non_null(strstr(h.why, "web.service runs without Marmot"));
    h = show(UP "InvocationID=2\n", IDLE, 2);
    assert_true(!h.is_broken && h.all == UNIT_UP);
}

static void only_a_permanent_service_makes_more_than_a_job(void **state)
{
    (void)state;
    unit_watch_init(&watch, &shop);
    assert_false(show(UP "Type=simple\n", IDLE, 0).is_job);
    assert_true(show(IDLE "Type=oneshot\n", IDLE, 1).is_job);
    assert_false(
        show(UP "Type=oneshot\nRemainAfterExit=yes\n", IDLE, 2).is_job);
}

/* Shows an invocation whose predecessor has ended between two queries. */
static enum unit_health restart(const char *state, unsigned count,
                                bool has_failed, unsigned second)
{
    char web[128], journal[64];

    snprintf(web, sizeof web, "%sNRestarts=%u\nInvocationID=%032x\n", state,
             count, count);
    snprintf(journal, sizeof journal, "INVOCATION_ID=%032x\n", count - 1);
    show(web, IDLE, second);
    unit_watch_read_failures(&watch, has_failed ? journal : "",
                             (1 + (uint64_t)second) * SECOND_US);
    return show(web, IDLE, second).main;
}

static void a_service_keeps_crashing_from_three_failures_to_a_stable_time(
    void **state)
{
    (void)state;
    unit_watch_init(&watch, &shop);
    assert_int_equal(restart(UP, 40, true, 0), UNIT_UP);
    assert_int_equal(restart(UP, 41, true, 1), UNIT_UP);
    restart(WAITS "Result=signal\n", 41, true, 2);
    assert_int_equal(restart(UP, 42, true, 3), UNIT_UP);
    assert_int_equal(restart(UP, 43, true, 4), UNIT_DOWN);
    assert_int_equal(restart(UP, 43, true, 23), UNIT_DOWN);
    assert_int_equal(restart(UP, 43, true, 24), UNIT_UP);
}

static void a_successful_exit_is_no_crash(void **state)
{
    (void)state;
    unit_watch_init(&watch, &shop);
    for (unsigned s = 0; s < 20; s++) {
        assert_int_equal(
            restart(s % 2 ? UP : WAITS "Result=success\n", s, false, s),
            UNIT_UP);
    }
}

static void a_start_that_always_times_out_is_no_slow_start(void **state)
{
    (void)state;
    unit_watch_init(&watch, &shop);
    for (unsigned s = 0; s < 300; s += 2) {
        assert_int_equal(restart("ActiveState=activating\n", s / 90, true, s),
                         s < 270 ? UNIT_STARTING : UNIT_DOWN);
    }
}

static void a_requested_stop_is_no_failure(void **state)
{
    static const struct {
        const char *state;
        unsigned main_start, active_exit, main_exit, inactive_enter;
        enum unit_health health;
    } rows[] = {
        {IDLE, 1, 2, 3, 4, UNIT_STOPPED},
        {FAILED, 1, 2, 3, 4, UNIT_STOPPED},
        {IDLE, 1, 3, 2, 4, UNIT_DOWN},
        {FAILED, 1, 3, 2, 4, UNIT_DOWN},
        {FAILED, 2, 1, 3, 4, UNIT_DOWN},
        {"ActiveState=failed\nResult=watchdog\n", 1, 2, 3, 4, UNIT_DOWN},
        {IDLE, 0, 2, 0, 4, UNIT_STOPPED},
        {IDLE, 0, 4, 0, 4, UNIT_DOWN},
        {IDLE, 0, 0, 0, 0, UNIT_DOWN}};
    char web[256];

    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        snprintf(web, sizeof web,
                 "%sType=simple\nExecMainStartTimestampMonotonic=%u\n"
                 "ActiveExitTimestampMonotonic=%u\n"
                 "ExecMainExitTimestampMonotonic=%u\n"
                 "InactiveEnterTimestampMonotonic=%u\n",
                 rows[i].state, rows[i].main_start, rows[i].active_exit,
                 rows[i].main_exit, rows[i].inactive_enter);
        unit_watch_init(&watch, &shop);
        assert_int_equal(show(web, IDLE, 0).main, UNIT_DOWN);
        show(UP, IDLE, 1);
        assert_int_equal(show(web, IDLE, 2).main, rows[i].health);
    }
}

static void units_start_in_their_order_even_with_a_cycle(void **state)
{
    unsigned order[3];

    (void)state;
    unit_watch_init(&watch, &shop);
    show(UP "After=\"a\\\\x2d.mount\" job.service\n", IDLE, 0);
    unit_watch_order(&watch, order);
    assert_memory_equal(order, ((unsigned[]){0, 2, 1}), sizeof order);
    show(UP "After=job.service\n", IDLE "After=web.service\n", 0);
    unit_watch_order(&watch, order);
    assert_memory_equal(order, ((unsigned[]){0, 1, 2}), sizeof order);
}

static void a_timer_is_late_by_its_accuracy_and_its_random_delay(void **state)
{
    (void)state;
    unit_watch_init(&watch, &shop);
    show(UP "AccuracyUSec=1us\nRandomizedDelayUSec=1d 2h 1min 1.500000s\n",
         IDLE, 0);
    assert_int_equal(watch.units[1].delay_s, 1 + 26 * 3600 + 62);
}

static void a_set_of_arguments_has_a_limit(void **state)
{
    struct word_set set = {.count = 0};
    char word[16];

    (void)state;
    for (unsigned i = 0; i <= SYSTEMCTL_WORDS_MAX; i++) {
        snprintf(word, sizeof word, "%u.service", i);
        assert_int_equal(word_set_add(&set, word), i < SYSTEMCTL_WORDS_MAX);
        assert_false(word_set_add(&set, "0.service"));
    }
    word_set_clear(&set);
}

static void units_are_dead_only_if_systemd_says_so_of_all(void **state)
{
    char short_text[] = IDLE;

    (void)state;
    unit_watch_init(&watch, &shop);
    assert_false(unit_watch_all_dead(&watch, true));
    assert_false(unit_watch_read(&watch, short_text, SECOND_US));
    show(IDLE "Job=6\n", UP "Id=job.socket\nJob=7\n", 1);
    assert_true(unit_watch_all_dead(&watch, true));
    show(IDLE, UP "Id=job.service\nJob=7\n", 1);
    assert_false(unit_watch_all_dead(&watch, true));
    show(IDLE, IDLE "\nId=each@1.service\n" UP, 2);
    assert_false(unit_watch_all_dead(&watch, true));
    show(IDLE, FAILED "\nId=each@1.service\n" FAILED, 3);
    assert_true(unit_watch_all_dead(&watch, true));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_state_of_a_service_has_its_health),
        cmocka_unit_test(a_failed_job_is_reported_but_needs_no_recovery),
        cmocka_unit_test(
            a_service_keeps_crashing_from_three_failures_to_a_stable_time),
        cmocka_unit_test(a_fault_of_an_inspection_lasts_until_the_next_start),
        cmocka_unit_test(only_a_permanent_service_makes_more_than_a_job),
        cmocka_unit_test(a_successful_exit_is_no_crash),
        cmocka_unit_test(a_start_that_always_times_out_is_no_slow_start),
        cmocka_unit_test(a_requested_stop_is_no_failure),
        cmocka_unit_test(units_start_in_their_order_even_with_a_cycle),
        cmocka_unit_test(a_timer_is_late_by_its_accuracy_and_its_random_delay),
        cmocka_unit_test(a_set_of_arguments_has_a_limit),
        cmocka_unit_test(units_are_dead_only_if_systemd_says_so_of_all),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
