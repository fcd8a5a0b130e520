/* Reads a database's change events as server-sent events, from a given txid.
 *
 *   data: {"op":"c",...}
 *   id: 9c1f03aa52d07e11:1042
 *
 * The id accompanies the last event of a transaction. It is sent alone if the
 * events before it were filtered out.
 *
 * The reader uses only the files. The writer may append to them and delete the
 * oldest at the same time. */
#ifndef NODE_READER_H
#define NODE_READER_H

#include <limits.h>
#include <stdint.h>

#include "base/buf.h"
#include "changes/rows/line.h"

/* The range of events that are durable. */
struct lines_shown {
    uint64_t last; /* This is the newest txid. */
    /* These are the first txid and the size of the file being written. */
    uint64_t first, size;
    uint64_t oldest; /* Events are stored from this txid on. */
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
    /* A raw reader emits JSON lines without framing, and turns steps into gaps.
     * The caller may set this after lines_reader_open(). */
    bool raw;
    /* This is the filter for rows_line_wanted(), or NULL for all tables. The
     * caller may set it after lines_reader_open(). */
    const char *tables;
    /* A raw reader stops before a gap or a step that ends after `pass_upto`,
     * and sets `hole` to its txid. By default it never stops. */
    uint64_t pass_upto, hole;
    uint64_t missing; /* This is the last `hole` that a lost file caused. */
    uint64_t common;  /* This is the last `hole` that every node has. */
    /* An older file of `checked` bytes has `complete` bytes of whole
     * transactions. */
    uint64_t checked, complete;
    char dir[PATH_MAX];
    uint64_t after; /* All events up to this txid have been emitted. */
    bool anywhere;  /* The first event need not directly follow `after`. */
    int fd;         /* It is -1 if no file is open. */
    uint64_t first, at;
    struct buf out; /* The caller takes the events from here. */
    bool in_line;
    size_t end_len;
    char end[128]; /* These are the last bytes read of the current line. */
};

/* Opens a reader for the events after txid `after`, or for all stored events
 * with READ_OLDEST. Returns 0, or ERR_NOT_FOUND if the events that follow
 * `after` are no longer stored. */
#define READ_OLDEST UINT64_MAX
int lines_reader_open(struct lines_reader *r, const char *dir, uint64_t after);
void lines_reader_close(struct lines_reader *r);

/* Appends the next events to r->out, about 100 KiB at a time, or nothing if
 * there are none yet. May run on the pool. Returns 0, ERR_NOT_FOUND as above,
 * or another error. */
int lines_reader_fill(struct lines_reader *r, const struct lines_shown *shown);

#endif
