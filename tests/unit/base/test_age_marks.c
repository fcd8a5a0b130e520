/* The bound is compared with a complete list of the marks. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/age_marks.h"

static void nothing_is_current_before_it_reaches_a_mark(void **state)
{
    struct age_marks m = {0};

    (void)state;
    age_marks_add(&m, 5, 100);
    assert_int_equal(age_marks_reach(&m, 4), 0);
    age_marks_add(&m, 5, 200);
    age_marks_add(&m, 6, 150); /* It is late, and ignored. */
    assert_int_equal(age_marks_reach(&m, 9), 200);
    assert_int_equal(age_marks_reach(&m, 9), 200);
}

/* Position N is the end at time N, so the follower's position is the truth. */
static void a_full_list_overstates_the_age_only_a_little(void **state)
{
    (void)state;
    for (uint64_t percent = 10; percent <= 90; percent += 20) {
        struct age_marks m = {0};

        for (uint64_t now = 1; now <= 100 * AGE_MARKS_MAX; now++) {
            uint64_t position = now * percent / 100;

            age_marks_add(&m, now, now);
            assert_in_range(now - age_marks_reach(&m, position), now - position,
                            (now - position) * 5 / 4 + 1);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(nothing_is_current_before_it_reaches_a_mark),
        cmocka_unit_test(a_full_list_overstates_the_age_only_a_little),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
