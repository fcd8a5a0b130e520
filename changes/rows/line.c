/* Every event that json.c writes ends like this, where the keys in brackets are
 * optional:
 *
 *   ,"source":{"db":D[,"since":N][,"table":T],
 *              "txid":N,"row":N,"rows":N,"history":H}}
 *
 * The place is the part from "txid" on, and gives the event's position in the
 * stream. It has a bounded length, so the parser finds it in the last bytes of
 * the line. The origin is the database and the table, which the parser reads
 * backwards from the place, key by key.
 *
 * The table filter unescapes the origin and matches it against each pattern. It
 * passes an event that it cannot parse, or for which it runs out of memory. */
#include "changes/rows/line.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "changes/rows/json.h"

#define END_BYTES_MAX 120u /* The longest text that rows_json_end() writes. */

/* Where the last `,"txid":` begins, since a column may have that name, too. */
static const char *find_place(const char *line, size_t len,
                              struct rows_place *place)
{
    size_t most = len < END_BYTES_MAX ? len : END_BYTES_MAX;
    char end[END_BYTES_MAX + 1];
    struct rows_place p;
    const char *at = end;
    int n = 0;

    memcpy(end, line + len - most, most);
    end[most] = '\0';
    for (const char *next = end; next != NULL && *next != '\0';) {
        at = next;
        next = strstr(next + 1, ROWS_PLACE);
    }
    if (strncmp(at, ROWS_PLACE, strlen(ROWS_PLACE)) != 0 ||
        sscanf(at + strlen(ROWS_PLACE),
               "%" SCNu64 ",\"row\":%" SCNu32 ",\"rows\":%" SCNu32
               ",\"history\":\"%16[0-9a-f]\"}}%n",
               &p.txid, &p.row, &p.rows, p.history, &n) != 4 ||
        n == 0 || at[strlen(ROWS_PLACE) + (size_t)n] != '\0') {
        return NULL;
    }
    *place = p;
    return line + len - most + (at - end);
}

int rows_json_place(const char *line, size_t len, struct rows_place *place)
{
    return find_place(line, len, place) != NULL ? 0 : ERR_CORRUPT;
}

/* ---- read backwards ------------------------------------------------------ */

/* If the text from `line` to *end ends with `word`, moves *end before it. */
static bool take_word(const char *line, const char **end, const char *word)
{
    size_t len = strlen(word);

    if ((size_t)(*end - line) < len || memcmp(*end - len, word, len) != 0) {
        return false;
    }
    *end -= len;
    return true;
}

/* A quote that belongs to the text has an odd number of backslashes before
 * it. */
static bool take_text(const char *line, const char **end, const char **text,
                      size_t *len)
{
    const char *last = *end - 1, *at = last;

    if (last <= line || *last != '"') {
        return false;
    }
    while (--at > line) {
        const char *slash = at;
        while (slash > line && slash[-1] == '\\') {
            slash--;
        }
        if (*at == '"' && (at - slash) % 2 == 0) {
            *text = at + 1;
            *len = (size_t)(last - *text);
            *end = at;
            return true;
        }
    }
    return false;
}

static bool take_since(const char *line, const char **end, uint64_t *since)
{
    const char *at = *end;

    while (at > line && at[-1] >= '0' && at[-1] <= '9') {
        at--;
    }
    if (at == *end) {
        return false;
    }
    *since = strtoull(at, NULL, 10);
    *end = at;
    return take_word(line, end, ",\"since\":");
}

int rows_line_origin(const char *line, size_t len, struct rows_origin *origin)
{
    struct rows_origin o = {0};
    struct rows_place place;
    const char *end = find_place(line, len, &place), *text;
    size_t n;

    if (end == NULL) {
        return ERR_CORRUPT;
    }
    if (take_text(line, &end, &text, &n) &&
        take_word(line, &end, ",\"table\":")) {
        o.has_table = true;
        o.table = text;
        o.table_len = n;
    } else {
        end = find_place(line, len, &place);
    }
    o.several = take_since(line, &end, &o.since);
    if (!take_text(line, &end, &o.db, &o.db_len) ||
        !take_word(line, &end, ",\"source\":{\"db\":")) {
        return ERR_CORRUPT;
    }
    o.source = end;
    *origin = o;
    return 0;
}

