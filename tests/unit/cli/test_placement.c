/* A database does not take the permissions of the node's directory with it. */
#include <sqlite3.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/hosting/paths/placement.h"
#include "tests/unit/folder.h"

/* Returns the mode of a parked database after its move below a directory. */
static mode_t unparked(mode_t mode, mode_t directory)
{
    struct placement p = {.user = {.name = "root"}};
    char top[FOLDER_MAX];
    struct stat st;
    sqlite3 *db;

    make_folder(top);
    p.parked = kept_format("%s/parked.db", top);
    p.local = kept_format("%s/tenant/a.db", top);
    assert_int_equal(sqlite3_open(p.parked, &db), SQLITE_OK);
    assert_int_equal(sqlite3_exec(db, "CREATE TABLE t(a)", NULL, NULL, NULL),
                     SQLITE_OK);
    sqlite3_close(db);
    assert_int_equal(chmod(p.parked, mode), 0);
    assert_int_equal(chmod(top, directory), 0);
    assert_true(placement_unpark(&p));
    assert_int_equal(stat(p.local, &st), 0);
    drop_folder(top);
    return st.st_mode & 0777;
}

static void the_new_directory_decides_whether_the_group_writes(void **state)
{
    (void)state;
    if (geteuid() != 0) {
        skip(); /* Only root can become the node's user. */
    }
    assert_int_equal(unparked(0664, 0755), 0644);
    assert_int_equal(unparked(0664, 02770), 0664);
    assert_int_equal(unparked(0644, 0777), 0664);
    assert_int_equal(unparked(0644, 02775), 0664);
    assert_int_equal(unparked(0600, 02770), 0600);
    assert_int_equal(unparked(0660, 0755), 0660);
}

static void a_database_that_is_its_own_parked_copy_stays(void **state)
{
    struct placement p = {.user = {.name = "root"}};
    char top[FOLDER_MAX];
    sqlite3 *db;

    (void)state;
    if (geteuid() != 0) {
        skip();
    }
    make_folder(top);
    p.local = p.parked = kept_format("%s/a.db", top);
    assert_int_equal(sqlite3_open(p.local, &db), SQLITE_OK);
    assert_int_equal(sqlite3_exec(db, "CREATE TABLE t(a)", NULL, NULL, NULL),
                     SQLITE_OK);
    sqlite3_close(db);
    assert_true(placement_unpark(&p));
    assert_true(placement_has_local(&p));
    drop_folder(top);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_new_directory_decides_whether_the_group_writes),
        cmocka_unit_test(a_database_that_is_its_own_parked_copy_stays),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
