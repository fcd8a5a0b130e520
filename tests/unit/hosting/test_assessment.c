/* The state of an application on one host. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "hosting/role/assessment.h"

#define CHECK "8000"

static void expect(struct assessment_facts f, enum application_state state,
                   bool takes_requests, bool works)
{
    static const struct units_health up = {.all = UNIT_UP};
    static const struct check_result untried = {.passed = false};
    struct assessment found;

    f.units = f.units != NULL ? f.units : &up;
    f.check = f.check != NULL ? f.check : &untried;
    f.target = f.target != NULL ? f.target : "";
    assess(&f, &found);
    assert_string_equal(application_state_name(found.state),
                        application_state_name(state));
    assert_int_equal(found.takes_requests, takes_requests);
    assert_int_equal(found.works, works);
    /* The verdict is healthy exactly if there is no problem. */
    assert_int_equal(found.problem[0] != '\0',
                     state >= APPLICATION_STARTING &&
                         state != APPLICATION_RUNNING &&
                         state != APPLICATION_STOPPED);
}

static void one_failed_check_is_reported_and_two_refuse_requests(void **state)
{
    struct check_result check = {.failures = 5};
    struct assessment_facts f = {
        .active = true, .target = CHECK, .check = &check};

    (void)state;
    expect(f, APPLICATION_STARTING, false, false);
    check = (struct check_result){.passed = true, .has_passed = true};
    expect(f, APPLICATION_RUNNING, true, true);
    check = (struct check_result){.has_passed = true, .failures = 1};
    expect(f, APPLICATION_IMPAIRED, true, false);
    check.failures++;
    expect(f, APPLICATION_FAILED, false, false);
}

static void only_the_main_service_decides_about_requests(void **state)
{
    struct units_health units = {.all = UNIT_DOUBTFUL, .why = "a job"};
    struct assessment_facts f = {.active = true, .units = &units};

    (void)state;
    expect(f, APPLICATION_IMPAIRED, true, true);
    units.all = units.singletons = UNIT_DOWN;
    expect(f, APPLICATION_IMPAIRED, true, false);
    units.main = UNIT_DOWN;
    expect(f, APPLICATION_FAILED, false, false);
    f.target = CHECK;
    f.check = &(struct check_result){.passed = true, .has_passed = true};
    expect(f, APPLICATION_FAILED, false, false);
    f.asks_url = true;
    expect(f, APPLICATION_IMPAIRED, true, false);
    units.is_broken = true;
    expect(f, APPLICATION_FAILED, false, false);
}

static void the_check_of_units_on_all_hosts_does_not_move_the_role(void **state)
{
    struct check_result check = {.has_passed = true, .failures = 2};

    (void)state;
    expect((struct assessment_facts){.on_all_hosts = true,
                                     .active = true,
                                     .target = CHECK,
                                     .check = &check},
           APPLICATION_FAILED, false, true);
}

static void a_standby_takes_requests_only_to_forward_them(void **state)
{
    struct assessment_facts f = {.standby = true, .target = CHECK};

    (void)state;
    expect(f, APPLICATION_STANDBY, false, false);
    f.forwards = true;
    expect(f, APPLICATION_STANDBY, true, false);
    f.maintenance = true;
    expect(f, APPLICATION_STOPPED, false, false);
}

static void a_check_is_a_failure_only_if_nothing_explains_it(void **state)
{
    static const struct {
        enum unit_health units;
        bool has_passed, unavailable, may_pause, failed;
    } rows[] = {{UNIT_UP, true, false, true, true},
                {UNIT_UP, false, false, true, false},
                {UNIT_UP, true, true, true, false},
                {UNIT_UP, true, true, false, true},
                {UNIT_STOPPED, true, false, true, false},
                {UNIT_DOWN, false, true, true, true}};

    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct units_health units = {.singletons = rows[i].units};
        struct check_result check = {.has_passed = rows[i].has_passed,
                                     .unavailable = rows[i].unavailable,
                                     .failures = 2};
        struct assessment_facts f = {.active = true,
                                     .may_pause = rows[i].may_pause,
                                     .units = &units,
                                     .target = CHECK,
                                     .check = &check};
        struct assessment found;

        assess(&f, &found);
        assert_int_equal(found.failed, rows[i].failed);
        assert_false(found.takes_requests);
    }
}

static void maintenance_has_begun_when_every_unit_has_stopped(void **state)
{
    struct assessment_facts f = {.on_all_hosts = true, .maintenance = true};

    (void)state;
    expect(f, APPLICATION_WAITING, false, false);
    f.stopped = f.running = true;
    expect(f, APPLICATION_WAITING, false, false);
    f.running = false;
    expect(f, APPLICATION_STOPPED, false, false);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_failed_check_is_reported_and_two_refuse_requests),
        cmocka_unit_test(only_the_main_service_decides_about_requests),
        cmocka_unit_test(
            the_check_of_units_on_all_hosts_does_not_move_the_role),
        cmocka_unit_test(a_standby_takes_requests_only_to_forward_them),
        cmocka_unit_test(a_check_is_a_failure_only_if_nothing_explains_it),
        cmocka_unit_test(maintenance_has_begun_when_every_unit_has_stopped),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
