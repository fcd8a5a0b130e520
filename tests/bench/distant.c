#include "tests/bench/distant.h"

#include <stdlib.h>
#include <unistd.h>

#include "tests/bench/report.h"
#include "tests/bench/rounds.h"

#define DELAY_MS 20
#define SECONDS 6
#define ARMS ARM_NEVER "," ARM_AUTO "," ARM_MARMOT "," ARM_BEFORE
#define WRITE_US 100000 /* A paced write is expected to take about so long. */

static const struct workload distant[] = {
    {"D-leader", "a write at the leader every 0.1 s", TASK_PACED, 0, 1, 1,
     .pause_us = 100000},
    {"D-follower", "a write at a follower every 0.1 s", TASK_PACED, 0, 1, 1,
     .placement = AT_FOLLOWER, .pause_us = 100000},
    {"D-follower-idle", "a write at a follower every 1.5 s", TASK_PACED, 0, 1,
     1, .placement = AT_FOLLOWER, .pause_us = 1500000},
    {"D-turns", "a write on each node in turn, 0.1 s apart", TASK_PACED, 0, 3,
     1, .placement = ON_ALL_NODES, .pause_us = 100000},
    {"D-turns-idle", "a write on each node in turn, 1.5 s apart", TASK_PACED, 0,
     3, 1, .placement = ON_ALL_NODES, .pause_us = 1500000},
    {"D-random", "a write on a random node every 0.1 s", TASK_PACED, 0, 3, 1,
     .placement = ON_ALL_NODES, .pause_us = 100000, .random_order = true},
    {"D-3", "one busy writer on each distant node", TASK_INSERT, 0, 3, 1,
     .placement = ON_ALL_NODES},
    {"D-12", "four busy writers on each distant node", TASK_INSERT, 0, 12, 1,
     .placement = ON_ALL_NODES},
};
#define DISTANT_N (sizeof distant / sizeof *distant)

/* One workload in one arm. After a failure it takes no further part. */
struct run {
    const struct workload *workload;
    struct arm arm;
    struct crew crew;
    bool has_crew;
    bool failed;
};

static bool workload_chosen(const struct workload *w, const struct options *o)
{
    return options_listed(o->workloads, "D") ||
           rounds_workload_chosen(w->name, false, ARMS, o);
}

static bool arm_chosen(const struct arm_spec *spec, const struct options *o)
{
    return spec->kind == KIND_MARMOT && spec->nodes == 3 &&
           (spec->variant & SINGLETON) == 0 && arm_missing(spec, o) == NULL &&
           options_listed(o->arms != NULL ? o->arms : ARMS, spec->name);
}

static void fail_run(struct run *run, int round, const char *why,
                     struct results *r)
{
    results_failed(r, run->workload->name, run->arm.spec->name, round, why);
    run->failed = true;
}

/* Returns the number of runs. */
static int start_clusters(struct run *runs, const struct options *o,
                          struct results *r)
{
    int n = 0;

    for (size_t i = 0; i < DISTANT_N; i++) {
        for (int k = 0; k < arm_specs_n; k++) {
            struct run *run = &runs[n];
            if (!workload_chosen(&distant[i], o) ||
                !arm_chosen(&arm_specs[k], o)) {
                continue;
            }
            if (n++ == 0) {
                fprintf(stderr, "starting clusters with %g ms of delay\n",
                        o->delay_ms);
            }
            run->workload = &distant[i];
            int err = arm_init(&run->arm, &arm_specs[k], o, 1);
            run->arm.cluster.shards = 1;
            run->arm.cluster.first_leads = true;
            if (err != 0 || cluster_launch(&run->arm.cluster, run->arm.seed)) {
                fail_run(run, 0, "cannot make the files of a node", r);
            }
        }
    }
    for (int i = 0; i < n; i++) {
        const char *why;
        if (!runs[i].failed && cluster_wait(&runs[i].arm.cluster, &why) != 0) {
            fail_run(&runs[i], 0, why, r);
        }
    }
    return n;
}

static int start_workers(struct run *run)
{
    const struct workload *w = run->workload;
    int err = crew_init(&run->crew);

    if (err != 0) {
        return err;
    }
    run->has_crew = true;
    workload_add_workers(w, &run->arm, &run->crew);
    for (int i = 0; i < w->writers && w->task == TASK_PACED; i++) {
        struct seat *s = &run->crew.memory->seat[i];
        uint64_t cycle_us = (uint64_t)w->writers * (w->pause_us + WRITE_US);
        s->rows = s->us > cycle_us ? (int64_t)(s->us / cycle_us) : 1;
        s->turn = i;
        s->random_order = w->random_order;
        s->turns = w->writers;
    }
    crew_spawn(&run->crew);
    return 0;
}

static int put_line(struct run *run, int round, struct results *r)
{
    double trip_us = 2000 * run->arm.options->delay_ms;
    struct totals t;
    int err = workload_totals(&run->crew, run->workload->writers, &t);

    if (err != 0) {
        return err;
    }
    results_open_line(r, run->workload->name, run->arm.spec->name, round);
    results_put(r, "p50_trips", t.p50_us / trip_us);
    results_put(r, "max_trips", t.max_us / trip_us);
    if (run->workload->task != TASK_PACED) {
        results_put(r, "commits_per_trip", t.rate * trip_us / 1e6);
    }
    results_put(r, "errors", t.errors);
    results_close_line(r);
    return 0;
}

static void one_round(struct run *runs, int n, int round, struct results *r)
{
    const char *why = "out of memory";

    for (struct run *run = runs; run < runs + n; run++) {
        if (!run->failed && start_workers(run) != 0) {
            fail_run(run, round, "no shared memory", r);
        }
    }
    for (struct run *run = runs; run < runs + n; run++) {
        if (!run->failed && crew_wait_ready(&run->crew, &why) != 0) {
            fail_run(run, round, why, r);
        }
    }
    sync();
    for (int i = 0; i < n; i++) {
        if (!runs[i].failed) {
            crew_go(&runs[i].crew);
            usleep(5000); /* The clusters do not all write at the same time. */
        }
    }
    for (struct run *run = runs; run < runs + n; run++) {
        if (!run->failed &&
            (workload_wait(run->workload, &run->arm, &run->crew, &why) != 0 ||
             put_line(run, round, r) != 0)) {
            fail_run(run, round, why, r);
        }
        if (run->has_crew) {
            crew_close(&run->crew);
            run->has_crew = false;
        }
    }
}

void distant_run(const struct options *given, struct results *r)
{
    struct run *runs = calloc(DISTANT_N * (size_t)arm_specs_n, sizeof *runs);
    struct options o = *given;
    int n;

    if (runs == NULL) {
        abort();
    }
    o.delay_ms = o.delay_ms > 0 ? o.delay_ms : DELAY_MS;
    o.seconds = o.seconds_given ? o.seconds : SECONDS;
    n = start_clusters(runs, &o, r);
    for (int round = 0; round < o.rounds && n > 0; round++) {
        rounds_progress("writes between distant nodes", round, o.rounds);
        one_round(runs, n, round, r);
    }
    for (int i = 0; i < n; i++) {
        arm_stop(&runs[i].arm);
    }
    arm_clean(&o);
    free(runs);
}

void distant_report(struct results *r, FILE *out)
{
    static const char *const metrics[] = {"p50_trips", "max_trips",
                                          "commits_per_trip", "errors", NULL};

    for (size_t i = 0; i < DISTANT_N; i++) {
        report_figures(r, distant[i].name, distant[i].what, metrics, out);
    }
}
