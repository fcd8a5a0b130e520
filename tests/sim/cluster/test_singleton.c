/* Directed runs of a singleton (tests/sim/singleton.h). Its role is in one
 * shard, and its program writes to a database in the other. */
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "node/catalog/commands.h"
#include "node/cluster/move.h"
#include "node/core/catalog_change.h"
#include "node/core/group_state.h"
#include "node/hosting/roles.h"
#include "node/hosting/singleton_fence.h"
#include "replication/database.h"
#include "tests/sim/cluster/calm.h"
#include "tests/sim/singleton.h"

#define ROLE 0
#define STEPS_MAX 400000

static unsigned data; /* This place is in another shard than ROLE. */

static struct candidate *candidate_on(struct sim *s, unsigned node)
{
    return &s->nodes[node].supervisor->candidate;
}

static struct guest *program_on(struct sim *s, unsigned node)
{
    return singleton_guest(&s->nodes[node], data);
}

static void commit(struct sim *s, struct guest *g)
{
    guest_ask(g);
    for (unsigned i = 0; i < 500 && !guest_is_idle(g); i++) {
        pass(s, 20 * MS);
    }
    assert_true(guest_is_idle(g));
}

/* The instance runs on C, and A and B are standbys. */
static struct sim *start_on_c(struct sim *s)
{
    struct sim_node *c = &s->nodes[C];

    s->plan.steady = true;
    for (data = 1; node_db(c, data)->group == node_db(c, ROLE)->group; data++) {
        assert_true(data + 1 < SIM_DBS);
    }
    supervisor_start(c, ROLE);
    pass(s, SECOND);
    supervisor_start(&s->nodes[A], ROLE);
    supervisor_start(&s->nodes[B], ROLE);
    commit(s, program_on(s, C));
    pass(s, 2 * SECOND);
    assert_true(candidate_on(s, C)->running);
    return s;
}

static struct sim *run_on_c(enum sim_mutant mutant)
{
    struct sim *s = cluster(3, 1);

    s->plan.mutant = mutant;
    return start_on_c(s);
}

static void begin_transaction(struct sim *s)
{
    struct guest *g = program_on(s, C);

    for (unsigned i = 0; i < STEPS_MAX && g->state != GUEST_WRITING; i++) {
        /* A very short transaction can begin and end within one step. */
        if (guest_is_idle(g)) {
            guest_ask(g);
        }
        pass(s, 10);
    }
    assert_int_equal(g->state, GUEST_WRITING);
}

static void cut_off_c(struct sim *s, bool blocked)
{
    for (unsigned other = A; other <= B; other++) {
        net_block(s, C, other, blocked);
        net_block(s, other, C, blocked);
        net_break(s, C, other);
    }
}

static void await_successor(struct sim *s)
{
    for (unsigned i = 0; i < 150 && s->report.instances < 2; i++) {
        pass(s, 100 * MS);
    }
    assert_int_equal(s->report.instances, 2);
}

/* C learns nothing about the role, but the other shard works. */
static bool hide_role_from_c(struct sim *s, unsigned from, unsigned to,
                             const struct packet *p)
{
    return (from != C && to != C) ||
           p->group != node_db(&s->nodes[A], ROLE)->group;
}

/* C is cut off during a commit, and returns after its successor has started. */
static void return_late(struct sim *s, bool hides_role)
{
    begin_transaction(s);
    cut_off_c(s, true);
    await_successor(s);
    s->net.orderly = !hides_role;
    s->net.gate = hides_role ? hide_role_from_c : NULL;
    cut_off_c(s, false);
    (void)sim_pass(s, 15 * SECOND);
}

static void assert_late_commit(enum sim_mutant mutant, bool hides_role)
{
    struct sim *s = run_on_c(mutant);

    return_late(s, hides_role);
    assert_non_null(strstr(s->report.why, "late commit"));
    sim_free(s);
}

static void a_commit_in_flight_does_not_follow_the_successor(void **state)
{
    (void)state;
    for (int hides_role = 0; hides_role <= 1; hides_role++) {
        struct sim *s = run_on_c(MUTANT_NONE);

        return_late(s, hides_role);
        pass(s, 0);
        assert_null(node_db(&s->nodes[C], data)->proposal);
        commit(s, program_on(s, candidate_on(s, A)->running ? A : B));
        sim_free(s);
    }
}

