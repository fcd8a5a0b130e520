/* Three supervisors with different clocks compete for a simulated role. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>

#include "hosting/role/candidate.h"
#include "wire/maintenance.h"

#define HOSTS 3
#define TICK_US 50000u
#define TICKS_PER_S 20

struct host {
    struct candidate c;
    uint64_t offset_us; /* of its clock */
    /* While it is cut off, its node shows this state and commits nothing. */
    struct singleton view;
    struct singleton delayed; /* A proposal that is still in the network. */
    bool cut_off, ignores_sigterm, unfit, never_starts;
    bool still_sends; /* Its proposals are committed although it is cut off. */
};

struct world {
    struct singleton role;
    struct host hosts[HOSTS];
    uint64_t now_us;
};

static void world_init(struct world *w)
{
    *w = (struct world){.now_us = TICK_US};
    for (unsigned i = 0; i < HOSTS; i++) {
        w->hosts[i].c.instance = 100 + i;
        w->hosts[i].offset_us = i * 3600000000ull;
    }
}

static void commit(struct world *w, const struct singleton *next)
{
    if (next->version == w->role.version + 1) {
        w->role = *next;
    }
}

static void step_host(struct world *w, unsigned i)
{
    struct host *h = &w->hosts[i];
    uint64_t now = w->now_us + h->offset_us;
    struct session_singleton seen = {.db = {{1}},
                                     .node = i + 1,
                                     .ready = !h->unfit,
                                     .current = !h->unfit,
                                     .unfit = h->unfit,
                                     .has_standby = true};
    struct singleton next;

    if (!h->cut_off || h->still_sends) {
        commit(w, &h->delayed);
    }
    if (!h->cut_off) {
        h->view = w->role;
    }
    seen.role = h->view;
    candidate_observe(&h->c, &seen, now);
    (void)candidate_start(&h->c, now);
    h->c.started = !h->never_starts;
    if (now >= (h->ignores_sigterm ? candidate_kill_at_us(&h->c)
                                   : candidate_terminate_at_us(&h->c))) {
        h->c.running = false;
    }
    if (candidate_propose(&h->c, now, &next)) {
        h->delayed = next;
    }
}

/* Returns the node whose program runs afterwards, or 0. */
static unsigned run(struct world *w, unsigned ticks)
{
    unsigned active = 0;

    while (ticks-- > 0) {
        w->now_us += TICK_US;
        active = 0;
        for (unsigned i = 0; i < HOSTS; i++) {
            step_host(w, i);
        }
        for (unsigned i = 0; i < HOSTS; i++) {
            assert_false(active != 0 && w->hosts[i].c.running);
            active = w->hosts[i].c.running ? i + 1 : active;
        }
    }
    return active;
}

static void request_switchover(struct world *w, uint64_t to)
{
    w->role.version++;
    w->role.phase = SINGLETON_REQUESTED;
    w->role.successor = to;
}

static void a_host_without_the_program_takes_the_role_last(void **state)
{
    struct world w;

    (void)state;
    world_init(&w);
    w.hosts[1].c.lacks_program = true;
    assert_int_equal(run(&w, TICKS_PER_S), 1);
    w.hosts[0].cut_off = true;
    assert_int_equal(run(&w, 10 * TICKS_PER_S), 3);
    w.hosts[2].cut_off = true;
    assert_int_equal(run(&w, 16 * TICKS_PER_S), 2);
}

static void a_host_whose_last_start_has_failed_takes_the_role_late(void **state)
{
    struct world w;

    (void)state;
    world_init(&w);
    w.hosts[0].c.has_failed_here = true;
    w.hosts[0].c.phase_seen_us = w.now_us;
    assert_int_equal(run(&w, TICKS_PER_S), 2);
    w.hosts[1].cut_off = w.hosts[2].cut_off = true;
    assert_int_equal(run(&w, 11 * TICKS_PER_S), 1);
}

static void a_short_outage_does_not_stop_the_program(void **state)
{
    struct world w;

    (void)state;
    world_init(&w);
    assert_int_equal(run(&w, 2 * TICKS_PER_S), 1);
    w.hosts[0].cut_off = true;
    assert_int_equal(run(&w, 4 * TICKS_PER_S), 1);
    w.hosts[0].cut_off = false;
    assert_int_equal(run(&w, 20 * TICKS_PER_S), 1);
    assert_int_equal(w.role.generation, 1);
}

static void the_role_leaves_a_lost_host_and_does_not_return(void **state)
{
    struct world w;
    unsigned next;

    (void)state;
    world_init(&w);
    assert_int_equal(run(&w, 2 * TICKS_PER_S), 1);
    w.hosts[0].cut_off = w.hosts[0].ignores_sigterm = true;
    next = run(&w, 9 * TICKS_PER_S);
    assert_in_range(next, 2, 3);
    w.hosts[0].cut_off = false;
    assert_int_equal(run(&w, 20 * TICKS_PER_S), next);
}

