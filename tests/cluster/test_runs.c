/* Random runs of the whole cluster; test_mutants.c shows that they can fail.
 *
 * MARMOT_TEST_SEED=N starts at another seed; build/tests/cluster/sim shows one
 * seed's trace. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/seeds.h"
#include "tests/sim/sim.h"

#define SEEDS seeds(50)

static uint64_t first_seed(void)
{
    const char *text = getenv("MARMOT_TEST_SEED");

    return text == NULL ? 1 : strtoull(text, NULL, 10);
}

static void nothing_is_lost_in_many_runs(void **state)
{
    uint64_t commits = 0, deaths = 0, stops = 0, members = 0, wipes = 0,
             snapshots = 0, installs = 0, chained = 0, imports = 0, backups = 0;
    uint64_t file_faults[FILE_FAULTS] = {0};

    (void)state;
    for (uint64_t seed = first_seed();
         seed < first_seed() + SEEDS ||
         (SEEDS >= 50 && wipes == 0 && seed < first_seed() + 4 * SEEDS);
         seed++) {
        struct sim_plan plan = sim_plan_of(seed);
        struct sim_report r = sim_run(&plan);
        if (r.violated) {
            fail_msg("seed %llu: %s", (unsigned long long)seed, r.why);
        }
        commits += r.commits;
        deaths += r.kills + r.power_cuts + r.disk_failures;
        stops += r.stops;
        members += r.joins + r.removals + r.moves;
        wipes += r.wipes;
        snapshots += r.snapshots;
        installs += r.installs;
        chained += r.chained;
        imports += r.imports;
        backups += r.backups;
        for (unsigned i = 0; i < FILE_FAULTS; i++) {
            file_faults[i] += r.file_faults[i];
        }
    }
    if (SEEDS < 50) {
        return; /* too few for all of the following */
    }
    assert_true(commits > 50 * SEEDS); /* they were not idle, */
    assert_true(deaths > 3 * SEEDS);   /* nor safe, */
    assert_true(stops > SEEDS);
    assert_true(members > SEEDS);
    assert_true(wipes > 0);
    assert_true(snapshots > 10 * SEEDS); /* nor did they keep all */
    assert_true(installs > SEEDS);
    assert_true(chained > 5 * SEEDS);
    assert_true(imports > SEEDS / 10 && backups > SEEDS / 10);
    for (unsigned i = 0; i < FILE_FAULTS; i++) {
        assert_true(file_faults[i] > SEEDS / 10);
    }
}

/* Renames between groups: some databases are dropped by the new one before its
 * log has been read.  */
static void what_came_from_another_group_is_dropped(void **state)
{
    (void)state;
    for (uint64_t seed = 687; seed < 687 + SEEDS / 5; seed++) {
        struct sim_plan plan = sim_plan_of(seed);
        struct sim_report r;
        plan.far_names = true;
        r = sim_run(&plan);
        if (r.violated) {
            fail_msg("seed %llu: %s", (unsigned long long)seed, r.why);
        }
    }
}

/* In this run a node attaches a database while its snapshot waits, applies a
 * large transaction, and is killed. */
static void a_snapshot_waits_for_a_file_attached_meanwhile(void **state)
{
    struct sim_plan plan = sim_plan_of(504);
    struct sim_report r = sim_run(&plan);

    (void)state;
    if (r.violated) {
        fail_msg("%s", r.why);
    }
}

static void nothing_is_lost_when_jobs_pause(void **state)
{
    uint64_t pauses = 0;

    (void)state;
    for (uint64_t i = 0; i < SEEDS / 10; i++) {
        struct sim_plan plan = sim_plan_of(first_seed() + i);
        struct sim_report r;

        plan.pauses = true;
        r = sim_run(&plan);
        if (r.violated) {
            fail_msg("seed %llu --pauses: %s", (unsigned long long)plan.seed,
                     r.why);
        }
        pauses += r.pauses;
    }
    assert_true(pauses > 0);
}

static void nothing_is_lost_when_copies_are_slow(void **state)
{
    (void)state;
    for (uint64_t i = 0; i < SEEDS / 5; i++) {
        struct sim_plan plan = sim_plan_of(first_seed() + i);
        struct sim_report r;

        sim_plan_slow_copies(&plan);
        r = sim_run(&plan);
        if (r.violated) {
            fail_msg("seed %llu --slow-copies: %s",
                     (unsigned long long)plan.seed, r.why);
        }
    }
}

