/* Runs with followers and relays (tests/sim/followers.h). test_directory.c has
 * those with renames and replacements of files. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <string.h>

#include "node/core/catalog.h"
#include "node/transfer/image_fetch.h"
#include "tests/sim/cluster/calm.h"
#include "tests/sim/followers_internal.h"

#define SEEDS 12
#define MUTANT_SEEDS 100
#define ABSENT_SOURCE (SIM_NODES_MAX - 1)
#define WAIT_STEP_US 10u
#define WAIT_STEPS_MAX (10 * SECOND / WAIT_STEP_US)

static struct sim_report run(uint64_t seed, enum sim_mutant mutant)
{
    struct sim_plan plan = sim_plan_of(seed);

    sim_plan_followers(&plan);
    plan.mutant = mutant;
    return sim_run(&plan);
}

static void followers_keep_their_promises_through_faults(void **state)
{
    static const enum follower_count needed[] = {
        COUNT_ENTRIES,   COUNT_RANGES,      COUNT_RELAYED, COUNT_DEPARTURES,
        COUNT_OVERFLOWS, COUNT_REVOCATIONS, COUNT_KILLS,   COUNT_POWER_CUTS,
        COUNT_STOPS,     COUNT_CONVERGED};
    uint64_t counts[FOLLOWER_COUNTS] = {};

    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct sim_report r = run(seed, MUTANT_NONE);

        assert_string_equal(r.why, "");
        for (unsigned i = 0; i < FOLLOWER_COUNTS; i++) {
            counts[i] += r.followers[i];
        }
    }
    for (size_t i = 0; i < sizeof needed / sizeof *needed; i++) {
        assert_true(counts[needed[i]] > 0);
    }
}

/* A program waits for the write lock while a repair replaces its file. */
static void a_waiting_writer_does_not_use_a_replaced_file(void **state)
{
    (void)state;
    assert_string_equal(run(804809006, MUTANT_NONE).why, "");
}

/* The link falls out of the history just as a fetch begins. */
static void a_fetch_continues_through_a_new_list(void **state)
{
    (void)state;
    assert_string_equal(run(258, MUTANT_NONE).why, "");
}

static void a_source_that_answers_unconfirmed_is_detected(void **state)
{
    uint64_t seed = 1;

    (void)state;
    while (strstr(run(seed, MUTANT_SERVE_UNCONFIRMED).why,
                  "understates its age") == NULL) {
        assert_true(++seed <= MUTANT_SEEDS);
    }
}

static void cut_off_c(struct sim *s, bool is_cut)
{
    for (unsigned other = A; other < C; other++) {
        net_block(s, C, other, is_cut);
        net_block(s, other, C, is_cut);
    }
}

/* The database has a first content, a second, and the first again. Node C
 * misses the last change. A follower that has all three then restarts at C. */
static struct sim *restart_at_a_lagging_source(enum sim_mutant mutant)
{
    struct sim *s = create(3, 0);
    struct file_state first;

    s->plan.followers = true;
    followers_world_new(s);
    followers_restart_at(&s->nodes[B]);
    file_bring_new(file_of(s, A));
    write_on(start(s), A, 1);
    assert_converges(s);
    followers_settle(s);
    first = *file_now(file_of(s, A));
    write_on(s, A, 1);
    assert_converges(s);
    cut_off_c(s, true);
    s->undo = &first;
    write_on(s, A, 1);
    pass(s, 10 * SECOND);
    s->undo = NULL;
    assert_int_equal(file_now(file_of(s, B))->sum, first.sum);
    assert_int_not_equal(file_now(file_of(s, C))->sum, first.sum);
    s->plan.mutant = mutant;
    followers_restart_at(&s->nodes[C]);
    sim_pass(s, 10 * SECOND);
    return s;
}

static void after_a_b_a_a_lagging_source_does_not_send_b(void **state)
{
    struct sim *s = restart_at_a_lagging_source(MUTANT_NONE);

    (void)state;
    cut_off_c(s, false);
    followers_settle(s);
    finish(s, C);
}

static void without_confirmations_a_lagging_source_sets_a_follower_back(
    void **state)
{
    struct sim *s = restart_at_a_lagging_source(MUTANT_SERVE_UNCONFIRMED);

    (void)state;
    assert_non_null(strstr(s->report.why, "has gone back"));
    sim_free(s);
}

