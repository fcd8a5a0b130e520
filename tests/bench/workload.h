/* The timed workloads: every arm does the same for the same time. */
#ifndef BENCH_WORKLOAD_H
#define BENCH_WORKLOAD_H

#include "tests/bench/arm.h"
#include "tests/bench/results.h"

/* The nodes of Marmot on which the measured workers run. */
enum placement { AT_LEADER, AT_FOLLOWER, ON_ALL_NODES };

struct workload {
    const char *name;
    const char *what;
    enum task task;
    int64_t rows;  /* of TASK_FILL; 0: as many as the database has */
    int writers;   /* workers with this task */
    int databases; /* among which they are spread */
    int beside;    /* more workers that insert, unmeasured */
    bool on_floor; /* the quorum floor can do it */
    bool in_short;
    int readers; /* So many other nodes are read now and then, unmeasured. */
    enum placement placement;
    unsigned pause_us;    /* The pause before each write of TASK_PACED. */
    bool random_order;    /* Its writers take their turns in no pattern. */
    const char *compared; /* The arms that -compare runs, as "a,b", or NULL. */
    double compared_seconds; /* The length of a round there, if it is not 0. */
};

/* What the measured workers of one round did together. */
struct totals {
    double rate, ops, busy, errors, cpu_us;
    double p50_us, p90_us, p99_us, p999_us, max_us;
};

extern const struct workload workloads[];
extern const int workloads_n;

void workload_add_workers(const struct workload *w, struct arm *a,
                          struct crew *crew);

/* Waits for the measured workers, and returns as crew_wait() does. */
int workload_wait(const struct workload *w, const struct arm *a,
                  struct crew *crew, const char **why);

/* Adds up the first `workers` of the crew. Returns 0 or -ENOMEM. */
int workload_totals(const struct crew *crew, int workers, struct totals *t);

/* One arm in one round: start, run, put a line into the results, stop.
 * Returns 0, or an error after a message; then there is no line. */
int workload_run(const struct workload *w, const struct arm_spec *spec,
                 const struct options *o, int round, struct results *r);

#endif
