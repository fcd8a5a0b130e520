/* The tables at the end of a run, which compare Marmot with its peers. */
#ifndef BENCH_SUMMARY_H
#define BENCH_SUMMARY_H

#include "tests/bench/results.h"

/* The ratio of the control arm to the arm that it repeats. `ratio.n` is 0 if
 * the control did not run. */
struct control {
    struct spread ratio;
    bool noisy;
};

struct control summary_control(const struct results *r, const char *workload);

/* Prints the rows that were measured. Prints nothing if there are none. */
void summary_print(const struct results *r, FILE *out);

#endif
