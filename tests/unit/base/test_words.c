/* The words of a command. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>

#include "base/words.h"

static void quotes_and_backslashes_work_as_in_sh(void **state)
{
    char text[] = " a\\ b\t'c \\\"; $d'e \"f\\\"\\g'\" '' ";
    char *words[5];

    (void)state;
    assert_int_equal(words_split(text, words, 4), 4);
    assert_string_equal(words[0], "a b");
    assert_string_equal(words[1], "c \\\"; $de");
    assert_string_equal(words[2], "f\"\\g'");
    assert_string_equal(words[3], "");
    assert_null(words[4]);
}

static void what_would_need_a_shell_is_refused(void **state)
{
    char *words[3];

    (void)state;
    assert_int_equal(words_split((char[]){"a 'b"}, words, 2), -EINVAL);
    assert_int_equal(words_split((char[]){"a&&b"}, words, 2), -ENOTSUP);
    assert_int_equal(words_split((char[]){"a $B"}, words, 2), -ENOTSUP);
    assert_int_equal(words_split((char[]){"a b c"}, words, 2), -E2BIG);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(quotes_and_backslashes_work_as_in_sh),
        cmocka_unit_test(what_would_need_a_shell_is_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
