/* The links by which the node finds a database without a search. Only
 * node/core/ writes them. */
#ifndef NODE_CORE_CATALOG_ENTRY_H
#define NODE_CORE_CATALOG_ENTRY_H

#include <stdint.h>

#include "base/deadlines.h"
#include "base/hash_table.h"
#include "base/list.h"

enum pace_kind { PACE_OPEN, PACE_ENROLL, PACE_FETCH, PACE_KINDS };

/* The place of a database in a queue of node/core/pace.h. */
struct pace_ticket {
    enum { PACE_NONE, PACE_WAITING, PACE_RUNNING, PACE_UNCOUNTED } state;
    enum pace_kind kind;
    struct list link;
    uint64_t since_us; /* It began to run at this time. */
    bool refused;      /* Its request was refused in this step. */
};

/* What one database contributes to the sums of node/core/totals.h. */
struct totals_share {
    uint64_t bytes;
    uint64_t reported; /* Bit i is set if member i has reported its copy. */
    uint32_t shard;
    uint8_t grade, may_lose;
    bool known, freshness_unknown;
};

struct totals_entry {
    struct totals_share share;
    struct list changed, in_grade;
};

struct catalog_entry {
    struct database *db;
    bool listed; /* Only a database in the catalog can be woken. */
    struct hash_link by_name, by_path, by_uuid, by_inode;
    struct pace_ticket pace;
    struct list unchecked; /* Its files are waiting to be checked. */
    struct list in_shard;
    unsigned shard;        /* `in_shard` is in the list of this shard. */
    struct list leased;    /* See catalog_note_lease. */
    struct list active;    /* An idle database is in no such list. */
    bool woken;            /* It was woken since the last activity_tick. */
    struct deadline timer; /* node_wake_after sets it. */
    struct totals_entry totals;
};

/* Returns the database whose entry has `link` as its `member`. */
#define CATALOG_DB(link, member) \
    (LIST_ENTRY(link, struct catalog_entry, member)->db)

#endif
