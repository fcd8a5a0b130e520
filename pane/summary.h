/* Totals over a node's databases and shards. Pure. */
#ifndef PANE_SUMMARY_H
#define PANE_SUMMARY_H

#include "pane/pane.h"

/* A shorter lag of a copy is normal under load. */
#define COPY_LAG_MS_MAX 5000u

/* The verdict on a database or a cluster. Lists show the databases in this
 * order when they cannot show all. */
enum grade {
    GRADE_UNHEALTHY, /* It cannot be used through this node. */
    GRADE_DEGRADED,  /* It works, but needs attention. */
    GRADE_HEALTHY,
    GRADES
};

/* The worst lag of any copy on one member. */
struct member_lag {
    uint64_t node, txns, ms;
};

/* All zeros is an empty summary. */
struct summary {
    unsigned total, by_grade[GRADES];
    unsigned internal; /* So many of `total` are Marmot's own. */
    unsigned by_shard[SHARDS_MAX];
    uint64_t bytes;
    uint64_t lag_ms;    /* This is the worst lag of a local copy. */
    bool lag_unknown;   /* Some database has no majority. */
    bool limits_losses; /* `may_lose` is set. */
    unsigned may_lose;  /* This is the lowest of any database. */
    struct member_lag lags[NODES_MAX];
    unsigned n_lags;
    unsigned spare_voters; /* Every shard can lose this many more voters. */
    bool without_quorum;   /* Some shard cannot commit. */
    unsigned shards;
};

enum grade database_grade(const struct pane_database *d);
/* Returns true if a receiver fails or has fallen behind. */
bool sink_has_problem(const struct pane_sink *sink);

void summary_add_database(struct summary *s, const struct pane_database *d);
/* These two only raise the worst lags, which summary_add_database includes. */
void summary_add_lags(struct summary *s, const struct pane_database *d);
void summary_add_lag(struct summary *s, const struct member_lag *lag);
void summary_add_shard(struct summary *s, const struct group_status *g);

/* Returns NULL if the member has reported no copy. */
const struct member_lag *summary_lag(const struct summary *s, uint64_t node);
/* Returns how many more nodes can fail before a database stops taking writes.
 */
unsigned summary_may_lose(const struct summary *s, const struct pane_node *n);
/* Returns "unhealthy", "degraded" or "healthy". */
const char *grade_name(enum grade c);

#endif
