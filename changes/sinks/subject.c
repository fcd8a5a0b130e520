#include "changes/sinks/subject.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "base/err.h"
#include "changes/rows/line.h"

#define HASH_BYTES 18u /* %- and 16 digits */

/* `*`, `>` and `.` are special in a subject, and white space ends it. */
static int is_plain(uint8_t c)
{
    return c > ' ' && c < 0x7f && strchr(".*>%", c) == NULL;
}

/* `out` holds SUBJECT_TOKEN_MAX bytes and a terminator. Returns the length. */
static size_t put_token(const char *name, size_t len, char *out)
{
    size_t n = 0;

    if (len == 0) {
        return (size_t)sprintf(out, "%%00"); /* No name contains a zero byte. */
    }
    for (size_t i = 0; i < len; i++) {
        uint8_t c = (uint8_t)name[i];
        if (n + 3 > SUBJECT_TOKEN_MAX - HASH_BYTES) {
            return n + (size_t)sprintf(out + n, "%%-%016" PRIx64,
                                       (uint64_t)XXH3_64bits(name, len));
        }
        if (is_plain(c)) {
            out[n++] = (char)c;
        } else {
            n += (size_t)sprintf(out + n, "%%%02X", c);
        }
    }
    out[n] = '\0';
    return n;
}

size_t subject_of_db(const char *db, char out[SUBJECT_BYTES])
{
    size_t n = (size_t)sprintf(out, "marmot.");

    n += put_token(db, strlen(db), out + n);
    return n + (size_t)sprintf(out + n, ".");
}

int subject_of_line(const char *db, const char *line, size_t len,
                    char subject[SUBJECT_BYTES], char id[SUBJECT_ID_BYTES])
{
    size_t n = subject_of_db(db, subject);
    struct rows_origin origin;
    struct rows_place place;
    char since[24] = "", *name;

    if (rows_json_place(line, len, &place) != 0 ||
        rows_line_origin(line, len, &origin) != 0) {
        return ERR_CORRUPT;
    }
    if (origin.several) {
        snprintf(since, sizeof since, "%" PRIu64 "-", origin.since);
    }
    snprintf(id, SUBJECT_ID_BYTES, "%s:%s%" PRIu64 ":%" PRIu32, place.history,
             since, place.txid, place.row);
    if (!origin.has_table || rows_line_begins(line, len, ROWS_SCHEMA_OP) ||
        rows_line_begins(line, len, ROWS_CROSSING_GAP)) {
        snprintf(subject + n, SUBJECT_BYTES - n, "%%");
        return 0;
    }
    name = malloc(origin.table_len + 1);
    if (name == NULL) {
        return -ENOMEM;
    }
    put_token(name, rows_line_text(origin.table, origin.table_len, name),
              subject + n);
    free(name);
    return 0;
}
