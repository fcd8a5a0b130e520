/* Mistakes made on purpose, in the code or its surroundings: random runs have
 * to notice each. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/sim/sim.h"

#define MUTANT_SEEDS 300
/* The missing notes must cost this many more saved files. */
#define NOTE_COPIES 3

/* Every change of the product shifts what a seed does. A mistake that few runs
 * meet therefore gets runs that provoke it, so that the search stays short. */
static void provoke(struct sim_plan *plan)
{
    enum sim_mutant m = plan->mutant;
    bool catalog = m == MUTANT_OLD_DROP || m == MUTANT_DROPPED_IN_TWO ||
                   m == MUTANT_FORGET_FIRST || m == MUTANT_FETCHED_STAYS ||
                   (m >= MUTANT_CATALOG_NAME && m <= MUTANT_CATALOG_ONCE);
    bool votes = m == MUTANT_LOST_VOTE ||
                 (m >= MUTANT_CORRUPT_IS_TORN && m <= MUTANT_EARLY_REPAIR);
    bool members = plan->off != 0 || m == MUTANT_ANY_STORE;

    plan->files = m == MUTANT_HIDDEN_OVERWRITE || m == MUTANT_DROPPED_IN_TWO;
    plan->singleton = m == MUTANT_NO_EPOCHS || m == MUTANT_NO_RAISE;
    plan->large =
        m == MUTANT_PARTS_ON_ONE_DISK || m == MUTANT_PARTS_DELETED_EARLY;
    if (m == MUTANT_ABSENT_IS_DROPPED) {
        sim_plan_churn(plan);
        plan->only_absences = true;
    }
    if (catalog || votes || members) {
        plan->voters = 3;
        plan->readers = plan->crowded = plan->bursts = plan->witness = false;
        plan->extra_writers = 0;
        plan->names = catalog;
        plan->members = members;
        plan->spares = members ? 2 : 0;
        plan->operator_pause_us = catalog ? 100 * MS : 400 * MS;
    }
}

/* In a process of its own: a mistake may also end in an assertion.
 * A `control` run has the same plan without the mistake. */
static bool fails(uint64_t seed, enum sim_mutant mutant, unsigned off,
                  bool control)
{
    struct sim_plan plan = sim_plan_of(seed);

    int status = 0;
    pid_t pid = fork();

    assert_true(pid >= 0);
    if (pid == 0) {
        plan.mutant = mutant;
        plan.off = off;
        provoke(&plan);
        if (control) {
            plan.mutant = MUTANT_NONE;
            plan.off = 0;
        }
        signal(SIGSEGV, SIG_DFL); /* cmocka would go on with its tests */
        signal(SIGABRT, SIG_DFL);
        if (freopen("/dev/null", "w", stderr) == NULL) {
            _exit(0);
        }
        _exit(sim_run(&plan).violated ? 1 : 0);
    }
    assert_int_equal(waitpid(pid, &status, 0), pid);
    return status != 0;
}

static void assert_notice(enum sim_mutant mutant, unsigned off)
{
    for (uint64_t seed = 1; seed <= MUTANT_SEEDS; seed++) {
        if (fails(seed, mutant, off, false) &&
            !fails(seed, mutant, off, true)) {
            print_message("noticed by seed %llu\n", (unsigned long long)seed);
            return;
        }
    }
    fail_msg("not noticed in %d runs", MUTANT_SEEDS);
}

static void assert_noticed(enum sim_mutant mutant)
{
    assert_notice(mutant, 0);
}

static void a_swap_that_does_not_compare_is_noticed(void **state)
{
    (void)state;
    assert_noticed(MUTANT_BLIND_SWAP);
}

static void a_disk_that_acknowledges_early_is_noticed(void **state)
{
    (void)state;
    assert_noticed(MUTANT_EARLY_ACK);
}

static void votes_that_are_forgotten_are_noticed(void **state)
{
    (void)state;
    assert_noticed(MUTANT_LOST_VOTE);
}

static void a_commit_resumed_without_a_fence_is_noticed(void **state)
{
    (void)state;
    assert_noticed(MUTANT_NO_FENCE);
}

static void an_unknown_outcome_called_a_failure_is_noticed(void **state)
{
    (void)state;
    assert_noticed(MUTANT_SAY_FAILED);
}

