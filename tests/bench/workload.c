#include "tests/bench/workload.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "tests/bench/process.h"

#define GRACE_MS 60000
#define READ_PAUSE_US 10000

#define WITH_SQLITE ARM_MARMOT "," ARM_BEFORE "," ARM_SQLITE
#define WITH_POSTGRES ARM_MARMOT "," ARM_BEFORE "," ARM_POSTGRES
#define WITH_BOTH WITH_POSTGRES "," ARM_SQLITE "," ARM_NORMAL

const struct workload workloads[] = {
    {"W1", "one writer", TASK_INSERT, 0, 1, 1, .on_floor = true,
     .in_short = true, .compared = WITH_BOTH},
    {"W1-read", "one writer, readers on the followers", TASK_INSERT, 0, 1, 1,
     .readers = 2, .compared = WITH_SQLITE, .compared_seconds = 1},
    {"W2-16", "16 writers on one database", TASK_INSERT, 0, 16, 1,
     .on_floor = true, .in_short = true, .compared = WITH_BOTH},
    {"W2-16-all", "16 writers on one database, spread over all nodes",
     TASK_INSERT, 0, 16, 1, .placement = ON_ALL_NODES, .compared = WITH_SQLITE,
     .compared_seconds = 1},
    {"W3-4", "4 writers on 4 databases", TASK_INSERT, 0, 4, 4,
     .on_floor = true},
    {"W3", "16 writers on 16 databases", TASK_INSERT, 0, 16, 16,
     .on_floor = true, .in_short = true, .compared = WITH_POSTGRES,
     .compared_seconds = 10},
    {"W4", "batches of 1,000 rows", TASK_FILL, 1000, 1, 1, .in_short = true,
     .compared = WITH_BOTH},
    {"W4-200", "200 batches of 1,000 rows", TASK_BATCHES, 200, 1, 1,
     .compared = WITH_POSTGRES},
    {"R1", "point reads", TASK_READ, 0, 1, 1, .in_short = true,
     .compared = WITH_SQLITE "," ARM_CONTROL, .compared_seconds = 0.5},
    {"R2-follower", "point reads on a follower during writes", TASK_READ, 0, 1,
     1, .beside = 1, .placement = AT_FOLLOWER, .compared = WITH_SQLITE,
     .compared_seconds = 0.5},
};
const int workloads_n = sizeof workloads / sizeof *workloads;

int workload_totals(const struct crew *crew, int workers, struct totals *t)
{
    float *all = malloc(sizeof *all * SAMPLES_MAX * (size_t)workers);
    size_t n = 0;

    if (all == NULL) {
        return -ENOMEM;
    }
    *t = (struct totals){0};
    for (int i = 0; i < workers; i++) {
        const struct seat *s = &crew->memory->seat[i];
        for (size_t k = 0; k < s->samples; k++) {
            all[n++] = crew->memory->sample[i][k];
        }
        t->rate += s->elapsed_us == 0
                       ? 0
                       : (double)s->ops * 1e6 / (double)s->elapsed_us;
        t->ops += (double)s->ops;
        t->cpu_us += (double)s->cpu_us;
        t->busy += (double)s->busy;
        t->errors += (double)s->errors;
    }
    stats_sort(all, n);
    t->p50_us = stats_percentile(all, n, 50);
    t->p90_us = stats_percentile(all, n, 90);
    t->p99_us = stats_percentile(all, n, 99);
    t->p999_us = stats_percentile(all, n, 99.9);
    t->max_us = stats_percentile(all, n, 100);
    free(all);
    return 0;
}

/* What all measured workers did, as one line. */
static int put_line(const struct workload *w, const struct arm *a,
                    const struct crew *crew, double nodes_us, int round,
                    struct results *r)
{
    struct totals t;
    int err = workload_totals(crew, w->writers, &t);

