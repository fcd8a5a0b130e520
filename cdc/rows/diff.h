/* The rows that a transaction has changed, from the pages before and after it.
 *
 * No SQL runs on the data, and nobody has to have watched the statements. What
 * is told is the net change: a row that was changed twice comes once, one that
 * was made and deleted never. Every node tells the same, in the same order.
 *
 *   rows_learn                      the database as it is
 *   rows_begin, rows_each, rows_end for each transaction, in order
 *
 * After an error what is known is of no use any more: rows_learn again. */
#ifndef ROWS_DIFF_H
#define ROWS_DIFF_H

#include <stdint.h>

#include "cdc/rows/pages.h"
#include "cdc/rows/schema.h"

/* Rows whose identity is not the rowid are matched in memory, at 56 bytes each.
 * More than this many take several passes over the table. */
#define ROWS_MATCHED_MAX (4u << 20)

struct rows_diff;

/* One change, borrowed. [ROWS_BEFORE] and [ROWS_AFTER]: both rows when it was
 * updated. No row at all: the table itself came, changed or went; its rows
 * follow, or went before. If `lost` is set, rows of the table changed, but
 * cannot be decoded. */
struct rows_change {
    const struct rows_table *table[2];
    const struct rows_row *row[2];
    enum text_encoding encoding;
    bool lost;
};
/* Not 0 ends the call, which returns it. */
typedef int (*rows_change_cb)(void *arg, const struct rows_change *change);

/* `reader` is borrowed. NULL: out of memory. */
struct rows_diff *rows_diff_new(const struct rows_reader *reader);
void rows_diff_free(struct rows_diff *d);

/* The state on the side before; the other one is not looked at. */
int rows_learn(struct rows_diff *d, const struct rows_pages *pages);

/* A transaction wrote these `n` pages. `numbers` NULL: any page may be another
 * one. The pages must stay until rows_end. */
int rows_begin(struct rows_diff *d, const struct rows_pages *pages,
               const uint32_t *numbers, uint32_t n);
/* As often as one likes, with the same result. */
int rows_each(struct rows_diff *d, rows_change_cb change, void *arg);
void rows_end(struct rows_diff *d);

#endif
