/* The lines of a database as server-sent events, from a txid on.
 *
 *   data: {"op":"c",...}
 *   id: 9c1f03aa52d07e11:1042
 *
 * The id stands with the last line of a transaction, or alone, when what came
 * up to there is left out.
 *
 * Reads files only; the writer may append to them, and delete the oldest. */
#ifndef NODE_READER_H
#define NODE_READER_H

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "cdc/rows/line.h"

/* How far lines are durable. */
struct lines_shown {
    uint64_t last;        /* txid */
    uint64_t first, size; /* the file that is written to */
    uint64_t oldest;      /* txid from which on they are kept */
};

/* The state of reader_strict.c. */
struct strict_state {
    bool on;
    uint32_t row, rows;          /* the new numbers in this transaction */
    struct rows_place place;     /* of the event that is being copied */
    uint64_t body_end, line_end; /* its offsets in the file */
    uint64_t delivered;          /* the txid of the last event in the output */
};

struct lines_reader {
    struct strict_state strict;
    bool raw; /* lines alone; steps are gaps. May be set after the opening */
    const char *tables; /* likewise; as for rows_line_wanted. NULL: all */
    /* A raw reader stops before a gap or a step that ends after `pass_upto`,
     * and sets `hole` to its txid. By default it never stops. */
    uint64_t pass_upto, hole;
    char dir[PATH_MAX];
    uint64_t after; /* all up to that is sent */
    bool anywhere;  /* the first line may begin where it wants */
    int fd;         /* -1: none is open */
    uint64_t first, at;
    struct buf out; /* events */
    bool in_line;
    size_t end_len;
    char end[128]; /* of the line at hand, so far */
};

/* READ_OLDEST: all that is kept. Returns 0, or ERR_NOT_FOUND: what came after
 * `after` is not kept any more. */
#define READ_OLDEST UINT64_MAX
int lines_reader_open(struct lines_reader *r, const char *dir, uint64_t after);
void lines_reader_close(struct lines_reader *r);

/* Append what comes next to r->out, some 100 KiB at once; nothing: that is all
 * for now. May run on the pool. Returns 0, ERR_NOT_FOUND as above, or another
 * error. */
int lines_reader_fill(struct lines_reader *r, const struct lines_shown *shown);

#endif
