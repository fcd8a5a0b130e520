/* A database that cannot be checked is neither intact nor corrupt. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <fcntl.h>

#include "base/err.h"
#include "import/check_file.h"
#include "tests/unit/failing_calls.h"
#include "tests/unit/folder.h"

static char directory[FOLDER_MAX], path[FOLDER_MAX + 16];

static int setup(void **state)
{
    make_folder(directory);
    snprintf(path, sizeof path, "%s/a.db", directory);
    (void)state;
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    drop_folder(directory);
    return 0;
}

static sqlite3 *create(const char *mode)
{
    sqlite3 *db;

    assert_int_equal(sqlite3_open(path, &db), SQLITE_OK);
    assert_int_equal(sqlite3_exec(db, mode, NULL, NULL, NULL), SQLITE_OK);
    assert_int_equal(
        sqlite3_exec(db, "CREATE TABLE t AS SELECT zeroblob(50000)", NULL, NULL,
                     NULL),
        SQLITE_OK);
    return db;
}

/* Checks the file while call number `n` fails, if `n` is not 0. */
static int check(unsigned *countdown, unsigned n)
{
    char why[512];
    sqlite3 *db;
    int rv;

    assert_int_equal(sqlite3_open(path, &db), SQLITE_OK);
    *countdown = n;
    rv = check_file(db, why, sizeof why);
    *countdown = 0;
    sqlite3_close(db);
    return rv;
}

static void fail_each(const char *mode, unsigned *countdown)
{
    sqlite3 *db = create(mode);
    unsigned failures = 0;

    for (unsigned n = 1; n < 300; n++) {
        int rv = check(countdown, n);
        assert_int_not_equal(rv, ERR_CORRUPT);
        failures += rv != 0;
    }
    assert_in_range(failures, 10, 290);
    sqlite3_close(db);
}

static void a_path_may_have_the_characters_of_a_uri(void **state)
{
    char why[512];

    (void)state;
    snprintf(path, sizeof path, "%s/a?b#%%41 +\xe9", directory);
    sqlite3_close(create(""));
    assert_int_equal(check_path(path, why, sizeof why), 0);
    assert_int_equal(truncate(path, 8192), 0);
    assert_int_not_equal(check_path(path, why, sizeof why), 0);
}

static void a_failed_read_is_not_corruption(void **state)
{
    (void)state;
    fail_each("", &reads_until_failure);
}

static void a_failed_read_of_the_wal_is_not_corruption(void **state)
{
    (void)state;
    fail_each("PRAGMA journal_mode=WAL", &reads_until_failure);
}

static void a_failed_allocation_is_not_corruption(void **state)
{
    (void)state;
    fail_each("", &allocations_until_failure);
}

static void a_lock_is_not_corruption(void **state)
{
    sqlite3 *db = create("PRAGMA locking_mode=EXCLUSIVE");

    (void)state;
    assert_int_equal(check(&reads_until_failure, 0), ERR_IO);
    sqlite3_close(db);
}

static void an_overwritten_page_is_corruption(void **state)
{
    int fd;

    (void)state;
    sqlite3_close(create(""));
    fd = open(path, O_WRONLY);
    assert_int_equal(pwrite(fd, "junk", 4, 4096), 4);
    close(fd);
    assert_int_equal(check(&reads_until_failure, 0), ERR_CORRUPT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_failed_read_is_not_corruption, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(
            a_failed_read_of_the_wal_is_not_corruption, setup, teardown),
        cmocka_unit_test_setup_teardown(a_failed_allocation_is_not_corruption,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(a_path_may_have_the_characters_of_a_uri,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(a_lock_is_not_corruption, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(an_overwritten_page_is_corruption,
                                        setup, teardown),
    };

    failing_calls_install();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
