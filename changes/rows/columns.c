/* Derives what is needed to decode a table's records. With the CREATE statement
 * in the schema of an in-memory database, SQLite's pragmas give:
 *
 * 1. The stored columns. Virtual generated columns are left out.
 * 2. Each column's affinity, which follows from its declared type.
 * 3. Each column's value in rows that predate it. A second in-memory database
 *    adds the column to a table with one row, and reads that row back.
 * 4. Each column's field, which is its position in the record. A WITHOUT ROWID
 *    table has the order of its primary key index.
 * 5. The identity of a row: the rowid if the primary key is an alias of it, the
 *    key if there is any other primary key, and otherwise the content. */
#include "changes/rows/columns.h"

#include <errno.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"

static int code(int sqlite)
{
    return sqlite == SQLITE_OK      ? 0
           : sqlite == SQLITE_NOMEM ? -ENOMEM
                                    : ERR_CORRUPT;
}

static int run(sqlite3 *db, const char *sql)
{
    return code(sqlite3_exec(db, sql, NULL, NULL, NULL));
}

/* Prepares `sql`, and binds `first` and `second` unless they are NULL. */
static int prepare(sqlite3 *db, const char *sql, const char *first,
                   const char *second, sqlite3_stmt **stmt)
{
    int rv = code(sqlite3_prepare_v2(db, sql, -1, stmt, NULL));

    if (rv == 0 && first != NULL) {
        rv = code(sqlite3_bind_text(*stmt, 1, first, -1, SQLITE_STATIC));
    }
    if (rv == 0 && second != NULL) {
        rv = code(sqlite3_bind_text(*stmt, 2, second, -1, SQLITE_STATIC));
    }
    return rv;
}

static int put_statement(sqlite3 *db, const struct rows_table *t)
{
    sqlite3_stmt *stmt = NULL;
    int rv = run(db, "PRAGMA writable_schema=ON; CREATE TABLE marmot(marmot)");

    if (rv == 0) {
        rv =
            prepare(db, "UPDATE sqlite_schema SET name=?1, tbl_name=?1, sql=?2",
                    t->stored_name, t->sql, &stmt);
    }
    if (rv == 0 && sqlite3_step(stmt) != SQLITE_DONE) {
        rv = code(sqlite3_reset(stmt));
    }
    sqlite3_finalize(stmt);
    return rv != 0 ? rv : run(db, "PRAGMA writable_schema=RESET");
}

static int open_empty(enum text_encoding encoding, sqlite3 **db)
{
    static const char *const pragma[] = {
        [TEXT_UTF8] = "PRAGMA encoding='UTF-8'",
        [TEXT_UTF16_LE] = "PRAGMA encoding='UTF-16le'",
        [TEXT_UTF16_BE] = "PRAGMA encoding='UTF-16be'"};
    int rv = code(sqlite3_open_v2(
        ":memory:", db,
        SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_NOMUTEX,
        NULL));

    return rv != 0 ? rv : run(*db, pragma[encoding]);
}

/* ---- affinity (datatype3.html, section 3.1) ------------------------------ */

static bool type_matches(const char *type, const char *word)
{
    return sqlite3_strlike(word, type, 0) == 0;
}

static const char *affinity(const char *type, bool strict)
{
    if (type_matches(type, "%INT%")) {
        return "INT";
    }
    if (type_matches(type, "%CHAR%") || type_matches(type, "%CLOB%") ||
        type_matches(type, "%TEXT%")) {
        return "TEXT";
    }
    if (*type == '\0' || type_matches(type, "%BLOB%") ||
        (strict && type_matches(type, "ANY"))) {
        return "BLOB";
    }
    return type_matches(type, "%REAL%") || type_matches(type, "%FLOA%") ||
                   type_matches(type, "%DOUB%")
               ? "REAL"
               : "NUMERIC";
}

enum { HIDDEN_VIRTUAL = 2 }; /* A generated column that is not stored. */

struct reading {
    sqlite3 *db;
    sqlite3 *defaults; /* read_default() opens this database on first use. */
    enum text_encoding encoding;
    struct rows_table *t;
    bool strict, without_rowid;
    unsigned size;
    int *cid;            /* Each column's number in the statement. */
    unsigned key_column; /* The first column of the primary key. */
};

/* ---- defaults ------------------------------------------------------------ */

