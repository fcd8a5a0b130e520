/* Untrusted text cannot control a terminal, and ordinary names stay readable.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/escape.h"
#include "base/output.h"

static void assert_escaped(const char *text, const char *expected)
{
    char *once = output_line(text), *twice = output_line(once);

    assert_string_equal(once, expected);
    assert_string_equal(twice, expected);
    free(once);
    free(twice);
}

static void ordinary_names_remain(void **state)
{
    const char *name = "Größe 写真 שלום 🙂 a\\b \"c\".jpg";

    (void)state;
    assert_escaped(name, name);
    assert_escaped("", "");
}

static void controls_are_escaped(void **state)
{
    (void)state;
    assert_escaped("a\n\r\t\033]0;b\a", "a\\n\\r\\t\\x1b]0;b\\x07");
    assert_escaped("\x7f\x7f", "\\u007f\\u007f");
    assert_escaped("\xc2\x9bJ\xc2\x85", "\\u009bJ\\u0085");
    assert_escaped("\xe2\x80\xa8", "\\u2028");
    assert_escaped((const char[]){'\xe2', '\x80', '\xae', 0}, "\\u202e");
}

static void invalid_bytes_are_escaped_one_by_one(void **state)
{
    (void)state;
    assert_escaped("\x9bJ ü", "\\x9bJ ü");
    assert_escaped("\xc0\x9b", "\\xc0\\x9b");          /* overlong */
    assert_escaped("\xed\xa0\x80", "\\xed\\xa0\\x80"); /* a surrogate */
    assert_escaped("\xf4\x90\x80\x80", "\\xf4\\x90\\x80\\x80");
    assert_escaped("\xe2\x82\n", "\\xe2\\x82\\n");
}

static void a_small_buffer_gets_no_part_of_a_character(void **state)
{
    static const char *const expected[] = {"\\x1b", "\\x1b", "\\x1b€", "\\x1b€",
                                           "\\x1b€\\n"};

    (void)state;
    for (size_t size = 6; size <= 10; size++) {
        char *text = memcpy(malloc(size), "\033€\n", 6);

        assert_string_equal(escape_text(text, size), expected[size - 6]);
        free(text);
    }
}

static void a_stream_does_not_depend_on_how_it_is_written(void **state)
{
    static const char text[] = "a\t€\0\033[J\xc2\x9b\xf0\x9f\r\xe2€\n";
    int fd = memfd_create("output", 0);

    (void)state;
    for (size_t cut = 0; cut < sizeof text; cut++) {
        FILE *out = output_open(fd, _IONBF);
        off_t start = lseek(fd, 0, SEEK_CUR);
        char got[100] = "";

        fwrite(text, 1, cut, out);
        fwrite(text + cut, 1, sizeof text - 1 - cut, out);
        assert_int_equal(fclose(out), 0);
        assert_true(pread(fd, got, sizeof got - 1, start) > 0);
        assert_string_equal(got,
                            "a\t€\\x00\\x1b[J\\u009b\\xf0\\x9f\\r\\xe2€\n");
    }
    close(fd);
}

static void a_stream_takes_long_texts_and_reports_errors(void **state)
{
    static const char zeros[100000];
    int fd = memfd_create("output", 0);
    FILE *out = output_open(fd, _IONBF);

    (void)state;
    assert_int_equal(fwrite(zeros, 1, sizeof zeros, out), sizeof zeros);
    assert_int_equal(lseek(fd, 0, SEEK_CUR), strlen("\\x00") * sizeof zeros);
    close(fd);
    fputs("lost", out);
    assert_true(ferror(out));
    fclose(out);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(ordinary_names_remain),
        cmocka_unit_test(controls_are_escaped),
        cmocka_unit_test(invalid_bytes_are_escaped_one_by_one),
        cmocka_unit_test(a_small_buffer_gets_no_part_of_a_character),
        cmocka_unit_test(a_stream_does_not_depend_on_how_it_is_written),
        cmocka_unit_test(a_stream_takes_long_texts_and_reports_errors),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
