/* How a companion judges the output of systemctl show. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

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

static void a_service_keeps_crashing_from_three_restarts_to_a_stable_time(
    void **state)
{
    (void)state;
    unit_watch_init(&watch, &shop);
    assert_int_equal(show(UP "NRestarts=40\n", IDLE, 0).main, UNIT_UP);
    assert_int_equal(show(UP "NRestarts=42\n", IDLE, 2).main, UNIT_UP);
    assert_int_equal(show(UP "NRestarts=43\n", IDLE, 4).main, UNIT_DOWN);
    assert_int_equal(show(UP "NRestarts=43\n", IDLE, 23).main, UNIT_DOWN);
    assert_int_equal(show(UP "NRestarts=43\n", IDLE, 24).main, UNIT_UP);
}

static void a_start_that_always_times_out_is_no_slow_start(void **state)
{
    char web[64];

    (void)state;
    unit_watch_init(&watch, &shop);
    for (unsigned s = 0; s < 300; s += 2) {
        snprintf(web, sizeof web, "ActiveState=activating\nNRestarts=%u\n",
                 s / 90);
        assert_int_equal(show(web, IDLE, s).main,
                         s < 270 ? UNIT_STARTING : UNIT_DOWN);
    }
}

static void units_are_dead_only_if_systemd_says_so_of_all(void **state)
{
    char short_text[] = IDLE;

    (void)state;
    unit_watch_init(&watch, &shop);
    assert_false(unit_watch_all_dead(&watch, true));
    assert_false(unit_watch_read(&watch, short_text, SECOND_US));
    show(IDLE, IDLE "Job=7\n", 1);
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
            a_service_keeps_crashing_from_three_restarts_to_a_stable_time),
        cmocka_unit_test(a_start_that_always_times_out_is_no_slow_start),
        cmocka_unit_test(units_are_dead_only_if_systemd_says_so_of_all),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
