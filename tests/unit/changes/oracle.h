/* What changed between two states of a database, as SQLite sees it: all tables
 * read before and after. Header only. */
#ifndef TESTS_ROWS_ORACLE_H
#define TESTS_ROWS_ORACLE_H

#include "changes/rows/compare.h"
#include "changes/rows/diff.h"
#include "tests/unit/vfs/databases.h"

/* What was decoded goes into a table of the judge, value by value. */
struct judge {
    sqlite3 *db;
    sqlite3_stmt *quote, *got;
};

UNUSED static void put_image(sqlite3 *db, const char *schema,
                             const uint8_t *image, size_t size)
{
    uint8_t *copy = sqlite3_malloc64(size + 1);

    memcpy(copy, image, size);
    copy[18] = copy[19] = 1; /* in memory there is no WAL */
    assert_int_equal(sqlite3_deserialize(db, schema, copy, (sqlite3_int64)size,
                                         (sqlite3_int64)size,
                                         SQLITE_DESERIALIZE_FREEONCLOSE),
                     SQLITE_OK);
}

UNUSED static void judge_open(struct judge *j, const char *encoding,
                              const uint8_t *const image[2],
                              const size_t size[2])
{
    char pragma[60];

    j->db = open_sql(":memory:");
    snprintf(pragma, sizeof pragma, "PRAGMA encoding='%s'", encoding);
    run(j->db, pragma);
    run(j->db,
        "CREATE TABLE got(name, b, a); CREATE TABLE want(name, b, a);"
        "ATTACH ':memory:' AS b; ATTACH ':memory:' AS a");
    put_image(j->db, "b", image[0], size[0]);
    put_image(j->db, "a", image[1], size[1]);
    assert_int_equal(
        sqlite3_prepare_v2(j->db, "SELECT quote(?1)", -1, &j->quote, NULL), 0);
    assert_int_equal(
        sqlite3_prepare_v2(j->db, "INSERT INTO got VALUES(?1, ?2, ?3)", -1,
                           &j->got, NULL),
        0);
}

/* ---- what was decoded ---------------------------------------------------- */

UNUSED static void bind_value(sqlite3_stmt *stmt, const struct value *v,
                              enum text_encoding encoding)
{
    switch (v->kind) {
    case VALUE_OMITTED:
        fail();
        break;
    case VALUE_NULL:
        sqlite3_bind_null(stmt, 1);
        break;
    case VALUE_INTEGER:
        sqlite3_bind_int64(stmt, 1, v->integer);
        break;
    case VALUE_REAL:
        sqlite3_bind_double(stmt, 1, v->real);
        break;
    case VALUE_BLOB:
        sqlite3_bind_blob64(stmt, 1, v->len ? (const void *)v->bytes : "",
                            v->len, SQLITE_STATIC);
        break;
    case VALUE_TEXT:
        sqlite3_bind_text64(stmt, 1, v->len ? (const char *)v->bytes : "\0",
                            v->len, SQLITE_STATIC,
                            encoding == TEXT_UTF8       ? SQLITE_UTF8
                            : encoding == TEXT_UTF16_LE ? SQLITE_UTF16LE
                                                        : SQLITE_UTF16BE);
        break;
    }
}

/* The values of a row as SQLite quotes them. */
UNUSED static char *quote_row(struct judge *j, const struct rows_change *c,
                              enum rows_side side)
{
    const struct rows_table *t = c->table[side];
    struct value fields[64];
    sqlite3_str *text = sqlite3_str_new(NULL);
    unsigned n;

    assert_int_equal(
        record_read(c->row[side]->bytes, c->row[side]->len, fields, 64, &n), 0);
    for (unsigned i = 0; i < t->n_columns; i++) {
        struct value v = rows_value(t, i, c->row[side], fields, n);
        bind_value(j->quote, &v, c->encoding);
        assert_int_equal(sqlite3_step(j->quote), SQLITE_ROW);
        sqlite3_str_appendf(text, "%s,", sqlite3_column_text(j->quote, 0));
        sqlite3_reset(j->quote);
    }
    return sqlite3_str_finish(text);
}

UNUSED static void judge_take(struct judge *j, const struct rows_change *c)
{
    const struct rows_table *t = c->table[ROWS_AFTER];

    t = t != NULL ? t : c->table[ROWS_BEFORE];
    sqlite3_bind_text(j->got, 1, t->name, -1, SQLITE_STATIC);
    for (enum rows_side side = ROWS_BEFORE; side <= ROWS_AFTER; side++) {
        if (c->row[side] == NULL) {
            sqlite3_bind_null(j->got, 2 + (int)side);
        } else {
            sqlite3_bind_text(j->got, 2 + (int)side, quote_row(j, c, side), -1,
                              sqlite3_free);
        }
    }
    assert_int_equal(sqlite3_step(j->got), SQLITE_DONE);
    sqlite3_reset(j->got);
}

/* ---- what SQLite says ---------------------------------------------------- */

/* The first value of a query about a table, which sqlite3_free frees. */
UNUSED static char *answer_about(struct judge *j, const char *sql,
                                 const char *table)
{
    sqlite3_stmt *stmt;
    char *answer = NULL;

    if (sqlite3_prepare_v2(j->db, sql, -1, &stmt, NULL) != SQLITE_OK) {
        fail_msg("%s: %s", sql, sqlite3_errmsg(j->db));
    }
    sqlite3_bind_text(stmt, 1, table, -1, SQLITE_STATIC);
    if (sqlite3_step(stmt) == SQLITE_ROW &&
        sqlite3_column_type(stmt, 0) != SQLITE_NULL) {
        answer = sqlite3_mprintf("%s", sqlite3_column_text(stmt, 0));
    }
    sqlite3_finalize(stmt);
    return answer;
}

