/* Transactions by chance, on tables of every kind. Header only. */
#ifndef TESTS_ROWS_RANDOM_SQL_H
#define TESTS_ROWS_RANDOM_SQL_H

#include "tests/unit/vfs/databases.h"

struct chance {
    uint64_t state;
};

UNUSED static uint32_t below(struct chance *c, uint32_t n)
{
    c->state = c->state * 6364136223846793005ull + 1442695040888963407ull;
    return (uint32_t)((c->state >> 33) % n);
}

UNUSED static const char *one_of(struct chance *c, const char *const *list,
                                 unsigned n)
{
    return list[below(c, n)];
}
#define ONE_OF(c, ...)                            \
    one_of(c, (const char *const[]){__VA_ARGS__}, \
           sizeof((const char *const[]){__VA_ARGS__}) / sizeof(char *))

/* A formatted statement. Constraints may refuse it. */
UNUSED static bool try_sql(sqlite3 *db, const char *format, ...)
{
    va_list args;
    char *sql;
    int rv;

    va_start(args, format);
    sql = sqlite3_vmprintf(format, args);
    va_end(args);
    rv = sqlite3_exec(db, sql, NULL, NULL, NULL);
    if (rv != SQLITE_OK && rv != SQLITE_CONSTRAINT) {
        fail_msg("%s: %s", sql, sqlite3_errmsg(db));
    }
    sqlite3_free(sql);
    return rv == SQLITE_OK;
}

/* ---- values -------------------------------------------------------------- */

static const unsigned lengths[] = {0, 1, 3, 20, 100, 300, 900, 4000, 20000};

/* As an expression of SQL. */
UNUSED static void random_value(struct chance *c, char out[200])
{
    unsigned n = below(c, 1 + lengths[below(c, below(c, 4) ? 6 : 9)]);

    switch (below(c, 9)) {
    case 0:
        snprintf(out, 200, "NULL");
        break;
    case 1:
        snprintf(out, 200, "%u", below(c, 3));
        break;
    case 2:
        snprintf(out, 200, "%lld",
                 (long long)((int64_t)c->state >> below(c, 63)));
        break;
    case 3:
        snprintf(out, 200, "%u.%u", below(c, 1000), below(c, 3) * 5);
        break;
    case 4:
        snprintf(out, 200, "'%u'", below(c, 50));
        break;
    case 5:
        snprintf(out, 200, "zeroblob(%u)", n);
        break;
    case 6:
        snprintf(out, 200,
                 "CAST(replace(hex(zeroblob(%u)), '0', 'q%u') AS "
                 "BLOB)",
                 n / 4, below(c, 10));
        break;
    default:
        snprintf(out, 200, "replace(hex(zeroblob(%u)), '00', 'é%u\"')", n / 4,
                 below(c, 100));
    }
}

/* ---- tables -------------------------------------------------------------- */

#define TABLES 7u

/* Keys in every way that SQLite knows, and names that need quotes. */
static const char *const table_names[TABLES] = {
    "t",         "content",         "a\"b c",  "two keys",
    "generated", "key is no rowid", "text key"};

UNUSED static void create_table(sqlite3 *db, struct chance *c, unsigned i)
{
    static const char *const ddl[TABLES] = {
        "(k INTEGER PRIMARY KEY, a @, b @)",
        "(k @, a, b @)",
        "(k @ PRIMARY KEY, a, b @) WITHOUT ROWID",
        "(a @, k INT, b, j TEXT COLLATE NOCASE, c @, PRIMARY KEY(j, k)) "
        "WITHOUT ROWID",
        "(v AS (a), k INTEGER PRIMARY KEY, a @, s AS (a || 'x') STORED, "
        "w AS (b), b @)",
        "(a @, k INTEGER PRIMARY KEY DESC, b @ UNIQUE)",
        "(a @, k TEXT PRIMARY KEY, b @)"};
    char columns[300] = "";

    for (const char *at = ddl[i]; *at != '\0'; at++) {
        char letter[2] = {*at};
        strcat(columns, *at != '@'
                            ? letter
                            : ONE_OF(c, "", "INT", "TEXT", "BLOB", "REAL",
                                     "NUMERIC", "DOUBLE", "VARCHAR(10)"));
    }
    try_sql(db, "CREATE TABLE \"%w\"%s", table_names[i], columns);
    if (below(c, 2)) {
        try_sql(db, "CREATE INDEX \"%w i\" ON \"%w\"(b)", table_names[i],
                table_names[i]);
    }
}

