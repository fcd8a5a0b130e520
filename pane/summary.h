/* Totals over a node's databases, and the verdict on the cluster that
 * `marmot status` and the dashboard lead with. Pure. */
#ifndef PANE_SUMMARY_H
#define PANE_SUMMARY_H

#include "pane/pane.h"

/* Lists show the databases in this order when they cannot show all. */
enum condition {
    CONDITION_UNHEALTHY, /* It cannot be used through this node. */
    CONDITION_DEGRADED,  /* Another node's copy is unavailable or lags. */
    CONDITION_HEALTHY,
    CONDITIONS
};

/* The worst lag of any copy on one member. */
struct member_lag {
    uint64_t node, txns, ms;
};

/* All zeros is an empty summary. */
struct summary {
    unsigned total, by_condition[CONDITIONS];
    unsigned by_shard[SHARDS_MAX];
    uint64_t bytes;
    uint64_t lag_ms;    /* This is the worst lag of a local copy. */
    bool lag_unknown;   /* Some database has no majority. */
    bool limits_losses; /* `may_lose` is set. */
    unsigned may_lose;  /* This is the lowest of any database. */
    struct member_lag lags[NODES_MAX];
    unsigned n_lags;
    unsigned members, connected;
    unsigned spare_voters; /* Every shard can lose this many more voters. */
    bool too_few_voters;   /* Some shard has no connected majority. */
    char absent[512];      /* This names the members that are not connected. */
    bool without_quorum;   /* Some shard cannot commit. */
    unsigned shards;
    /* This names a singleton with a problem, preferably one that is down. */
    char singleton[DB_NAME_MAX + 64];
    bool singleton_down;
    bool archive_far_behind;
};

enum condition database_condition(const struct pane_database *d);
/* Returns true if a receiver fails or has fallen behind. */
bool sink_has_problem(const struct pane_sink *sink);

void summary_add_database(struct summary *s, const struct pane_database *d);
/* These two only raise the worst lags, which summary_add_database includes. */
void summary_add_lags(struct summary *s, const struct pane_database *d);
void summary_add_lag(struct summary *s, const struct member_lag *lag);
void summary_add_peer(struct summary *s, const struct peer_status *p);
void summary_add_singleton(struct summary *s,
                           const struct pane_singleton *role);
void summary_add_shard(struct summary *s, const struct group_status *g);

/* Returns NULL if the member has reported no copy. */
const struct member_lag *summary_lag(const struct summary *s, uint64_t node);
/* Returns how many more nodes can fail before a database stops taking writes.
 */
unsigned summary_may_lose(const struct summary *s, const struct pane_node *n);
/* Returns the cluster's condition as this node sees it, with one sentence. */
enum condition summary_verdict(const struct summary *s,
                               const struct pane_node *n, char *text,
                               size_t size);
/* Returns "unhealthy", "degraded" or "healthy". */
const char *condition_name(enum condition c);

#endif