static void a_short_lease_outlasts_an_election_and_ends_within_5_s(void **state)
{
    struct world w;

    (void)state;
    world_init(&w);
    w.hosts[0].c.wants_short = true;
    assert_int_equal(run(&w, 2 * TICKS_PER_S), 1);
    w.hosts[0].cut_off = true;
    assert_int_equal(run(&w, 7 * TICKS_PER_S / 2), 1);
    w.hosts[0].cut_off = false;
    assert_int_equal(run(&w, 10 * TICKS_PER_S), 1);
    assert_int_equal(w.role.generation, 1);
    w.hosts[0].cut_off = w.hosts[0].ignores_sigterm = true;
    assert_in_range(run(&w, 19 * TICKS_PER_S / 4), 2, 3);
}

static void an_unconfirmed_short_lease_ends_a_long_one(void **state)
{
    struct world w;

    (void)state;
    world_init(&w);
    assert_int_equal(run(&w, 2 * TICKS_PER_S), 1);
    w.hosts[0].cut_off = w.hosts[0].still_sends = true;
    w.hosts[0].c.wants_short = w.hosts[0].ignores_sigterm = true;
    assert_in_range(run(&w, 5 * TICKS_PER_S), 2, 3);
}

static void a_switchover_needs_a_standby_on_its_target(void **state)
{
    struct world w;

    (void)state;
    world_init(&w);
    assert_int_equal(run(&w, TICKS_PER_S), 1);
    request_switchover(&w, 3);
    assert_int_equal(run(&w, TICKS_PER_S), 3);
    w.hosts[1].cut_off = true;
    request_switchover(&w, 2);
    assert_int_equal(run(&w, 5 * TICKS_PER_S), 3);
    w.hosts[1].cut_off = false;
    assert_int_equal(run(&w, 5 * TICKS_PER_S), 3);
    assert_int_equal(w.role.generation, 2);
}

static void an_unfit_host_keeps_the_role_until_another_is_fit(void **state)
{
    struct world w;

    (void)state;
    world_init(&w);
    assert_int_equal(run(&w, TICKS_PER_S), 1);
    w.hosts[0].unfit = w.hosts[1].unfit = w.hosts[2].unfit = true;
    assert_int_equal(run(&w, 100 * TICKS_PER_S), 1);
    w.hosts[2].unfit = false;
    assert_int_equal(run(&w, TICKS_PER_S), 3);
    assert_int_equal(w.role.generation, 2);
}

static void each_host_tries_a_start_that_stalls_once(void **state)
{
    struct world w;

    (void)state;
    world_init(&w);
    for (unsigned i = 0; i < HOSTS; i++) {
        w.hosts[i].never_starts = true;
    }
    assert_int_equal(run(&w, 4 * TICKS_PER_S), 1);
    assert_in_range(run(&w, 2 * TICKS_PER_S), 2, 3);
    (void)run(&w, 50 * TICKS_PER_S);
    assert_int_equal(w.role.generation, HOSTS);
}

static void two_programs_never_run_under_random_faults(void **state)
{
    unsigned seed = 1;
    struct world w;

    (void)state;
    world_init(&w);
    for (unsigned round = 0; round < 5000; round++) {
        struct host *h = &w.hosts[rand_r(&seed) % HOSTS];
        int fault = rand_r(&seed) % 8;

        if (fault == 0) {
            h->c.running = false;
        } else if (fault == 1 && w.role.phase == SINGLETON_HELD) {
            request_switchover(&w, (uint64_t)rand_r(&seed) % (HOSTS + 1));
        } else {
            h->cut_off = fault < 5;
            h->ignores_sigterm = fault % 2 == 0;
            h->still_sends = rand_r(&seed) % 2 == 0;
            h->c.wants_short = rand_r(&seed) % 2 == 0;
            h->unfit = rand_r(&seed) % 5 == 0;
        }
        (void)run(&w, (unsigned)rand_r(&seed) % (10 * TICKS_PER_S));
    }
    assert_true(w.role.generation > 500);
    for (unsigned i = 0; i < HOSTS; i++) {
        w.hosts[i].cut_off = w.hosts[i].ignores_sigterm = false;
        w.hosts[i].unfit = false;
    }
    assert_int_not_equal(run(&w, 12 * TICKS_PER_S), 0);
}

static void restart_host(struct world *w, unsigned i)
{
    w->hosts[i] =
        (struct host){.c = {.instance = 201 + 2 * i, .has_files = true}};
}

/* Host 3 had the role, and is not fit until it has booted. */
static void restart_all(struct world *w)
{
    world_init(w);
    w->role = (struct singleton){.version = 9,
                                 .generation = 3,
                                 .node = 3,
                                 .instance = 1,
                                 .phase = SINGLETON_HELD};
    for (unsigned i = 0; i < HOSTS; i++) {
        restart_host(w, i);
    }
    w->hosts[2].unfit = true;
}