static void nothing_is_lost_when_sessions_pass_turns(void **state)
{
    uint64_t chained = 0, direct = 0, reserved = 0;

    (void)state;
    for (uint64_t i = 0; i < 20; i++) {
        struct sim_plan plan = sim_plan_of(first_seed() + i);
        struct sim_report r;

        plan.crowded = plan.bursts = true;
        r = sim_run(&plan);
        if (r.violated) {
            fail_msg("seed %llu --bursts: %s", (unsigned long long)plan.seed,
                     r.why);
        }
        chained += r.chained;
        direct += r.direct;
        reserved += r.reserved;
    }
    assert_true(direct > 100);
    assert_true(chained - direct > 100); /* These used the socket. */
    assert_true(reserved > 20);
}

static void nothing_is_lost_with_twelve_writers_on_a_node(void **state)
{
    uint64_t ahead = 0;

    (void)state;
    for (uint64_t i = 0; i < 20 && ahead < 12; i++) {
        struct sim_plan plan = sim_plan_of(first_seed() + i);
        struct sim_report r;

        plan.crowded = plan.bursts = true;
        plan.extra_writers = SIM_EXTRA_WRITERS_MAX;
        r = sim_run(&plan);
        if (r.violated) {
            fail_msg("seed %llu --many: %s", (unsigned long long)plan.seed,
                     r.why);
        }
        ahead = r.ahead;
    }
    assert_true(ahead >= 12); /* All of them were in one chain. */
}

static void nothing_is_lost_when_checkpoints_meet_role_changes(void **state)
{
    struct sim_report all = {0};

    (void)state;
    for (uint64_t i = 0; i < 20; i++) {
        struct sim_plan plan = sim_plan_of(first_seed() + i);
        struct sim_report r;

        plan.checkpoints = true;
        r = sim_run(&plan);
        if (r.violated) {
            fail_msg("seed %llu --checkpoints: %s",
                     (unsigned long long)plan.seed, r.why);
        }
        all.local_locks += r.local_locks;
        all.truncations += r.truncations;
        all.unwritten += r.unwritten;
        all.role_changes += r.role_changes;
    }
    assert_true(all.local_locks > 100 && all.truncations > 100);
    assert_true(all.unwritten > 100 && all.role_changes > 20);
}

static void no_former_instance_of_a_singleton_commits(void **state)
{
    struct sim_report all = {0};

    (void)state;
    for (uint64_t i = 0; i < 10; i++) {
        struct sim_plan plan = sim_plan_of(first_seed() + i);
        struct sim_report r;

        plan.singleton = plan.far_names = true;
        r = sim_run(&plan);
        if (r.violated) {
            fail_msg("seed %llu --singleton --far-names: %s",
                     (unsigned long long)plan.seed, r.why);
        }
        all.instances += r.instances;
        all.instance_commits += r.instance_commits;
        all.stale += r.stale;
    }
    assert_true(all.instances > 20 && all.instance_commits > 100);
    assert_true(all.stale > 0);
}

static void a_seed_is_a_run(void **state)
{
    uint64_t before = 0;

    (void)state;
    for (uint64_t seed = 1; seed <= seeds(5); seed++) {
        struct sim_plan plan = sim_plan_of(seed);
        struct sim_report a, b;

        plan.pauses = seed == 1;
        plan.bursts = seed == 2;
        a = sim_run(&plan);
        b = sim_run(&plan);
        assert_true(a.hash == b.hash);
        assert_true(a.events == b.events);
        assert_true(a.hash != before);
        before = a.hash;
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(nothing_is_lost_in_many_runs),
        cmocka_unit_test(what_came_from_another_group_is_dropped),
        cmocka_unit_test(a_snapshot_waits_for_a_file_attached_meanwhile),
        cmocka_unit_test(nothing_is_lost_when_jobs_pause),
        cmocka_unit_test(nothing_is_lost_when_copies_are_slow),
        cmocka_unit_test(nothing_is_lost_when_sessions_pass_turns),
        cmocka_unit_test(nothing_is_lost_with_twelve_writers_on_a_node),
        cmocka_unit_test(nothing_is_lost_when_checkpoints_meet_role_changes),
        cmocka_unit_test(no_former_instance_of_a_singleton_commits),
        cmocka_unit_test(a_seed_is_a_run),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
