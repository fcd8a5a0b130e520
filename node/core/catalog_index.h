/* The state of catalog.c. */
#ifndef NODE_CORE_CATALOG_INDEX_H
#define NODE_CORE_CATALOG_INDEX_H

#include "base/hash_table.h"
#include "base/limits.h"
#include "base/list.h"
#include "node/core/totals.h"

/* Each user of catalog_next has its own position in the list. */
enum catalog_cursor { CURSOR_ACTIVITY, CURSOR_FILES, CURSOR_READY, CURSORS };

struct catalog_index {
    unsigned count;
    struct hash_table by_name, by_path, by_uuid, by_inode;
    struct list shards[SHARDS_MAX];
    struct list leased[SHARDS_MAX];
    unsigned shard_counts[SHARDS_MAX];
    struct list active;
    struct totals totals;
    /* These wait for their turn in copy/writeback.c, by the size of the WAL. */
    struct list small_checkpoints, large_checkpoints;
    /* The last small checkpoint began at this time. */
    uint64_t small_checkpoint_us;
    uint64_t wal_grown_us; /* A WAL last grew at this time. */
    struct list unchecked; /* copy/control/file_watch.c looks at these soon. */
    /* copy/hard_links.c reads no directory before this time. */
    uint64_t next_scan_us;
    /* A database may last have left this node's view of a shard at this time of
     * the lease clock. catalog/db_group.c owns it. */
    uint64_t departure_us;
    struct list *cursors[CURSORS]; /* These point into node.databases. */
};

#endif