/* C last heard from its supervisor under the former name of the database. */
static void a_rename_and_a_drop_do_not_hide_the_successor(void **state)
{
    struct sim *s = run_on_c(MUTANT_NONE);
    struct sim_node *a = &s->nodes[A];
    unsigned shard = node_db(a, ROLE)->group;
    struct entry_change drop;

    (void)state;
    begin_transaction(s);
    cut_off_c(s, true);
    *candidate_on(s, C) = (struct candidate){.exiting = true};
    pass(s, 3 * SECOND);
    move_begin(&a->node.group[shard], node_db(a, ROLE)->m, "shops-1", shard);
    await_successor(s);
    assert_string_equal(node_db(a, ROLE)->name, "shops-1");
    drop = catalog_change_of(CHANGE_DROP, node_db(a, ROLE)->m);
    catalog_request_begin(&a->node, shard, &drop, NULL);
    pass(s, SECOND);
    cut_off_c(s, false);
    pass(s, 15 * SECOND);
    assert_int_equal(s->report.drops, 1);
    sim_free(s);
}

/* After a rename, B gets an empty path under the former name. */
static struct sim *attach_by_former_name(enum sim_mutant mutant)
{
    struct sim *s = run_on_c(mutant);
    struct sim_node *b = &s->nodes[B];
    const char *name = sim_places[ROLE];
    char why[TEXT_MAX];

    assert_int_equal(
        move_rename(&b->node, name, "shops-1", NULL, why, sizeof why), 0);
    pass(s, 3 * SECOND);
    assert_int_equal(commands_detach(&b->node, "shops-1", why, sizeof why), 0);
    pass(s, SECOND);
    file_remove(&b->files[ROLE]);
    assert_int_equal(
        commands_attach(&b->node, name, b->flags[ROLE].path, why, sizeof why),
        0);
    (void)sim_pass(s, 20 * SECOND);
    return s;
}

static void a_former_name_starts_no_second_instance(void **state)
{
    struct sim *s = attach_by_former_name(MUTANT_NO_FORMER_NAMES);

    (void)state;
    assert_string_equal(s->report.why, "two instances run, on nodes 3 and 2");
    sim_free(s);
    s = attach_by_former_name(MUTANT_NONE);
    assert_int_equal(s->report.instances, 1);
    finish(s, B);
}

static void each_rule_of_the_fence_is_needed(void **state)
{
    (void)state;
    assert_late_commit(MUTANT_NO_EPOCHS, false);
    assert_late_commit(MUTANT_NO_RAISE, true);
    assert_late_commit(MUTANT_STAMP_UNREAD, true);
}

static void the_takeover_of_another_singleton_fails_no_commit(void **state)
{
    struct sim *s = run_on_c(MUTANT_NONE);
    struct guest *g = program_on(s, C);
    uint64_t commits, stale = s->report.stale;

    (void)state;
    for (unsigned i = 0; i < 20; i++) {
        begin_transaction(s);
        commits = guest_commits(g);
        singleton_raise_epoch(&s->nodes[C], node_db(&s->nodes[C], data)->group);
        pass(s, 200 * MS);
        assert_int_equal(guest_commits(g), commits + 1);
    }
    assert_true(s->report.stale > stale);
    assert_int_equal(s->report.failures + s->report.conflicts, 0);
    sim_free(s);
}

static void a_drop_in_flight_does_not_follow_the_successor(void **state)
{
    struct sim *s = run_on_c(MUTANT_NONE);
    struct sim_node *c = &s->nodes[C];
    const struct database *db = node_db(c, data);
    struct entry_change drop = catalog_change_of(CHANGE_DROP, db->m);
    struct epoch_stamp stamp = {0};
    struct catalog_request *request;
    char why[512];

    (void)state;
    assert_int_equal(singleton_stamp_write(&c->node, &c->supervisor->instance,
                                           db->group, &stamp),
                     STAMP_VALID);
    drop.stamp = stamp.epoch;
    cut_off_c(s, true);
    catalog_request_begin(&c->node, db->group, &drop, &request);
    await_successor(s);
    cut_off_c(s, false);
    pass(s, 5 * SECOND);
    assert_int_equal(
        catalog_request_result(request, NULL, NULL, why, sizeof why), ERR_BUSY);
    catalog_request_close(request);
    assert_int_equal(s->report.drops, 0);
    sim_free(s);
}

