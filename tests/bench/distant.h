/* What writes cost between three distant voters, in network round trips.
 *
 * These workloads mostly wait for the network. They therefore all run at the
 * same time, each arm and workload in a cluster of its own, and the clusters
 * serve all rounds. */
#ifndef BENCH_DISTANT_H
#define BENCH_DISTANT_H

#include "tests/bench/options.h"
#include "tests/bench/results.h"

/* Runs the chosen workloads. A failure becomes a note in the results. */
void distant_run(const struct options *o, struct results *r);

/* Prints the figures of each workload and arm, and adds them as notes. */
void distant_report(struct results *r, FILE *out);

#endif
