/* Checks read-your-writes:
 *
 * - A node reports a transaction as visible only if a program that opens its
 *   file sees that transaction.
 * - When a commit is answered, every copy that counts as in step has reported
 *   it. */
#ifndef TESTS_SIM_CHECK_READS_H
#define TESTS_SIM_CHECK_READS_H

#include "tests/sim/sim.h"

/* The node is sending SESSION_COMMITTED for transaction `txid` of `db`. */
void reads_committed(struct sim_node *n, struct database *db, uint64_t txid);

#endif
