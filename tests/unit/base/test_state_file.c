/* Missing, unreadable and corrupt files give different results. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/err.h"
#include "base/probe.h"
#include "base/state_file.h"
#include "tests/unit/folder.h"

static char directory[FOLDER_MAX], path[FOLDER_MAX + 16];

static int setup(void **state)
{
    make_folder(directory);
    snprintf(path, sizeof path, "%s/state", directory);
    (void)state;
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    drop_folder(directory);
    return 0;
}

static bool count_line(void *count, const char *line)
{
    ++*(int *)count;
    return strcmp(line, "bad") != 0;
}

/* Returns the number of lines, or an error. */
static int read_bytes(const char *bytes, size_t len)
{
    FILE *f = fopen(path, "we");
    int count = 0, rv;

    assert_int_equal(fwrite(bytes, 1, len, f), len);
    fclose(f);
    rv = state_file_read(path, count_line, &count);
    return rv == 0 ? count : rv;
}

static void only_a_missing_file_is_not_found(void **state)
{
    (void)state;
    assert_int_equal(state_file_read(path, count_line, NULL), ERR_NOT_FOUND);
    assert_int_equal(probe_path(path), ERR_NOT_FOUND);
    assert_int_equal(symlink(path, path), 0);
    assert_int_equal(state_file_read(path, count_line, NULL), -ELOOP);
    assert_int_equal(probe_path(path), -ELOOP);
    assert_int_equal(state_file_read(directory, count_line, NULL), -EISDIR);
}

static void empty_lines_and_the_last_line_feed_do_not_matter(void **state)
{
    (void)state;
    assert_int_equal(read_bytes("", 0), 0);
    assert_int_equal(read_bytes("a\n\nb", 4), 2);
}

static void an_invalid_line_is_corruption(void **state)
{
    char line[STATE_LINE_MAX + 1];

    (void)state;
    memset(line, 'x', sizeof line);
    assert_int_equal(read_bytes(line, STATE_LINE_MAX), 1);
    assert_int_equal(read_bytes(line, sizeof line), ERR_CORRUPT);
    assert_int_equal(read_bytes("bad\na\n", 6), ERR_CORRUPT);
    assert_int_equal(read_bytes("a\0\n", 3), ERR_CORRUPT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(only_a_missing_file_is_not_found, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(
            empty_lines_and_the_last_line_feed_do_not_matter, setup, teardown),
        cmocka_unit_test_setup_teardown(an_invalid_line_is_corruption, setup,
                                        teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