static void a_turn_that_shows_an_old_state_is_noticed(void **state)
{
    (void)state;
    assert_noticed(MUTANT_UNREAD_LOG);
}

static void a_snapshot_before_the_files_are_durable_is_noticed(void **state)
{
    (void)state;
    assert_noticed(MUTANT_NO_SETTLE);
}

static void parts_without_a_majority_are_noticed(void **state)
{
    (void)state;
    assert_noticed(MUTANT_PARTS_ON_ONE_DISK);
}

static void parts_that_are_deleted_early_are_noticed(void **state)
{
    (void)state;
    assert_noticed(MUTANT_PARTS_DELETED_EARLY);
}

static void a_sync_that_does_nothing_is_noticed(void **state)
{
    (void)state;
    assert_noticed(MUTANT_NO_SYNC);
}

static void a_stop_that_hands_nothing_over_is_noticed(void **state)
{
    (void)state;
    assert_noticed(MUTANT_NO_HANDOVER);
}

static void a_store_that_was_emptied_and_is_heard_is_noticed(void **state)
{
    (void)state;
    assert_noticed(MUTANT_ANY_STORE);
}

static void a_voter_without_the_log_is_noticed(void **state)
{
    (void)state;
    assert_noticed(MUTANT_EARLY_VOTER);
}

static void members_that_change_too_early_in_a_term_are_noticed(void **state)
{
    (void)state;
    assert_noticed(MUTANT_HASTY_CHANGE);
}

static void votes_of_nobody_are_noticed(void **state)
{
    (void)state;
    assert_noticed(MUTANT_STRAY_VOTE);
}

static void members_that_are_not_taken_back_are_noticed(void **state)
{
    (void)state;
    assert_notice(MUTANT_NONE, 1u << 3);
}

static void a_database_that_nobody_wakes_is_noticed(void **state)
{
    (void)state;
    assert_noticed(MUTANT_NOT_WOKEN);
}

static void a_leader_that_waits_for_its_disk_is_noticed(void **state)
{
    (void)state;
    assert_noticed(MUTANT_PATIENCE);
}

static void a_drop_that_is_replayed_onto_a_new_database_is_noticed(void **state)
{
    (void)state;
    assert_noticed(MUTANT_OLD_DROP);
}

static void each_missing_catalog_rule_is_noticed(void **state)
{
    (void)state;
    assert_noticed(MUTANT_CATALOG_NAME);
    assert_noticed(MUTANT_CATALOG_POSITION);
    assert_noticed(MUTANT_CATALOG_RELEASE);
    assert_noticed(MUTANT_CATALOG_ONCE);
}

static void a_turn_in_a_chain_that_was_withdrawn_is_noticed(void **state)
{
    (void)state;
    assert_noticed(MUTANT_OLD_TICKET);
}

static void a_chained_writer_that_misses_pages_is_noticed(void **state)
{
    (void)state;
    assert_noticed(MUTANT_NO_OVERLAY);
}

static void a_turn_that_is_passed_too_early_is_noticed(void **state)
{
    (void)state;
    assert_noticed(MUTANT_EARLY_PASS);
}

static void mistakes_with_a_corrupt_log_are_noticed(void **state)
{
    (void)state;
    assert_noticed(MUTANT_CORRUPT_IS_TORN);
    assert_noticed(MUTANT_CORRUPT_VOTES);
    assert_noticed(MUTANT_CORRUPT_STANDS);
    assert_noticed(MUTANT_CORRUPT_OLD_TERM);
    assert_noticed(MUTANT_EARLY_REPAIR);
}

/* The run must fail for the reason that belongs to the fault. */
static void assert_reported(enum sim_mutant mutant, const char *why)
{
    for (uint64_t seed = 1; seed <= MUTANT_SEEDS; seed++) {
        struct sim_plan plan = sim_plan_of(seed);
        struct sim_report r;

        plan.mutant = mutant;
        provoke(&plan);
        r = sim_run(&plan);
        plan.mutant = MUTANT_NONE;
        if (strstr(r.why, why) != NULL && !sim_run(&plan).violated) {
            print_message("noticed by seed %llu\n", (unsigned long long)seed);
            return;
        }
    }
    fail_msg("no run in %d reports \"%s\"", MUTANT_SEEDS, why);
}

