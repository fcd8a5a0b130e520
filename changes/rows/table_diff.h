/* Finds the rows of one table that a transaction has changed. */
#ifndef ROWS_TABLE_DIFF_H
#define ROWS_TABLE_DIFF_H

#include "changes/rows/diff.h"
#include "changes/rows/match.h"
#include "changes/rows/tree.h"

/* The state that all tables of a database share. It starts as zeros. */
struct table_differ {
    /* The caller sets these fields. */
    const struct rows_pages *pages;
    enum text_encoding encoding;
    struct tree_map map;
    size_t matched_max;
    rows_change_cb change;
    void *arg;

    /* These buffers are reused from table to table. */
    struct tree_parts parts[2];
    struct matching matching;
};

void table_differ_close(struct table_differ *d);

/* Calls d->change for each changed row. One of the tables may be NULL;
 * otherwise rows_same_identity() must hold. Returns 0, an error, or the first
 * result of the callback that is not 0. */
int table_diff(struct table_differ *d, const struct rows_table *before,
               const struct rows_table *after);

#endif