/* Copies the value as a database of that encoding would store it. */
static int take_value(sqlite3_stmt *row, struct value *v)
{
    uint8_t *own;

    switch (sqlite3_column_type(row, 0)) {
    case SQLITE_INTEGER:
        v->kind = VALUE_INTEGER;
        v->integer = sqlite3_column_int64(row, 0);
        return 0;
    case SQLITE_FLOAT:
        v->kind = VALUE_REAL;
        v->real = sqlite3_column_double(row, 0);
        return 0;
    case SQLITE_NULL:
        return 0;
    default:
        break;
    }
    v->kind =
        sqlite3_column_type(row, 0) == SQLITE_TEXT ? VALUE_TEXT : VALUE_BLOB;
    v->len = (size_t)sqlite3_column_bytes(row, 1);
    own = malloc(v->len + 1);
    if (own == NULL) {
        return -ENOMEM;
    }
    if (v->len > 0) {
        memcpy(own, sqlite3_column_blob(row, 1), v->len);
    }
    v->bytes = own;
    return 0;
}

/* Adds the column to table `d`. The pragma strips the parentheses from a
 * default expression, but a bare word must not get any. */
static int add_column(struct reading *r, const char *kind, const char *text)
{
    int rv = ERR_CORRUPT;

    for (int enclose = 0; rv == ERR_CORRUPT && enclose <= 1; enclose++) {
        char *sql = sqlite3_mprintf("ALTER TABLE d ADD v%u %s DEFAULT %s%s%s",
                                    r->t->n_columns, kind, enclose ? "(" : "",
                                    text, enclose ? "\n)" : "");
        rv = sql == NULL ? -ENOMEM : run(r->defaults, sql);
        sqlite3_free(sql);
    }
    return rv;
}

/* Asks SQLite what a row that predates the column returns. This differs from
 * what INSERT stores: TEXT DEFAULT 1.10 reads as '1.10' but inserts '1.1'.
 * If SQLite refuses to add the column to a row, no row can predate it. */
static int read_default(struct reading *r, const char *kind, const char *text,
                        struct value *v)
{
    unsigned n = r->t->n_columns;
    sqlite3_stmt *stmt = NULL;
    char ask[64];
    int rv = 0;

    if (r->defaults == NULL) {
        rv = open_empty(r->encoding, &r->defaults);
        if (rv == 0) {
            rv = run(r->defaults, "CREATE TABLE d AS SELECT 1 AS old");
        }
    }
    if (rv == 0) {
        rv = add_column(r, kind, text);
    }
    if (rv != 0) {
        return rv == ERR_CORRUPT ? 0 : rv;
    }
    snprintf(ask, sizeof ask, "SELECT v%u, CAST(v%u AS BLOB) FROM d", n, n);
    rv = prepare(r->defaults, ask, NULL, NULL, &stmt);
    if (rv == 0 && sqlite3_step(stmt) == SQLITE_ROW) {
        rv = take_value(stmt, v);
    } else if (rv == 0 && sqlite3_reset(stmt) == SQLITE_NOMEM) {
        rv = -ENOMEM;
    }
    sqlite3_finalize(stmt);
    return rv;
}

/* ---- columns ------------------------------------------------------------- */

static const char *text_of(sqlite3_stmt *stmt, int i)
{
    const char *text = (const char *)sqlite3_column_text(stmt, i);

    return text == NULL ? "" : text;
}

/* Returns a copy that is valid UTF-8, or NULL if memory runs out. */
static char *valid_name(const char *name)
{
    size_t len = strlen(name) + 1;
    struct buf b;
    char *valid;

    buf_init(&b, 2 * len);
    text_to_utf8_lenient((const uint8_t *)name, len, TEXT_UTF8, &b);
    valid = (char *)buf_take(&b, &len);
    buf_close(&b);
    return valid;
}

static int make_room(struct reading *r)
{
    unsigned size = r->size ? 2 * r->size : 16;
    struct rows_column *columns;
    int *cid;

    if (r->t->n_columns < r->size) {
        return 0;
    }
    columns = realloc(r->t->columns, size * sizeof *columns);
    if (columns == NULL) {
        return -ENOMEM;
    }
    r->t->columns = columns;
    cid = realloc(r->cid, size * sizeof *cid);
    if (cid == NULL) {
        return -ENOMEM;
    }
    r->cid = cid;
    r->size = size;
    return 0;
}

/* A row of PRAGMA table_xinfo: cid, name, type, notnull, dflt_value, pk,
 * hidden. */
