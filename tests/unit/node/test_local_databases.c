/* When the reported commits show that a local database is in use. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "node/hosting/local_databases.h"
#include "wire/session.h"

enum { HOUR_S = 3600, DAY_S = 24 * HOUR_S };

static uint64_t now_ms;
static char in_use[64];

static bool note(void *arg, const char *path)
{
    (void)arg;
    snprintf(in_use, sizeof in_use, "%s", path);
    return true;
}

/* Sends a report after `seconds`. Returns a path that is in use then, or "". */
static const char *report(uint64_t seconds, const char *rest)
{
    char text[2048];

    now_ms += seconds * 1000;
    snprintf(text, sizeof text, SESSION_REPORT_LOCAL "%s", rest);
    assert_true(local_databases_add_report(text, strlen(text), now_ms));
    in_use[0] = '\0';
    local_databases_each(now_ms, note, NULL);
    return in_use;
}

static void commits_ten_seconds_apart_count_for_an_hour(void **state)
{
    (void)state;
    assert_string_equal(report(DAY_S, "1 /a"), "");
    assert_string_equal(report(9, "1 /a"), "");
    assert_string_equal(report(1, "1 /a"), "/a");
    assert_string_equal(report(HOUR_S - 1, ""), "/a");
    assert_string_equal(report(1, ""), "");
}

static void nightly_commits_and_new_files_do_not_count(void **state)
{
    (void)state;
    assert_string_equal(report(DAY_S, "1 /b"), "");
    assert_string_equal(report(DAY_S, "1 /b"), "");
    assert_string_equal(report(60, "3 /b"), "");
}

static void many_scratch_files_do_not_hide_a_database(void **state)
{
    char scratch[1200];

    (void)state;
    report(DAY_S, "1 /c\n\xff");
    for (int i = 0; i < 1000; i++) {
        snprintf(scratch, sizeof scratch, "1 /%-1100d", i);
        report(1, i % 100 == 0 ? "1 /c\n\xff" : scratch);
    }
    assert_string_equal(in_use, "/c\n\xff");
}

static void a_backup_is_not_the_last_commit(void **state)
{
    uint64_t at_ms;

    (void)state;
    report(DAY_S, "2 /alone");
    report(1, "3 /backup");
    assert_string_equal(local_databases_last(&at_ms), "/alone");
    assert_int_equal(at_ms, now_ms - 1000);
    assert_string_equal(report(10, "3 /alone"), "/alone");
    assert_null(local_databases_last(&at_ms));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(commits_ten_seconds_apart_count_for_an_hour),
        cmocka_unit_test(nightly_commits_and_new_files_do_not_count),
        cmocka_unit_test(many_scratch_files_do_not_hide_a_database),
        cmocka_unit_test(a_backup_is_not_the_last_commit),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