UNUSED static bool has_table(sqlite3 *db, const char *name)
{
    sqlite3_stmt *stmt;
    bool has;

    sqlite3_prepare_v2(db, "SELECT 1 FROM sqlite_schema WHERE name = ?1", -1,
                       &stmt, NULL);
    sqlite3_bind_text(stmt, 1, name, -1, SQLITE_STATIC);
    has = sqlite3_step(stmt) == SQLITE_ROW;
    sqlite3_finalize(stmt);
    return has;
}

/* ---- statements ---------------------------------------------------------- */

UNUSED static void change_rows(sqlite3 *db, struct chance *c, unsigned i)
{
    const char *t = table_names[i];
    unsigned k = below(c, 400);
    char a[200], b[200];

    random_value(c, a);
    random_value(c, b);
    switch (below(c, 12)) {
    case 0:
        try_sql(db, "DELETE FROM \"%w\" WHERE k BETWEEN %u AND %u", t, k,
                k + below(c, 60));
        break;
    case 1:
        try_sql(db, "UPDATE \"%w\" SET a = %s WHERE k = %u", t, a, k);
        break;
    case 2:
        try_sql(db, "UPDATE \"%w\" SET b = %s WHERE k %% 50 = %u", t, b,
                k % 50);
        break;
    case 3:
        try_sql(db, "UPDATE OR IGNORE \"%w\" SET k = k + 1000 WHERE k = %u", t,
                k);
        break;
    case 4: /* in the last bytes of a long one: its leaf is not written */
        try_sql(db,
                "UPDATE \"%w\" SET b = substr(b, 1, length(b) - 1) || '%u' "
                "WHERE k BETWEEN %u AND %u AND length(b) > 3",
                t, k % 10, k, k + 5);
        break;
    case 5:
        try_sql(db,
                "INSERT OR IGNORE INTO \"%w\"(k%s, a) SELECT value%s, %s FROM "
                "(WITH RECURSIVE n(value) AS (SELECT %u UNION ALL SELECT value "
                "+ 1 FROM n LIMIT %u) SELECT value FROM n)",
                t, i == 3 ? ", j" : "", i == 3 ? ", 'N' || value" : "", a, k,
                below(c, 200));
        break;
    default:
        try_sql(db,
                "INSERT OR REPLACE INTO \"%w\"(k%s, a, b) VALUES(%u%s, %s, "
                "%s)",
                t, i == 3 ? ", j" : "", k,
                i == 3 ? ONE_OF(c, ", 'n'", ", 'N'", ", 'm'", ", 1") : "", a,
                b);
    }
}

/* Returns whether rows may have other columns afterwards. */
UNUSED static void change_schema(sqlite3 *db, struct chance *c, unsigned i)
{
    const char *t = table_names[i];

    switch (below(c, 5)) {
    case 0:
        try_sql(db, "DROP TABLE \"%w\"", t);
        break;
    case 1:
        try_sql(db, "DELETE FROM \"%w\"", t);
        break;
    case 2:
        try_sql(db, "DROP TABLE \"%w\"", t);
        create_table(db, c, i);
        break;
    default:
        try_sql(db, "ALTER TABLE \"%w\" ADD COLUMN n%u%s", t,
                below(c, 1u << 30),
                ONE_OF(c, "", " DEFAULT 5", " TEXT DEFAULT 'é'",
                       " REAL DEFAULT 2.0", " DEFAULT x'00ff'"));
    }
}

UNUSED static void random_transaction(sqlite3 *db, struct chance *c)
{
    unsigned steps = below(c, 4) ? 1 : below(c, 30);

    if (below(c, 25) == 0) {
        try_sql(db, "VACUUM");
        return;
    }
    try_sql(db, "BEGIN");
    for (unsigned n = 0; n <= steps; n++) {
        unsigned i = below(c, TABLES);
        if (!has_table(db, table_names[i])) {
            create_table(db, c, i);
        } else if (below(c, 60) == 0) {
            change_schema(db, c, i);
        } else {
            change_rows(db, c, i);
        }
    }
    try_sql(db, below(c, 20) ? "COMMIT"
                             : "PRAGMA incremental_vacuum(5); "
                               "COMMIT");
}

#endif