/* With the short lease, the program would get SIGTERM after about 4 s. */
static void a_stopping_node_leaves_a_long_lease(void **state)
{
    struct sim *s = run_on_c(MUTANT_NONE);
    const struct role *seen = role_find(&s->nodes[A].node, sim_places[ROLE]);

    (void)state;
    assert_true(singleton_is_short(&seen->state));
    node_stop(&s->nodes[C], 4500 * MS);
    for (unsigned i = 0; i < 300 && s->nodes[C].alive; i++) {
        pass(s, 10 * MS);
    }
    assert_false(s->nodes[C].alive);
    assert_false(singleton_is_short(&seen->state));
    pass(s, 15 * SECOND);
    assert_true(candidate_on(s, C)->running);
    assert_int_equal(s->report.instances, 1);
    commit(s, program_on(s, C));
    finish(s, A);
}

/* A supervisor reports twice a second, and the simulated one asks every 0.1 s.
 */
static void a_node_that_connects_soon_hears_of_the_instance(void **state)
{
    struct sim *s = run_on_c(MUTANT_NONE);
    const struct role *seen = role_find(&s->nodes[B].node, sim_places[ROLE]);

    (void)state;
    for (unsigned round = 0; round < 6; round++) {
        net_block(s, B, C, true);
        net_block(s, C, B, true);
        net_break(s, B, C);
        pass(s, 2100 * MS + 70 * MS * round);
        assert_false(role_is_served(&s->nodes[B].node, seen));
        net_block(s, B, C, false);
        net_block(s, C, B, false);
        while (!groups_is_connected(s->nodes[C].node.groups, B + 1) ||
               !groups_is_connected(s->nodes[B].node.groups, C + 1)) {
            pass(s, MS);
        }
        pass(s, 130 * MS);
        assert_non_null(role_report_of(&s->nodes[B].node, seen, C + 1));
        pass(s, 5 * SECOND);
    }
    sim_free(s);
}

/* ---- the history ----------------------------------------------------------
 */

static void count_role_move(void *count, const struct pane_role_move *h)
{
    (void)h;
    ++*(unsigned *)count;
}

static void every_node_lists_a_takeover_once_with_its_true_time(void **state)
{
    struct sim *s = run_on_c(MUTANT_NONE);
    uint64_t cut_us = s->now_us, started_us;

    (void)state;
    cut_off_c(s, true);
    await_successor(s);
    started_us = s->now_us;
    pass(s, 30 * SECOND);
    cut_off_c(s, false);
    pass(s, 10 * SECOND);
    for (unsigned i = A; i <= C; i++) {
        const struct role_move *h =
            s->nodes[i].node.group[0].machine.role_moves.all;
        unsigned count = 0;

        role_history_list(&s->nodes[i].node, count_role_move, &count);
        assert_int_equal(count, 1);
        assert_int_equal(h->from, C + 1);
        assert_true(candidate_on(s, (unsigned)h->to - 1)->running);
        assert_int_equal(h->cause, ROLE_MOVE_LOST);
        assert_in_range(h->time_s, cut_us / SECOND, started_us / SECOND);
        assert_in_range(h->pause_ms * MS, started_us - cut_us - 200 * MS,
                        started_us - cut_us + SECOND);
    }
    /* C has read the change of the role half a minute late. */
    assert_int_equal(
        role_find(&s->nodes[C].node, sim_places[ROLE])->history.last.time_s, 0);
    sim_free(s);
}

/* ---- commits that wait for mirrored files -------------------------------- */

static struct sim *run_with_mirror(enum sim_mutant mutant)
{
    struct sim *s = cluster(3, 1);

    s->plan.mirror = true;
    start_on_c(s);
    s->plan.mutant = mutant;
    return s;
}

static struct sim_mirror *mirror_on_c(struct sim *s)
{
    return &s->nodes[C].supervisor->mirror;
}

static uint64_t overtaken(struct sim *s)
{
    struct sim_node *c = &s->nodes[C];

    return role_find(&c->node, node_db(c, ROLE)->name)->files.overtaken;
}

/* Returns when the node holds a commit of the program. */
static void begin_held_commit(struct sim *s)
{
    const struct database *db = node_db(&s->nodes[C], data);

    for (unsigned i = 0; i < 500 && db->proposal == NULL; i++) {
        if (guest_is_idle(program_on(s, C))) {
            guest_ask(program_on(s, C));
        }
        pass(s, 10 * MS);
    }
    assert_true(db->proposal != NULL && !db->proposal->sent);
}

