/* Asks peers about a transaction that this node has skipped with a snapshot,
 * and answers their questions (replication/commit/outcomes.h).
 *
 * A peer that does not know the transaction stays silent.
 * The caller repeats the question until the deadline of its commit. */
#ifndef NODE_SESSIONS_OUTCOME_QUERY_H
#define NODE_SESSIONS_OUTCOME_QUERY_H

#include "node/node.h"

/* Implements db_env.find_outcome. Returns true and fills *out if the node's
 * history has `txid` of `db`. Otherwise it asks the peers, unless it did so
 * just now according to *asked_us, and arranges for `db` to be woken. */
bool outcome_query(void *node, struct database *db, uint64_t txid,
                   uint64_t *asked_us, struct outcome *out);

/* Handles a MESSAGE_OUTCOME. */
void outcome_query_receive(struct node *n, uint64_t peer, unsigned group,
                           const void *payload, size_t len);

#endif
