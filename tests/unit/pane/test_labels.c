/* Escaped names in the texts that people read. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <string.h>

#include <cmocka.h>

#include "pane/labels.h"

static const char *find(void *, const char *name, char[PATH_MAX])
{
    return strcmp(name, "a_20b-marmot") == 0 ? "a b"
           : strcmp(name, "_FF-marmot") == 0 ? "\xff"
                                             : name;
}

static void assert_shown(const char *text, const char *expected)
{
    json_t *string = json_string(text);

    labels_apply(string, "", find, NULL);
    assert_string_equal(json_string_value(string), expected);
    json_decref(string);
}

static void assert_kept(const char *text)
{
    assert_shown(text, text);
}

static void a_name_in_a_message_becomes_its_label(void **)
{
    assert_shown("a_20b-marmot", "a b");
    assert_shown("database a_20b-marmot: locked,  as is a_20b-marmot.",
                 "database a b: locked,  as is a b.");
    assert_shown("db=a_20b-marmot txid=1", "db=a b txid=1");
    assert_shown("Run marmot status. It shows a_20b-marmot",
                 "Run marmot status. It shows a b");
}

static void a_name_stays_in_a_command_or_a_path(void **)
{
    assert_kept("run marmot drop a_20b-marmot");
    assert_kept("start it with -singleton a_20b-marmot");
    assert_kept("cannot open /srv/a_20b-marmot: full");
    assert_kept("a_20b-marmot=/srv/x.db");
}

static void a_text_stays_if_a_label_is_not_utf8(void **)
{
    assert_kept("database _FF-marmot is locked");
}

static void a_word_longer_than_a_name_stays(void **)
{
    char text[400] = "";

    memset(text, 'x', 300);
    memcpy(text + 300, "-marmot", sizeof "-marmot");
    assert_kept(text);
}

static void one_key_of_a_document_keeps_its_names(void **)
{
    json_t *json = json_pack("[{s:s, s:[s]}]", "name", "a_20b-marmot", "why",
                             "a_20b-marmot");
    json_t *expected =
        json_pack("[{s:s, s:[s]}]", "name", "a_20b-marmot", "why", "a b");

    labels_apply(json, "name", find, NULL);
    assert_true(json_equal(json, expected));
    json_decref(json);
    json_decref(expected);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_name_in_a_message_becomes_its_label),
        cmocka_unit_test(a_name_stays_in_a_command_or_a_path),
        cmocka_unit_test(a_text_stays_if_a_label_is_not_utf8),
        cmocka_unit_test(a_word_longer_than_a_name_stays),
        cmocka_unit_test(one_key_of_a_document_keeps_its_names),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
