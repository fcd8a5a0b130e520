/* Lines of files that people write. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/err.h"
#include "base/text.h"

/* "1:first|4:second|" */
static void says(const char *bytes, const char *lines)
{
    char copy[256], found[256] = "", *line;
    struct text t;

    assert_true(strlen(bytes) < sizeof copy);
    memcpy(copy, bytes, strlen(bytes) + 1);
    assert_int_equal(text_open(&t, copy, strlen(copy)), 0);
    while ((line = text_next(&t)) != NULL) {
        size_t len = strlen(found);
        snprintf(found + len, sizeof found - len, "%u:%s|", t.number, line);
    }
    assert_string_equal(found, lines);
}

static void lines_are_numbered_as_editors_do(void **state)
{
    (void)state;
    says("", "");
    says("\n\n", "");
    says("a\nb", "1:a|2:b|");
    says("a\r\n\r\nb\r\n", "1:a|3:b|");
    says("a\r\rb\r", "1:a|3:b|");
    says(
        "\xef\xbb\xbf"
        "a\n",
        "1:a|");
    says("\xef\xbb\xbf\r\n a b\t\n", "2:a b|");
}

static void a_comment_begins_a_line_or_behind_a_blank(void **state)
{
    (void)state;
    says("# a\n  # b\n#\nc", "4:c|");
    says("a # b\nc#d\ne\t#f # g\n#", "1:a|2:c#d|3:e|");
}

static void what_is_no_plain_text_is_refused(void **state)
{
    char wide[] = "a\n\0b";
    struct text t;

    (void)state;
    assert_int_equal(text_open(&t, wide, 4), ERR_MISMATCH);
    assert_int_equal(t.number, 2);
}

static void what_nobody_means_is_named(void **state)
{
    (void)state;
    assert_null(text_fault("a\tb \xc3\xa9"));
    assert_string_equal(text_fault("a\xc2\xa0"), "a no-break space");
    assert_string_equal(text_fault("a\x1b"), "a control character");
    assert_string_equal(text_fault("\xc4pfel"), "a byte that is not UTF-8");
    assert_string_equal(text_fault("\xe2\x80"), "a byte that is not UTF-8");
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(lines_are_numbered_as_editors_do),
        cmocka_unit_test(a_comment_begins_a_line_or_behind_a_blank),
        cmocka_unit_test(what_is_no_plain_text_is_refused),
        cmocka_unit_test(what_nobody_means_is_named),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
