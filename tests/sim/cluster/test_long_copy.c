/* A long job keeps commits out of the file of node C, while node A writes
 * without a pause. The log and the pending transactions of every node must stay
 * bounded, and the file must catch up although the writes continue.
 *
 * A copy moves one page a second, so the log is compacted many times during it.
 * The seed chooses the timing, the number of voters, and a crash of C.
 * MARMOT_SEEDS=N runs N seeds of each test. */
#include <stdlib.h>

#include "node/transfer/transfers.h"
#include "replication/copy/file_position.h"
#include "tests/seeds.h"
#include "tests/sim/cluster/calm.h"

/* These have the ratio of the default flags. */
#define KEEP_BYTES (8u << 10)
#define ABSENT_BYTES (16 * KEEP_BYTES)
/* The log waits for a job up to 6 times KEEP_BYTES, and grows on for a tick. */
#define BOUND_BYTES (9 * KEEP_BYTES)
#define PAGES_MIN 16u
#define COMMIT_EVERY_US (10 * MS)
#define JOB_US (10 * SECOND)
#define CATCH_UP_US (90 * SECOND)

struct run {
    struct sim *sim;
    uint64_t bound_bytes;
    uint64_t crash_us; /* C crashes at this time; 0: never. */
};

static struct database *db_of(const struct run *r, unsigned node)
{
    return r->sim->nodes[node].alive ? node_db(&r->sim->nodes[node], 0) : NULL;
}

/* Changes and resizes the whole database. A steady session changes only the
 * first three pages. */
static void write_widely(struct sim *s, unsigned commits)
{
    s->plan.steady = false;
    write_on(s, A, commits);
    while (file_now(file_of(s, A))->pages < PAGES_MIN) {
        write_on(s, A, 1);
    }
    s->plan.steady = true;
}

static void set_image_rate(struct sim *s, uint64_t bytes_per_s)
{
    s->plan.image_rate = bytes_per_s;
    for (unsigned i = 0; i < s->n_nodes; i++) {
        s->nodes[i].node.transfers->pace.bytes_per_s = bytes_per_s;
    }
}

/* Seed 1 has -single-copy warn, so that the writer continues with one file. */
static struct run begin(uint64_t seed, unsigned voters, bool witness)
{
    struct sim_plan plan = {.seed = seed,
                            .voters = voters,
                            .witness = witness,
                            .quiet = true,
                            .print = getenv("MARMOT_TRACE") != NULL,
                            .refuse_single_copy = seed > 1,
                            .log_entries_keep = 1000,
                            .log_bytes_keep = KEEP_BYTES,
                            .absent_log_bytes = ABSENT_BYTES};
    struct sim *s = sim_new(&plan);

    log_set_level(plan.print ? LOG_DEBUG : LOG_ERROR + 1);
    s->calm = true;
    s->rest_us = 200;
    file_bring_new(file_of(s, A));
    write_widely(start(s), 1);
    assert_converges(s);
    set_image_rate(s, SIM_PAGE);
    return (struct run){.sim = s, .bound_bytes = BOUND_BYTES};
}

static void assert_bounded(const struct run *r)
{
    for (unsigned i = 0; i < r->sim->n_nodes; i++) {
        const struct sim_node *n = &r->sim->nodes[i];
        const struct database *db = db_of(r, i);
        uint64_t log = n->alive ? groups_log_bytes(n->node.groups) : 0;
        uint64_t pending = db != NULL ? db->copy.pending_bytes : 0;

        if (log > r->bound_bytes || pending > r->bound_bytes) {
            fail_msg("seed %llu: node %u has %llu bytes of log, %llu pending",
                     (unsigned long long)r->sim->plan.seed, i + 1,
                     (unsigned long long)log, (unsigned long long)pending);
        }
    }
}

/* A peer that notices the crash after the next start would close the new
 * connection, and the log rightly waits for the report of that peer. */
static void crash_c(struct sim *s, bool power_cut)
{
    node_kill(&s->nodes[C], power_cut);
    pass(s, 50 * MS);
}

static void write_once(struct run *r)
{
    struct sim *s = r->sim;
    struct guest *writer = s->nodes[A].guests[0];

    if (guest_is_idle(writer)) {
        guest_ask(writer);
    }
    pass(s, COMMIT_EVERY_US);
    if (r->crash_us != 0 && s->now_us >= r->crash_us) {
        r->crash_us = 0;
        crash_c(s, chance(s, 1, 2));
        node_start(&s->nodes[C]);
    }
    assert_bounded(r);
}