/* Returns how long the next commit of the program takes. */
static uint64_t time_commit(struct sim *s)
{
    uint64_t began_us = s->now_us, commits = s->report.instance_commits;

    guest_ask(program_on(s, C));
    while (s->report.instance_commits == commits) {
        assert_true(s->now_us < began_us + 10 * SECOND);
        pass(s, 10 * MS);
    }
    began_us = s->now_us - began_us;
    pass(s, 100 * MS);
    return began_us;
}

static void a_commit_waits_for_its_files(void **state)
{
    struct sim *s = run_with_mirror(MUTANT_NONE);

    (void)state;
    mirror_on_c(s)->delay_us[LANE_SMALL] = 400 * MS;
    assert_in_range(time_commit(s), 400 * MS, 800 * MS);
    assert_int_equal(overtaken(s), 0);
    s->plan.mutant = MUTANT_NO_FILES_WAIT;
    guest_ask(program_on(s, C));
    (void)sim_pass(s, SECOND);
    assert_non_null(strstr(s->report.why, "before its files"));
    sim_free(s);
}

static void a_slow_lane_is_not_awaited_until_it_has_caught_up(void **state)
{
    struct sim *s = run_with_mirror(MUTANT_NONE);
    uint64_t *delay_us = mirror_on_c(s)->delay_us;

    (void)state;
    delay_us[LANE_SMALL] = 200 * MS;
    delay_us[LANE_LARGE] = 5 * SECOND;
    assert_in_range(time_commit(s), 2 * SECOND, 2400 * MS);
    assert_in_range(time_commit(s), 200 * MS, 600 * MS);
    assert_int_equal(overtaken(s), 2);
    delay_us[LANE_LARGE] = 700 * MS;
    pass(s, 7 * SECOND);
    assert_in_range(time_commit(s), 700 * MS, 1100 * MS);
    assert_int_equal(overtaken(s), 2);
    sim_free(s);
}

static void a_commit_that_passes_a_log_is_counted_once(void **state)
{
    struct sim *s = run_with_mirror(MUTANT_NONE);

    (void)state;
    mirror_on_c(s)->lacks_log = true;
    for (unsigned i = 1; i <= 5; i++) {
        assert_in_range(time_commit(s), 0, 400 * MS);
        assert_int_equal(overtaken(s), i);
    }
    mirror_on_c(s)->lacks_log = false;
    time_commit(s);
    assert_int_equal(overtaken(s), 5);
    sim_free(s);
}

static void a_dead_mirror_delays_one_commit(void **state)
{
    struct sim *s = run_with_mirror(MUTANT_NONE);

    (void)state;
    mirror_on_c(s)->dead_until_us = s->now_us + 4 * SECOND;
    mirror_on_c(s)->delay_us[LANE_SMALL] = 400 * MS;
    pass(s, 200 * MS);
    assert_in_range(time_commit(s), 2 * SECOND, 2400 * MS);
    assert_in_range(time_commit(s), 0, 300 * MS);
    pass(s, 3 * SECOND);
    assert_in_range(time_commit(s), 400 * MS, 800 * MS);
    assert_int_equal(overtaken(s), 2);
    sim_free(s);
}

/* The partition outlasts -files-wait, but the mirror has had no chance. */
static void a_held_commit_outlasts_the_lease_of_its_write_lock(void **state)
{
    struct sim *s = run_with_mirror(MUTANT_NONE);
    uint64_t commits = s->report.instance_commits;

    (void)state;
    mirror_on_c(s)->delay_us[LANE_SMALL] = 3500 * MS;
    begin_held_commit(s);
    cut_off_c(s, true);
    pass(s, 2800 * MS);
    cut_off_c(s, false);
    pass(s, 600 * MS);
    assert_int_equal(s->report.instance_commits, commits);
    pass(s, 3 * SECOND);
    assert_int_equal(s->report.instance_commits, commits + 1);
    assert_int_equal(overtaken(s), 0);
    sim_free(s);
}

/* Another database's commit has waited 3 s for the leader of its shard. */
static void a_held_commit_does_not_hide_another_shards_outage(void **state)
{
    struct sim *s = run_with_mirror(MUTANT_NONE);
    struct sim_node *c = &s->nodes[C];
    struct database *db = node_db(c, data);
    struct proposal delayed;
    uint64_t until_us = 0;

    (void)state;
    mirror_on_c(s)->delay_us[LANE_SMALL] = 1500 * MS;
    begin_held_commit(s);
    mirror_on_c(s)->closed[LANE_SMALL]++;
    delayed = *db->proposal;
    delayed.since_us -= 3 * SECOND;
    (void)files_barrier_await(&c->node, node_db(c, (data + 1) % SIM_DBS),
                              &delayed, &until_us);
    assert_true(until_us > db->proposal->since_us + SECOND);
    sim_free(s);
}

