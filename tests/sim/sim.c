/* sim SEED [--trace]    one run
 * sim FROM-TO           many, one after the other; stops at none
 *
 * --quiet prints violations only;  --far-names renames between groups, too;
 * --churn does that all the time, with short logs;
 * --slow-copies makes each copy of a database outlast several compactions;
 * --refuse runs the nodes with -single-copy refuse;
 * --pauses pauses jobs between two file system calls;
 * --bursts makes the sessions write in bursts, and so in long chains;
 * --many does that with 12 writers on each node;
 * --checkpoints adds programs' checkpoints, unwritten pages and role changes;
 * --singleton adds a singleton, and --mirror one with mirrored files;
 * --followers adds followers and relays;
 * --large gives every transaction with parts, and every import, a parts file;
 * --exemptions lists the checks' exemptions, and how many runs used each;
 * --deny=NAME makes the checks fail where they would use that exemption;
 * --mutant=N and --off=N make the mistakes of enum sim_mutant and take out the
 * rules of tests/unit/consensus/rules_off.h.
 *
 * Without options, the seed chooses among the workloads: three seeds in seven
 * crowd one database, one in seven has bursts, one in 30 has many writers, a
 * third has checkpoints, three in ten have a singleton, and four in ten have
 * parts files. Polling replaces the futex, so no run can find a lost wake-up.
 *
 * In a report, `direct` counts the commits through the chain buffer, `reserved`
 * the turns reserved without the node, and `ahead` is the most transactions
 * that a chain had beyond its file. `singleton` counts the starts, their
 * commits and the entries that were rejected for their stamp. */
#include <inttypes.h>
#include <malloc.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/sim/sim.h"

/* A run reuses this much memory of the one before, without page faults. */
#define KEPT_BYTES (128 << 20)

/* What is said when a run dies; written down before it begins. */
static char last_words[64];

static void on_abort(int signum)
{
    if (write(STDERR_FILENO, last_words, strlen(last_words)) < 0) {
        _exit(3);
    }
    signal(signum, SIG_DFL);
    raise(signum);
}

static void print_report(uint64_t seed, const struct sim_report *r)
{
    printf(
        "seed %" PRIu64 " %s hash=%016" PRIx64 " s=%" PRIu64 " events=%" PRIu64
        " entries=%" PRIu64 " commits=%" PRIu64 " conflicts=%" PRIu64
        " failures=%" PRIu64 " unknown=%" PRIu64 " kills=%" PRIu64 "+%" PRIu64
        "+%" PRIu64 " stops=%" PRIu64 " moments=%" PRIu64 " elections=%" PRIu64
        " partitions=%" PRIu64 "+%" PRIu64 " breaks=%" PRIu64 " hangs=%" PRIu64
        " lost=%" PRIu64 " doubled=%" PRIu64 " transfers=%" PRIu64
        " images=%" PRIu64 " retaken=%" PRIu64 " resumed=%" PRIu64
        " snapshots=%" PRIu64 " installs=%" PRIu64 " catchups=%" PRIu64
        " asides=%" PRIu64 " syncs=%" PRIu64 " members=%" PRIu64 "+%" PRIu64
        "+%" PRIu64 "+%" PRIu64 " drops=%" PRIu64 "+%" PRIu64 "+%" PRIu64
        "+%" PRIu64 " chained=%" PRIu64 " direct=%" PRIu64 " reserved=%" PRIu64
        " ahead=%" PRIu64 " renames=%" PRIu64 " changes=%" PRIu64
        " refusals=%" PRIu64,
        seed, r->violated ? "VIOLATION" : "ok", r->hash,
        (uint64_t)(r->end_us / SECOND), r->events, r->entries, r->commits,
        r->conflicts, r->failures, r->unknown, r->kills, r->power_cuts,
        r->disk_failures, r->stops, r->moments, r->elections, r->partitions,
        r->one_ways, r->breaks, r->hangs, r->lost, r->duplicated, r->transfers,
        r->images, r->retaken, r->resumed, r->snapshots, r->installs,
        r->catchups, r->asides, r->syncs, r->joins, r->removals, r->wipes,
        r->moves, r->drops, r->put_aside, r->attached, r->detached, r->chained,
        r->direct, r->reserved, r->ahead, r->renames, r->changes, r->refusals);
    for (unsigned i = 0; i < FILE_FAULTS; i++) {
        printf("%s%" PRIu64, i == 0 ? " file_faults=" : "+", r->file_faults[i]);
    }
    printf(" singleton=%" PRIu64 "+%" PRIu64 "+%" PRIu64, r->instances,
           r->instance_commits, r->stale);
    for (unsigned i = 0; i < FOLLOWER_COUNTS; i++) {
        printf("%s%" PRIu64, i == 0 ? " followers=" : "+", r->followers[i]);
    }
    printf(" uploads=%" PRIu64 " large=%" PRIu64, r->uploads, r->large);
    printf(" imports=%" PRIu64 " backups=%" PRIu64 "%s%s\n", r->imports,
           r->backups, r->violated ? ": " : "", r->violated ? r->why : "");
}