/* An expression that is the stored values of a row. */
#define ROW_OF(schema)                                           \
    "SELECT group_concat(printf('quote(\"%w\")||'',''', name), " \
    "'||') FROM pragma_table_xinfo(?1, '" schema                 \
    "') WHERE hidden "                                           \
    "<> 2"
/* The columns afterwards, as the state before has them: new ones have their
 * default. */
#define SHAPE_BEFORE                                                      \
    "SELECT group_concat(printf('quote(%s)||'',''', CASE WHEN EXISTS ("   \
    "SELECT 1 FROM pragma_table_xinfo(?1, 'b') b WHERE b.name = a.name) " \
    "THEN printf('\"%w\"', name) ELSE ifnull(dflt_value, 'NULL') END), "  \
    "'||') FROM pragma_table_xinfo(?1, 'a') a WHERE hidden <> 2"
/* The declared primary key, by which a consumer mirrors the table. */
#define KEY_OF(schema)                                                      \
    "SELECT group_concat(printf('quote(\"%w\")', name), '||'',''||') FROM " \
    "pragma_table_xinfo(?1, '" schema "') WHERE pk"

UNUSED static void want_rows(struct judge *j, const char *name, const char *key,
                             const char *row[2], const char *shape[2])
{
    char *sql;

    if (row[0] != NULL && row[1] != NULL && key != NULL) {
        sql = sqlite3_mprintf(
            "INSERT INTO want SELECT %Q, b.r, a.r FROM (SELECT %s k, %s r, %s "
            "s FROM b.\"%w\") b FULL JOIN (SELECT %s k, %s r, %s s FROM "
            "a.\"%w\") a ON a.k = b.k WHERE a.s IS NOT b.s",
            name, key, row[0], shape[0], name, key, row[1], shape[1], name);
        run(j->db, sql);
        sqlite3_free(sql);
        return;
    }
    for (int side = 0; side < 2; side++) {
        if (row[side] == NULL) {
            continue;
        }
        sql = sqlite3_mprintf(
            "INSERT INTO want(name, %s) SELECT %Q, %s FROM %s.\"%w\"",
            side ? "a" : "b", name, row[side], side ? "a" : "b", name);
        run(j->db, sql);
        sqlite3_free(sql);
    }
}

/* Without a key only the content counts: what is on both sides is no change. */
#define NET(table)                                                       \
    "SELECT printf('%+d %s', sum(n), r) x FROM (SELECT name, b r, -1 n " \
    "FROM " table                                                        \
    " WHERE b IS NOT NULL UNION ALL SELECT name, a, 1 FROM " table       \
    " WHERE a IS NOT NULL) WHERE name = ?1 GROUP BY r HAVING sum(n)"
#define EACH(table)                                                           \
    "SELECT printf('%d times %s -> %s', count(*), ifnull(b, '-'), ifnull(a, " \
    "'-')) x FROM " table " WHERE name = ?1 GROUP BY b, a"
#define DIFFERENCE(of) \
    "SELECT group_concat(d, char(10)) FROM (SELECT 'decoded: ' || substr(x, " \
    "1, 300) d FROM (" \
    of("got") " EXCEPT " of("want") ") UNION ALL SELECT 'wanted: ' || substr(x, 1, 300) "     \
    "FROM (" of("want") " EXCEPT " of("got") "))"

UNUSED static void row_free(char *row[2], char *shape[2], char *key[2])
{
    for (int i = 0; i < 2; i++) {
        sqlite3_free(row[i]);
        sqlite3_free(shape[i]);
        sqlite3_free(key[i]);
    }
}

UNUSED static void judge_compare(struct judge *j, const char *name)
{
    char *row[2], *shape[2], *key[2], *wrong;
    bool keyed;

    row[0] = answer_about(j, ROW_OF("b"), name);
    row[1] = answer_about(j, ROW_OF("a"), name);
    shape[0] = answer_about(j, SHAPE_BEFORE, name);
    shape[1] = answer_about(j, ROW_OF("a"), name);
    key[0] = answer_about(j, KEY_OF("b"), name);
    key[1] = answer_about(j, KEY_OF("a"), name);
    keyed = key[1] != NULL;
    /* Without a key nothing tells a row that got a column from another one. */
    if (!keyed && row[0] != NULL && row[1] != NULL &&
        strcmp(row[0], row[1]) != 0) {
        row_free(row, shape, key);
        return;
    }
    want_rows(j, name, key[1], (const char **)row, (const char **)shape);
    wrong = answer_about(j, keyed ? DIFFERENCE(EACH) : DIFFERENCE(NET), name);
    if (wrong != NULL) {
        fail_msg("%s:\n%.2000s", name, wrong);
    }
    row_free(row, shape, key);
}

UNUSED static void judge_close(struct judge *j)
{
    sqlite3_finalize(j->quote);
    sqlite3_finalize(j->got);
    assert_int_equal(sqlite3_close(j->db), SQLITE_OK);
}

#endif