static void a_held_commit_does_not_survive_a_takeover(void **state)
{
    struct sim *s = run_with_mirror(MUTANT_NONE);
    uint64_t commits = s->report.instance_commits;

    (void)state;
    mirror_on_c(s)->delay_us[LANE_SMALL] = 60 * SECOND;
    begin_held_commit(s);
    cut_off_c(s, true);
    await_successor(s);
    cut_off_c(s, false);
    pass(s, 15 * SECOND);
    assert_null(node_db(&s->nodes[C], data)->proposal);
    assert_int_equal(s->report.instance_commits, commits);
    commit(s, program_on(s, candidate_on(s, A)->running ? A : B));
    sim_free(s);
}

static void a_restarted_node_waits_for_files(void **state)
{
    struct sim *s = cluster(3, 1);
    struct sim_node *c = &s->nodes[C];
    uint64_t commits;

    (void)state;
    s->plan.mirror = true;
    start_on_c(s);
    commits = s->report.instance_commits;
    node_kill(c, false);
    c->supervisor->paused_until_us = s->now_us + 1500 * MS;
    node_start(c);
    while (s->report.instance_commits == commits) {
        assert_true(s->now_us < c->supervisor->paused_until_us + 5 * SECOND);
        if (guest_is_idle(program_on(s, C))) {
            guest_ask(program_on(s, C));
        }
        pass(s, 10 * MS);
    }
    assert_true(s->now_us >= c->supervisor->paused_until_us);
    sim_free(s);
}

static bool hide_shard_1_from_c(struct sim *s, unsigned from, unsigned to,
                                const struct packet *p)
{
    (void)s;
    return (from != C && to != C) || p->group != 1;
}

/* The program writes in shard 0, and its role is in the other one. */
static void a_role_in_an_unread_shard_holds_a_commit(void **state)
{
    struct sim *s = cluster(3, 1);
    struct sim_node *c = &s->nodes[C];
    unsigned role = 1;
    uint64_t commits;

    (void)state;
    s->plan.mirror = s->plan.steady = true;
    while (node_db(c, role)->group != 1) {
        role++;
    }
    data = 0;
    supervisor_start(c, role);
    pass(s, 2 * SECOND);
    commit(s, program_on(s, C));
    commits = s->report.instance_commits;
    node_kill(c, true);
    s->net.gate = hide_shard_1_from_c;
    node_start(c);
    for (unsigned i = 0; i < 750; i++) {
        if (guest_is_idle(program_on(s, C))) {
            guest_ask(program_on(s, C));
        }
        pass(s, 10 * MS);
    }
    assert_non_null(node_db(c, data)->proposal);
    assert_int_equal(s->report.instance_commits, commits);
    sim_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_commit_in_flight_does_not_follow_the_successor),
        cmocka_unit_test(a_rename_and_a_drop_do_not_hide_the_successor),
        cmocka_unit_test(a_former_name_starts_no_second_instance),
        cmocka_unit_test(each_rule_of_the_fence_is_needed),
        cmocka_unit_test(the_takeover_of_another_singleton_fails_no_commit),
        cmocka_unit_test(a_drop_in_flight_does_not_follow_the_successor),
        cmocka_unit_test(a_stopping_node_leaves_a_long_lease),
        cmocka_unit_test(a_node_that_connects_soon_hears_of_the_instance),
        cmocka_unit_test(every_node_lists_a_takeover_once_with_its_true_time),
        cmocka_unit_test(a_commit_waits_for_its_files),
        cmocka_unit_test(a_slow_lane_is_not_awaited_until_it_has_caught_up),
        cmocka_unit_test(a_commit_that_passes_a_log_is_counted_once),
        cmocka_unit_test(a_dead_mirror_delays_one_commit),
        cmocka_unit_test(a_held_commit_does_not_hide_another_shards_outage),
        cmocka_unit_test(a_held_commit_outlasts_the_lease_of_its_write_lock),
        cmocka_unit_test(a_held_commit_does_not_survive_a_takeover),
        cmocka_unit_test(a_restarted_node_waits_for_files),
        cmocka_unit_test(a_role_in_an_unread_shard_holds_a_commit),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
