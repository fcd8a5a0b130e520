/* File names in -db-dir and their database names. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "vfs/file/folder_names.h"
#include "wire/ids.h"

static void assert_maps(const char *file, const char *expected)
{
    char name[DB_NAME_MAX + 1], back[FOLDER_FILE_BYTES];

    folder_names_encode(file, name);
    if (expected != NULL) {
        assert_string_equal(name, expected);
    }
    assert_true(db_name_valid(name));
    assert_true(folder_names_decode(name, back));
    assert_string_equal(back, file);
}

static void released_names_are_unchanged(void **state)
{
    (void)state;
    assert_maps("shop.db", "shop.db");
    assert_maps("my_20shop__x.db", "my_20shop__x.db");
}

static void every_other_name_is_escaped_reversibly(void **state)
{
    (void)state;
    assert_maps("my shop.db", "my_20shop.db-marmot");
    assert_maps("a_b/c.db", "a_5Fb_2Fc.db-marmot");
    assert_maps(".db", "_2Edb-marmot");
    for (int c = ' '; c < 256; c++) {
        const char file[] = {'a', (char)c, '@', '\0'};
        if (c != 127) {
            assert_maps(file, NULL);
        }
    }
}

static void long_names_that_share_a_prefix_stay_distinct(void **state)
{
    char file[201] = "", one[DB_NAME_MAX + 1], other[DB_NAME_MAX + 1];
    char back[FOLDER_FILE_BYTES];

    (void)state;
    memset(file, 'a', sizeof file - 1);
    folder_names_encode(file, one);
    file[199] = 'b';
    folder_names_encode(file, other);
    assert_string_not_equal(one, other);
    assert_true(db_name_valid(one) && folder_names_is_hashed(one));
    assert_false(folder_names_decode(one, back));
}

static void no_name_decodes_to_a_foreign_path(void **state)
{
    static const char *const names[] = {
        "_2E._2Fx-marmot",       "_2Fetc-marmot", "a_2F.._2F.._2Fx-marmot",
        "a_00b-marmot",          "a_0Ab-marmot",  "_61.db-marmot",
        "shop.db-marmot",        "a_-marmot",     "a_20b-wal-marmot",
        "_2Emarmot-claim-marmot"};
    char file[FOLDER_FILE_BYTES];

    (void)state;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        assert_false(folder_names_decode(names[i], file));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(released_names_are_unchanged),
        cmocka_unit_test(every_other_name_is_escaped_reversibly),
        cmocka_unit_test(long_names_that_share_a_prefix_stay_distinct),
        cmocka_unit_test(no_name_decodes_to_a_foreign_path),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