/* ---- names --------------------------------------------------------------- */

size_t rows_line_text(const char *text, size_t len, char *out)
{
    size_t n = 0;

    for (size_t i = 0; i < len; i++) {
        char c = text[i];
        if (c == '\\' && i + 5 < len && text[i + 1] == 'u') {
            const char digits[3] = {text[i + 4], text[i + 5], '\0'};
            /* json_text() writes no \u escapes other than \u00XX. */
            c = (char)strtoul(digits, NULL, 16);
            i += 5;
        } else if (c == '\\' && i + 1 < len) {
            c = text[++i];
        }
        out[n++] = c;
    }
    return n;
}

bool rows_matches(const char *pattern, const char *name)
{
    const char *star = NULL, *again = NULL;

    while (*name != '\0') {
        if (*pattern == '*') {
            star = ++pattern;
            again = name;
        } else if (*pattern != '\0' && tolower((unsigned char)*pattern) ==
                                           tolower((unsigned char)*name)) {
            pattern++;
            name++;
        } else if (star != NULL) {
            pattern = star;
            name = ++again;
        } else {
            return false;
        }
    }
    while (*pattern == '*') {
        pattern++;
    }
    return *pattern == '\0';
}

/* `name` is DB.TABLE, and its table begins at `table`. */
static bool is_named(const char *patterns, const char *name, const char *table)
{
    char *copy = strdup(patterns), *left = copy, *one;
    /* If memory runs out, emit the event rather than lose it. */
    bool named = copy == NULL;

    while (!named && (one = strsep(&left, ",")) != NULL) {
        named = *one != '\0' &&
                (rows_matches(one, table) || rows_matches(one, name));
    }
    free(copy);
    return named;
}

/* `table` is escaped as in the event's JSON. */
static bool is_table_named(const char *patterns, const struct rows_origin *o,
                           const char *table, size_t len)
{
    char *name = malloc(o->db_len + len + 2);
    size_t n;
    bool named;

    if (name == NULL) {
        return true;
    }
    n = rows_line_text(o->db, o->db_len, name);
    name[n++] = '.';
    name[n + rows_line_text(table, len, name + n)] = '\0';
    named = is_named(patterns, name, name + n);
    free(name);
    return named;
}

/* Finds the former name in the event of a renamed table. */
static bool take_renamed_from(const char *line, const char *end,
                              const char **name, size_t *len)
{
    while (end > line && isdigit((unsigned char)end[-1])) {
        end--;
    }
    return take_word(line, &end, ",\"ts_ms\":") &&
           take_text(line, &end, name, len) &&
           take_word(line, &end, ROWS_RENAMED_FROM);
}

bool rows_line_wanted(const char *patterns, const char *line, size_t len)
{
    struct rows_origin o;
    const char *former;
    size_t former_len;

    if (rows_line_origin(line, len, &o) != 0) {
        return true;
    }
    if (!o.has_table) {
        return strncmp(line, "{\"op\":\"none\"", 12) != 0;
    }
    return is_table_named(patterns, &o, o.table, o.table_len) ||
           (take_renamed_from(line, o.source, &former, &former_len) &&
            is_table_named(patterns, &o, former, former_len));
}

bool rows_line_begins(const char *line, size_t len, const char *prefix)
{
    return len >= strlen(prefix) && memcmp(line, prefix, strlen(prefix)) == 0;
}

bool rows_line_crosses(const char *patterns, const char *line, size_t len)
{
    struct rows_origin o;
    const char *former;
    size_t former_len;

    return rows_line_begins(line, len, ROWS_SCHEMA_OP) &&
           rows_line_origin(line, len, &o) == 0 && o.has_table &&
           take_renamed_from(line, o.source, &former, &former_len) &&
           is_table_named(patterns, &o, o.table, o.table_len) !=
               is_table_named(patterns, &o, former, former_len);
}