static void add_options(struct sim_plan *plan, const struct sim_plan *extra)
{
    plan->print = extra->print;
    plan->mutant = extra->mutant;
    plan->off = extra->off;
    plan->denied = extra->denied;
    plan->checkpoints = plan->checkpoints || extra->checkpoints;
    plan->singleton = plan->singleton || extra->singleton || extra->mirror;
    plan->mirror = plan->mirror || extra->mirror;
    /* A demotion beside a witness leaves one host, which cannot write. */
    plan->refuse_single_copy =
        extra->refuse_single_copy && !(plan->witness && plan->checkpoints);
    plan->far_names = extra->far_names;
    plan->pauses = plan->pauses || extra->pauses;
    plan->large = plan->large || extra->large;
    plan->bursts = plan->bursts || extra->bursts;
    plan->crowded = plan->crowded || extra->bursts;
    if (extra->extra_writers != 0) {
        plan->extra_writers = extra->extra_writers;
    }
    if (extra->followers) {
        sim_plan_followers(plan);
    }
    if (extra->churn) {
        sim_plan_churn(plan);
    }
    if (extra->image_rate != 0) {
        sim_plan_slow_copies(plan);
    }
}

static void print_exemptions(const uint64_t runs[EXEMPTIONS])
{
    for (enum exemption e = EXEMPT_NONE + 1; e < EXEMPTIONS; e++) {
        printf("%-20s %c %6" PRIu64 "  %s\n", exemptions[e].name,
               exemptions[e].class, runs[e], exemptions[e].reason);
    }
}

static void read_option(const char *word, struct sim_plan *extra)
{
    extra->print |= strcmp(word, "--trace") == 0;
    extra->far_names |= strcmp(word, "--far-names") == 0;
    extra->refuse_single_copy |= strcmp(word, "--refuse") == 0;
    extra->churn |= strcmp(word, "--churn") == 0;
    extra->checkpoints |= strcmp(word, "--checkpoints") == 0;
    extra->singleton |= strcmp(word, "--singleton") == 0;
    extra->mirror |= strcmp(word, "--mirror") == 0;
    extra->followers |= strcmp(word, "--followers") == 0;
    extra->large |= strcmp(word, "--large") == 0;
    extra->pauses |= strcmp(word, "--pauses") == 0;
    extra->bursts |= strcmp(word, "--bursts") == 0;
    if (strcmp(word, "--many") == 0) {
        extra->bursts = true;
        extra->extra_writers = SIM_EXTRA_WRITERS_MAX;
    } else if (strcmp(word, "--slow-copies") == 0) {
        sim_plan_slow_copies(extra);
    } else if (strncmp(word, "--mutant=", 9) == 0) {
        extra->mutant = (enum sim_mutant)atoi(word + 9);
    } else if (strncmp(word, "--off=", 6) == 0) {
        extra->off = (unsigned)atoi(word + 6);
    } else if (strncmp(word, "--deny=", 7) == 0) {
        extra->denied = exemption_named(word + 7);
        if (extra->denied == EXEMPT_NONE) {
            fprintf(stderr, "%s: unknown name; see --exemptions\n", word);
            exit(2);
        }
    }
}

int main(int argc, char **argv)
{
    uint64_t from, to, failed = 0, exempted[EXEMPTIONS] = {0};
    struct sim_plan extra = {0};
    bool quiet = false, lists = false;
    char *end;

    if (argc < 2) {
        fprintf(stderr, "usage: sim SEED [--trace] | FROM-TO\n");
        return 2;
    }
    from = to = strtoull(argv[1], &end, 10);
    if (*end == '-') {
        to = strtoull(end + 1, NULL, 10);
    }
    for (int i = 2; i < argc; i++) {
        read_option(argv[i], &extra);
        quiet |= strcmp(argv[i], "--quiet") == 0;
        lists |= strcmp(argv[i], "--exemptions") == 0;
    }
    if (extra.print) {
        setvbuf(stdout, NULL, _IOLBF, 0); /* The nodes log to stderr. */
    }
    mallopt(M_MMAP_THRESHOLD, KEPT_BYTES / 8);
    mallopt(M_TRIM_THRESHOLD, KEPT_BYTES);
    signal(SIGABRT, on_abort);
    signal(SIGSEGV, on_abort);
    for (uint64_t seed = from; seed <= to; seed++) {
        struct sim_plan plan = sim_plan_of(seed);
        struct sim_report r;
        snprintf(last_words, sizeof last_words, "seed %" PRIu64 " died\n",
                 seed);
        add_options(&plan, &extra);
        r = sim_run(&plan);
        failed += r.violated;
        for (unsigned i = 0; i < EXEMPTIONS; i++) {
            exempted[i] += r.exempted[i] > 0;
        }
        if (r.violated || !quiet) {
            print_report(seed, &r);
            fflush(stdout);
        }
    }
    if (lists) {
        print_exemptions(exempted);
    }
    printf("%" PRIu64 " runs, %" PRIu64 " violated\n", to - from + 1, failed);
    return failed > 0;
}
