/* A database moves between shards while one node reads the two logs out of
 * order. test_runs.c has random runs with such moves. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/log.h"
#include "node/catalog/commands.h"
#include "node/cluster/move.h"
#include "node/core/group_state.h"
#include "replication/database.h"
#include "tests/sim/check.h"
#include "tests/sim/cluster/pass.h"
#include "tests/sim/guest.h"
#include "wire/placement.h"

#define KEEP 16u

enum { A, B, C };

/* Starts the first `running` of three voters. A imports a database into shard
 * 0. */
static struct sim *start_keeping(unsigned running, unsigned entries)
{
    struct sim_plan plan = {.seed = 1,
                            .voters = 3,
                            .steady = true,
                            .log_entries_keep = entries,
                            .log_bytes_keep = 1u << 30};
    struct sim *s = sim_new(&plan);

    log_set_level(LOG_ERROR + 1);
    s->calm = true;
    s->net.orderly = false; /* The gate loses packets. */
    guests_init(&s->nodes[A]);
    file_bring_new(&s->nodes[A].files[0]);
    for (unsigned k = 0; k < running; k++) {
        node_start(&s->nodes[k]);
    }
    pass(s, 10 * SECOND);
    return s;
}

static struct sim *start(unsigned running)
{
    return start_keeping(running, KEEP);
}

static void rename_and_wait(struct sim *s, const char *from, const char *to)
{
    char why[TEXT_MAX] = "";

    if (move_rename(&s->nodes[A].node, from, to, NULL, why, sizeof why) != 0) {
        fail_msg("%s", why);
    }
    node_turn_soon(&s->nodes[A]);
    pass(s, 2 * SECOND);
}

static void move_to_shard_1(struct sim *s)
{
    rename_and_wait(s, "shops", "shops-3");
    assert_int_equal(node_db(&s->nodes[A], 0)->group, 1);
}

static void commit(struct sim *s, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        guest_ask(s->nodes[A].guests[0]);
        pass(s, 200 * MS);
    }
}

static bool hide_shard_1_from_c(struct sim *s, unsigned from, unsigned to,
                                const struct packet *p)
{
    (void)s;
    (void)from;
    return to != C || p->group != 1 || p->kind != PACKET_RAFT;
}

static bool hide_shard_0_from_c(struct sim *s, unsigned from, unsigned to,
                                const struct packet *p)
{
    (void)s;
    (void)from;
    return to != C || p->group != 0 || p->kind != PACKET_RAFT;
}

static void the_new_shard_keeps_its_log_until_the_file_follows(void **state)
{
    struct sim *s = start(3);
    struct sim_node *c = &s->nodes[C];
    uint64_t images = s->report.images;

    (void)state;
    s->net.gate = hide_shard_0_from_c;
    move_to_shard_1(s);
    commit(s, 4 * KEEP);
    assert_int_equal(node_db(c, 0)->group, 0);
    assert_true(disk_snapshot_index(&s->nodes[A], 1) > 0);
    assert_int_equal(disk_snapshot_index(c, 1), 0);
    s->net.gate = NULL;
    pass(s, 5 * SECOND);
    assert_int_equal(node_db(c, 0)->copy.at.position.txid, check_txid(s, 0));
    assert_int_equal(s->report.images, images);
    commit(s, 10);
    assert_true(disk_snapshot_index(c, 1) > 0);
    sim_free(s);
}

/* Without the drop, C would not fence a singleton that had its role there. */
static void a_snapshot_keeps_its_drops_before_shard_0_is_read(void **state)
{
    struct sim *s = start_keeping(3, 4 * KEEP);
    struct sim_node *a = &s->nodes[A], *c = &s->nodes[C];
    char why[TEXT_MAX];

    (void)state;
    move_to_shard_1(s);
    assert_int_equal(commands_drop(&a->node, "shops-3", NULL, why, sizeof why),
                     0);
    pass(s, SECOND);
    node_kill(c, false);
    s->net.gate = hide_shard_0_from_c;
    node_start(c);
    for (unsigned i = 0; i < 8 * KEEP; i++) {
        guest_ask(a->guests[1]);
        pass(s, 200 * MS);
    }
    assert_int_equal(c->node.group[0].machine.features, 0);
    assert_true(disk_snapshot_index(a, 1) > 0);
    node_kill(c, false);
    s->net.gate = NULL;
    node_start(c);
    pass(s, 5 * SECOND);
    assert_int_equal(c->node.group[1].machine.catalog.n_drops, 1);
    sim_free(s);
}

/* C has no file yet, and its flag has the old name. */
static void a_flag_with_the_old_name_follows_the_move(void **state)
{
    struct sim *s = start(2);
    const struct database *db;

    (void)state;
    s->net.gate = hide_shard_0_from_c;
    node_start(&s->nodes[C]);
    move_to_shard_1(s);
    s->net.gate = NULL;
    pass(s, 5 * SECOND);
    db = node_db(&s->nodes[C], 0);
    assert_true(node_is_ready(&s->nodes[C], 0));
    assert_string_equal(db->name, "shops-3");
    assert_int_equal(db->entry->shard, 1);
    sim_free(s);
}

/* C learns of the move from a snapshot, and reads the drop right behind it. */
static void a_drop_in_the_new_shard_reaches_a_file_with_a_gap(void **state)
{
    struct sim *s = start(2);
    struct sim_node *c = &s->nodes[C];
    char why[TEXT_MAX];

    (void)state;
    s->net.gate = hide_shard_1_from_c;
    node_start(c);
    pass(s, 5 * SECOND);
    assert_true(node_is_ready(c, 0));
    move_to_shard_1(s);
    commit(s, 8 * KEEP + KEEP / 2);
    assert_int_equal(
        commands_drop(&s->nodes[A].node, "shops-3", NULL, why, sizeof why), 0);
    node_turn_soon(&s->nodes[A]);
    pass(s, SECOND);
    s->net.gate = NULL;
    pass(s, 10 * SECOND);
    assert_true(s->report.installs > 0);
    assert_null(check_name(s, 0));
    assert_int_equal(file_now(&c->files[0])->pages, 0);
    sim_free(s);
}

