#include "tests/bench/summary.h"

#include "tests/bench/arm_names.h"

#define COUNT(array) (sizeof(array) / sizeof *(array))

struct row {
    const char *what;
    const char *workload;
    const char *metric;
    const char *peer; /* Marmot is compared with this arm, if it is not NULL. */
    const char *peer_name;
};

#define SQLITE ARM_SQLITE, "SQLite"
#define POSTGRES ARM_POSTGRES, "PostgreSQL"
#define DQLITE ARM_DQLITE, "dqlite"

static const struct row local_rows[] = {
    {"one writer, commits/s", "W1", "rate", POSTGRES},
    {"one writer, commits/s", "W1", "rate", SQLITE},
    {"one writer, readers on the followers", "W1-read", "rate", SQLITE},
    {"16 writers on one database", "W2-16", "rate", POSTGRES},
    {"16 writers on one database", "W2-16", "rate", SQLITE},
    {"16 writers spread over all nodes", "W2-16-all", "rate", SQLITE},
    {"16 writers on 16 databases", "W3", "rate", POSTGRES},
    {"16 writers on 16 databases", "W3", "rate", SQLITE},
    {"batches of 1,000 rows", "W4", "rate", POSTGRES},
    {"batches of 1,000 rows", "W4", "rate", SQLITE},
    {"point reads per second", "R1", "rate", SQLITE},
    {"point reads on a follower during writes", "R2-follower", "rate", SQLITE},
    {"pause after kill -9 of the leader, ms", "F", "gap_ms", DQLITE},
    {"the same with a writer on the leader too", "F-both", "gap_ms", DQLITE},
};

static const struct row distant_rows[] = {
    {"a write at the leader every 0.1 s", "D-leader", "p50_trips", NULL, NULL},
    {"a write at a follower every 0.1 s", "D-follower", "p50_trips", NULL,
     NULL},
    {"a write at a follower every 1.5 s", "D-follower-idle", "p50_trips", NULL,
     NULL},
    {"a write on each node in turn, 0.1 s apart", "D-turns", "p50_trips", NULL,
     NULL},
    {"a write on each node in turn, 1.5 s apart", "D-turns-idle", "p50_trips",
     NULL, NULL},
    {"a write on a random node every 0.1 s", "D-random", "p50_trips", NULL,
     NULL},
    {"3 writers, commits per round trip", "D-3", "commits_per_trip", NULL,
     NULL},
    {"12 writers, commits per round trip", "D-12", "commits_per_trip", NULL,
     NULL},
    {"12 writers, the longest wait", "D-12", "max_trips", NULL, NULL},
};

struct control summary_control(const struct results *r, const char *workload)
{
    double ratios[STATS_VALUES_MAX];
    size_t n =
        results_ratios(r, workload, ARM_CONTROL, ARM_SQLITE, "rate", ratios);

    return (struct control){stats_spread(ratios, n), stats_noisy(ratios, n)};
}

static struct spread figure(const struct results *r, const struct row *row,
                            const char *arm)
{
    return results_spread(r, row->workload, arm, row->metric);
}

static const char *format(struct spread s, char text[48])
{
    if (s.n == 0) {
        return "-";
    }
    snprintf(text, 48, "%.2f (%.2f-%.2f)", s.median, s.low, s.high);
    return text;
}

static void print_local(const struct results *r, FILE *out)
{
    bool first = true;
    char text[48];

    for (size_t i = 0; i < COUNT(local_rows); i++) {
        const struct row *row = &local_rows[i];
        struct control control = summary_control(r, row->workload);
        struct spread ratio =
            results_ratio(r, row->workload, ARM_MARMOT, row->peer, row->metric);
        if (ratio.n == 0) {
            continue;
        }
        if (first) {
            fprintf(out, "\n%-43s %8s %8s %-10s  %s\n",
                    "Three nodes on this machine", "Marmot", "peer", "",
                    "ratio: median (range)");
            first = false;
        }
        fprintf(out, "  %-41s %8.0f %8.0f %-10s  %s%s\n", row->what,
                figure(r, row, ARM_MARMOT).median,
                figure(r, row, row->peer).median, row->peer_name,
                format(ratio, text),
                control.ratio.n > 0 && control.noisy ? " noisy" : "");
    }
}

static void print_distant(const struct results *r, FILE *out)
{
    bool first = true;
    char text[3][48];

    for (size_t i = 0; i < COUNT(distant_rows); i++) {
        const struct row *row = &distant_rows[i];
        struct spread never = figure(r, row, ARM_NEVER);
        struct spread usual = figure(r, row, ARM_AUTO);
        struct spread always = figure(r, row, ARM_MARMOT);
        if (never.n + usual.n + always.n == 0) {
            continue;
        }
        if (first) {
            fprintf(out,
                    "\nThree distant nodes, in round trips: median (range)\n"
                    "  %-41s %-19s %-19s %s\n",
                    "-read-your-writes", "never", "auto",
                    "serving (marmot init)");
            first = false;
        }
        fprintf(out, "  %-41s %-19s %-19s %s\n", row->what,
                format(never, text[0]), format(usual, text[1]),
                format(always, text[2]));
    }
}

void summary_print(const struct results *r, FILE *out)
{
    print_local(r, out);
    print_distant(r, out);
}
