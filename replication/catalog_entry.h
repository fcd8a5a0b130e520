/* The links by which the node finds a database without a search. This is part
 * of struct database, and only node/core/ writes it. */
#ifndef REPLICATION_CATALOG_ENTRY_H
#define REPLICATION_CATALOG_ENTRY_H

#include <stdbool.h>
#include <stdint.h>

#include "base/deadlines.h"
#include "base/hash_table.h"
#include "base/list.h"

struct catalog_entry {
    bool listed; /* Only a database in the catalog can be woken. */
    struct hash_link by_name, by_path, by_uuid;
    struct list in_shard;
    struct list active;    /* An idle database is in no such list. */
    bool woken;            /* It was woken since the last activity_tick. */
    struct deadline timer; /* node_wake_after sets it. */
    /* node/admin/recent.c has counted the commits up to here. `next_txid` is 0
     * before its first look. */
    struct {
        uint64_t next_txid, commits, sum_us;
    } counted;
};

#endif