static bool follows_log(const struct run *r, unsigned node)
{
    const struct database *db = db_of(r, node);

    return db != NULL && db->m != NULL && db->copy.state == DB_READY &&
           db->copy.at.position.txid + 10 >= check_txid(r->sim, 0);
}

/* Writes until the job has had its time, and the file follows the log. Returns
 * the number of commits during which it did not. */
static uint64_t write_until_caught_up(struct run *r, unsigned node)
{
    struct sim *s = r->sim;
    uint64_t start_us = s->now_us, missed = 0;

    while (s->now_us - start_us < JOB_US || !follows_log(r, node)) {
        uint64_t before = check_txid(s, 0);

        write_once(r);
        missed += follows_log(r, node) ? 0 : check_txid(s, 0) - before;
        if (s->now_us - start_us >= CATCH_UP_US) {
            fail_msg("seed %llu: node %u does not catch up",
                     (unsigned long long)s->plan.seed, node + 1);
        }
    }
    return missed;
}

static void for_seeds(void (*interrupt)(struct sim *s), bool may_crash)
{
    const char *count = getenv("MARMOT_SEEDS");

    for (uint64_t seed = 1;
         seed <= (count != NULL ? strtoull(count, NULL, 10) : seeds(6));
         seed++) {
        struct run r = begin(seed, seed % 3 == 0 ? 5 : 3, false);

        interrupt(r.sim);
        if (may_crash && seed % 2 == 0) {
            r.crash_us = r.sim->now_us + draw(r.sim, 8 * SECOND);
        }
        assert_true(write_until_caught_up(&r, C) > 100);
        assert_int_equal(r.sim->report.asides, 0);
        finish(r.sim, C);
    }
}

/* ---- fetches ------------------------------------------------------------- */

static void lose_file(struct sim *s, unsigned node)
{
    node_kill(&s->nodes[node], false);
    file_remove(file_of(s, node));
    write_on(s, A, 100); /* The log no longer leads from the empty file. */
    node_start(&s->nodes[node]);
}

static void lose_file_of_c(struct sim *s)
{
    lose_file(s, C);
}

static void a_whole_copy_ends_beside_a_bounded_log(void **state)
{
    (void)state;
    for_seeds(lose_file_of_c, true);
}

static void miss_commits(struct sim *s)
{
    node_kill(&s->nodes[C], false);
    write_widely(s, 40);
    write_on(s, A, 100);
    node_start(&s->nodes[C]);
}

static void a_patch_ends_beside_a_bounded_log(void **state)
{
    (void)state;
    for_seeds(miss_commits, true);
}

static void corrupt_pages(struct sim *s)
{
    const uint32_t pages[] = {4, 5, 6, 7, 8, 9, 10, 11, 12};

    for (size_t i = 0; i < sizeof pages / sizeof *pages; i++) {
        fault_corrupt(file_of(s, C), pages[i]);
    }
    copy_pages_corrupt(node_db(&s->nodes[C], 0), pages,
                       sizeof pages / sizeof *pages);
    node_turn_soon(&s->nodes[C]);
}

static void a_repair_ends_beside_a_bounded_log(void **state)
{
    (void)state;
    for_seeds(corrupt_pages, false);
}

/* The logs wait for a second file only until the database is known to be on one
 * disk. */
static void a_copy_from_the_only_other_host_is_bounded(void **state)
{
    struct run r = begin(1, 3, true);

    (void)state;
    set_image_rate(r.sim, SIM_PAGE / 4);
    lose_file(r.sim, B);
    pass(r.sim, HEALTH_PATIENCE_US + 3 * SECOND);
    assert_true(db_of(&r, A)->m->filed.single_copy);
    assert_true(write_until_caught_up(&r, B) > 1000);
    finish(r.sim, B);
}

/* ---- other jobs ---------------------------------------------------------- */

static void delay_next_job(struct sim *s)
{
    s->nodes[C].pause_in = 1;
    s->nodes[C].pause_us = JOB_US;
}

/* The append stands for that of a restore, which writes the whole file. The
 * pause may hit another job first, such as a checkpoint. */
static void append_slowly(struct sim *s)
{
    struct database *db = node_db(&s->nodes[C], 0);

    do {
        pass(s, JOB_US + 5 * SECOND);
        db->slow_until_us = s->now_us + SECOND;
        delay_next_job(s);
        write_on(s, A, 1);
        pass(s, SECOND);
    } while (db->copy.at.position.txid == check_txid(s, 0));
}

