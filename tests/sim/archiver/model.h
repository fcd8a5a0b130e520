/* What has really happened to the cluster's databases, and when.
 *
 * An entry takes effect when the first node applies it. The model compares that
 * node's catalog with its own, so it needs nothing from the archiver, and
 * commands with an unknown outcome need no special care. */
#ifndef TESTS_SIM_ARCHIVER_MODEL_H
#define TESTS_SIM_ARCHIVER_MODEL_H

#include "tests/sim/sim.h"

#define MODEL_ITEMS_MAX 256u
#define MODEL_OPEN INT64_MAX

/* A period in which one database had one name. */
struct tenure {
    struct uuid db;
    char name[DB_NAME_MAX + 1];
    unsigned shard;
    int64_t from_ms, to_ms; /* `to_ms` is MODEL_OPEN while the period lasts. */
    bool must_be_recorded;  /* oracle.c sets it. */
};

/* The states of one database have different checksums. */
struct model_state {
    struct uuid db;
    uint64_t checksum;
    int64_t from_ms, to_ms;
};

/* A zeroed struct is empty. It has no pointers, so it can be copied. */
struct model {
    uint64_t applied[SIM_SHARDS];
    struct tenure tenures[MODEL_ITEMS_MAX];
    struct model_state states[MODEL_ITEMS_MAX];
    unsigned n_tenures, n_states;
};

/* NOLINTBEGIN(bugprone-macro-parentheses) */
#define for_each_tenure(t, m)                                                \
    for (struct tenure *t = (m)->tenures; t < (m)->tenures + (m)->n_tenures; \
         t++)
/* NOLINTEND(bugprone-macro-parentheses) */

/* Call it after a node has applied an entry. */
void model_observe(struct model *m, struct group_state *g, uint64_t index);

/* These return NULL if there is no such item. */
struct tenure *model_holder(struct model *m, const char *name, int64_t ms);
const struct model_state *model_state_of(const struct model *m,
                                         const struct uuid *db,
                                         uint64_t checksum);

#endif