/* ---- the saved state ----------------------------------------------------- */

/* FOLLOWER_ALONE has a current copy, and the sources have short histories. */
static struct sim *followed_cluster(void)
{
    struct sim *s = create(3, 0);

    s->plan.followers = true;
    followers_world_new(s);
    s->followers->history_bytes = 64 * 1024;
    s->followers->commit_bytes_max = s->followers->history_bytes / 2;
    followers_restart_at(&s->nodes[B]);
    file_bring_new(file_of(s, A));
    write_on(start(s), A, 1);
    assert_converges(s);
    followers_settle(s);
    return s;
}

/* Returns the database of FOLLOWER_ALONE as soon as it meets the condition. */
static struct database *await_copy(struct sim *s,
                                   bool (*is_met)(const struct database *db))
{
    struct sim_node *host = &s->followers->all[FOLLOWER_ALONE].host;

    for (uint64_t i = 0; i < WAIT_STEPS_MAX; i++) {
        pass(s, WAIT_STEP_US);
        if (!host->alive) {
            continue;
        }
        for_each_database (db, &host->node) {
            if (is_met(db)) {
                return db;
            }
        }
    }
    fail();
    return NULL;
}

/* Kills the follower, and keeps it from the sources until it can catch up only
 * by a fetch. The oracle reports a violation if that fetch saves the file. */
static void fall_behind(struct sim *s)
{
    struct sim_follower *f = &s->followers->all[FOLLOWER_ALONE];

    followers_restart_at(&s->nodes[B]);
    f->only = &s->followers->sources[ABSENT_SOURCE];
    write_on(s, A, 200);
    f->only = &s->followers->sources[B];
}

static bool is_open_but_unjudged(const struct database *db)
{
    return db->apply != NULL && !db->following.is_judged;
}

/* The power cut takes the last steps, so that only its time of modification
 * proves the file. The follower reaches no source that could confirm it. */
static void a_stop_during_the_first_scans_saves_no_copy(void **state)
{
    struct sim *s = followed_cluster();
    struct sim_follower *f = &s->followers->all[FOLLOWER_ALONE];

    (void)state;
    f->feed.saved.sync_due_us = UINT64_MAX;
    write_on(s, A, 3);
    pass(s, 100 * MS);
    followers_restart_at(&s->nodes[B]);
    f->only = &s->followers->sources[ABSENT_SOURCE];
    f->power_cut_us = s->now_us;
    directory_power_cut(&f->host.disk.files, true);
    await_copy(s, is_open_but_unjudged);
    f->host.node.stopping = true;
    node_wake(&f->host.node, NULL);
    pass(s, SECOND);
    fall_behind(s);
    followers_settle(s);
    finish(s, A);
}

/* The job has patched the file, but has not yet reported that to the loop. */
static bool is_just_patched(const struct database *db)
{
    return copy_is_busy(db) && db->fetch != NULL && db->fetch->in_place &&
           db->checksum.sum == db->fetch->version.checksum;
}

static void a_state_written_during_a_patch_regains_the_proof(void **state)
{
    struct sim *s = followed_cluster();
    struct sim_follower *f = &s->followers->all[FOLLOWER_ALONE];

    (void)state;
    fall_behind(s);
    assert_false(follower_may_discard(await_copy(s, is_just_patched)));
    follower_state_write(&f->feed.saved, &f->host.node, false);
    followers_settle(s);
    write_on(s, A, 1);
    pass(s, 100 * MS);
    fall_behind(s);
    followers_settle(s);
    finish(s, A);
}

#define TEST(name) cmocka_unit_test(name)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(followers_keep_their_promises_through_faults),
        TEST(a_waiting_writer_does_not_use_a_replaced_file),
        TEST(a_fetch_continues_through_a_new_list),
        TEST(a_source_that_answers_unconfirmed_is_detected),
        TEST(after_a_b_a_a_lagging_source_does_not_send_b),
        TEST(without_confirmations_a_lagging_source_sets_a_follower_back),
        TEST(a_stop_during_the_first_scans_saves_no_copy),
        TEST(a_state_written_during_a_patch_regains_the_proof),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