static void a_long_append_does_not_hold_the_log_back(void **state)
{
    (void)state;
    for_seeds(append_slowly, false);
}

/* The file takes commits beside the job, but cannot be synced. */
static void a_long_sync_does_not_hold_the_log_back(void **state)
{
    struct run r = begin(1, 3, false);

    (void)state;
    delay_next_job(r.sim);
    (void)write_until_caught_up(&r, C);
    assert_int_equal(r.sim->report.pauses, 1);
    finish(r.sim, C);
}

/* The first job of a start may belong to another database. */
static void scan_for(struct sim *s, uint64_t us)
{
    do {
        crash_c(s, false);
        s->nodes[C].pause_in = 1;
        s->nodes[C].pause_us = us;
        node_start(&s->nodes[C]);
        pass(s, SECOND);
    } while (node_db(&s->nodes[C], 0)->copy.state != DB_OPENING);
}

static void scan_slowly(struct sim *s)
{
    scan_for(s, JOB_US);
}

static void a_long_scan_does_not_hold_the_log_back(void **state)
{
    (void)state;
    for_seeds(scan_slowly, false);
}

/* The file of C and its log are then the only second copy. */
static void the_log_waits_for_a_scan_if_only_one_file_is_left(void **state)
{
    struct run r = begin(1, 3, false);
    uint64_t txid = check_txid(r.sim, 0);

    (void)state;
    r.bound_bytes = UINT64_MAX;
    scan_for(r.sim, 6 * JOB_US);
    node_kill(&r.sim->nodes[B], false);
    while (groups_log_bytes(r.sim->nodes[C].node.groups) < 2 * ABSENT_BYTES) {
        assert_int_equal(db_of(&r, C)->copy.state, DB_OPENING);
        write_once(&r);
    }
    assert_true(db_of(&r, C)->m->filed.txid <= txid);
    node_start(&r.sim->nodes[B]);
    pass(r.sim, 6 * JOB_US);
    finish(r.sim, C);
}

/* The imported file is on one disk until B has its copy, as it was before. */
static void a_sole_voter_keeps_writing_while_a_second_one_copies(void **state)
{
    struct sim_plan plan = {.seed = 1,
                            .voters = 1,
                            .spares = 1,
                            .members = true,
                            .print = getenv("MARMOT_TRACE") != NULL,
                            .quiet = true,
                            .refuse_single_copy = true,
                            .log_entries_keep = 1000,
                            .log_bytes_keep = 1u << 30};
    struct sim *s = sim_new(&plan);
    struct sim_node *a = &s->nodes[A], *b = &s->nodes[B];
    unsigned seconds = 0;

    (void)state;
    log_set_level(plan.print ? LOG_DEBUG : LOG_ERROR + 1);
    s->calm = true;
    s->rest_us = 200;
    file_bring_new(file_of(s, A));
    node_start(a);
    guests_init(a);
    pass(s, 5 * SECOND);
    write_widely(s, 1);
    a->node.transfers->pace.bytes_per_s = SIM_PAGE / 3;
    s->plan.image_rate = SIM_PAGE / 3;
    b->joins = true;
    b->out = false;
    node_start(b);
    for (; !node_is_ready(b, 0); seconds++) {
        uint64_t txid = check_txid(s, 0);

        assert_true(seconds < 300);
        guest_ask(a->guests[0]);
        pass(s, SECOND);
        assert_true(check_txid(s, 0) > txid);
    }
    assert_in_range(seconds, 10, 300);
    sim_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_whole_copy_ends_beside_a_bounded_log),
        cmocka_unit_test(a_patch_ends_beside_a_bounded_log),
        cmocka_unit_test(a_repair_ends_beside_a_bounded_log),
        cmocka_unit_test(a_copy_from_the_only_other_host_is_bounded),
        cmocka_unit_test(a_sole_voter_keeps_writing_while_a_second_one_copies),
        cmocka_unit_test(a_long_append_does_not_hold_the_log_back),
        cmocka_unit_test(a_long_sync_does_not_hold_the_log_back),
        cmocka_unit_test(a_long_scan_does_not_hold_the_log_back),
        cmocka_unit_test(the_log_waits_for_a_scan_if_only_one_file_is_left),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
