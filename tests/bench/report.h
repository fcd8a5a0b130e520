/* The end of a run: summaries as JSON lines, and the table for people. */
#ifndef BENCH_REPORT_H
#define BENCH_REPORT_H

#include "tests/bench/options.h"
#include "tests/bench/results.h"

/* What was measured on what, as the first line. */
void report_machine(const struct options *o, bool realtime, struct results *r);

/* Reports the `metrics`, a list that ends with NULL, of each arm that has them.
 */
void report_figures(struct results *r, const char *workload, const char *what,
                    const char *const *metrics, FILE *out);

/* Medians and ratios: into the lines, and as a table on `out`. */
void report_end(struct results *r, FILE *out);

#endif
