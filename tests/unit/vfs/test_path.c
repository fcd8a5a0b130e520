/* SQLite is the oracle: it makes the file where path_resolve says. */
#include "tests/unit/vfs/databases.h"

#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "vfs/shared/path.h"

static char folder[PATH_MAX];

static int setup(void **state)
{
    char made[] = "/tmp/marmot-path-XXXXXX", data[PATH_MAX];

    (void)state;
    if (mkdtemp(made) == NULL || realpath(made, folder) == NULL) {
        return -1;
    }
    snprintf(data, sizeof data, "%.*s/data", PATH_MAX - 8, folder);
    return mkdir(data, 0777) == 0 ? chdir(folder) : -1;
}

static int teardown(void **state)
{
    char command[PATH_MAX + 16];

    (void)state;
    snprintf(command, sizeof command, "rm -r '%s'", folder);
    return chdir("/") == 0 ? system(command) : -1;
}

/* Before there is a file, and when there is one. */
static void assert_means(const char *name, const char *file)
{
    char want[PATH_MAX + 32];
    char *before = path_resolve(name), *after;

    snprintf(want, sizeof want, "%s/%s", folder, file);
    assert_string_equal(before, want);
    assert_int_equal(access(want, F_OK), -1);
    make_database(name, 4096, "CREATE TABLE t(a)");
    assert_int_equal(access(want, F_OK), 0);
    after = path_resolve(name);
    assert_string_equal(after, want);
    free(before);
    free(after);
}

static void a_name_is_that_of_the_file(void **state)
{
    (void)state;
    assert_means("app.db", "app.db");
    assert_means("data/../data/./app.db", "data/app.db");
}

static void a_link_to_no_file_yet_is_where_it_points(void **state)
{
    (void)state;
    assert_int_equal(symlink("data/new.db", "relative.db"), 0);
    assert_int_equal(symlink("../again.db", "data/two.db"), 0);
    assert_int_equal(symlink("data/two.db", "one.db"), 0);
    assert_means("relative.db", "data/new.db");
    assert_means("one.db", "again.db");
}

static void a_link_to_a_folder_is_followed(void **state)
{
    char data[PATH_MAX + 8];

    (void)state;
    snprintf(data, sizeof data, "%s/data", folder);
    assert_int_equal(symlink(data, "elsewhere"), 0);
    assert_means("elsewhere/app.db", "data/app.db");
}

static void what_leads_nowhere_is_left_as_it_is(void **state)
{
    char *path;

    (void)state;
    assert_int_equal(symlink("loop.db", "loop.db"), 0);
    path = path_resolve("loop.db");
    assert_string_equal(path, "loop.db");
    free(path);
    path = path_resolve("missing/app.db");
    assert_string_equal(path, "missing/app.db");
    free(path);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_name_is_that_of_the_file),
        TEST(a_link_to_no_file_yet_is_where_it_points),
        TEST(a_link_to_a_folder_is_followed),
        TEST(what_leads_nowhere_is_left_as_it_is),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
