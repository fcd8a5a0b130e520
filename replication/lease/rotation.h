/* Predicts the next writer of a database from the order of the last ones.
 *
 * Behind a round-robin load balancer, nodes write in a repeating order. The
 * next node can then request the lease before its program needs it, which saves
 * a round trip. That is an ordinary request, so a wrong prediction costs the
 * real writer a recall and affects no safety rule. */
#ifndef REPLICATION_LEASE_ROTATION_H
#define REPLICATION_LEASE_ROTATION_H

#include <stdint.h>

struct machine_db;

/* An order is recognized if it repeats after at most this many transactions. */
#define ROTATION_PERIOD_MAX 12u

/* Returns the node that writes next if the order of the last transactions
 * continues. Returns 0 if no order repeats, or if the last writer is next. */
uint64_t rotation_next(const struct machine_db *m);

#endif
