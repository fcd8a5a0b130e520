/* What a line says about itself, whatever names and rows hold. */
#include "changes/rows/line.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>
#include <string.h>

#include "base/buf.h"
#include "base/err.h"
#include "changes/rows/json.h"

/* A new table `table` of the database shop, as a line without its end. */
static size_t line_of(const char *table, uint64_t since, struct buf *out)
{
    const struct rows_table t = {.name = (char *)table, .sql = "\",\"txid\":1"};
    const struct rows_change change = {.table = {NULL, &t}};
    const struct rows_source source = {"shop", "9c", 1042,       1,
                                       2,      17,   since != 0, since};

    buf_init(out, 4096);
    assert_int_equal(rows_json(&change, &source, out), 0);
    return out->len - 1;
}

static void names_are_read_back(void **state)
{
    static const char *const names[] = {
        "orders",        "a\"b",  "a\\",     "\\\"",         "",
        "\",\"table\":", "a\n\t", "\"a\"\"", ",\"txid\":1,", "\xc3\xa9.b"};

    (void)state;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        struct rows_origin o;
        struct buf out;
        char text[64];
        size_t len = line_of(names[i], i % 2 == 0 ? 0 : 17, &out);
        const char *line = (char *)out.data;
        assert_int_equal(rows_line_origin(line, len, &o), 0);
        assert_true(o.has_table);
        text[rows_line_text(o.table, o.table_len, text)] = '\0';
        assert_string_equal(text, names[i]);
        assert_int_equal(o.db_len, 4);
        assert_memory_equal(o.db, "shop", 4);
        assert_int_equal(o.several, i % 2);
        assert_int_equal(o.since, i % 2 == 0 ? 0 : 17);
        assert_memory_equal(o.source, ",\"source\":{", 11);
        for (size_t cut = 0; cut < len; cut++) {
            assert_int_equal(rows_line_origin(line, cut, &o), ERR_CORRUPT);
        }
        buf_close(&out);
    }
}

static bool wants(const char *patterns, const char *table)
{
    struct buf out;
    size_t len = line_of(table, 0, &out);
    bool wanted = rows_line_wanted(patterns, (char *)out.data, len);

    buf_close(&out);
    return wanted;
}

static void tables_are_chosen_by_patterns(void **state)
{
    const struct rows_source source = {"shop", "9c", 1, 0, 1, 0, true, 0};
    struct buf out;

    (void)state;
    assert_true(wants("orders", "Orders"));
    assert_true(wants("users,shop.ord*", "orders"));
    assert_true(wants("a*b", "a\"b"));
    assert_false(wants("users,other.*", "orders"));
    assert_false(wants("", "orders"));
    assert_false(wants(",", ""));
    buf_init(&out, 4096);
    rows_json_none(&source, &out);
    assert_false(rows_line_wanted("*", (char *)out.data, out.len - 1));
    buf_reset(&out);
    rows_json_gap(&source, "why", &out);
    assert_true(rows_line_wanted("orders", (char *)out.data, out.len - 1));
    buf_close(&out);
}

static void patterns_know_stars_only(void **state)
{
    (void)state;
    assert_true(rows_matches("shop.users.password", "shop.Users.PASSWORD"));
    assert_true(rows_matches("*.password", "shop.users.password"));
    assert_true(rows_matches("shop.a*b*", "shop.aXbbY"));
    assert_true(rows_matches("*", ""));
    assert_false(rows_matches("shop.users", "shop.users.name"));
    assert_false(rows_matches("shop.a?", "shop.ab"));
    assert_false(rows_matches("shop.a*c", "shop.abcd"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(names_are_read_back),
        cmocka_unit_test(tables_are_chosen_by_patterns),
        cmocka_unit_test(patterns_know_stars_only),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
