/* Formats a change as one line of JSON, in the form of a Debezium payload. */
#ifndef ROWS_JSON_H
#define ROWS_JSON_H

#include <stdint.h>

#include "base/buf.h"
#include "changes/rows/diff.h"
#include "changes/rows/line.h"

/* From this key on, all events have the same layout. changes/rows/line.h relies
 * on that. */
#define ROWS_PLACE ",\"txid\":"
/* In the event of a renamed table, this key directly precedes "ts_ms". */
#define ROWS_RENAMED_FROM ",\"renamed_from\":"

/* The origin of a change. All fields but the time are the same on every
 * node. */
struct rows_source {
    const char *db, *history;
    uint64_t txid;
    /* The event's index, and the transaction's event count. */
    uint32_t row, rows;
    int64_t time_ms;
    bool several; /* The event covers all transactions after `since`. */
    uint64_t since;
};

/* Appends the event and a newline. Blobs and invalid text are encoded as
 * base64. Returns 0, ERR_CORRUPT or out->err. */
int rows_json(const struct rows_change *change,
              const struct rows_source *source, struct buf *out);

/* These write the same line in two parts. Only the second part uses `row` and
 * `rows`, and the first part contains no newline. */
int rows_json_begin(const struct rows_change *change,
                    const struct rows_source *source, struct buf *out);
int rows_json_end(const struct rows_source *source, struct buf *out);

/* Appends an event without rows: "none" if the transaction changed no row, or
 * "gap" if its rows cannot be determined. `why` may be NULL. */
int rows_json_none(const struct rows_source *source, struct buf *out);
int rows_json_gap(const struct rows_source *source, const char *why,
                  struct buf *out);

/* Appends UTF-8 text as a quoted JSON string. Returns 0 or out->err. */
int json_text(const char *text, size_t len, struct buf *out);

#endif
