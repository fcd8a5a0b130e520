#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/deadlines.h"

#define MANY 200u

static uint64_t earliest(const struct deadline *all)
{
    uint64_t at_us = UINT64_MAX;

    for (unsigned i = 0; i < MANY; i++) {
        if (all[i].place != 0 && all[i].at_us < at_us) {
            at_us = all[i].at_us;
        }
    }
    return at_us;
}

static void the_first_is_the_earliest_after_any_change(void **state)
{
    struct deadline all[MANY] = {0};
    struct deadlines set = {0};
    uint64_t random = 1;

    (void)state;
    for (unsigned step = 0; step < 20000; step++) {
        struct deadline *first = deadlines_first(&set), *d;
        assert_int_equal(first == NULL ? UINT64_MAX : first->at_us,
                         earliest(all));
        random = random * 6364136223846793005u + 1442695040888963407u;
        d = &all[(random >> 33) % MANY];
        if (random >> 61 == 0) {
            deadlines_cancel(&set, d);
        } else if (random >> 61 == 1 && first != NULL) {
            deadlines_cancel(&set, first);
        } else {
            deadlines_set(&set, d, (random >> 45) % 1000);
        }
    }
    deadlines_close(&set);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_first_is_the_earliest_after_any_change),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
