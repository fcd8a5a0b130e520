/* A receipt identifies the newest message that JetStream has acknowledged for a
 * database. The receipts are kept in a file (FORMATS.md), because the node
 * may lose power together with the server. The caller provides the locking. */
#ifndef SINKS_RECEIPTS_H
#define SINKS_RECEIPTS_H

#include "base/limits.h"
#include "changes/rows/line.h"

struct receipt {
    char db[DB_NAME_MAX + 1]; /* It is "" in an unreadable record. */
    char history[ROWS_HISTORY_BYTES];
    uint64_t txid;
    uint64_t sequence; /* It is 0 once the message is known to be lost. */
    uint64_t hash;     /* This is the cursor_hash() of the message. */
    int64_t time;      /* It counts seconds since 1970. */
};

struct receipts {
    struct receipt *all;
    size_t n;
    size_t recent; /* A search begins at this index. */
    int fd;        /* It is -1 if the receipts are only in memory. */
};

/* `path` may be NULL. Returns 0 or -errno; `r` is usable in either case. */
int receipts_open(struct receipts *r, const char *path);
/* Returns NULL if the database has no receipt. */
struct receipt *receipts_find(struct receipts *r, const char *db);
/* Keeps the receipt in memory, unless its database has a later one. Returns 0
 * or -ENOMEM. */
int receipts_put(struct receipts *r, const struct receipt *receipt);
/* Writes an element of r->all, without a sync. Returns 0 or -errno. */
int receipts_write(const struct receipts *r, const struct receipt *receipt);

#endif
