/* F: the leader is killed while an application on another node writes. How
 * long until the next commit, and is every acknowledged one still there, on the
 * node that was killed too? The client of dqlite reconnects to the new leader,
 * and only its pause is measured. With size 2, another application writes on
 * the leader, which may then die with the lease. */
#include <errno.h>
#include <signal.h>
#include <sqlite3.h>

#include "base/clock.h"
#include "tests/bench/plain_frames.h"
#include "tests/bench/process.h"
#include "tests/bench/special.h"

#define RUN_US 3000000
#define KILL_AFTER_US 1000000
/* Each round kills later, to meet other phases of the nodes' timers. */
#define KILL_STEP_US 22000u
#define KILL_STEPS 7u
#define GRACE_MS 60000
#define CATCH_UP_US 30000000u

/* Of the acknowledged rows, how many does this copy lack? -1: unreadable. */
static int64_t missing(const char *path, const float *acks, size_t n)
{
    int64_t gone = 0;
    sqlite3_stmt *st = NULL;
    sqlite3 *db = NULL;
    int rc = sqlite3_open_v2(path, &db, SQLITE_OPEN_READONLY, NULL);

    if (rc == SQLITE_OK) {
        rc = sqlite3_prepare_v2(db, "SELECT 1 FROM t WHERE k = ?", -1, &st,
                                NULL);
    }
    for (size_t i = 0; i < n && rc == SQLITE_OK; i++) {
        if (acks[i] >= 0) {
            sqlite3_bind_int64(st, 1, -(int64_t)i - 1);
            gone += sqlite3_step(st) != SQLITE_ROW;
            sqlite3_reset(st);
        }
    }
    sqlite3_finalize(st);
    sqlite3_close(db);
    return rc == SQLITE_OK ? gone : -1;
}

/* The worst of all copies, once the last one has caught up. */
static int64_t lost(const struct cluster *c, int writer, const float *acks,
                    size_t n)
{
    uint64_t end = clock_us() + CATCH_UP_US;
    char path[CLUSTER_PATH_MAX];
    int64_t worst = 0, last;

    last = plain_last_row(cluster_path(c, writer, 0, "", path));
    for (int i = 0; i < c->nodes; i++) {
        (void)cluster_path(c, i, 0, "", path);
        while (plain_last_row(path) < last && clock_us() < end) {
            sleep_us(10000);
        }
        int64_t gone = missing(path, acks, n);
        worst = gone < 0 || worst < 0 ? -1 : gone > worst ? gone : worst;
    }
    return worst;
}

static int kill_and_wait(struct special_run *run, struct crew *crew,
                         pid_t *leader)
{
    int err = crew_start(crew, &run->why);

    if (err != 0) {
        return err;
    }
    crew_go(crew);
    sleep_us(KILL_AFTER_US + (unsigned)run->round % KILL_STEPS * KILL_STEP_US);
    (void)process_end(leader, SIGKILL, GRACE_MS);
    return crew_wait(crew, 1, RUN_US / 1000 + GRACE_MS, &run->why);
}

int special_failover(struct special_run *run)
{
    struct arm *a = run->arm;
    bool marmot = a->spec->kind == KIND_MARMOT;
    int leader = marmot ? cluster_leader(&a->cluster, 0, 0) : 0;
    int writer = (leader + 1) % a->spec->nodes;
    struct seat *seat;
    struct crew crew;
    int err;

    if (leader < 0 || crew_init(&crew) != 0) {
        run->why = leader < 0 ? "no leader is known" : "no shared memory";
        return -EIO;
    }
    seat = arm_add(a, &crew, 0, writer);
    seat->task = TASK_ACKS;
    seat->us = RUN_US;
    if (run->size > 1) {
        arm_add(a, &crew, 0, leader)->us = RUN_US;
    }
    err = kill_and_wait(
        run, &crew, marmot ? &a->cluster.pid[leader] : &a->dqlite.pid[leader]);
    if (err != 0) {
        run->why = "the writer failed";
    } else if (!marmot && seat->errors == 0) {
        run->why = "the killed node was not the leader";
        err = -EIO;
    } else if (marmot && (err = cluster_start_node(&a->cluster, leader)) != 0) {
        run->why = "cannot restart the killed node";
    } else {
        results_put(run->results, "gap_ms", (double)seat->gap_us / 1000);
        results_put(run->results, "acknowledged", (double)seat->ops);
        results_put(run->results, "errors", (double)seat->errors);
        results_put(run->results, "busy", (double)seat->busy);
    }
    if (err == 0 && marmot) {
        results_put(run->results, "lost",
                    (double)lost(&a->cluster, writer, crew.memory->sample[0],
                                 seat->samples));
    }
    crew_close(&crew);
    return err;
}
