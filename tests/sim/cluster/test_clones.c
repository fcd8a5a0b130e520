/* Clones of some or all hosts boot beside the running cluster.
 *
 * Two worlds with the same seed are identical, so the second one is a snapshot
 * of the first. Its nodes restart and dial both their own world and production.
 * MARMOT_TEST_SEEDS=N runs N seeds. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/log.h"
#include "consensus/groups_internal.h"
#include "tests/seeds.h"
#include "tests/sim/sim.h"

#define STEP_US (50 * MS)

struct worlds {
    struct sim *production, *clones;
    /* A clone dials a node of production next at this time. */
    uint64_t dial_us[SIM_NODES_MAX][SIM_NODES_MAX];
};

static uint64_t seed_count(void)
{
    const char *given = getenv("MARMOT_TEST_SEEDS");

    return given != NULL ? strtoull(given, NULL, 10) : seeds(10);
}

static void pass(struct sim *s, uint64_t us)
{
    sim_now = s;
    if (!sim_pass(s, us)) {
        fail_msg("seed %" PRIu64 ": %s", s->plan.seed, s->report.why);
    }
}

static struct sim *start_world(uint64_t seed)
{
    const struct sim_plan plan = {.seed = seed,
                                  .voters = seed % 3 == 0 ? 5 : 3,
                                  .replicas = seed % 4 == 0,
                                  .members = true,
                                  .steady = true,
                                  .quiet = true};
    struct sim *s = sim_new(&plan);

    s->calm = true;
    for (unsigned i = 0; i < s->n_nodes; i++) {
        node_start(&s->nodes[i]);
        guests_init(&s->nodes[i]);
    }
    pass(s, 6 * SECOND);
    return s;
}

static struct worlds begin(uint64_t seed)
{
    struct worlds w = {.clones = start_world(seed)};

    /* The file layer's tables are global, so only production opens files. */
    for (unsigned i = 0; i < w.clones->n_nodes; i++) {
        node_kill(&w.clones->nodes[i], true);
        w.clones->nodes[i].flags[0].name[0] = '\0';
    }
    pass(w.clones, SECOND + 1); /* A start's mark comes from the clock. */
    w.production = start_world(seed);
    assert_true(uuid_equal(&w.clones->nodes[0].disk.id.store,
                           &w.production->nodes[0].disk.id.store));
    return w;
}

static void end(const struct worlds *w)
{
    sim_now = w->clones;
    sim_free(w->clones);
    sim_now = w->production;
    sim_free(w->production);
}

/* The transport dials again 1 to 2 s after a refusal, and alternates between
 * two addresses. */
static void dial_production(struct worlds *w, struct sim_node *clone)
{
    struct sim *s = w->clones;

    for (unsigned k = 0; clone->alive && k < s->n_nodes; k++) {
        uint64_t *due_us = &w->dial_us[clone->number][k];
        if (k == clone->number || s->now_us < *due_us) {
            continue;
        }
        *due_us = s->now_us + draw_between(s, SECOND, 4 * SECOND);
        if (net_dial_across(clone, &w->production->nodes[k])) {
            fail_msg("seed %" PRIu64 ": clone %u has connected to node %u",
                     s->plan.seed, clone->number + 1, k + 1);
        }
    }
}

static void run(struct worlds *w, uint64_t us)
{
    for (uint64_t done = 0; done < us; done += STEP_US) {
        pass(w->production, STEP_US);
        pass(w->clones, STEP_US);
        for (unsigned i = 0; i < w->clones->n_nodes; i++) {
            dial_production(w, &w->clones->nodes[i]);
            assert_int_equal(w->clones->nodes[i].leads[0], 0);
        }
    }
}

static void boot_clone(struct worlds *w, unsigned number, bool moved)
{
    struct sim_node *n = &w->clones->nodes[number];

    sim_now = w->clones;
    n->moves += moved;
    node_start(n);
    n->may_exit = n->out = true;
    for (unsigned k = 0; k < w->clones->n_nodes; k++) {
        w->dial_us[number][k] =
            w->clones->now_us + draw(w->clones, moved ? SECOND : 0);
    }
}

static void restart(struct worlds *w, unsigned number)
{
    sim_now = w->production;
    node_kill(&w->production->nodes[number], false);
    node_start_after(&w->production->nodes[number], draw(sim_now, SECOND));
    run(w, 2 * SECOND);
}

static bool is_marked(struct sim_node *n)
{
    return disk_note(&n->disk, STORE_DUPLICATE)->len > 0;
}

/* The clones of `mask` have stopped permanently, and every node of production
 * can restart and write. */
