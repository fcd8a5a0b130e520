/* The part of a database that only node/sessions/ can see. */
#ifndef NODE_SESSIONS_DB_STATE_H
#define NODE_SESSIONS_DB_STATE_H

#include <stdint.h>

#include "base/list.h"

/* How old the file may be. freshness.c owns this. The times are those of the
 * lease clock. */
struct db_freshness {
    struct database *db;
    /* The file has every commit that was acknowledged before this time. */
    uint64_t fresh_us;
    /* `fresh_us` advances to this time when the file reaches `next_txid`. */
    uint64_t next_us, next_txid;
    /* Programs want this age at most, and last said so at `wanted_us`. */
    uint64_t age_us, wanted_us;
    uint64_t highest_txid; /* The file has had it since it was last current. */
    struct list waiting;   /* In its shard's list while it needs a new proof. */
    struct list behind;    /* In its shard's list while the file is behind. */
    uint64_t behind_us;    /* The shard's proof when the file fell behind. */
};

#endif
