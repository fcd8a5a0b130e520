/* The rows that a transaction has changed, from the pages before and after it.
 *
 * No SQL runs on the data, and the statements need not be known. The result is
 * the net change: a row that was changed twice is emitted once, and a row that
 * was inserted and deleted is not emitted. Every node emits the same changes in
 * the same order.
 *
 *   rows_learn                      the database as it is
 *   rows_begin, rows_each, rows_end for each transaction, in order
 *
 * An error invalidates the state, so call rows_learn() again. */
#ifndef ROWS_DIFF_H
#define ROWS_DIFF_H

#include <stdint.h>

#include "changes/rows/pages.h"
#include "changes/rows/schema.h"

/* Rows whose identity is not the rowid are matched in memory, at 56 bytes each.
 * More than this many take several passes over the table. */
#define ROWS_MATCHED_MAX (4u << 20)

struct rows_diff;

/* One borrowed change. An update has both rows, [ROWS_BEFORE] and [ROWS_AFTER].
 * A change without rows means that the table was created, altered or dropped;
 * the changes of its rows follow or precede it. If `lost` is set, rows of the
 * table changed but cannot be decoded. */
struct rows_change {
    const struct rows_table *table[2];
    const struct rows_row *row[2];
    enum text_encoding encoding;
    bool lost;
};
/* A nonzero result ends the iteration, which returns that result. */
typedef int (*rows_change_cb)(void *arg, const struct rows_change *change);

/* `reader` is borrowed. Returns NULL if memory runs out. */
struct rows_diff *rows_diff_new(const struct rows_reader *reader);
void rows_diff_free(struct rows_diff *d);

/* Reads the initial state from ROWS_BEFORE, and ignores the other side. */
int rows_learn(struct rows_diff *d, const struct rows_pages *pages);

/* Begins a transaction that wrote these `n` pages. If `numbers` is NULL, any
 * page may have changed. The pages must stay valid until rows_end(). */
int rows_begin(struct rows_diff *d, const struct rows_pages *pages,
               const uint32_t *numbers, uint32_t n);
/* Calls `change` for each change. Repeated calls give the same result. */
int rows_each(struct rows_diff *d, rows_change_cb change, void *arg);
void rows_end(struct rows_diff *d);

#endif