static void earlier_faults_of_the_file_life_cycle_are_noticed(void **state)
{
    (void)state;
    assert_reported(MUTANT_DROPPED_IN_TWO, "without its last commits");
    assert_reported(MUTANT_ENROLL_UNSYNCED, "a file that is not synced");
    assert_reported(MUTANT_HIDDEN_OVERWRITE, "without being saved");
    assert_reported(MUTANT_FORGET_FIRST, "that nobody has brought");
    assert_reported(MUTANT_FETCHED_STAYS, "that nobody has brought");
}

static void a_late_commit_of_a_former_instance_is_noticed(void **state)
{
    (void)state;
    assert_reported(MUTANT_NO_EPOCHS, "former instance, in another database");
    assert_reported(MUTANT_NO_RAISE, "former instance, in another database");
}

#ifdef SHORT_HISTORIES
static void a_drop_that_follows_from_absence_is_noticed(void **state)
{
    (void)state;
    assert_reported(MUTANT_ABSENT_IS_DROPPED, "a database not dropped");
}
#endif

static void a_result_that_is_not_held_back_is_noticed(void **state)
{
    (void)state;
    assert_noticed(MUTANT_EARLY_RESULT);
}

/* Where a file stands is noted so that it need not be kept aside: a matter of
 * room and time, of no transaction. */
static void a_place_that_is_not_noted_costs_copies_only(void **state)
{
    uint64_t with = 0, without = 0;

    (void)state;
    for (uint64_t seed = 1; without < with + NOTE_COPIES; seed++) {
        struct sim_plan plan = sim_plan_of(seed);
        struct sim_report r;

        assert_true(seed < MUTANT_SEEDS);
        plan.files = plan.singleton = false;
        plan.mutant = MUTANT_NO_NOTE;
        r = sim_run(&plan);
        if (r.violated) {
            fail_msg("seed %llu: %s", (unsigned long long)seed, r.why);
        }
        without += r.asides;
        plan.mutant = MUTANT_NONE;
        with += r.asides > 0 ? sim_run(&plan).asides : 0;
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_swap_that_does_not_compare_is_noticed),
        cmocka_unit_test(a_disk_that_acknowledges_early_is_noticed),
        cmocka_unit_test(votes_that_are_forgotten_are_noticed),
        cmocka_unit_test(a_commit_resumed_without_a_fence_is_noticed),
        cmocka_unit_test(an_unknown_outcome_called_a_failure_is_noticed),
        cmocka_unit_test(a_turn_that_shows_an_old_state_is_noticed),
        cmocka_unit_test(a_snapshot_before_the_files_are_durable_is_noticed),
        cmocka_unit_test(a_sync_that_does_nothing_is_noticed),
        cmocka_unit_test(parts_without_a_majority_are_noticed),
        cmocka_unit_test(parts_that_are_deleted_early_are_noticed),
        cmocka_unit_test(a_stop_that_hands_nothing_over_is_noticed),
        cmocka_unit_test(a_store_that_was_emptied_and_is_heard_is_noticed),
        cmocka_unit_test(a_voter_without_the_log_is_noticed),
        cmocka_unit_test(members_that_change_too_early_in_a_term_are_noticed),
        cmocka_unit_test(votes_of_nobody_are_noticed),
        cmocka_unit_test(members_that_are_not_taken_back_are_noticed),
        cmocka_unit_test(a_database_that_nobody_wakes_is_noticed),
        cmocka_unit_test(a_leader_that_waits_for_its_disk_is_noticed),
        cmocka_unit_test(
            a_drop_that_is_replayed_onto_a_new_database_is_noticed),
        cmocka_unit_test(each_missing_catalog_rule_is_noticed),
        cmocka_unit_test(a_turn_in_a_chain_that_was_withdrawn_is_noticed),
        cmocka_unit_test(a_chained_writer_that_misses_pages_is_noticed),
        cmocka_unit_test(a_turn_that_is_passed_too_early_is_noticed),
        cmocka_unit_test(mistakes_with_a_corrupt_log_are_noticed),
        cmocka_unit_test(earlier_faults_of_the_file_life_cycle_are_noticed),
        cmocka_unit_test(a_late_commit_of_a_former_instance_is_noticed),
#ifdef SHORT_HISTORIES
        cmocka_unit_test(a_drop_that_follows_from_absence_is_noticed),
#endif
        cmocka_unit_test(a_result_that_is_not_held_back_is_noticed),
        cmocka_unit_test(a_place_that_is_not_noted_costs_copies_only),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