    if (err != 0) {
        return err;
    }
    results_open_line(r, w->name, a->spec->name, round);
    results_put(r, "rate", t.rate);
    results_put(r, "ops", t.ops);
    results_put(r, "p50_us", t.p50_us);
    results_put(r, "p90_us", t.p90_us);
    results_put(r, "p99_us", t.p99_us);
    results_put(r, "p999_us", t.p999_us);
    results_put(r, "max_us", t.max_us);
    results_put(r, "client_cpu_us", t.ops > 0 ? t.cpu_us / t.ops : 0);
    results_put(r, "nodes_cpu_us", t.ops > 0 ? nodes_us / t.ops : 0);
    results_put(r, "rss_mb", arm_largest_mb(a));
    results_put(r, "busy", t.busy);
    results_put(r, "errors", t.errors);
    results_close_line(r);
    return 0;
}

/* Of all processes that serve. */
static double nodes_cpu_us(const struct arm *a)
{
    const pid_t *pids;
    int n = arm_nodes(a, &pids);
    double sum = 0;

    for (int i = 0; i < n; i++) {
        sum += process_cpu_us(pids[i]);
    }
    return sum;
}

/* Returns the node of a measured worker, or -1 for the writers' usual node. */
static int node_of(const struct workload *w, const struct arm *a, int worker)
{
    int nodes = a->cluster.nodes;

    if (nodes == 0 || w->placement == AT_LEADER) {
        return -1;
    }
    return w->placement == ON_ALL_NODES
               ? worker % nodes
               : (arm_writer_node(a, worker % w->databases) + 1) % nodes;
}

void workload_add_workers(const struct workload *w, struct arm *a,
                          struct crew *crew)
{
    for (int i = 0; i < w->writers; i++) {
        struct seat *s = arm_add(a, crew, i % w->databases, node_of(w, a, i));
        s->pause_us = w->pause_us;
        s->task = w->task;
        s->rows = w->rows > 0 ? w->rows : s->rows;
    }
    for (int i = 0; i < w->beside; i++) {
        struct seat *s = arm_add(a, crew, 0, -1);
        s->task = TASK_INSERT;
    }
    for (int i = 1; i <= w->readers; i++) {
        int nodes = a->cluster.nodes;
        struct seat *s = arm_add(
            a, crew, 0, nodes == 0 ? -1 : (arm_writer_node(a, 0) + i) % nodes);
        s->task = TASK_READ;
        s->pause_us = READ_PAUSE_US;
    }
}

int workload_wait(const struct workload *w, const struct arm *a,
                  struct crew *crew, const char **why)
{
    unsigned ms = (unsigned)(a->options->seconds * 1000) + GRACE_MS;

    return crew_wait(crew, w->writers, ms, why);
}

static int with_crew(const struct workload *w, struct arm *a, int round,
                     struct results *r, const char **why)
{
    double nodes_us = 0;
    struct crew crew;
    int err = crew_init(&crew);

    if (err != 0) {
        *why = "no shared memory";
        return err;
    }
    workload_add_workers(w, a, &crew);
    err = crew_start(&crew, why);
    if (err == 0) {
        sync(); /* what was copied does not disturb */
        nodes_us = nodes_cpu_us(a);
        crew_go(&crew);
        err = workload_wait(w, a, &crew, why);
    }
    if (err == 0) {
        err = put_line(w, a, &crew, nodes_cpu_us(a) - nodes_us, round, r);
    }
    if (err != 0) {
        results_failed(r, w->name, a->spec->name, round, *why);
    }
    crew_close(&crew);
    return err;
}

int workload_run(const struct workload *w, const struct arm_spec *spec,
                 const struct options *o, int round, struct results *r)
{
    const char *why = "";
    struct arm a;
    int err = arm_init(&a, spec, o, w->databases);

    if (err != 0) {
        fprintf(stderr, "bench: cannot make a folder in %s\n", o->folder);
        return err;
    }
    err = arm_start(&a, &why);
    if (err == 0) {
        err = with_crew(w, &a, round, r, &why);
    } else {
        results_failed(r, w->name, spec->name, round, why);
    }
    arm_stop(&a);
    return err;
}
