/* The first phase of an orderly stop: open write transactions finish, and new
 * ones do not begin. Singletons get a long lease. The phase ends at
 * node->stop_at_us at the latest. */
#ifndef NODE_SESSIONS_DRAIN_H
#define NODE_SESSIONS_DRAIN_H

struct database;
struct node;

/* Implements db_env.admits_writers; `data` is the node. */
bool drain_admits_writers(void *data, const struct database *db);

/* Takes back the write locks that idle sessions have kept. Returns true if no
 * transaction is open, or if the time is up. In that case it logs each
 * transaction that is still open. */
bool drain_step(struct node *n);

#endif