static int take_column(struct reading *r, sqlite3_stmt *stmt)
{
    struct rows_column c = {.field = (int)r->t->n_columns};
    const char *kind = affinity(text_of(stmt, 2), r->strict);
    int rv = make_room(r);

    if (rv != 0 || sqlite3_column_int(stmt, 6) == HIDDEN_VIRTUAL) {
        return rv;
    }
    c.real = strcmp(kind, "REAL") == 0;
    c.key = sqlite3_column_int(stmt, 5) != 0;
    c.name = valid_name(text_of(stmt, 1));
    if (c.name == NULL) {
        return -ENOMEM;
    }
    if (sqlite3_column_type(stmt, 4) != SQLITE_NULL) {
        rv = read_default(r, kind, text_of(stmt, 4), &c.missing);
    }
    r->cid[r->t->n_columns] = sqlite3_column_int(stmt, 0);
    if (sqlite3_column_int(stmt, 5) == 1) {
        r->key_column = r->t->n_columns;
        r->t->identity = BY_KEY;
    }
    r->t->columns[r->t->n_columns++] = c;
    return rv;
}

static int each_row(struct reading *r, const char *sql, const char *name,
                    int (*take)(struct reading *r, sqlite3_stmt *stmt))
{
    sqlite3_stmt *stmt = NULL;
    int rv = prepare(r->db, sql, name, NULL, &stmt), step = SQLITE_DONE;

    while (rv == 0 && (step = sqlite3_step(stmt)) == SQLITE_ROW) {
        rv = take(r, stmt);
    }
    sqlite3_finalize(stmt);
    return rv != 0 ? rv : step == SQLITE_DONE ? 0 : code(step);
}

/* ---- keys ---------------------------------------------------------------- */

/* A row of PRAGMA table_list: wr, strict. */
static int take_kind(struct reading *r, sqlite3_stmt *stmt)
{
    r->without_rowid = sqlite3_column_int(stmt, 0);
    r->strict = sqlite3_column_int(stmt, 1);
    return 0;
}

/* A WITHOUT ROWID table is stored as its primary key index, so `seqno` is the
 * column's position in the record. */
static int take_field(struct reading *r, sqlite3_stmt *stmt)
{
    int seqno = sqlite3_column_int(stmt, 0), cid = sqlite3_column_int(stmt, 1);

    for (unsigned i = 0; i < r->t->n_columns; i++) {
        if (r->cid[i] == cid && r->t->columns[i].field < 0) {
            r->t->columns[i].field = seqno;
        }
    }
    return 0;
}

static int read_fields(struct reading *r)
{
    for (unsigned i = 0; i < r->t->n_columns; i++) {
        r->t->columns[i].field = -1;
    }
    return each_row(r,
                    "SELECT x.seqno, x.cid FROM pragma_index_list(?1) l,"
                    " pragma_index_xinfo(l.name) x WHERE l.origin = 'pk'",
                    r->t->stored_name, take_field);
}

/* A single-column primary key without an index is an alias of the rowid. */
static int take_alias(struct reading *r, sqlite3_stmt *stmt)
{
    if (sqlite3_column_int(stmt, 0) == 1 && sqlite3_column_int(stmt, 1) == 0) {
        r->t->identity = BY_ROWID;
        r->t->columns[r->key_column].field = FIELD_ROWID;
    }
    return 0;
}

static int read_table(struct reading *r)
{
    int rv = each_row(r,
                      "SELECT wr, strict FROM pragma_table_list(?1) WHERE "
                      "schema = 'main'",
                      r->t->stored_name, take_kind);

    if (rv == 0) {
        rv = each_row(r, "SELECT * FROM pragma_table_xinfo(?1)",
                      r->t->stored_name, take_column);
    }
    if (rv == 0 && r->without_rowid) {
        return read_fields(r);
    }
    if (rv == 0) {
        rv = each_row(r,
                      "SELECT (SELECT count(*) FROM pragma_table_xinfo(?1) "
                      "WHERE pk), (SELECT count(*) FROM pragma_index_list(?1) "
                      "WHERE origin = 'pk')",
                      r->t->stored_name, take_alias);
    }
    return rv;
}

int rows_columns(void *data, enum text_encoding encoding, struct rows_table *t)
{
    struct reading r = {.t = t, .encoding = encoding};
    int rv = open_empty(encoding, &r.db);

    (void)data;
    t->identity = BY_CONTENT;
    if (rv == 0) {
        rv = put_statement(r.db, t);
    }
    if (rv == 0) {
        rv = read_table(&r);
    }
    if (rv == 0 && t->n_columns == 0) {
        rv = ERR_CORRUPT;
    }
    free(r.cid);
    sqlite3_close(r.defaults);
    sqlite3_close(r.db);
    return rv;
}
