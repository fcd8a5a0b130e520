/* Shows who holds a write lock for long, and logs the waits that this causes.
 *
 * Once a transaction has had the lock for a quarter of a second, its node
 * reports it to all members, about twice a second and at its end. Shorter
 * transactions cause no message. Each node keeps the last report for each
 * database (replication/commit/lock_wait.h). */
#ifndef NODE_ADMIN_LOCK_TRACE_H
#define NODE_ADMIN_LOCK_TRACE_H

#include <stddef.h>
#include <stdint.h>

#include "base/log_once.h"

struct database;
struct node;
struct pane_recent;

/* Limits the rate of the log. It is part of struct watch. */
struct lock_log {
    struct log_once period;
    unsigned lines;    /* The present period has had this many. */
    unsigned unlogged; /* This many long waits have had no line. */
};

/* Call this at every step of the database. */
void lock_trace_step(struct node *n, struct database *db);

/* Handles EXTENSION_LOCK_HOLDER. */
void lock_trace_receive(struct node *n, uint64_t peer, const void *body,
                        size_t len);

/* Logs the long waits that have ended. Call this once a second. */
void lock_trace_tick(struct node *n);

/* Lists the oldest of the long transactions that are open now. */
void lock_trace_see(struct node *n, struct pane_recent *out);

#endif
