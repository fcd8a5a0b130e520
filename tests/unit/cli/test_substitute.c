/* Which local databases stand in for a replicated one. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <sqlite3.h>

#include "cli/hosting/units/substitute.h"
#include "tests/unit/folder.h"

#define FRAMEWORK                                                    \
    "CREATE TABLE migrations(id INTEGER PRIMARY KEY AUTOINCREMENT);" \
    "CREATE TABLE metadata(a);"
#define SHOP FRAMEWORK "CREATE TABLE orders(a); CREATE TABLE \"items\" (a);"

/* Both databases stay open, so a WAL is not checkpointed. */
static bool matches(const char *local_sql, const char *replicated_sql)
{
    char directory[FOLDER_MAX], paths[2][FOLDER_MAX + 16];
    const char *sql[] = {local_sql, replicated_sql};
    struct strings replicated = {0};
    sqlite3 *db[2];
    bool result;

    make_folder(directory);
    for (int i = 0; i < 2; i++) {
        snprintf(paths[i], sizeof paths[i], "%s/%d.db", directory, i);
        assert_int_equal(sqlite3_open(paths[i], &db[i]), SQLITE_OK);
        assert_int_equal(sqlite3_exec(db[i], sql[i], NULL, NULL, NULL),
                         SQLITE_OK);
    }
    strings_add(&replicated, paths[1]);
    result = substitute_matches(paths[0], &replicated);
    sqlite3_close(db[0]);
    sqlite3_close(db[1]);
    drop_folder(directory);
    return result;
}

static void the_same_tables_match(void **state)
{
    (void)state;
    assert_true(matches(SHOP, SHOP));
    assert_true(matches("PRAGMA journal_mode=WAL;" SHOP,
                        "PRAGMA journal_mode=WAL;" SHOP));
    assert_true(
        matches("create table if not exists t(a)", "CREATE TABLE [t] (a)"));
}

static void another_version_of_the_schema_matches(void **state)
{
    (void)state;
    assert_true(
        matches(SHOP "CREATE TABLE added(a)", SHOP "CREATE TABLE removed(a)"));
}

static void a_cache_with_its_framework_tables_does_not_match(void **state)
{
    (void)state;
    assert_false(matches(FRAMEWORK "CREATE TABLE entries(a)", SHOP));
    assert_false(matches("CREATE TABLE entries(a)", "CREATE TABLE t(a)"));
}

static void any_table_matches_while_the_replicated_database_is_empty(
    void **state)
{
    (void)state;
    assert_true(matches(SHOP, "VACUUM"));
    assert_false(matches("VACUUM", "VACUUM"));
    assert_false(matches("VACUUM", SHOP));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_same_tables_match),
        cmocka_unit_test(another_version_of_the_schema_matches),
        cmocka_unit_test(a_cache_with_its_framework_tables_does_not_match),
        cmocka_unit_test(
            any_table_matches_while_the_replicated_database_is_empty),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
