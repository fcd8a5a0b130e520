/* The table of conditions, and what the verdict and /health derive from it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "pane/conditions.h"
#include "pane/health.h"

static void the_table_is_complete_and_sorted_by_severity(void **state)
{
    (void)state;
    for (enum condition c = 0; c < CONDITIONS; c++) {
        const struct condition_info *info = condition_info(c);

        assert_non_null(info->name);
        assert_non_null(info->cause);
        assert_non_null(info->remedy);
        assert_true(info->severity == SEVERITY_UNHEALTHY ||
                    info->status < PANE_STARTING);
        for (enum condition before = 0; before < c; before++) {
            assert_true(condition_info(before)->severity <= info->severity);
            assert_string_not_equal(condition_info(before)->name, info->name);
        }
    }
}

static void the_most_severe_condition_gives_the_verdict(void **state)
{
    struct conditions found = {0};
    char text[256];

    (void)state;
    conditions_add(&found, CONDITION_SAVED_COMMITS, "a.db is saved");
    assert_int_equal(conditions_verdict(&found, NULL, 0), GRADE_HEALTHY);
    conditions_add(&found, CONDITION_VOTER_DOWN, "10.0.0.3 is down. Hurry");
    assert_int_equal(conditions_verdict(&found, text, sizeof text),
                     GRADE_DEGRADED);
    assert_string_equal(text, "10.0.0.3 is down");
    assert_int_equal(conditions_failing(&found), CONDITIONS);
    conditions_add(&found, CONDITION_NO_LEADER, "2 of 3 reachable");
    assert_int_equal(conditions_verdict(&found, text, sizeof text),
                     GRADE_UNHEALTHY);
    assert_non_null(strstr(text, "no reachable leader"));
    conditions_close(&found);
}

static void a_lag_does_not_hide_a_full_disk(void **state)
{
    struct conditions found = {0};
    const char *why, *first, *second;
    json_t *health;

    (void)state;
    conditions_add(&found, CONDITION_LAGGING, "a.db lags");
    conditions_add(&found, CONDITION_DISK_FULL, "/srv is full");
    health = health_document(NULL, &found, PANE_DISK_FULL);
    assert_int_equal(
        json_unpack(health, "{s:s, s:[{s:s}, {s:s}!]}", "why", &why,
                    "conditions", "name", &first, "name", &second),
        0);
    assert_string_equal(why, "/srv is full");
    assert_string_equal(first, "disk-full");
    assert_string_equal(second, "lagging");
    json_decref(health);
    conditions_close(&found);
}

static void occurrences_share_a_line_and_their_messages_are_bounded(
    void **state)
{
    struct conditions found = {0};
    char text[CONDITION_TEXT_BYTES];
    json_t *health;

    (void)state;
    for (unsigned i = 0; i < 500; i++) {
        conditions_add(&found, CONDITION_HARD_LINK, "t%u.db has a link", i);
    }
    conditions_line(&found, CONDITION_HARD_LINK, text, sizeof text);
    assert_string_equal(text,
                        "t0.db has a link (and 499 more). Remove the link, and "
                        "copy the file instead");
    health = health_document(NULL, &found, PANE_STARTING);
    assert_int_equal(json_array_size(json_object_get(health, "warnings")),
                     CONDITION_MESSAGES_MAX + 1);
    json_decref(health);
    conditions_close(&found);
}

static void a_shortened_url_does_not_end_a_sentence(void **state)
{
    struct conditions found = {0};
    char text[256];

    (void)state;
    conditions_add(&found, CONDITION_PUBLISHER_STALLED,
                   "http://a/... lacks events. It is down");
    conditions_add_more(&found, CONDITION_PUBLISHER_STALLED, 2);
    conditions_reason(&found, CONDITION_PUBLISHER_STALLED, text, sizeof text);
    assert_string_equal(text,
                        "http://a/... lacks events (and 2 more). It is down");
    conditions_close(&found);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_table_is_complete_and_sorted_by_severity),
        cmocka_unit_test(the_most_severe_condition_gives_the_verdict),
        cmocka_unit_test(a_lag_does_not_hide_a_full_disk),
        cmocka_unit_test(a_shortened_url_does_not_end_a_sentence),
        cmocka_unit_test(
            occurrences_share_a_line_and_their_messages_are_bounded),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
