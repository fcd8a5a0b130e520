/* A cluster with many databases imports them, commits, restarts and loses a
 * node. After each phase SQLite reads every copy. $MARMOT_DATABASES sets their
 * number, and `make sim-tenants` runs 50,000. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/log.h"
#include "base/out_of_memory.h"
#include "node/admin/database_status.h"
#include "node/admin/overview.h"
#include "node/core/activity.h"
#include "node/core/catalog.h"
#include "pane/summary.h"
#include "tests/sim/scale/value_db.h"

#define WRITERS 64u
#define LISTED 10u

static struct sim *sim;
static unsigned count;
static uint32_t *commits; /* These were acknowledged, by database. */

static void pass(uint64_t us)
{
    sim_pass(sim, us);
    if (sim->report.violated) {
        fail_msg("%s", sim->report.why);
    }
}

static void report(const char *phase)
{
    static double before_s;
    static uint64_t before_us = SECOND;
    struct rusage used;
    double cpu_s;

    getrusage(RUSAGE_SELF, &used);
    cpu_s = (double)(used.ru_utime.tv_sec + used.ru_stime.tv_sec) +
            (double)(used.ru_utime.tv_usec + used.ru_stime.tv_usec) / 1e6;
    printf("%-10s %7.1f virtual s %8.3f CPU ms per database %6ld MB\n", phase,
           (double)(sim->now_us - before_us) / SECOND,
           (cpu_s - before_s) * 1000 / count, used.ru_maxrss / 1000);
    fflush(stdout);
    before_s = cpu_s;
    before_us = sim->now_us;
}

/* ---- the files ----------------------------------------------------------- */

static const char *path_on(unsigned host, unsigned k)
{
    static char path[32];

    snprintf(path, sizeof path, "/%u/t%u.db", host, k);
    return path;
}

static uint64_t value_of(unsigned k)
{
    return (uint64_t)commits[k] << 32 | k;
}

static void make_files(void)
{
    for (unsigned k = 0; k < count; k++) {
        value_db_write(path_on(0, k), value_of(k));
    }
}

static void assert_copy(unsigned host, unsigned k)
{
    uint64_t value;

    assert_true(value_db_read(path_on(host, k), &value));
    assert_int_equal(value, value_of(k));
}

/* ---- the totals of /status and /metrics ---------------------------------- */

static void add_to_summary(void *arg, const struct pane_database *d)
{
    summary_add_database(arg, d);
}

static void assert_same_lags(const struct summary *a, const struct summary *b)
{
    assert_int_equal(a->lag_ms, b->lag_ms);
    assert_int_equal(a->lag_unknown, b->lag_unknown);
    assert_int_equal(a->n_lags, b->n_lags);
    for (unsigned i = 0; i < a->n_lags; i++) {
        assert_non_null(summary_lag(b, a->lags[i].node));
        assert_memory_equal(&a->lags[i], summary_lag(b, a->lags[i].node),
                            sizeof a->lags[i]);
    }
}

/* The sums that the node keeps must equal those of a walk over all databases.
 */
static void assert_totals(struct node *n)
{
    struct summary kept = {0}, walked = {0}, listed = {0};
    unsigned left = LISTED;

    assert_int_equal(overview_see(n, &(struct pane_page){"", 0, LISTED}, &kept,
                                  add_to_summary, &listed),
                     catalog_count(n));
    for_each_database (db, n) {
        status_describe(n, db, add_to_summary, &walked);
    }
    assert_int_equal(kept.total, walked.total);
    assert_int_equal(kept.bytes, walked.bytes);
    assert_memory_equal(kept.by_shard, walked.by_shard, sizeof kept.by_shard);
    assert_int_equal(kept.limits_losses, walked.limits_losses);
    assert_true(!kept.limits_losses || kept.may_lose == walked.may_lose);
    assert_same_lags(&kept, &walked);
    for (unsigned c = 0; c < GRADES; c++) {
        unsigned all = walked.by_grade[c];

        assert_int_equal(kept.by_grade[c], all);
        assert_int_equal(listed.by_grade[c], all < left ? all : left);
        left -= listed.by_grade[c];
    }
}

/* ---- the cluster --------------------------------------------------------- */

static bool is_current(const struct node *n)
{
    for_each_database (db, n) {
        if (db->copy.state != DB_READY || db->m == NULL ||
            db->copy.at.position.txid != db->m->position.txid) {
            return false;
        }
    }
    return catalog_count(n) == count;
}

static unsigned count_timers(const struct node *n)
{
    unsigned timers = 0;

    for_each_active (db, n) {
        timers += db->entry->timer.place != 0;
    }
    return timers;
}

/* Only the databases of the last two sweeps may be active, and none has a
 * timer.
 */
