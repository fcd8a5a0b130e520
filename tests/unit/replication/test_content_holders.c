/* Whether enough nodes hold a database's content. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "replication/copy/file_position.h"
#include "tests/unit/replication/place.h"

static void hold(struct place *p, uint64_t node)
{
    p->m.holders[p->m.n_holders++] = node;
}

static void a_majority_of_the_voters_must_hold_the_content(void **state)
{
    static const unsigned needed[] = {0, 1, 2, 2, 3, 3}; /* by voters */
    struct place *p = *state;

    place_enroll(p);
    for (unsigned voters = 1; voters <= 5; voters++) {
        p->env.voters = voters;
        p->m.n_holders = 0;
        for (unsigned have = 0; have <= voters; have++) {
            assert_int_equal(content_majority_holds(&p->db),
                             have >= needed[voters]);
            if (have < voters) {
                hold(p, p->voters[have]);
            }
        }
    }
}

static void replicas_that_hold_the_content_do_not_count(void **state)
{
    struct place *p = *state;

    place_enroll(p);
    hold(p, 10);
    for (uint64_t replica = 20; replica < 30; replica++) {
        hold(p, replica);
    }
    assert_false(content_majority_holds(&p->db));
    hold(p, 12);
    assert_true(content_majority_holds(&p->db));
}

static void what_was_born_empty_needs_no_holder(void **state)
{
    struct place *p = *state;

    place_enroll(p);
    assert_false(content_majority_holds(&p->db));
    p->m.born_empty = true;
    assert_true(content_majority_holds(&p->db));
}

int main(void)
{
#define T(name) \
    cmocka_unit_test_setup_teardown(name, place_setup, place_teardown)
    const struct CMUnitTest tests[] = {
        T(a_majority_of_the_voters_must_hold_the_content),
        T(replicas_that_hold_the_content_do_not_count),
        T(what_was_born_empty_needs_no_holder),

    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
