/* A change as one line of JSON, as Debezium's payload has it. */
#ifndef ROWS_JSON_H
#define ROWS_JSON_H

#include <stdint.h>

#include "base/buf.h"
#include "cdc/rows/diff.h"
#include "cdc/rows/line.h"

/* Behind it every line ends alike: cdc/rows/line.h relies on that. */
#define ROWS_PLACE ",\"txid\":"
/* In the event of a renamed table, this key directly precedes "ts_ms". */
#define ROWS_RENAMED_FROM ",\"renamed_from\":"

/* Whose change it is. All of it but the time is the same on every node. */
struct rows_source {
    const char *db, *history;
    uint64_t txid;
    uint32_t row, rows; /* which of how many of the transaction */
    int64_t time_ms;
    bool several; /* it stands for all transactions after `since` */
    uint64_t since;
};

/* The line, with its end. Blobs, and texts that are none, are base64. Returns
 * 0, ERR_CORRUPT or out->err. */
int rows_json(const struct rows_change *change,
              const struct rows_source *source, struct buf *out);

/* These write the same line in two parts. Only the second part uses `row` and
 * `rows`, and the first part contains no newline. */
int rows_json_begin(const struct rows_change *change,
                    const struct rows_source *source, struct buf *out);
int rows_json_end(const struct rows_source *source, struct buf *out);

/* A line for a transaction without rows: "none" has changed none; of a "gap"
 * nobody can tell them. `why` may be NULL. */
int rows_json_none(const struct rows_source *source, struct buf *out);
int rows_json_gap(const struct rows_source *source, const char *why,
                  struct buf *out);

/* A text of UTF-8 with its quotes; 0 or out->err. */
int json_text(const char *text, size_t len, struct buf *out);

#endif