/* C finds its file's position in the old shard's log, which a snapshot may
 * replace before the fetch ends. */
static void a_position_from_the_old_shard_survives_a_restart(void **state)
{
    struct sim *s = start(3);
    struct sim_node *c = &s->nodes[C];
    const struct db_noted *noted;

    (void)state;
    commit(s, 3);
    node_kill(c, false);
    pass(s, 5 * SECOND);
    commit(s, 3);
    move_to_shard_1(s);
    s->net.gate = hide_shard_0_from_c;
    s->no_images = true;
    node_start(c);
    pass(s, 5 * SECOND);
    assert_int_equal(node_db(c, 0)->copy.state, DB_FETCHING);
    node_kill(c, false);
    node_start(c);
    noted = &node_db(c, 0)->copy.record.noted;
    assert_true(noted->valid);
    assert_int_equal(noted->version.position.txid, 3);
    sim_free(s);
}

/* C dies during a commit. Its program learns the outcome after the restart and
 * writes the commit. C dies again before its log has that entry. */
static void a_file_ahead_of_its_log_waits_for_the_old_shard(void **state)
{
    struct sim *s = start(2);
    struct sim_node *c = &s->nodes[C];

    (void)state;
    s->plan.never_leads = 1u << C;
    node_start(c);
    pass(s, 10 * SECOND);
    guests_init(c);
    guest_ask(c->guests[0]);
    while (c->guests[0]->state != GUEST_WAITING) {
        assert_true(sim_step(s, 60 * SECOND));
    }
    s->net.gate = hide_shard_0_from_c;
    pass(s, 100 * MS);
    node_kill(c, false);
    node_start(c);
    pass(s, 5 * SECOND);
    assert_int_equal(guest_commits(c->guests[0]), 1);
    node_kill(c, false);
    node_start(c);
    commit(s, 2);
    move_to_shard_1(s);
    assert_int_equal(node_db(c, 0)->group, 1);
    s->net.gate = NULL;
    pass(s, 10 * SECOND);
    assert_true(node_is_ready(c, 0));
    assert_int_equal(node_db(c, 0)->copy.at.position.txid, check_txid(s, 0));
    assert_int_equal(s->report.asides, 0);
    sim_free(s);
}

static bool isolate_c(struct sim *s, unsigned from, unsigned to,
                      const struct packet *p)
{
    (void)s;
    (void)p;
    return from != C && to != C;
}

/* While C is cut off, the database moves to shard 1, and shard 0 compacts its
 * log. C then receives only the snapshot of shard 0. */
static struct sim *miss_a_move(enum sim_mutant mutant)
{
    struct sim *s = start(3);
    char home[2][DB_NAME_MAX + 1] = {"", ""};

    for (unsigned i = 0; home[0][0] == '\0' || home[1][0] == '\0'; i++) {
        char name[DB_NAME_MAX + 1];

        snprintf(name, sizeof name, "%s-%u", sim_places[1], i);
        memcpy(home[placement_group(name, SIM_SHARDS)], name, sizeof name);
    }
    s->plan.mutant = mutant;
    file_bring_new(&s->nodes[A].files[1]);
    pass(s, 5 * SECOND);
    rename_and_wait(s, sim_places[1], home[0]);
    s->net.gate = isolate_c;
    pass(s, 5 * SECOND);
    rename_and_wait(s, "shops", "shops-3");
    for (unsigned i = 0; i < 2 * KEEP; i++) {
        rename_and_wait(s, home[i % 2], home[1 - i % 2]);
    }
    s->net.gate = hide_shard_1_from_c;
    assert_false(s->report.violated);
    (void)sim_pass(s, 10 * SECOND);
    return s;
}

static void a_move_that_the_shard_has_forgotten_is_no_drop(void **state)
{
    struct sim *s = miss_a_move(MUTANT_NONE);
    struct sim_node *c = &s->nodes[C];

    (void)state;
    assert_non_null(node_db(c, 0)->limbo);
    s->net.gate = NULL;
    pass(s, 10 * SECOND);
    commit(s, 1);
    assert_int_equal(s->report.put_aside, 0);
    assert_int_equal(node_db(c, 0)->copy.at.position.txid, check_txid(s, 0));
    sim_free(s);
}

static void the_checks_notice_a_drop_that_follows_from_absence(void **state)
{
    struct sim *s = miss_a_move(MUTANT_ABSENT_IS_DROPPED);

    (void)state;
    assert_non_null(strstr(s->report.why, "a database not dropped"));
    sim_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_new_shard_keeps_its_log_until_the_file_follows),
        cmocka_unit_test(a_snapshot_keeps_its_drops_before_shard_0_is_read),
        cmocka_unit_test(a_flag_with_the_old_name_follows_the_move),
        cmocka_unit_test(a_drop_in_the_new_shard_reaches_a_file_with_a_gap),
        cmocka_unit_test(a_position_from_the_old_shard_survives_a_restart),
        cmocka_unit_test(a_file_ahead_of_its_log_waits_for_the_old_shard),
        cmocka_unit_test(a_move_that_the_shard_has_forgotten_is_no_drop),
        cmocka_unit_test(the_checks_notice_a_drop_that_follows_from_absence),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
