/* Random runs of tests/sim/directory/run.h. $MARMOT_SEEDS selects them, as
 * FROM-TO or one number, and $MARMOT_TRACE prints their events. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "tests/seeds.h"
#include "tests/sim/directory/run.h"

static struct run_counts run_seeds(unsigned long last, bool followers)
{
    const char *range = getenv("MARMOT_SEEDS");
    unsigned long first = 1;
    struct run_counts c = {0};
    char why[TEXT_MAX], *end;
    unsigned failed = 0;

    if (range != NULL) {
        first = strtoul(range, &end, 10);
        last = *end == '-' ? strtoul(end + 1, NULL, 10) : first;
    }
    for (unsigned long seed = first; seed <= last; seed++) {
        if (!directory_run(
                (struct run_plan){.seed = seed, .followers = followers}, &c,
                why)) {
            printf("seed %lu: %s\n", seed, why);
            failed++;
        }
        if (seed % 1000 == 0 || seed == last) {
            printf(
                "seeds %lu to %lu: %u failed; %u commits, %u renames (%u "
                "replacing), %u deletes, %u unknown outcomes, %u crashes (%u "
                "during a move, %u during an enrollment, %u during a "
                "conversion), %u changed files, %u mounts\n",
                first, seed, failed, c.commits, c.renames, c.replacements,
                c.deletes, c.unknown, c.crashes, c.crashes_in_move,
                c.crashes_in_enrollment, c.crashes_in_conversion, c.changes,
                c.mounts);
        }
    }
    assert_int_equal(failed, 0);
    return c;
}

static void no_outside_change_alters_a_database_on_another_host(void **state)
{
    struct run_counts c = run_seeds(seeds(100), false);

    (void)state;
    assert_true(getenv("MARMOT_SEEDS") != NULL ||
                (c.commits > 0 && c.replacements > 0 && c.deletes > 0 &&
                 c.crashes_in_move > 0 && c.crashes_in_enrollment > 0 &&
                 c.crashes_in_conversion > 0));
}

static void followers_keep_up_with_renames_and_deletions(void **state)
{
    const uint64_t *counts;
    struct run_counts c = run_seeds(seeds(30), true);

    (void)state;
    counts = c.followers;
    printf(
        "followers: %" PRIu64 " departures, %" PRIu64 " replacements, %" PRIu64
        " kills, %" PRIu64 " power cuts, %" PRIu64 " copies at the end\n",
        counts[COUNT_DEPARTURES], counts[COUNT_REPLACEMENTS],
        counts[COUNT_KILLS], counts[COUNT_POWER_CUTS], counts[COUNT_CONVERGED]);
    assert_true(getenv("MARMOT_SEEDS") != NULL ||
                (counts[COUNT_DEPARTURES] > 0 &&
                 counts[COUNT_REPLACEMENTS] > 0 && counts[COUNT_RELAYED] > 0 &&
                 counts[COUNT_POWER_CUTS] > 0 && counts[COUNT_CONVERGED] > 0));
}

static void a_replaced_copy_survives_a_second_kill_whole(void **state)
{
    struct run_counts counts = {0};
    char why[TEXT_MAX];

    (void)state;
    if (!directory_run((struct run_plan){.seed = 1503, .followers = true},
                       &counts, why)) {
        fail_msg("%s", why);
    }
}

/* A refused file that outlives a rename or a drop, a locked file that holds up
 * a snapshot, a stray file at the target of a rename, a -wal that is
 * truncated before a checkpoint, a renamed database that loses its file to
 * an enrollment, a snapshot in which a moved database is moving again, a
 * lost result while a follower lags, a repair over an empty file, a
 * refused file whose path another file takes, and a mounted snapshot with a
 * file that only the node may write. */
static void rare_orders_of_events_are_survived(void **state)
{
    static const uint64_t rare[] = {3593,  5438,  8074,    8592, 10437,
                                    15836, 17337, 626,     1385, 4444,
                                    4804,  1115,  15754214};
    struct run_counts counts = {0};
    char why[TEXT_MAX];

    (void)state;
    unsetenv("MARMOT_TRACE");
    log_set_level(LOG_ERROR + 1);
    for (size_t i = 0; i < sizeof rare / sizeof *rare; i++) {
        if (!directory_run((struct run_plan){.seed = rare[i]}, &counts, why)) {
            fail_msg("%s", why);
        }
    }
}

static void a_node_that_trusts_its_disk_is_caught(void **state)
{
    struct run_counts counts = {0};
    char why[TEXT_MAX];
    uint64_t seed = 1;

    (void)state;
    unsetenv("MARMOT_TRACE");
    log_set_level(LOG_ERROR + 1);
    while (directory_run((struct run_plan){.seed = seed, .old_policy = true},
                         &counts, why) ||
           why[0] != '/') {
        assert_true(++seed <= 20);
    }
    assert_non_null(strstr(why, "is not the model's database"));
}

static void each_mistake_of_a_follower_or_a_source_is_caught(void **state)
{
    static const struct {
        enum sim_mutant mutant;
        const char *why;
    } cases[] = {{MUTANT_NO_TENURES, "reads the next database"},
                 {MUTANT_ANY_NAME, "outside the token"},
                 {MUTANT_NO_PROOFS, "saves a copy needlessly"},
                 {MUTANT_KEEP_ORPHANS, " keeps "},
                 {MUTANT_NEVER_BEHIND, "understates its age"},
                 {MUTANT_COPY_UNSYNCED, "the cluster has never had"}};
    struct run_counts counts = {0};
    char why[TEXT_MAX];

    (void)state;
    unsetenv("MARMOT_TRACE");
    log_set_level(LOG_ERROR + 1);
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct run_plan plan = {
            .seed = 1, .followers = true, .mutant = cases[i].mutant};

        while (plan.seed <= 100 && (directory_run(plan, &counts, why) ||
                                    strstr(why, cases[i].why) == NULL)) {
            plan.seed++;
        }
        if (plan.seed > 100) {
            fail_msg("no run reports: %s", cases[i].why);
        }
        printf("seed %" PRIu64 ": %s\n", plan.seed, why);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_outside_change_alters_a_database_on_another_host),
        cmocka_unit_test(followers_keep_up_with_renames_and_deletions),
        cmocka_unit_test(a_replaced_copy_survives_a_second_kill_whole),
        cmocka_unit_test(each_mistake_of_a_follower_or_a_source_is_caught),
        cmocka_unit_test(rare_orders_of_events_are_survived),
        cmocka_unit_test(a_node_that_trusts_its_disk_is_caught)};

    setlinebuf(stdout);
    log_set_level(getenv("MARMOT_TRACE") != NULL ? LOG_INFO : LOG_ERROR + 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
