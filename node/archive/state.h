/* The archiver of a node: its parts, under the names of the files that own
 * them. archiver.c defines the terms and describes the algorithm. */
#ifndef NODE_ARCHIVE_STATE_H
#define NODE_ARCHIVE_STATE_H

#include "node/archive/archiver.h"
#include "node/archive/auto_restore.h"
#include "node/archive/files_order.h"
#include "node/archive/indexer.h"
#include "node/archive/past_names.h"
#include "node/archive/peers.h"
#include "node/archive/timing.h"
#include "node/archive/tracked.h"
#include "node/archive/upkeep.h"
#include "node/archive/upload.h"
#include "node/archive/warnings.h"

struct archiver {
    /* archiver.c sets these fields at the start. */
    struct node *node;
    const struct archive_options *options;
    char url[STORAGE_URL_BYTES]; /* "" if the node only restores. */
    uint64_t url_hash;
    bool restores_own; /* -archive-restore reads the archive at `url`. */
    struct tasks tasks;
    _Atomic uint64_t
        next_request_us;        /* The threads obey -archive-rate by it. */
    struct task cluster_search; /* For archiver_find_cluster(). */
    archiver_cluster_cb on_cluster;
    uv_signal_t stop_signal; /* It receives NOTIFY_STOP_SIGNAL. */

    /* timing.c */
    uv_timer_t timer;
    uv_timer_cb tick;
    uint64_t timer_us; /* When the timer fires, or 0. */

    /* tracked.c */
    struct list tracked;
    struct hash_table by_uuid;
    struct leader_gap leader_gaps[SHARDS_MAX]; /* The last of each shard. */
    bool has_new_commits; /* The cluster has committed since the node began. */

    /* backlog.c */
    struct list behind; /* Ordered by behind_since_us. */
    unsigned n_behind;
    uint64_t round_us; /* When the next round is due. */

    /* upload.c and upload_queue.c */
    struct upload uploads[UPLOADS_MAX];
    struct upload *background; /* One of `uploads`, or NULL. */
    bool has_unrecorded_files; /* The round must end with a record. */
    uint64_t saturated_us;     /* When a due database last found no slot. */
    unsigned upload_failures;  /* The number of consecutive failures. */
    uint64_t paused_until_us;  /* No upload begins before this time. */
    uint64_t files, bytes;     /* Totals for the metrics. */

    /* peers.c and events.c */
    struct archive_peer peers[NODES_MAX];
    uint64_t unseen_peers; /* Bit i: the directory lacks peers[i]'s record. */
    bool has_publishing_peer;
    struct archive_place announced; /* What the peers last received. */
    struct buf reports;             /* The next tick sends them. */

    /* warnings.c */
    struct findings findings;
    struct archive_failure index_failure, upload_failure;
    uint64_t failures; /* A total for the metrics. */

    /* drain.c */
    atomic_bool expects_stop; /* The threads read it too. */
    uint64_t drain_us;        /* When the final uploads began, or 0. */
    unsigned fewest_missing;  /* The shortest backlog since then. */
    uint64_t shrunk_us;       /* When the backlog reached that length. */
    bool stopped;             /* No new task begins. */

    struct files_order files_order;
    struct past_names past_names;
    struct indexer indexer;
    struct upkeep upkeep;
    struct auto_restores auto_restores;
};

_Static_assert(NODES_MAX <= 64, "a mask of peers has 64 bits");

static inline uint64_t archiver_now_us(const struct archiver *a)
{
    return a->node->env.now_us(a->node);
}

static inline bool archiver_has_background(const struct archiver *a,
                                           const struct tracked *t)
{
    return a->background != NULL && a->background->tracked == t;
}

static inline bool archiver_has_directory(const struct archiver *a)
{
    return !storage_is_bucket(a->indexer.task.storage);
}

#endif
