/* Reads the schema directly from the pages of one side of a transaction,
 * without opening the database:
 *
 * 1. Take the text encoding, the application id and the schema cookie from page
 *    1. SQLite changes the cookie whenever the schema changes.
 * 2. Walk the b-tree of sqlite_schema, and collect the tables other than
 *    SQLite's own. A table without a root page is a virtual table.
 * 3. Remove the shadow tables, in which virtual tables store their data.
 * 4. Have the caller's reader parse each remaining CREATE statement. If it
 *    cannot, the table stays in the schema, marked as `unreadable`. */
#include "changes/rows/schema.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/bytes.h"
#include "base/err.h"
#include "changes/rows/cursor.h"
#include "changes/rows/shadow.h"

#define TABLES_MAX 100000u
#define COOKIE_AT 40
#define APPLICATION_ID_AT 68

enum { TYPE, NAME, TABLE_NAME, ROOT, SQL, SCHEMA_FIELDS };

struct reading {
    const struct rows_pages *pages;
    enum rows_side side;
    struct rows_schema *schema;
    struct rows_schema virtuals; /* These tables have only a name and `sql`. */
};

bool rows_schema_is_current(const struct rows_schema *schema,
                            const uint8_t *page)
{
    return get_be32(page + COOKIE_AT) == schema->cookie &&
           get_be32(page + APPLICATION_ID_AT) == schema->application_id;
}

static void columns_close(struct rows_table *t)
{
    for (unsigned i = 0; i < t->n_columns; i++) {
        free(t->columns[i].name);
        free((void *)t->columns[i].missing.bytes);
    }
    free(t->columns);
    t->columns = NULL;
    t->n_columns = 0;
}

static void table_close(struct rows_table *t)
{
    columns_close(t);
    free(t->name);
    free(t->stored_name);
    free(t->sql);
}

static void tables_close(struct rows_schema *schema)
{
    for (unsigned i = 0; i < schema->n; i++) {
        table_close(&schema->tables[i]);
    }
    free(schema->tables);
}

void rows_schema_free(struct rows_schema *schema)
{
    if (schema != NULL) {
        tables_close(schema);
        free(schema);
    }
}

struct rows_table *rows_schema_find(const struct rows_schema *schema,
                                    const char *name)
{
    for (unsigned i = 0; schema != NULL && i < schema->n; i++) {
        if (strcasecmp(schema->tables[i].name, name) == 0) {
            return &schema->tables[i];
        }
    }
    return NULL;
}

/* Returns a string that the caller frees, or NULL if memory runs out. A value
 * that is not text yields an empty string. */
static char *string_of(const struct value *v, enum text_encoding encoding)
{
    struct buf b;
    char *text = NULL;

    buf_init(&b, 2 * v->len + 1);
    if (v->kind == VALUE_TEXT) {
        text_to_utf8_lenient(v->bytes, v->len, encoding, &b);
    }
    if (buf_append(&b, "", 1) == 0) {
        text = (char *)buf_take(&b, &(size_t){0});
    }
    buf_close(&b);
    return text;
}

/* Like string_of(), but UTF-8 keeps its bytes, which SQLite parses as they
 * are. */
static char *stored_string(const struct value *v, enum text_encoding encoding)
{
    return v->kind == VALUE_TEXT && encoding == TEXT_UTF8
               ? strndup((const char *)v->bytes, v->len)
               : string_of(v, encoding);
}

/* Takes the strings of `t` on success. */
static int add_table(struct rows_schema *s, const struct rows_table *t)
{
    if (s->n == TABLES_MAX) {
        return ERR_TOO_BIG;
    }
    if ((s->n & (s->n - 1)) == 0) { /* The capacity is a power of two. */
        size_t size = s->n == 0 ? 1 : 2 * (size_t)s->n;
        struct rows_table *grown = realloc(s->tables, size * sizeof *grown);
        if (grown == NULL) {
            return -ENOMEM;
        }
        s->tables = grown;
    }
    s->tables[s->n++] = *t;
    return 0;
}

static int take_table(struct reading *r, const struct value *v, int64_t entry)
{
    bool stored = v[ROOT].kind == VALUE_INTEGER && v[ROOT].integer > 0;
    struct rows_table t = {
        .name = string_of(&v[NAME], r->schema->encoding),
        .stored_name = stored_string(&v[NAME], r->schema->encoding),
        .sql = stored_string(&v[SQL], r->schema->encoding),
        .root = stored ? (uint32_t)v[ROOT].integer : 0,
        .entry = entry};
    int rv =
        t.name == NULL || t.stored_name == NULL || t.sql == NULL ? -ENOMEM : 0;

    if (rv == 0 && strncasecmp(t.name, "sqlite_", 7) != 0) {
        rv = add_table(t.root != 0 ? r->schema : &r->virtuals, &t);
        if (rv == 0) {
            return 0;
        }
    }
    table_close(&t);
    return rv;
}

