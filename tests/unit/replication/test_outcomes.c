/* The history of outcomes stays within its bounds. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "replication/commit/outcomes.h"

static const struct uuid db = {{1}}, other = {{2}};

static void add(struct outcomes *o, uint64_t txid, uint64_t now_us)
{
    struct outcome_message m = {.db = db, .txid = txid, .outcome = {txid, 9}};

    outcomes_add(o, &m, now_us);
}

static void the_history_is_bounded_by_age_and_by_size(void **state)
{
    struct outcomes o;
    struct outcome found;

    (void)state;
    outcomes_init(&o);
    for (uint64_t txid = 1; txid <= OUTCOME_BLOCKS_MAX + 1; txid++) {
        add(&o, txid, 0);
    }
    assert_false(outcomes_find(&o, &db, 1, &found));
    assert_false(outcomes_find(&o, &other, 2, &found));
    assert_true(outcomes_find(&o, &db, 2, &found));
    assert_int_equal(found.hash, 2);
    add(&o, 0, OUTCOME_KEEP_US + 1);
    assert_int_equal(o.n_blocks, OUTCOME_BLOCKS_MIN);
    assert_true(outcomes_find(&o, &db, OUTCOME_BLOCKS_MAX, &found));
    outcomes_close(&o);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_history_is_bounded_by_age_and_by_size),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
