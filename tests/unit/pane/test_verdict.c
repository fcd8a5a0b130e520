/* The first line of marmot status agrees with the health line. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "pane/summary.h"

static void a_lost_leader_is_not_a_lost_majority(void **state)
{
    static const struct summary s = {.members = 3, .connected = 2};
    static const struct pane_node cut = {.health = PANE_NO_QUORUM,
                                         .why = "no leader: 2 of 3 reachable"};
    static const struct pane_node alone = {
        .health = PANE_NO_QUORUM, .why = "no quorum: 1 of 3 reachable"};
    char text[256];

    (void)state;
    assert_int_equal(summary_verdict(&s, &cut, text, sizeof text),
                     CONDITION_UNHEALTHY);
    assert_non_null(strstr(text, "no reachable leader"));
    assert_int_equal(summary_verdict(&s, &alone, text, sizeof text),
                     CONDITION_UNHEALTHY);
    assert_non_null(strstr(text, "no majority"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_lost_leader_is_not_a_lost_majority),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
