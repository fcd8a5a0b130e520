/* Databases that are dropped while a node is busy with their file. Random runs
 * meet the same and more (test_runs.c). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/err.h"
#include "base/log.h"
#include "node/catalog/commands.h"
#include "node/cluster/move.h"
#include "tests/cluster/pass.h"
#include "tests/sim/check.h"

#define TRIES 20u

enum { A, B };

/* A has a database, and B gets it: its file is there, and not open yet. */
static struct sim *just_fetched(uint64_t seed)
{
    struct sim_plan plan = {.seed = seed,
                            .voters = 2,
                            .quiet = true,
                            .log_entries_keep = 1000,
                            .log_bytes_keep = 1u << 30};
    struct sim *s = sim_new(&plan);
    struct file *f = &s->nodes[B].files[0];
    unsigned i;

    file_bring_new(&s->nodes[A].files[0]);
    node_start(&s->nodes[A]);
    node_start(&s->nodes[B]);
    for (i = 0; i < 60000 && file_now(f)->pages == 0; i++) {
        pass(s, MS);
    }
    assert_int_not_equal(file_now(f)->pages, 0);
    return s;
}

static void what_has_just_been_fetched_is_put_aside(void **state)
{
    unsigned opening = 0;

    (void)state;
    log_set_level(LOG_ERROR + 1);
    for (uint64_t seed = 1; seed <= TRIES; seed++) {
        struct sim *s = just_fetched(seed);
        char why[512] = "";
        if (commands_drop(&s->nodes[A].node, sim_places[0], NULL, why,
                          sizeof why) != 0) {
            fail_msg("%s", why);
        }
        node_turn_soon(&s->nodes[A]);
        while (node_db(&s->nodes[A], 0)->m != NULL) {
            pass(s, MS / 10);
        }
        opening += node_db(&s->nodes[B], 0)->copy.state == DB_OPENING;
        pass(s, 10 * SECOND);
        assert_int_equal(file_now(&s->nodes[A].files[0])->pages, 0);
        assert_int_equal(file_now(&s->nodes[B].files[0])->pages, 0);
        sim_free(s);
    }
    assert_true(opening > 0); /* or it is about something else */
}

static struct sim *renamed_without_b(uint64_t seed)
{
    struct sim_plan plan = {.seed = seed,
                            .voters = 3,
                            .quiet = true,
                            .log_entries_keep = 2,
                            .log_bytes_keep = 1u << 30};
    struct sim *s = sim_new(&plan);
    char why[512] = "", to[DB_NAME_MAX + 1];

    file_bring_new(&s->nodes[A].files[0]);
    for (unsigned k = 0; k < plan.voters; k++) {
        node_start(&s->nodes[k]);
    }
    pass(s, 10 * SECOND);
    node_kill(&s->nodes[B], false);
    pass(s, 5 * SECOND);
    snprintf(to, sizeof to, "%s-4", sim_places[0]);
    if (move_rename(&s->nodes[A].node, sim_places[0], to, NULL, why,
                    sizeof why) != 0) {
        fail_msg("%s", why);
    }
    node_turn_soon(&s->nodes[A]);
    pass(s, SECOND);
    return s;
}

/* B comes back with a snapshot in which the database has its old name. */
static void a_name_of_the_past_drops_nothing(void **state)
{
    unsigned refused = 0;

    (void)state;
    log_set_level(LOG_ERROR + 1);
    for (uint64_t seed = 1; seed <= TRIES; seed++) {
        struct sim *s = renamed_without_b(seed);
        struct sim_node *b = &s->nodes[B];
        char why[512];
        node_start(b);
        for (unsigned i = 0; i < 20000; i++) {
            int rv;
            pass(s, MS / 10);
            rv = commands_drop(&b->node, sim_places[0], NULL, why, sizeof why);
            assert_int_not_equal(rv, 0);
            refused += rv == ERR_BUSY;
        }
        sim_free(s);
    }
    assert_true(refused > 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_has_just_been_fetched_is_put_aside),
        cmocka_unit_test(a_name_of_the_past_drops_nothing),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