static void the_last_holder_comes_first_after_an_outage(void **state)
{
    struct world w;

    (void)state;
    restart_all(&w);
    assert_int_equal(run(&w, 20 * TICKS_PER_S), 0);
    restart_host(&w, 2);
    assert_int_equal(run(&w, 9 * TICKS_PER_S), 3);

    restart_all(&w);
    assert_int_equal(run(&w, 31 * TICKS_PER_S), 1);
}

static void begin_maintenance(struct world *w)
{
    world_init(w);
    w->role = (struct singleton){.version = 9,
                                 .generation = 3,
                                 .node = 3,
                                 .successor = SINGLETON_FOR_MAINTENANCE};
    assert_int_equal(run(w, 10 * TICKS_PER_S), 0);
}

static void the_last_holder_comes_first_after_maintenance(void **state)
{
    struct world w;

    (void)state;
    begin_maintenance(&w);
    w.role = (struct singleton){
        .version = 10, .generation = 4, .node = 3, .successor = 3};
    assert_int_equal(run(&w, TICKS_PER_S), 3);
}

static void a_tool_holds_the_role_without_ending_maintenance(void **state)
{
    struct world w;
    struct candidate *c = &w.hosts[1].c;

    (void)state;
    begin_maintenance(&w);
    c->wants_tools = true;
    assert_int_equal(run(&w, TICKS_PER_S), 2);
    assert_true(c->runs_tools);
    w.hosts[0].c.wants_tools = w.hosts[1].unfit = true;
    assert_int_equal(run(&w, 20 * TICKS_PER_S), 2);
    c->running = c->wants_tools = false;
    assert_int_equal(run(&w, TICKS_PER_S), 1);
    assert_true(maintenance_is_on(&w.role));
}

static void a_takeover_is_known_although_its_host_has_missed_it(void **state)
{
    struct world w;
    struct host *h = &w.hosts[0];

    (void)state;
    world_init(&w);
    w.hosts[1].cut_off = w.hosts[2].cut_off = true;
    assert_int_equal(run(&w, TICKS_PER_S), 1);
    h->c.running = false;
    assert_int_equal(run(&w, TICKS_PER_S), 1);
    assert_int_equal(h->c.foreign_generation, 0);

    /* A node that is not ready can show a state from before the last run. */
    h->c.running = false;
    h->unfit = true;
    w.role = (struct singleton){.version = 100, .generation = 7, .node = 2};
    assert_int_equal(run(&w, TICKS_PER_S), 0);
    assert_int_equal(h->c.foreign_generation, 0);
    h->unfit = false;
    assert_int_equal(run(&w, TICKS_PER_S), 1);
    assert_int_equal(h->c.foreign_generation, 7);
}

/* A supervisor that rests does not watch the time for its signals. */
static void a_rest_ends_long_before_the_lease(void **state)
{
    struct world w;

    (void)state;
    world_init(&w);
    w.hosts[0].c.wants_short = true;
    assert_int_equal(run(&w, 2 * TICKS_PER_S), 1);
    w.hosts[0].cut_off = true;
    for (unsigned tick = 0; w.hosts[0].c.running; tick++) {
        uint64_t end_us = candidate_terminate_at_us(&w.hosts[0].c);

        for (struct host *h = w.hosts; h < w.hosts + HOSTS; h++) {
            h->c.seen.served = true;
            assert_true(candidate_rests_until_us(&h->c) + 1000000u <
                        end_us + h->offset_us);
        }
        assert_true(tick > 0 || candidate_rests_until_us(&w.hosts[1].c) >
                                    w.now_us + w.hosts[1].offset_us);
        run(&w, 1);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_short_outage_does_not_stop_the_program),
        cmocka_unit_test(the_role_leaves_a_lost_host_and_does_not_return),
        cmocka_unit_test(
            a_short_lease_outlasts_an_election_and_ends_within_5_s),
        cmocka_unit_test(an_unconfirmed_short_lease_ends_a_long_one),
        cmocka_unit_test(a_switchover_needs_a_standby_on_its_target),
        cmocka_unit_test(an_unfit_host_keeps_the_role_until_another_is_fit),
        cmocka_unit_test(a_host_without_the_program_takes_the_role_last),
        cmocka_unit_test(
            a_host_whose_last_start_has_failed_takes_the_role_late),
        cmocka_unit_test(each_host_tries_a_start_that_stalls_once),
        cmocka_unit_test(the_last_holder_comes_first_after_an_outage),
        cmocka_unit_test(the_last_holder_comes_first_after_maintenance),
        cmocka_unit_test(a_tool_holds_the_role_without_ending_maintenance),
        cmocka_unit_test(a_takeover_is_known_although_its_host_has_missed_it),
        cmocka_unit_test(a_rest_ends_long_before_the_lease),
        cmocka_unit_test(two_programs_never_run_under_random_faults),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