static int take_entry(struct reading *r, const struct rows_row *row)
{
    struct value v[SCHEMA_FIELDS];
    unsigned n;
    char *type;
    int rv = record_read(row->bytes, row->len, v, SCHEMA_FIELDS, &n);

    if (rv != 0 || n < SCHEMA_FIELDS) {
        return ERR_CORRUPT;
    }
    type = string_of(&v[TYPE], r->schema->encoding);
    if (type == NULL) {
        return -ENOMEM;
    }
    if (strcasecmp(type, "table") == 0) {
        rv = take_table(r, v, row->rowid);
    }
    free(type);
    return rv;
}

static bool is_shadow(const struct reading *r, const char *name)
{
    for (unsigned i = 0; i < r->virtuals.n; i++) {
        const struct rows_table *owner = &r->virtuals.tables[i];
        if (shadow_is_owned(owner->stored_name, owner->sql, name)) {
            return true;
        }
    }
    return false;
}

static int read_entries(struct reading *r)
{
    struct tree_part all = {.page = 1, .whole = true};
    struct tree_parts parts = {.list = &all, .n = 1};
    struct rows_row row = {0};
    struct row_cursor c;
    int rv;

    row_cursor_init(&c, r->pages, r->side, &parts);
    while ((rv = row_cursor_next(&c)) == 0 && c.valid) {
        rv = rows_row_load(r->pages, r->side, &c.cell, &row);
        if (rv == 0) {
            rv = take_entry(r, &row);
        }
        if (rv != 0) {
            break;
        }
    }
    row_cursor_close(&c);
    rows_row_close(&row);
    return rv;
}

static void count_fields(struct rows_table *t)
{
    t->n_fields = 0;
    for (unsigned i = 0; i < t->n_columns; i++) {
        if (t->columns[i].field >= (int)t->n_fields) {
            t->n_fields = (unsigned)t->columns[i].field + 1;
        }
    }
}

static int read_columns(struct reading *r, const struct rows_reader *reader)
{
    struct rows_schema *s = r->schema;
    unsigned kept = 0;
    int rv = 0;

    for (unsigned i = 0; i < s->n; i++) {
        if (rv != 0 || is_shadow(r, s->tables[i].stored_name)) {
            table_close(&s->tables[i]);
            continue;
        }
        rv = reader->columns(reader->data, s->encoding, &s->tables[i]);
        if (rv == ERR_CORRUPT) {
            columns_close(&s->tables[i]);
            s->tables[i].identity = BY_CONTENT;
            s->tables[i].unreadable = true;
            rv = 0;
        }
        count_fields(&s->tables[i]);
        s->tables[kept++] = s->tables[i];
    }
    s->n = kept;
    return rv;
}

static int read_head(struct reading *r)
{
    uint8_t *image = malloc(r->pages->page_size);
    uint32_t encoding;
    int rv = image == NULL ? -ENOMEM : rows_page(r->pages, r->side, 1, image);

    if (rv == 0) {
        encoding = get_be32(image + 56);
        r->schema->cookie = get_be32(image + COOKIE_AT);
        r->schema->application_id = get_be32(image + APPLICATION_ID_AT);
        r->schema->encoding = encoding == TEXT_UTF16_LE   ? TEXT_UTF16_LE
                              : encoding == TEXT_UTF16_BE ? TEXT_UTF16_BE
                                                          : TEXT_UTF8;
    }
    free(image);
    return rv;
}

int rows_schema_read(const struct rows_pages *pages, enum rows_side side,
                     const struct rows_reader *reader,
                     struct rows_schema **schema)
{
    struct reading r = {.pages = pages, .side = side};
    int rv;

    r.schema = calloc(1, sizeof *r.schema);
    if (r.schema == NULL) {
        return -ENOMEM;
    }
    rv = pages->count[side] == 0 ? 0 : read_head(&r);
    if (rv == 0 && pages->count[side] > 0) {
        rv = read_entries(&r);
    }
    if (rv == 0) {
        rv = read_columns(&r, reader);
    }
    tables_close(&r.virtuals);
    if (rv != 0) {
        rows_schema_free(r.schema);
        return rv;
    }
    *schema = r.schema;
    return 0;
}
