/* The lines of one database: files of a folder, each named by its first txid
 * (20 digits), to which whole transactions are appended.
 *
 * What a crash leaves of a transaction is cut off when the folder is opened.
 * The oldest files go when all together are too large. */
#ifndef NODE_CHANGES_EVENT_LOG_H
#define NODE_CHANGES_EVENT_LOG_H

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "cdc/rows/json.h"

#define EVENT_LOG_FILE_BYTES (64u << 20)
#define EVENT_LOG_NAME "%020" PRIu64 ".jsonl"

/* The txid in the name of a file; 0: it is none of these. */
uint64_t event_log_file(const char *name);

/* Where the first line behind `after` begins. */
size_t event_log_find(const char *bytes, size_t len, uint64_t after);

struct event_log {
    char dir[PATH_MAX];
    char history[ROWS_HISTORY_BYTES];
    uint64_t keep;        /* bytes of all files */
    uint64_t last;        /* all up to that txid is told; 0: nothing yet */
    int fd;               /* of the last file; -1: none is open */
    uint64_t first, size; /* its name, and its bytes without what follows: */
    uint64_t pending;     /* bytes of the transactions that are not synced */
    struct buf out;       /* and those that are not written */
    uint64_t bytes;       /* of all files */
    uint64_t oldest;      /* the name of the first one; 0: there is none */
};

/* The folder is made when it is missing. What another history has left there is
 * set aside. Returns 0 or -errno; then there is nothing to close. */
int event_log_open(struct event_log *l, const char *dir, const char *history,
                   uint64_t keep);
void event_log_close(struct event_log *l);

/* Closes the descriptor until the next call that needs it. */
void event_log_rest(struct event_log *l);

/* What is told behind that transaction is taken back. */
int event_log_cut(struct event_log *l, uint64_t txid);

/* The next transaction begins. Its lines are appended to `l->out`, with
 * event_log_flush now and then. Returns 0 or -errno. */
int event_log_begin(struct event_log *l, uint64_t txid);
int event_log_flush(struct event_log *l);

/* All since the last call is durable, up to `txid`; or, when it fails, as if it
 * had never been. */
int event_log_sync(struct event_log *l, uint64_t txid);
void event_log_abort(struct event_log *l);

#endif
