#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/saved_file.h"

#define D "[0-9]"

static void names_have_the_released_formats(void **state)
{
    char name[PATH_MAX], path[PATH_MAX] = "";

    (void)state;
    assert_int_equal(saved_file_name("a.db", SAVED_REPLACED, 1, name), 0);
    assert_int_equal(
        fnmatch("a.db.before-marmot-" D D D D D D D D "-" D D D D D D, name, 0),
        0);
    assert_true(saved_file_matches(name));
    assert_int_equal(saved_file_name("a.db", SAVED_DROPPED, 2, name), 0);
    assert_int_equal(fnmatch("a.db.dropped-" D D D D D D D D D D "-2", name, 0),
                     0);
    assert_true(saved_file_matches(name));
    assert_false(saved_file_matches("calls.dropped-by-day.db"));
    memset(path, 'a', sizeof path - 10);
    assert_int_equal(saved_file_name(path, SAVED_DROPPED, 1, name),
                     -ENAMETOOLONG);
}

/* With three files, at least two are saved within the same second. */
static void a_saved_file_is_never_overwritten(void **state)
{
    char directory[] = "/tmp/marmot-saved-XXXXXX", path[64], names[3][PATH_MAX];

    (void)state;
    assert_non_null(mkdtemp(directory));
    snprintf(path, sizeof path, "%s/a.db", directory);
    for (int by_link = 0; by_link < 2; by_link++) {
        for (int i = 0; i < 3; i++) {
            close(open(path, O_CREAT | O_WRONLY, 0600));
            assert_int_equal(
                saved_file_make(path, path, SAVED_DROPPED,
                                by_link ? SAVED_BY_LINK : SAVED_BY_RENAME,
                                names[i]),
                0);
            assert_int_equal(unlink(path) == 0, by_link);
        }
        for (int i = 0; i < 3; i++) {
            assert_int_equal(unlink(names[i]), 0);
        }
    }
    assert_int_equal(rmdir(directory), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(names_have_the_released_formats),
        cmocka_unit_test(a_saved_file_is_never_overwritten),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
