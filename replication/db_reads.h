/* The part of struct database that decides how current local reads are. */
#ifndef REPLICATION_DB_READS_H
#define REPLICATION_DB_READS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"
#include "replication/commit/visibility.h"

/* Whether programs use the local file. node/copy/readers.c owns this. */
struct db_readers {
    struct list link;  /* In the node's table while `watch` is armed. */
    int watch;         /* The inotify watch that reports the next open. */
    uint64_t until_us; /* The file counts as being read until then. */
    uint64_t check_us; /* The file is checked again then; 0: at once. */
};

/* How old the file may be. node/sessions/freshness.c owns this. The times are
 * those of the lease clock. */
struct db_freshness {
    /* The file has every commit that was acknowledged before this time. */
    uint64_t fresh_us;
    /* `fresh_us` advances to this time when the file reaches `next_txid`. */
    uint64_t next_us, next_txid;
    /* Programs want this age at most, and last said so at `wanted_us`. */
    uint64_t age_us, wanted_us;
    struct list waiting; /* In its shard's list while it needs a new proof. */
    struct list behind;  /* In its shard's list while the file is behind. */
    uint64_t behind_us;  /* The shard's proof when the file fell behind. */
};

struct db_reads {
    struct visibility visibility;
    struct list active; /* node/cluster/in_step.c keeps it in a list. */
    struct db_readers readers;
    struct db_freshness freshness;
    /* Writers have waited since then, or 0. node/cluster/lock_delay.c owns it.
     */
    uint64_t lock_wait_us;
    /* When lock_delay.c announces the local writer to the voters, or 0. */
    uint64_t announce_us;
};

static inline void db_reads_init(struct db_reads *r)
{
    list_init(&r->active);
    list_init(&r->readers.link);
    list_init(&r->freshness.waiting);
    list_init(&r->freshness.behind);
}

static inline void db_reads_close(struct db_reads *r)
{
    visibility_close(&r->visibility);
    list_remove(&r->active);
    list_remove(&r->readers.link);
    list_remove(&r->freshness.waiting);
    list_remove(&r->freshness.behind);
}

#endif
