/* An event begins with its "op": "c", "u" or "d" for a created, updated or
 * deleted row, "schema" for a changed table, "gap" for changes that cannot be
 * determined, and "none" for a transaction without changed rows. A row event
 * continues with the row "before" and "after". Every event ends with "ts_ms"
 * and "source". The order of the keys is fixed, because line.c parses the line
 * from its end.
 *
 * JSON cannot show every value as it is. Blobs and invalid text are written as
 * base64, and values that row.c has left out for their size are omitted. The
 * lists "base64" and "omitted" name those columns. A real number always has a
 * decimal point or an exponent, and infinity is written as 1e999. */
#include "changes/rows/json.h"

#include <errno.h>
#include <inttypes.h>
#include <math.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "changes/rows/compare.h"

#define PLACE_BYTES_MAX 120u

static void put(struct buf *out, const char *text)
{
    buf_append(out, text, strlen(text));
}

int json_text(const char *text, size_t len, struct buf *out)
{
    size_t done = 0;

    put(out, "\"");
    for (size_t i = 0; i < len; i++) {
        uint8_t c = (uint8_t)text[i];
        char escaped[8];
        if (c >= 0x20 && c != '"' && c != '\\' && c != 0x7f) {
            continue;
        }
        buf_append(out, text + done, i - done);
        done = i + 1;
        if (c == '"' || c == '\\') {
            snprintf(escaped, sizeof escaped, "\\%c", c);
        } else {
            snprintf(escaped, sizeof escaped, "\\u%04x", c);
        }
        put(out, escaped);
    }
    buf_append(out, text + done, len - done);
    put(out, "\"");
    return out->err;
}

static void put_base64(const uint8_t *bytes, size_t len, struct buf *out)
{
    /* The closing quote replaces the zero byte that OpenSSL appends. */
    size_t n = (len + 2) / 3 * 4 + 2;
    uint8_t *at = buf_room(out, n);

    if (at == NULL) {
        return;
    }
    at[0] = '"';
    EVP_EncodeBlock(at + 1, bytes, (int)len);
    at[n - 1] = '"';
    buf_added(out, n);
}

/* Writes the fewest digits that parse back to the same number. */
static void put_real(double real, struct buf *out)
{
    char text[40];

    if (isinf(real)) {
        put(out, real < 0 ? "-1e999" : "1e999");
        return;
    }
    for (int digits = 15; digits <= 17; digits++) {
        snprintf(text, sizeof text, "%.*g", digits, real);
        if (strtod(text, NULL) == real) {
            break;
        }
    }
    put(out, text);
    if (strpbrk(text, ".e") == NULL) {
        put(out, ".0");
    }
}

static void put_integer(int64_t integer, struct buf *out)
{
    char text[24];

    snprintf(text, sizeof text, "%" PRId64, integer);
    put(out, text);
}

/* Returns true if the value had to be encoded as base64. */
static bool put_value(const struct value *v, enum text_encoding encoding,
                      struct buf *out)
{
    struct buf utf8;
    bool is_text;

    switch (v->kind) {
    case VALUE_NULL:
    case VALUE_OMITTED:
        put(out, "null");
        return false;
    case VALUE_INTEGER:
        put_integer(v->integer, out);
        return false;
    case VALUE_REAL:
        put_real(v->real, out);
        return false;
    case VALUE_BLOB:
        put_base64(v->bytes, v->len, out);
        return true;
    case VALUE_TEXT:
        break;
    }
    buf_init(&utf8, 2 * v->len + 4);
    is_text = text_to_utf8(v->bytes, v->len, encoding, &utf8) == 0;
    if (is_text) {
        json_text((const char *)utf8.data, utf8.len, out);
    } else {
        put_base64(v->bytes, v->len, out);
    }
    buf_close(&utf8);
    return !is_text;
}

/* The columns of a row that an event lists under one key. */
enum mark { MARK_BASE64, MARK_OMITTED, MARKS };

static void add_mark(struct buf *names, const char *name)
{
    put(names, names->len == 0 ? "" : ",");
    json_text(name, strlen(name), names);
}

/* Writes a row as an object and collects the names of its marked columns. */
static int put_row(const struct rows_change *c, enum rows_side side,
                   struct buf *out, struct buf marked[MARKS])
{
    const struct rows_table *t = c->table[side];
    const struct rows_row *row = c->row[side];
    const char *comma = "";
    struct value *fields;
    unsigned n;
    int rv;

    if (row == NULL) {
        put(out, "null");
        return 0;
    }
    /* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): a row has a table */
    fields = calloc(t->n_fields + 1, sizeof *fields);
    rv = fields == NULL
             ? -ENOMEM
             : record_read(row->bytes, row->len, fields, t->n_fields, &n);
    put(out, "{");
    for (unsigned i = 0; rv == 0 && i < t->n_columns; i++) {
        const char *name = t->columns[i].name;
        struct value v = rows_value(t, i, row, fields, n);
        if (t->columns[i].skipped) {
            continue;
        }
        if (v.kind == VALUE_OMITTED) {
            add_mark(&marked[MARK_OMITTED], name);
            continue;
        }
        put(out, comma);
        comma = ",";
        json_text(name, strlen(name), out);
        put(out, ":");
        if (put_value(&v, c->encoding, out)) {
            add_mark(&marked[MARK_BASE64], name);
        }
    }
    put(out, "}");
    free(fields);
    return rv;
}

