/* The rows of hosts, from status documents. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "pane/host_rows.h"

#define NOW 1000000
#define TEXT_BYTES 2048
#define PEERS                                                              \
    "'peers': [{'id': 1, 'address': 'db1.example:8610', 'role': 'voter', " \
    "'self': true, 'connected': true, 'lag': 0}, {'id': 2, 'address': "    \
    "'db2.example:8610', 'role': 'voter', 'connected': true, 'lag': 3}]"

static void append(char *out, const json_t *object, const char *key)
{
    const json_t *value = json_object_get(object, key);
    const char *text = json_string_value(
        json_is_array(value) ? json_array_get(value, 0) : value);
    size_t used = strlen(out);

    snprintf(out + used, TEXT_BYTES - used, "%s|", text != NULL ? text : "");
}

/* `document` has single quotes. Each row of `expected` ends with a newline. */
static void assert_rows(const char *document, const char *expected)
{
    char text[TEXT_BYTES];
    json_t *status, *rows, *row, *application;
    size_t i, k;

    snprintf(text, sizeof text, "%s", document);
    for (char *quote = text; (quote = strchr(quote, '\'')) != NULL;) {
        *quote = '"';
    }
    status = json_loads(text, 0, NULL);
    assert_non_null(status);
    rows = host_rows(status, NOW);
    text[0] = '\0';
    json_array_foreach(rows, i, row)
    {
        append(text, row, "host");
        append(text, row, "role");
        append(text, row, "link");
        append(text, row, "lag");
        json_array_foreach(json_object_get(row, "applications"), k, application)
        {
            append(text, application, "name");
            append(text, application, "state");
            append(text, application, "last_worked");
            append(text, application, "takes_over");
        }
        text[strlen(text) - 1] = '\n';
    }
    assert_string_equal(text, expected);
    json_decref(rows);
    json_decref(status);
}

static void a_host_shows_each_application_and_when_it_last_worked(void **state)
{
    (void)state;
    assert_rows(
        "{" PEERS
        ", 'singletons': [{'name': 'a.db', 'state': 'active', 'node': 1}], "
        "'applications': [{'name': 'shop', 'database': 'a.db', 'state': "
        "'running', 'others': [{'node': 2, 'state': 'standby', 'last_worked': "
        "989200, 'version': 'a', 'last_worked_version': 'b'}]}, {'name': "
        "'blog', 'database': 'b.role', 'state': 'failed', 'last_worked': null, "
        "'others': [{'node': 2, 'state': 'running'}]}]}",
        "db1|voter|this node|none|shop|running|now||blog|failed|never|\n"
        "db2|voter|connected|none|shop|standby|3 h ago, another version|a.db|"
        "blog|running|now|\n");
}

static void commits_of_an_unknown_age_count_as_a_lag(void **state)
{
    (void)state;
    assert_rows(
        "{'peers': [{'id': 2, 'address': 'b:1', 'role': 'replica', "
        "'connected': true, 'lag': 3, 'lag_seconds': null}]}",
        "b|replica|connected|3 commits\n");
    assert_rows(
        "{'peers': [{'id': 2, 'address': 'b:1', 'role': 'replica', "
        "'connected': true, 'lag': 0, 'lag_seconds': null}]}",
        "b|replica|connected|unknown\n");
}

static void an_unfit_standby_cannot_take_over(void **state)
{
    (void)state;
    assert_rows("{" PEERS
                ", 'singletons': [{'name': 'a', 'state': 'active', 'node': 1, "
                "'running': true, 'candidates': [1, 2], 'unfit': [{'node': "
                "2}]}]}",
                "db1|voter|this node|none|a|running||\n"
                "db2|voter|connected|none|a|not fit||\n");
}

static void what_a_host_does_not_report_is_unknown(void **state)
{
    (void)state;
    assert_rows("{" PEERS
                ", 'singletons': [{'name': 'a', 'state': 'active', 'node': 1, "
                "'running': true, 'standbys': 1}], 'applications': [{'name': "
                "'shop', 'database': 'b', 'state': 'standby', 'others': "
                "[{'node': 2, 'state': 'running'}]}]}",
                "db1|voter|this node|none|shop|standby|unknown||a|running||\n"
                "db2|voter|connected|none|shop|running|now||a|unknown||\n");
}

static void a_witness_sees_the_application_of_the_others(void **state)
{
    (void)state;
    assert_rows(
        "{'peers': [{'id': 1, 'address': 'a:1', 'role': 'voter', 'witness': "
        "true, 'self': true}, {'id': 2, 'address': 'b:1', 'role': 'voter', "
        "'connected': true, 'secured': 'no', 'lag': 9, 'lag_seconds': 7}, "
        "{'id': 3, 'address': 'b:2', 'role': 'replica', 'silent_seconds': 300, "
        "'lag': 1}], 'applications_elsewhere': [{'name': 'shop', 'database': "
        "'a', 'others': [{'node': 2, 'state': 'running'}, {'node': 3, 'state': "
        "'unknown'}]}]}",
        "a|witness|this node|-\n"
        "b:1|voter|connected, not encrypted|7 s|shop|running|now|\n"
        "b:2|replica|down for 5 min|1 commit\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_host_shows_each_application_and_when_it_last_worked),
        cmocka_unit_test(commits_of_an_unknown_age_count_as_a_lag),
        cmocka_unit_test(an_unfit_standby_cannot_take_over),
        cmocka_unit_test(what_a_host_does_not_report_is_unknown),
        cmocka_unit_test(a_witness_sees_the_application_of_the_others),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
