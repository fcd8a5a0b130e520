/* What the cluster has had, and which of it each token may read.
 *
 * A *fact* is one committed state of a database under one name and path. A
 * *lineage* is the facts of one database. They come from the state machine of
 * the first member that applies each entry. */
#ifndef TESTS_SIM_CHECK_GRANTS_H
#define TESTS_SIM_CHECK_GRANTS_H

#include "follow/message.h"
#include "tests/sim/sim.h"

#define FACT_TEXT_BYTES 48
#define FACT_CURRENT UINT64_MAX

struct watched_name;

struct fact {
    uint64_t txid, sum;          /* The sum is 0 for an empty database. */
    uint64_t since_us, until_us; /* The second may be FACT_CURRENT. */
    const struct watched_name *name;
    uint64_t ends; /* The name had lost so many databases by then. */
    char path[FACT_TEXT_BYTES];
};

struct lineage {
    struct uuid id;
    unsigned number;    /* 0, 1, ... */
    struct fact *facts; /* The oldest is first. */
    size_t count;
    /* The current fact in each shard, as its index plus one, or else 0. A
     * database that moves is in two shards. */
    size_t current[SIM_SHARDS];
};

struct grants;
struct grants *grants_new(void);
void grants_free(struct grants *g);

/* Returns NULL after the last one. */
const struct lineage *grants_lineage(const struct grants *g, unsigned number);
/* Returns the newest current fact, or NULL if the database is gone. */
const struct fact *lineage_now(const struct lineage *l);
const char *fact_name(const struct fact *f);

/* Returns NULL unless a live token has this label. */
const struct follower_token *grants_token(const struct grants *g,
                                          const char *label);
/* The operator began to create this token at that time. */
void grants_requested(struct grants *g, uint64_t token_id, uint64_t since_us);

/* A token can race with the end of a name, and then either result is right. */
enum grant { GRANT_NO, GRANT_EITHER, GRANT_YES };
enum grant grants_decide(const struct grants *g, uint64_t token_id,
                         const struct fact *f);

/* A source sends `m` on a connection that it admitted at that time. */
void check_follower_message(struct sim *s, uint64_t token_id,
                            uint64_t admitted_us,
                            const struct follower_message *m);

#endif