static void put_names(const char *key, const char *suffix,
                      const struct buf *names, struct buf *out)
{
    put(out, ",\"");
    put(out, key);
    put(out, suffix);
    put(out, "\":[");
    buf_append(out, names->data, names->len);
    put(out, "]");
}

/* `key` lists the columns of the newest version of the row. KEY_before appears
 * only if the list for the older version differs. */
static void put_marks(const struct rows_change *c, const char *key,
                      const struct buf *before, const struct buf *after,
                      struct buf *out)
{
    if (c->row[ROWS_AFTER] == NULL) {
        after = before;
    }
    if (after->len > 0) {
        put_names(key, "", after, out);
    }
    if (c->row[ROWS_BEFORE] != NULL &&
        (before->len != after->len ||
         (after->len > 0 &&
          memcmp(before->data, after->data, after->len) != 0))) {
        put_names(key, "_before", before, out);
    }
}

static int put_rows(const struct rows_change *c, struct buf *out)
{
    static const char *const keys[MARKS] = {"base64", "omitted"};
    struct buf before[MARKS], after[MARKS];
    int rv;

    for (unsigned i = 0; i < MARKS; i++) {
        buf_init(&before[i], out->max);
        buf_init(&after[i], out->max);
    }
    put(out, c->row[ROWS_BEFORE] == NULL  ? "{\"op\":\"c\""
             : c->row[ROWS_AFTER] == NULL ? "{\"op\":\"d\""
                                          : "{\"op\":\"u\"");
    put(out, ",\"before\":");
    rv = put_row(c, ROWS_BEFORE, out, before);
    if (rv == 0) {
        put(out, ",\"after\":");
        rv = put_row(c, ROWS_AFTER, out, after);
    }
    for (unsigned i = 0; i < MARKS; i++) {
        put_marks(c, keys[i], &before[i], &after[i], out);
        buf_close(&before[i]);
        buf_close(&after[i]);
    }
    return rv;
}

static int put_schema(const struct rows_change *c, struct buf *out)
{
    const struct rows_table *after = c->table[ROWS_AFTER];
    struct buf sql;
    int rv;

    put(out, "{\"op\":\"schema\",\"sql\":");
    if (after == NULL) {
        put(out, "null");
        return 0;
    }
    buf_init(&sql, out->max);
    rv = text_to_utf8_lenient((const uint8_t *)after->sql, strlen(after->sql),
                              TEXT_UTF8, &sql);
    json_text(sql.len > 0 ? (const char *)sql.data : "", sql.len, out);
    buf_close(&sql);
    if (c->table[ROWS_BEFORE] != NULL && after->rename_order != 0) {
        const char *former = c->table[ROWS_BEFORE]->name;
        put(out, ROWS_RENAMED_FROM);
        json_text(former, strlen(former), out);
    }
    return rv;
}

static void put_db(const struct rows_source *s, struct buf *out)
{
    char text[60];

    snprintf(text, sizeof text,
             ",\"ts_ms\":%" PRId64 ",\"source\":{\"db\":", s->time_ms);
    put(out, text);
    json_text(s->db, strlen(s->db), out);
    if (s->several) {
        snprintf(text, sizeof text, ",\"since\":%" PRIu64, s->since);
        put(out, text);
    }
}

int rows_json_end(const struct rows_source *source, struct buf *out)
{
    char text[PLACE_BYTES_MAX];

    snprintf(text, sizeof text,
             ROWS_PLACE "%" PRIu64 ",\"row\":%" PRIu32 ",\"rows\":%" PRIu32
                        ",\"history\":\"%s\"}}\n",
             source->txid, source->row, source->rows, source->history);
    put(out, text);
    return out->err;
}

int rows_json_begin(const struct rows_change *change,
                    const struct rows_source *source, struct buf *out)
{
    const struct rows_table *t = change->table[ROWS_AFTER];
    const char *name = t != NULL ? t->name : change->table[ROWS_BEFORE]->name;
    int rv = 0;

    if (change->lost) {
        put(out,
            "{\"op\":\"gap\",\"why\":\"rows of this table changed, but the "
            "node's SQLite cannot parse its CREATE statement\"");
    } else if (change->row[ROWS_BEFORE] == NULL &&
               change->row[ROWS_AFTER] == NULL) {
        rv = put_schema(change, out);
    } else {
        rv = put_rows(change, out);
    }
    put_db(source, out);
    put(out, ",\"table\":");
    json_text(name, strlen(name), out);
    return rv != 0 ? rv : out->err;
}

int rows_json(const struct rows_change *change,
              const struct rows_source *source, struct buf *out)
{
    int rv = rows_json_begin(change, source, out);

    return rv != 0 ? rv : rows_json_end(source, out);
}

int rows_json_none(const struct rows_source *source, struct buf *out)
{
    put(out, "{\"op\":\"none\"");
    put_db(source, out);
    return rows_json_end(source, out);
}

int rows_json_gap(const struct rows_source *source, const char *why,
                  struct buf *out)
{
    put(out, "{\"op\":\"gap\"");
    if (why != NULL) {
        put(out, ",\"why\":");
        json_text(why, strlen(why), out);
    }
    put_db(source, out);
    return rows_json_end(source, out);
}
