/* When a singleton counts as crash-looping. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/hosting/crash_loop.h"

static const char *note(struct crash_loop *c, uint64_t serving, uint64_t failed,
                        uint64_t now_us)
{
    struct singleton_report report = {
        .serving = serving, .details = {.failed = failed, .failure = "exited"}};

    crash_loop_note(c, "node 2 (db2)", &report, now_us);
    return crash_loop_text(c);
}

static void a_loop_lasts_from_three_failures_to_a_stable_run(void **state)
{
    struct crash_loop c = {.failures = 0};

    (void)state;
    for (int repeated = 0; repeated < 3; repeated++) {
        assert_null(note(&c, 0, 1, 0));
        assert_null(note(&c, 0, 2, 0));
    }
    assert_string_equal(
        note(&c, 0, 3, 0),
        "3 starts in a row have failed. The last one, on node 2 (db2), exited");
    assert_non_null(note(&c, 4, 0, 0));
    assert_non_null(note(&c, 5, 0, 1));
    assert_non_null(note(&c, 5, 0, SINGLETON_STABLE_US));
    assert_null(note(&c, 5, 0, SINGLETON_STABLE_US + 1));
    assert_null(note(&c, 0, 6, SINGLETON_STABLE_US + 2));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_loop_lasts_from_three_failures_to_a_stable_run),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