static bool is_idle(const struct node *n)
{
    return list_length(&n->catalog->active) <= 2 * ACTIVITY_SWEEP &&
           deadlines_first(&n->wake_times) == NULL && n->writing_back == 0;
}

static void wait_until(bool (*holds)(const struct node *n), uint64_t us)
{
    uint64_t until = sim->now_us + us;

    for (unsigned i = 0; i < HOSTS; i++) {
        while (sim->nodes[i].alive && !holds(&sim->nodes[i].node)) {
            assert_true(sim->now_us <= until);
            pass(SECOND);
        }
    }
}

static void check_cluster(const char *phase)
{
    wait_until(is_current, 30 * SECOND + 20 * MS * count);
    wait_until(is_idle, 30 * SECOND + 50 * MS * count);
    report(phase);
    for (unsigned i = 0; i < HOSTS; i++) {
        if (!sim->nodes[i].alive) {
            continue;
        }
        assert_totals(&sim->nodes[i].node);
        for (unsigned k = 0; k < count; k++) {
            assert_copy(i, k);
        }
    }
    report("  checked");
}

static void start_writer(struct writer *w, struct sim_node *n, unsigned k)
{
    struct database *db = catalog_find_path(&n->node, path_on(n->number, k));

    assert_non_null(db);
    commits[k]++;
    value_db_prepare(w, value_of(k));
    writer_start(w, n, db);
}

/* Commits once to every `step`th database, through the first `hosts` nodes in
 * turn. Each batch of writers has `us` to finish. */
static void commit(unsigned step, unsigned hosts, uint64_t us)
{
    static struct writer writers[WRITERS];

    for (unsigned k = 0; k < count;) {
        uint64_t until = sim->now_us + us;
        unsigned started = 0;

        for (; started < WRITERS && k < count; started++, k += step) {
            start_writer(&writers[started], &sim->nodes[started % hosts], k);
        }
        for (unsigned i = 0; i < started; i++) {
            while (!writers[i].done && sim->now_us < until) {
                pass(10 * MS);
            }
            assert_true(writers[i].done);
            assert_int_equal(writers[i].answer, SESSION_COMMITTED);
        }
    }
}

static void start_all(void)
{
    for (unsigned i = 0; i < HOSTS; i++) {
        node_boot(&sim->nodes[i]);
    }
}

static void await_exit(struct sim_node *n, uint64_t until)
{
    while (!n->ended) {
        assert_true(sim->now_us < until);
        pass(100 * MS);
    }
    host_reap(n);
}

/* The node learns of more databases while it hands over its shards. */
static void restart_during_import(struct sim_node *n)
{
    uint64_t until = sim->now_us + 60 * SECOND;

    while (catalog_count(&n->node) == 0) {
        assert_true(sim->now_us < until);
        pass(MS);
    }
    stop_begin(&n->node);
    await_exit(n, until);
    node_boot(n);
}

static void stop_all(void)
{
    uint64_t until = sim->now_us + 30 * SECOND;

    for (unsigned i = 0; i < HOSTS; i++) {
        stop_begin(&sim->nodes[i].node);
    }
    for (unsigned i = 0; i < HOSTS; i++) {
        await_exit(&sim->nodes[i], until);
    }
}

static void every_copy_has_every_commit_after_each_phase(void **state)
{
    (void)state;
    make_files();
    start_all();
    restart_during_import(&sim->nodes[1]);
    check_cluster("import");
    commit(1, HOSTS, 5 * SECOND);
    pass(3 * SECOND);
    assert_true(count_timers(&sim->nodes[0].node) < WRITERS); /* None polls. */
    check_cluster("commit");
    assert_true(disk_snapshot_index(&sim->nodes[0], 0) > 0);
    stop_all();
    start_all();
    check_cluster("restart");
    stop_all();
    /* The WALs are empty this time, and a node with many databases keeps them.
     */
    assert_int_equal(access("/0/t0.db-wal", F_OK) == 0, count > 256);
    start_all();
    check_cluster("restart");
    host_kill(&sim->nodes[HOSTS - 1]);
    commit(3, HOSTS - 1, 1500 * MS);
    check_cluster("failover");
    node_boot(&sim->nodes[HOSTS - 1]);
    check_cluster("return");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_copy_has_every_commit_after_each_phase)};
    const char *wanted = getenv("MARMOT_DATABASES");
    int failed;

    count = wanted != NULL ? (unsigned)strtoul(wanted, NULL, 10) : 400;
    commits = must_alloc(count * sizeof *commits);
    log_set_level(LOG_ERROR);
    sim = hosts_new(0, 0);
    /* Each log is compacted a few times. */
    sim->plan.log_entries_keep = 4 + count / SIM_SHARDS;
    failed = cmocka_run_group_tests(tests, NULL, NULL);
    if (failed == 0) {
        hosts_free(sim);
    }
    free(commits);
    return failed;
}
