/* Random runs of tests/sim/archiver/run.h. $MARMOT_SEEDS selects them, as
 * FROM-TO or one number, and $MARMOT_TRACE prints their events. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "tests/seeds.h"
#include "tests/sim/archiver/run.h"

/* Only about one run in a hundred detects the replayed names. */
#define MUTANT_RUNS_MAX 1000u

static void skip_if_seeds_are_selected(void)
{
    if (getenv("MARMOT_SEEDS") != NULL) {
        skip();
    }
}

static void print_counts(unsigned long first, unsigned long last,
                         unsigned failed, const struct run_counts *c)
{
    printf(
        "seeds %lu to %lu: %u failed; %u states, %u names given, %u crashes, "
        "%u restarts, %u partitions, %u outages, %u clones (%u displaced "
        "production), %u background copies (%u overtaken); restores: %u exact, "
        "%u with a warning, %u refused, %u of "
        "an unrecorded name\n",
        first, last, failed, c->states, c->tenures, c->crashes, c->restarts,
        c->partitions, c->outages, c->clones, c->forks, c->copies, c->overtaken,
        c->exact, c->warned, c->refused, c->unrecorded);
}

static void a_restore_gives_the_database_that_had_the_name(void **state)
{
    const char *range = getenv("MARMOT_SEEDS");
    unsigned long first = 1, last = seeds(20);
    struct run_counts c = {0};
    char why[TEXT_MAX], *end;
    unsigned failed = 0;

    (void)state;
    if (range != NULL) {
        first = strtoul(range, &end, 10);
        last = *end == '-' ? strtoul(end + 1, NULL, 10) : first;
    }
    for (unsigned long seed = first; seed <= last; seed++) {
        if (!archiver_run(seed, RUN_UNCHANGED, &c, why)) {
            printf("seed %lu: %s\n", seed, why);
            failed++;
        }
        if (seed % 1000 == 0 || seed == last) {
            print_counts(first, seed, failed, &c);
        }
    }
    assert_int_equal(failed, 0);
    /* An archive that refuses every restore would give no wrong one. */
    assert_true(range != NULL || c.exact > 2 * (c.warned + c.refused));
}

static void commits_overtake_a_full_copy(void **state)
{
    struct run_counts c = {0};
    char why[TEXT_MAX];

    (void)state;
    skip_if_seeds_are_selected();
    for (uint64_t run = 1; c.overtaken == 0; run++) {
        assert_true(run < MUTANT_RUNS_MAX);
        assert_true(
            archiver_run(run * BACKGROUND_SEEDS, RUN_UNCHANGED, &c, why));
    }
}

static void a_seed_gives_the_same_events_again(void **state)
{
    struct run_counts first = {0}, second = {0};
    char why[TEXT_MAX];

    (void)state;
    skip_if_seeds_are_selected();
    (void)archiver_run(PROFILES, RUN_UNCHANGED, &first, why);
    (void)archiver_run(PROFILES, RUN_UNCHANGED, &second, why);
    assert_int_equal(first.hash, second.hash);
}

/* The seed that detects the mutant must pass without it. */
static void assert_detected(enum run_mutant mutant, enum run_profile profile)
{
    struct run_counts counts = {0};
    char why[TEXT_MAX];
    uint64_t seed = profile;

    skip_if_seeds_are_selected();
    while (archiver_run(seed, mutant, &counts, why)) {
        seed += PROFILES;
        assert_true(seed / PROFILES < MUTANT_RUNS_MAX);
    }
    printf("seed %lu detects the mutant: %s\n", (unsigned long)seed, why);
    assert_non_null(strstr(why, "the wrong database"));
    assert_true(archiver_run(seed, RUN_UNCHANGED, &counts, why));
}

static void a_replayed_name_that_counts_as_a_rename_is_caught(void **state)
{
    (void)state;
    assert_detected(RUN_REPLAY_RENAMES, PROFILE_RESTARTS);
}

static void a_name_that_the_index_omits_is_caught(void **state)
{
    (void)state;
    assert_detected(RUN_NO_PAST_NAMES, PROFILE_OUTAGES);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_restore_gives_the_database_that_had_the_name),
        cmocka_unit_test(commits_overtake_a_full_copy),
        cmocka_unit_test(a_seed_gives_the_same_events_again),
        cmocka_unit_test(a_replayed_name_that_counts_as_a_rename_is_caught),
        cmocka_unit_test(a_name_that_the_index_omits_is_caught)};

    setlinebuf(stdout);
    log_set_level(getenv("MARMOT_TRACE") != NULL ? LOG_INFO : LOG_ERROR + 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
