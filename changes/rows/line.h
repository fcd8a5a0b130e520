/* Parses the metadata of a change event. The line is read from its end, so the
 * row's size costs nothing and its content is never interpreted. */
#ifndef ROWS_LINE_H
#define ROWS_LINE_H

#include <stddef.h>
#include <stdint.h>

#define ROWS_HISTORY_BYTES 17u /* 16 digits and a 0 */

/* All functions take a line without its newline. They return 0, or ERR_CORRUPT
 * if the line is not a complete change event. */

struct rows_place {
    uint64_t txid;
    /* The event's index, and the transaction's event count. */
    uint32_t row, rows;
    char history[ROWS_HISTORY_BYTES];
};
int rows_json_place(const char *line, size_t len, struct rows_place *place);

/* Strings are still JSON-escaped, but have no quotes. */
struct rows_origin {
    const char *source; /* where ,"source": begins */
    const char *db, *table;
    size_t db_len, table_len; /* A table's name may be empty. */
    bool has_table;           /* This is false for "none" and "gap". */
    bool several; /* The event covers all transactions after `since`. */
    uint64_t since;
};
int rows_line_origin(const char *line, size_t len, struct rows_origin *origin);

/* Unescapes such a string into `out`, which has space for `len` bytes. Returns
 * the length of the result. */
size_t rows_line_text(const char *text, size_t len, char *out);

/* Returns true if the name matches. Only `*` is special, and case is
 * ignored. */
bool rows_matches(const char *pattern, const char *name);

/* Returns true if one of the comma-separated `patterns` matches the event's
 * TABLE or DB.TABLE. A "gap" event always matches, and a "none" event never
 * does. The event of a renamed table matches by either name. */
bool rows_line_wanted(const char *patterns, const char *line, size_t len);

/* Returns true if the event renames a table into or out of the filter. The
 * receiver's rows are then wrong, so it gets the event with ROWS_CROSSING_GAP
 * in place of the initial ROWS_SCHEMA_OP. */
bool rows_line_crosses(const char *patterns, const char *line, size_t len);

#define ROWS_SCHEMA_OP "{\"op\":\"schema\""
#define ROWS_CROSSING_GAP                                               \
    "{\"op\":\"gap\",\"why\":\"a table was renamed into or out of the " \
    "filter\""

/* Returns true if the line has that prefix. */
bool rows_line_begins(const char *line, size_t len, const char *prefix);

#endif
