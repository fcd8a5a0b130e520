/* Bounds on the age of the local files, for PRAGMA marmot_wait='now',
 * MARMOT_READ and /health?age=MS.
 *
 * A file is "fresh as of T" if it has every commit that was acknowledged on any
 * node before T. Such a time follows from a proof of the shard (read_index.h),
 * once the file has all that the state machine had then. Proofs are made only
 * on demand. */
#ifndef NODE_SESSIONS_FRESHNESS_H
#define NODE_SESSIONS_FRESHNESS_H

#include "node/node.h"

/* If `s` waits for "now", replaces that with a txid as soon as it is known. */
void freshness_find_txid(struct database *db, struct session *s);

/* Call at every step. It keeps the time in the slot file current while programs
 * ask for a bounded age. */
void freshness_step(struct node *n, struct database *db);
/* The file is no fresher than `moment_us`. */
void freshness_limit(struct database *db, uint64_t moment_us);

/* Visits each database of the shard whose file lacks commits, with the time as
 * of which it is fresh, or 0. The others are as fresh as the shard's proof. */
typedef void freshness_visit(void *arg, struct database *db, uint64_t fresh_us);
void freshness_each_behind(struct group_state *g, freshness_visit *visit,
                           void *arg);

/* Returns true if all files are fresh as of `moment_us` (clock_boot_us).
 * Otherwise it fills `why` and asks for the proofs that are missing. */
bool freshness_of_node(struct node *n, uint64_t moment_us, char *why,
                       size_t size);
/* The same, but ignores the files that the cluster does not know. */
bool freshness_of_replicated(struct node *n, uint64_t moment_us, char *why,
                             size_t size);

/* Returns 0 if the file of database `name` is fresh as of `moment_us`, ERR_BUSY
 * if a later call may succeed, ERR_NO_LEADER if the node has no majority,
 * ERR_NOT_FOUND if it has no readable copy, and ERR_CLOSED if it is stopping.
 */
int freshness_of_database(struct node *n, const char *name, uint64_t moment_us);

#endif
