/* The stored change events of one database. Whole transactions are appended to
 * files in one directory, each named after its first txid (20 digits).
 *
 * Opening the log truncates a transaction that a crash has left incomplete. The
 * oldest files are deleted when the total size exceeds the limit. */
#ifndef NODE_CHANGES_EVENT_LOG_H
#define NODE_CHANGES_EVENT_LOG_H

#include <limits.h>
#include <stdint.h>

#include "base/buf.h"
#include "changes/rows/json.h"

#define EVENT_LOG_FILE_BYTES (64u << 20)
#define EVENT_LOG_NAME "%020" PRIu64 ".jsonl"

/* Returns the txid in a file name, or 0 if it does not name an event file. */
uint64_t event_log_file(const char *name);

/* Returns the offset of the first line whose txid is above `after`. */
size_t event_log_find(const char *bytes, size_t len, uint64_t after);

/* Returns the offset at which the last complete transaction ends. */
size_t event_log_complete(const char *bytes, size_t len,
                          struct rows_place *place);

/* Renames `dir` to BASE.HISTORY.N, and marks it as ended. Returns 0 or -errno.
 */
[[nodiscard]] int event_log_save(const char *dir, const char *base,
                                 const char *history);

struct event_log {
    char dir[PATH_MAX];
    char history[ROWS_HISTORY_BYTES];
    uint64_t keep;  /* This is the limit for `bytes`. */
    uint64_t last;  /* Events are durable up to this txid; 0 if none are. */
    int fd;         /* This is the newest file, or -1 if it is closed. */
    uint64_t inode; /* This identifies the file of `fd`. */
    /* These are the newest file's first txid and its synced size in bytes. */
    uint64_t first, size;
    uint64_t pending; /* This many bytes are written but not synced. */
    struct buf out;   /* These events are not written yet. */
    uint64_t bytes;   /* This is the total size of all files. */
    uint64_t oldest;  /* The oldest file begins at this txid; or 0. */
};

/* Creates the directory if it is missing. A directory with the events of
 * another history is first renamed to DIR.HISTORY.N. Returns 0 or -errno. After
 * an error there is nothing to close. */
int event_log_open(struct event_log *l, const char *dir, const char *history,
                   uint64_t keep);
void event_log_close(struct event_log *l);

/* Returns true if another program is known to have deleted, replaced or
 * truncated the newest file. Writes then fail until the log is opened again. */
bool event_log_is_damaged(const struct event_log *l);

/* Closes the descriptor until the next call that needs it. */
void event_log_rest(struct event_log *l);

/* Removes the events of all transactions after `txid`. */
int event_log_cut(struct event_log *l, uint64_t txid);

/* Begins a transaction. The caller appends its events to `l->out` and calls
 * event_log_flush() periodically. Returns 0 or -errno. */
int event_log_begin(struct event_log *l, uint64_t txid);
[[nodiscard]] int event_log_flush(struct event_log *l);

/* Makes the events appended since the last call durable, up to `txid`. On
 * failure, discards them all. */
[[nodiscard]] int event_log_sync(struct event_log *l, uint64_t txid);
void event_log_abort(struct event_log *l);

/* Appends and syncs a gap from the last event up to `txid`. `why` may be NULL.
 * Returns 0 or -errno. */
int event_log_gap(struct event_log *l, const char *db, uint64_t txid,
                  const char *why);

#endif