static void assert_harmless(struct worlds *w, uint64_t mask)
{
    struct sim *s = w->production;

    for (unsigned i = 0; i < s->n_nodes; i++) {
        assert_false(w->clones->nodes[i].alive);
        assert_int_equal(is_marked(&w->clones->nodes[i]), mask >> i & 1);
        restart(w, i);
    }
    for (unsigned i = 0; i < s->plan.voters; i++) {
        struct sim_node *n = &s->nodes[i];
        sim_now = s;
        guest_ask(n->guests[0]);
        run(w, 3 * SECOND);
        assert_int_equal(members_ready_voters(n->node.groups), s->plan.voters);
        assert_int_equal(guest_commits(n->guests[0]), 1);
    }
}

static void clones_of_any_hosts_stop_and_production_continues(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= seed_count(); seed++) {
        struct worlds w = begin(seed);
        struct sim *s = w.clones;
        uint64_t all = (1u << s->n_nodes) - 1;
        uint64_t mask = chance(s, 1, 2) ? all : 1 + draw(s, all);

        while (chance(s, 1, 2)) { /* The snapshot is older than a restart. */
            restart(&w, (unsigned)draw(s, s->n_nodes));
        }
        for (unsigned k = 0; k < s->n_nodes; k++) {
            if (mask >> k & 1) {
                boot_clone(&w, k, true);
                run(&w, draw(s, 500 * MS));
            }
        }
        run(&w, 8 * SECOND);
        assert_harmless(&w, mask);
        end(&w);
    }
}

static void a_clone_that_advertises_the_same_name_stops(void **state)
{
    struct worlds w = begin(1);

    (void)state;
    boot_clone(&w, 0, false);
    run(&w, 8 * SECOND);
    assert_harmless(&w, 1);
    end(&w);
}

static void a_peer_that_misses_the_original_gets_no_clone(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= seed_count(); seed++) {
        struct worlds w = begin(seed);

        net_block(w.production, 0, 1, true);
        run(&w, 4 * SECOND);
        boot_clone(&w, 0, true);
        run(&w, 8 * SECOND);
        net_block(w.production, 0, 1, false);
        assert_harmless(&w, 1);
        end(&w);
    }
}

/* The packets of the old process keep arriving after the new one's hello. */
static void late_packets_do_not_turn_a_restart_into_a_clone(void **state)
{
    struct worlds w = begin(1);
    struct sim *s = w.production;
    struct sim_node *successor = &w.clones->nodes[0];
    unsigned refusals = 0;

    (void)state;
    s->net.wires[0][1].delay_us = 2 * SECOND;
    pass(s, 5 * SECOND);
    s->nodes[0].mute = true;
    boot_clone(&w, 0, false);
    while (!net_dial_across(successor, &s->nodes[1])) {
        pass(s, STEP_US);
        pass(w.clones, STEP_US);
        assert_true(++refusals < 6 * SECOND / STEP_US);
    }
    assert_true(refusals > 2 * SECOND / STEP_US);
    assert_false(is_marked(successor));
    end(&w);
}

/* Node 1 looks for `wanted` at the address of node 2, and gets its answer. */
static bool dial_wrong_address(struct sim *s, uint64_t wanted)
{
    struct groups *dialler = s->nodes[0].node.groups;
    char why[1024] = "";
    struct hello hello;

    members_hello(dialler, wanted, &hello);
    if (members_accept(s->nodes[1].node.groups, &hello, why, sizeof why)) {
        return true;
    }
    members_refused(dialler, 3, why);
    return false;
}

static void a_member_that_seeks_an_absent_one_is_no_clone(void **state)
{
    const uint64_t never_met = 9;
    struct sim *s = start_world(1);

    (void)state;
    node_kill(&s->nodes[2], false);
    node_kill(&s->nodes[0], false);
    node_start(&s->nodes[0]);
    pass(s, 8 * SECOND);
    for (unsigned i = 0; i < 4; i++) {
        assert_true(dial_wrong_address(s, 3));
        assert_false(dial_wrong_address(s, never_met));
        pass(s, 2 * SECOND);
    }
    assert_false(is_marked(&s->nodes[0]));
    /* Only a clone of its memory would ask for node 2 a second time. */
    assert_false(dial_wrong_address(s, 2));
    sim_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(clones_of_any_hosts_stop_and_production_continues),
        cmocka_unit_test(a_clone_that_advertises_the_same_name_stops),
        cmocka_unit_test(a_peer_that_misses_the_original_gets_no_clone),
        cmocka_unit_test(late_packets_do_not_turn_a_restart_into_a_clone),
        cmocka_unit_test(a_member_that_seeks_an_absent_one_is_no_clone),
    };

    log_set_level(LOG_ERROR + 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
