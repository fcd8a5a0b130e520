/* Sums over the hosted databases, so that /status and /metrics need not visit
 * the idle ones.
 *
 * Each database contributes its last recorded share. The share is out of date
 * if the database is active or in `changed`, and node/admin/overview.c records
 * those again before it reads the sums. */
#ifndef NODE_CORE_TOTALS_H
#define NODE_CORE_TOTALS_H

#include "node/core/catalog_entry.h"
#include "pane/summary.h"

/* Part of struct catalog_index. */
struct totals {
    struct list changed;
    struct list by_grade[GRADES];
    unsigned grades[GRADES];
    unsigned shards[SHARDS_MAX];
    /* may_lose[i] counts the databases whose `may_lose` is i. */
    unsigned may_lose[NODES_MAX];
    /* reported[i] counts the copies that member i has reported. */
    unsigned reported[NODES_MAX];
    unsigned freshness_unknown;
    uint64_t bytes;
    /* The shares of each shard were recorded in this state of the cluster. */
    uint64_t cluster_states[SHARDS_MAX];
};

void totals_init(struct totals *t);
/* Prepares the entry of a new database. */
void totals_enter(struct totals *t, struct totals_entry *e);
/* Call this before a database is freed. */
void totals_leave(struct totals *t, struct totals_entry *e);

/* Notes that the share may be out of date. */
void totals_note_change(struct totals *t, struct totals_entry *e);
/* Replaces the share of a database. */
void totals_record(struct totals *t, struct totals_entry *e,
                   const struct totals_share *share);

#endif
