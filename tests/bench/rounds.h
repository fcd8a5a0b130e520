/* All timed workloads in all arms, round by round: within a round the arms run
 * one after the other, and each round begins with another one. */
#ifndef BENCH_ROUNDS_H
#define BENCH_ROUNDS_H

#include "tests/bench/workload.h"

/* Is this arm, or this workload, part of the run? `compared` lists the arms in
 * which -compare runs the workload, and is NULL if -compare leaves it out. */
bool rounds_arm_chosen(const struct arm_spec *spec, const char *compared,
                       const struct options *o);
bool rounds_workload_chosen(const char *name, bool in_short,
                            const char *compared, const struct options *o);

/* Reports on stderr that a round, counted from 0, begins. */
void rounds_progress(const char *what, int round, int rounds);

/* Failures are notes in the results; the rest goes on. */
void rounds_run(const struct options *o, struct results *r);

#endif
