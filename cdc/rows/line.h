/* What a line of -changes says about itself. It is read from the end, so that a
 * row of any size costs nothing, and whatever the row holds stays text. */
#ifndef ROWS_LINE_H
#define ROWS_LINE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define ROWS_HISTORY_BYTES 17u /* 16 digits and a 0 */

/* All calls take a line without its end. They return 0, or ERR_CORRUPT: it is
 * none of these lines, or not all of one. */

struct rows_place {
    uint64_t txid;
    uint32_t row, rows; /* which of how many of the transaction */
    char history[ROWS_HISTORY_BYTES];
};
int rows_json_place(const char *line, size_t len, struct rows_place *place);

/* Texts are as they stand in the line, without their quotes. */
struct rows_origin {
    const char *source; /* where ,"source": begins */
    const char *db, *table;
    size_t db_len, table_len; /* table_len may be 0 for a name, too: */
    bool has_table;           /* "none" and "gap" have none */
    bool several;             /* it stands for all transactions after `since` */
    uint64_t since;
};
int rows_line_origin(const char *line, size_t len, struct rows_origin *origin);

/* The text that stands there so. `out` has room for `len` bytes; returns how
 * many it has. */
size_t rows_line_text(const char *text, size_t len, char *out);

/* Does a pattern name it? Only `*` is special, and case does not count. */
bool rows_matches(const char *pattern, const char *name);

/* Does one of `patterns`, with commas between them, name its TABLE or DB.TABLE?
 * Lines without a table: a "gap" concerns everybody, "none" nobody.
 * The event of a renamed table matches by either name. */
bool rows_line_wanted(const char *patterns, const char *line, size_t len);

#endif
