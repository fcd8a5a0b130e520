/* How a proposal keeps its parts outside the log (node/large/large.h). */
#ifndef REPLICATION_COMMIT_LARGE_H
#define REPLICATION_COMMIT_LARGE_H

#include <stdint.h>

#include "base/payload.h"

struct database;
struct large_txn;
struct proposal;

/* How far the voters have come with the parts of a proposal. */
struct large_census {
    bool has_majority; /* A majority has synced all parts. */
    int error;         /* This is why no majority can store them, or 0. */
    uint64_t bytes, majority_bytes; /* This node, and a majority, have these. */
    uint64_t advanced_us;           /* Some voter last got further then. */
};

struct large_env {
    /* Returns NULL while some member cannot read such a transaction. */
    struct large_txn *(*begin)(struct database *db, const struct proposal *p);
    /* Queues a part, and takes the reference. */
    void (*append)(struct large_txn *t, struct payload *part);
    /* A job calls this instead, and waits. Returns 0 or a negative error. */
    int (*write)(struct large_txn *t, struct piece part);
    /* Returns true if no part should be queued until the database is woken. */
    bool (*is_backlogged)(const struct large_txn *t);
    /* No part follows. A host needs `apply_bytes` of space for them. */
    void (*seal)(struct large_txn *t, uint64_t apply_bytes);
    struct large_census (*count)(const struct large_txn *t, unsigned shard);
    /* Ends the use of `t`. `was_sent` tells if its entry has left the node. */
    void (*release)(struct large_txn *t, bool was_sent);
};

#endif
