/* What SQLite says about a CREATE statement, and what is made of it. */
#include "changes/rows/columns.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"

static const char *described(const struct rows_table *t)
{
    static const char *const kind[] = {"null", "int", "real", "text", "blob"};
    static char text[500];
    size_t n = (size_t)snprintf(text, sizeof text, "%s",
                                t->identity == BY_KEY     ? "key"
                                : t->identity == BY_ROWID ? "rowid"
                                                          : "content");

    if (t->identity == BY_KEY) {
        unsigned keys = 0;
        for (unsigned i = 0; i < t->n_columns; i++) {
            keys += t->columns[i].key;
        }
        n += (size_t)snprintf(text + n, sizeof text - n, "%u", keys);
    }
    for (unsigned i = 0; i < t->n_columns; i++) {
        const struct rows_column *c = &t->columns[i];
        n += (size_t)snprintf(text + n, sizeof text - n, " %s%s@%d", c->name,
                              c->real ? ":real" : "", c->field);
        if (c->missing.kind != VALUE_NULL) {
            n += (size_t)snprintf(text + n, sizeof text - n, "=%s",
                                  kind[c->missing.kind]);
        }
    }
    return text;
}

static void table_free(struct rows_table *t)
{
    for (unsigned i = 0; i < t->n_columns; i++) {
        free(t->columns[i].name);
        free((void *)t->columns[i].missing.bytes);
    }
    free(t->columns);
}

static void says(char *name, char *sql, const char *what)
{
    struct rows_table t = {.stored_name = name, .sql = sql};

    assert_int_equal(rows_columns(NULL, TEXT_UTF8, &t), 0);
    assert_string_equal(described(&t), what);
    table_free(&t);
}

static void keys_of_every_kind_are_found(void **state)
{
    (void)state;
    says("t", "CREATE TABLE t(a, id INTEGER PRIMARY KEY)", "rowid a@0 id@-1");
    says("t", "CREATE TABLE t(id INT PRIMARY KEY, a)", "key1 id@0 a@1");
    says("t", "CREATE TABLE t(id INTEGER PRIMARY KEY DESC)", "key1 id@0");
    says("t", "CREATE TABLE t(id INTEGER, a, PRIMARY KEY(id))",
         "rowid id@-1 a@1");
    says("a\"b", "CREATE TABLE \"a\"\"b\"(\"c d\")", "content c d@0");
    says("w", "CREATE TABLE w(a, b, c, PRIMARY KEY(c, a)) WITHOUT ROWID",
         "key2 a@1 b@2 c@0");
    says("w", "CREATE TABLE w(a UNIQUE, b AS (a), c PRIMARY KEY) WITHOUT ROWID",
         "key1 a@1 c@0");
}

static void numbers_of_real_columns_are_real(void **state)
{
    (void)state;
    says("t", "CREATE TABLE t(a REAL, b DOUBLE PRECISION, c FLOATING POINT)",
         "content a:real@0 b:real@1 c@2");
    says("t", "CREATE TABLE t(a REAL, b ANY) STRICT", "content a:real@0 b@1");
}

static void statements_may_name_what_only_their_program_has(void **state)
{
    (void)state;
    says("t",
         "CREATE TABLE t(a TEXT COLLATE mine, b AS (f(a)), c AS (g(a)) STORED, "
         "CHECK(h(a) > 0))",
         "content a@0 c@1");
}

static void older_rows_have_the_default_of_a_column(void **state)
{
    struct rows_table t = {.stored_name = "t",
                           .sql =
                               "CREATE TABLE t(a, b DEFAULT 5, c TEXT "
                               "DEFAULT 5, d DEFAULT x'00', e REAL DEFAULT "
                               "2, f DEFAULT (unknown(1)), g DEFAULT -1.5)"};

    (void)state;
    assert_int_equal(rows_columns(NULL, TEXT_UTF16_BE, &t), 0);
    assert_string_equal(described(&t),
                        "content a@0 b@1=int c@2=text d@3=blob e:real@4=real "
                        "f@5 g@6=real");
    assert_int_equal(t.columns[1].missing.integer, 5);
    assert_int_equal(t.columns[2].missing.len, 2);
    assert_memory_equal(t.columns[2].missing.bytes, "\0005", 2);
    table_free(&t);
}

static void a_default_is_what_select_returns_for_an_older_row(void **state)
{
    struct rows_table t = {.stored_name = "t",
                           .sql = "CREATE TABLE t(a, b TEXT DEFAULT 1.10)"};

    (void)state;
    assert_int_equal(rows_columns(NULL, TEXT_UTF8, &t), 0);
    assert_int_equal(t.columns[1].missing.len, 4);
    assert_memory_equal(t.columns[1].missing.bytes, "1.10", 4);
    table_free(&t);
}

static void what_is_no_statement_is_refused(void **state)
{
    static char *const sql[] = {"CREATE TABLE t(a", "", "SELECT 1"};

    (void)state;
    for (unsigned i = 0; i < 3; i++) {
        struct rows_table t = {.stored_name = "t", .sql = sql[i]};
        assert_int_equal(rows_columns(NULL, TEXT_UTF8, &t), ERR_CORRUPT);
        table_free(&t);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(keys_of_every_kind_are_found),
        cmocka_unit_test(numbers_of_real_columns_are_real),
        cmocka_unit_test(statements_may_name_what_only_their_program_has),
        cmocka_unit_test(older_rows_have_the_default_of_a_column),
        cmocka_unit_test(a_default_is_what_select_returns_for_an_older_row),
        cmocka_unit_test(what_is_no_statement_is_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
