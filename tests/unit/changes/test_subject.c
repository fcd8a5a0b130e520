/* Any table has a subject of its own, and any URL its tables. */
#include "changes/sinks/subject.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "changes/sinks/url.h"

static void has_subject(const char *table, const char *want)
{
    char line[4096], subject[SUBJECT_BYTES], id[SUBJECT_ID_BYTES];

    snprintf(line, sizeof line,
             "{\"op\":\"c\",\"before\":null,\"after\":{},\"ts_ms\":1,"
             "\"source\":{\"db\":\"a.b\",\"since\":7,\"table\":\"%s\","
             "\"txid\":9,\"row\":3,\"rows\":4,\"history\":\"9c\"}}",
             table);
    assert_int_equal(subject_of_line("a.b", line, strlen(line), subject, id),
                     0);
    assert_string_equal(subject, want);
    assert_string_equal(id, "9c:7-9:3");
    assert_int_equal(subject_of_line("a", line, strlen(line) - 1, subject, id),
                     ERR_CORRUPT);
}

static void names_are_one_token(void **state)
{
    (void)state;
    has_subject("orders", "marmot.a%2Eb.orders");
    has_subject("a\\\"b\\u000a", "marmot.a%2Eb.a\"b%0A");
    has_subject("*>%. \xc3\xa9", "marmot.a%2Eb.%2A%3E%25%2E%20%C3%A9");
    has_subject("", "marmot.a%2Eb.%00");
}

static void long_names_end_in_their_hash(void **state)
{
    char name[2001], line[2200], subject[2][SUBJECT_BYTES];
    char id[SUBJECT_ID_BYTES];

    (void)state;
    memset(name, '.', sizeof name - 1);
    name[sizeof name - 1] = '\0';
    for (int i = 0; i < 2; i++) {
        name[sizeof name - 2] = (char)('a' + i);
        snprintf(line, sizeof line,
                 "{\"op\":\"c\",\"source\":{\"db\":\"a\",\"table\":\"%s\","
                 "\"txid\":9,\"row\":3,\"rows\":4,\"history\":\"9c\"}}",
                 name);
        assert_int_equal(
            subject_of_line("a", line, strlen(line), subject[i], id), 0);
        assert_true(strlen(subject[i]) <= 9 + SUBJECT_TOKEN_MAX);
    }
    assert_memory_equal(subject[0], subject[1], 200);
    assert_string_not_equal(subject[0], subject[1]);
}

static void tables_are_in_the_query(void **state)
{
    static const char *const cases[][2] = {
        {"nats://h/S?tables=a,shop.b*", "a,shop.b*"},
        {"http://h/?x=1&tables=a%2Cb%zz&y=2", "a,b%zz"},
        {"http://h/?tables=#x", ""},
        {"http://h/tables=a", NULL},
        {"http://h/?mytables=a", NULL},
    };

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char *tables = url_tables(cases[i][0]);
        if (cases[i][1] == NULL) {
            assert_null(tables);
        } else {
            assert_string_equal(tables, cases[i][1]);
        }
        free(tables);
    }
}

static void secrets_are_not_shown(void **state)
{
    static const char *const cases[][2] = {
        {"exec:a ? b@c", "exec:a ? b@c"},
        {"https://me:pass@h:1/hook?key=1&tables=a*&x=2#y",
         "https://h:1/...?tables=a*"},
        {"https://h/a@b?key=1", "https://h/..."},
        {"http://[::1]/", "http://[::1]/"},
        {"debezium+http://me:p@ss@h", "debezium+http://h"},
        {"http://me:pa/ss@h/hook", "http://.../..."},
        {"nats://me:pa,ss@h/S", "nats://...,h/S"},
        {"exec:psql postgres://me:pass@h/db -c a@b",
         "exec:psql postgres://h/db -c a@b"},
        {"nats://u:p@a,nats://u:p@b,t@c/S", "nats://a,nats://b,c/S"},
    };
    char shown[60];

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        url_show(cases[i][0], shown, sizeof shown);
        assert_string_equal(shown, cases[i][1]);
    }
    url_show("https://a.very.long/name?tables=a", shown, 16);
    assert_string_equal(shown, "https://a.very.");
}

static void the_public_id_does_not_depend_on_a_password(void **state)
{
    uint64_t id = url_public_id("http://me:one@h:1/hook");

    (void)state;
    assert_int_equal(id, url_public_id("http://me:two@h:1/hook"));
    assert_int_not_equal(id, url_public_id("http://you:one@h:1/hook"));
    assert_int_not_equal(id, url_public_id("http://me:one@h:2/hook"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(names_are_one_token),
        cmocka_unit_test(long_names_end_in_their_hash),
        cmocka_unit_test(tables_are_in_the_query),
        cmocka_unit_test(secrets_are_not_shown),
        cmocka_unit_test(the_public_id_does_not_depend_on_a_password),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
