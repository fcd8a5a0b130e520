/* Logs that are shortened, step by step: group 0, which has the first
 * database. Random runs meet the same and more (test_runs.c). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>
#include <string.h>

#include "consensus/event/core.h"
#include "consensus/groups_internal.h"
#include "node/catalog/commands.h"
#include "replication/database.h"
#include "tests/sim/file_faults.h"
#include "tests/sim/guest.h"
#include "tests/sim/stage.h"
#include "wire/raft_message.h"

#define KEEP 16u
#define LONG_US (120 * SECOND)

enum { A, B, C };

static struct core *core(struct stage *t, unsigned a)
{
    return sim_core(&t->sim->nodes[a], 0);
}

static void assert_fine(const struct stage *t)
{
    if (t->sim->report.violated) {
        fail_msg("%s", t->sim->report.why);
    }
}

/* Entries of no database, one after the other. */
static void put_many(struct stage *t, unsigned a, uint64_t first, unsigned n)
{
    for (uint64_t value = first; value < first + n; value++) {
        stage_put(t, a, value);
        stage_pass(t, 20 * MS);
    }
    assert_fine(t);
}

static void pass_until_applied(struct stage *t, unsigned a, raft_index index)
{
    for (unsigned i = 0; i < 200 && core_applied(core(t, a)) < index; i++) {
        stage_pass(t, 100 * MS);
    }
    assert_fine(t);
    assert_true(core_applied(core(t, a)) >= index);
}

/* ---- the log ------------------------------------------------------------- */

static void a_log_is_shortened_everywhere(void **state)
{
    struct stage *t = stage_open_short(3, KEEP, A);

    (void)state;
    put_many(t, A, 1, 100);
    stage_pass(t, 2 * SECOND);
    for (unsigned i = A; i <= C; i++) {
        assert_true(core_last(core(t, i)) + 1 - core_first(core(t, i)) <=
                    2 * KEEP);
    }
    assert_int_equal(t->sim->report.installs, 0);
    for (unsigned i = A; i <= C; i++) { /* and is read again */
        node_kill(&t->sim->nodes[i], true);
        node_start(&t->sim->nodes[i]);
    }
    stage_pass(t, SECOND);
    assert_true(stage_elect(t, A));
    put_many(t, A, 200, 3);
    pass_until_applied(t, C, core_last(core(t, A)));
    stage_close(t);
}

/* What `from` would send: its last snapshot, now. */
static void hand_in(struct stage *t, unsigned from, unsigned to)
{
    const struct store_snapshot *s = core_snapshot(core(t, from));
    struct raft_message m = {.type = RAFT_INSTALL_SNAPSHOT,
                             .server_id = from + 1};
    struct raft_install_snapshot *install = &m.install_snapshot;

    install->term = core_term(core(t, from));
    install->last_index = s->index;
    install->last_term = s->term;
    install->conf_index = s->conf_index;
    install->data.len = s->data_len;
    install->data.base = raft_malloc(s->data_len);
    memcpy(install->data.base, s->data, s->data_len);
    assert_int_equal(raft_conf_decode(s->conf, s->conf_len, &install->conf), 0);
    core_receive(core(t, to), &m);
}

/* C's appends are not on its disk when the snapshot comes, and then are. */
static void a_snapshot_waits_for_appends_in_flight(void **state)
{
    struct stage *t = stage_open_short(3, KEEP, A);

    (void)state;
    put_many(t, A, 1, 3);
    t->sim->nodes[C].disk.stopped = true;
    put_many(t, A, 10, 3);
    assert_true(core_stored(core(t, C)) < core_last(core(t, C)));
    stage_isolate(t, C, false); /* for less time than makes C a lost peer */
    put_many(t, A, 20, 40);
    hand_in(t, A, C);
    stage_pass(t, SECOND);
    assert_int_equal(t->sim->report.installs, 0);
    disk_resume(&t->sim->nodes[C]);
    stage_pass(t, SECOND / 2);
    assert_int_equal(t->sim->report.installs, 1);
    stage_isolate(t, C, true);
    pass_until_applied(t, C, core_last(core(t, A)));
    assert_int_equal(t->sim->report.installs, 1);
    stage_close(t);
}

/* A takes a snapshot that waits for its files. It is no longer leader when it
 * may be stored, and lacks entries that nobody has any more: the snapshot of
 * the new leader takes the place of its own, and waits in turn. */
static void a_leader_steps_down_while_its_snapshot_waits(void **state)
{
    struct stage *t = stage_open_short(3, KEEP, A);

    (void)state;
    t->sim->unsettled = 1u << A;
    put_many(t, A, 1, 40);
    stage_pass(t, SECOND);
    assert_true(core_is_snapshotting(core(t, A)));
    assert_int_equal(core_snapshot(core(t, A))->index, 0);
    stage_isolate(t, A, false);
    stage_put(t, A, 666);
    stage_forget(t, C);
    assert_true(stage_elect(t, B));
    put_many(t, B, 100, 60);
    assert_true(core_first(core(t, B)) > core_last(core(t, A)) + 1);
    stage_isolate(t, A, true);
    stage_pass(t, 8 * SECOND);
    assert_int_equal(t->sim->report.installs, 0);
    assert_true(core_is_installing(core(t, A)));
    t->sim->unsettled = 0;
    groups_settled(t->sim->nodes[A].node.groups, 0);
    node_turn_soon(&t->sim->nodes[A]);
    pass_until_applied(t, A, core_last(core(t, B)));
    assert_true(t->sim->report.installs > 0);
    assert_false(stage_has(t, 666));
    stage_close(t);
}

/* B is elected while C installs what A sent. Before, C dies in the middle of
 * it, and is as it was. */
static void leaders_change_during_an_install(void **state)
{
    struct stage *t = stage_open_short(3, KEEP, A);
    raft_index last;

    (void)state;
    put_many(t, A, 1, 3);
    last = core_last(core(t, C));
    node_kill(&t->sim->nodes[C], false); /* nobody keeps what it lacks */
    put_many(t, A, 10, 60);
    t->sim->unsettled = 1u << C;
    node_start(&t->sim->nodes[C]);
    stage_pass(t, 2 * SECOND);
    assert_true(core_is_installing(core(t, C)));
    node_kill(&t->sim->nodes[C], true);
    node_start(&t->sim->nodes[C]);
    stage_pass(t, 30 * MS);
    assert_int_equal(core_last(core(t, C)), last);
    stage_pass(t, 5 * SECOND);
    assert_true(core_is_installing(core(t, C)));
    stage_link(t, A, C, false);
    assert_int_equal(groups_transfer(t->sim->nodes[A].node.groups, 0, B + 1),
                     0);
    stage_pass(t, 2 * SECOND);
    assert_true(stage_leads(t, B));
    assert_int_equal(core_term(core(t, C)), core_term(core(t, B)));
    assert_true(core_is_installing(core(t, C)));
    assert_int_equal(t->sim->report.installs, 0);
    t->sim->unsettled = 0;
    groups_settled(t->sim->nodes[C].node.groups, 0);
    node_turn_soon(&t->sim->nodes[C]);
    put_many(t, B, 100, 3);
    pass_until_applied(t, C, core_last(core(t, B)));
    stage_close(t);
}

/* ---- the database -------------------------------------------------------- */

static struct stage *open_with_guests(void)
{
    struct stage *t = stage_open_short(3, KEEP, A);

    t->sim->calm = true;
    t->sim->rest_us = 200;
    t->sim->answer_us = LONG_US;
    for (unsigned i = A; i <= C; i++) {
        t->sim->nodes[i].node.env.times.deadline_us = LONG_US;
        guests_init(&t->sim->nodes[i]);
    }
    return t;
}

static void write_many(struct stage *t, unsigned a, unsigned n)
{
    struct guest *g = t->sim->nodes[a].guests[0];

    for (unsigned i = 0; i < n; i++) {
        guest_ask(g);
    }
    for (unsigned i = 0; i < 3000 && !guest_is_idle(g); i++) {
        stage_pass(t, 100 * MS);
        assert_fine(t);
    }
    assert_true(guest_is_idle(g));
}

/* From or to it nothing passes. */
static void cut_off(struct stage *t, unsigned a, bool blocked)
{
    for (unsigned b = A; b <= C; b++) {
        if (a != b) {
            net_block(t->sim, a, b, blocked);
            net_block(t->sim, b, a, blocked);
            net_break(t->sim, a, b);
        }
    }
}

static void pass_until_ready(struct stage *t, unsigned a)
{
    for (unsigned i = 0; i < 600; i++) {
        const struct database *db = node_db(&t->sim->nodes[a], 0);
        if (db != NULL && db->copy.state == DB_READY &&
            db->m->position.txid == check_txid(t->sim, 0) &&
            position_equal(&db->copy.at.position, &db->m->position)) {
            return;
        }
        stage_pass(t, 100 * MS);
        assert_fine(t);
    }
    fail_msg("node %u does not come up to the others", a + 1);
}

/* C's commit is accepted when C is cut off, and `more` others follow. */
static void lose_an_answer(struct stage *t, unsigned more)
{
    uint64_t txid;

    write_many(t, A, 5);
    write_many(t, C, 2);
    pass_until_ready(t, C);
    txid = check_txid(t->sim, 0);
    guest_ask(t->sim->nodes[C].guests[0]);
    for (unsigned i = 0; i < 100000 && check_txid(t->sim, 0) == txid; i++) {
        stage_pass(t, 100);
    }
    assert_int_equal(check_txid(t->sim, 0), txid + 1);
    assert_false(guest_is_idle(t->sim->nodes[C].guests[0]));
    cut_off(t, C, true);
    write_many(t, A, more);
    assert_true(t->sim->report.snapshots > 0);
    assert_int_equal(t->sim->report.installs, 0);
    cut_off(t, C, false);
    pass_until_ready(t, C);
    assert_true(t->sim->report.installs > 0);
    assert_true(t->sim->report.catchups > 0);
}

static void a_commit_is_told_by_a_snapshot(void **state)
{
    struct stage *t = open_with_guests();
    struct guest *g;

    (void)state;
    lose_an_answer(t, 40);
    g = t->sim->nodes[C].guests[0];
    assert_int_equal(guest_commits(g), 3);
    assert_int_equal(t->sim->report.unknown, 0);
    assert_int_equal(t->sim->report.asides, 0);
    write_many(t, C, 1);
    stage_close(t);
}

static void a_commit_older_than_the_snapshot_is_found_by_a_peer(void **state)
{
    struct stage *t = open_with_guests();

    (void)state;
    lose_an_answer(t, TOKEN_RING + 10);
    assert_int_equal(guest_commits(t->sim->nodes[C].guests[0]), 3);
    assert_int_equal(t->sim->report.unknown, 0);
    assert_int_equal(t->sim->report.asides, 0);
    stage_close(t);
}

/* Nobody has all of the log, and each time the one that was there all along
 * dies next, with what its disk did not have. */
static void nodes_are_away_in_turn(void **state)
{
    struct stage *t = open_with_guests();

    (void)state;
    write_many(t, A, 5);
    for (unsigned i = 0; i < 6; i++) {
        unsigned away = (C + i) % 3, next = (away + 1) % 3,
                 third = (away + 2) % 3;
        uint64_t installs = t->sim->report.installs;
        node_kill(&t->sim->nodes[away], true);
        if (!stage_leads(t, next)) {
            stage_forget(t, third);
            assert_true(stage_elect(t, next));
        }
        write_many(t, next, 40);
        node_start(&t->sim->nodes[away]);
        pass_until_ready(t, away);
        assert_true(t->sim->report.installs > installs);
    }
    for (unsigned i = A; i <= C; i++) {
        pass_until_ready(t, i);
    }
    assert_int_equal(t->sim->report.asides, 0);
    stage_close(t);
}

/* B's file is gone, and nobody gives it another one: what it lacks of the log,
 * which others may need, stays. */
static void a_node_without_its_file_forgets_nothing(void **state)
{
    struct stage *t = open_with_guests();
    raft_index first;

    (void)state;
    write_many(t, A, 60);
    pass_until_ready(t, B);
    pass_until_ready(t, C);
    node_kill(&t->sim->nodes[B], false);
    file_remove(&t->sim->nodes[B].files[0]);
    t->sim->no_images = true;
    node_start(&t->sim->nodes[B]);
    stage_pass(t, 2 * SECOND);
    first = core_first(core(t, B));
    write_many(t, A, 60);
    put_many(t, A, 1, 10);
    assert_true(core_first(core(t, A)) > first);
    assert_int_equal(t->sim->report.installs, 0);
    assert_int_equal(core_first(core(t, B)), first);
    t->sim->no_images = false;
    pass_until_ready(t, B);
    put_many(t, A, 100, 10);
    stage_pass(t, SECOND);
    assert_true(core_first(core(t, B)) > first);
    stage_close(t);
}

static void detach(struct stage *t, unsigned a)
{
    struct node *n = &t->sim->nodes[a].node;
    char why[TEXT_MAX];

    assert_int_equal(commands_detach(n, sim_places[0], why, sizeof why), 0);
    stage_pass(t, SECOND);
    assert_null(node_db(&t->sim->nodes[a], 0));
}

/* Appends entries until no node will take a snapshot during the next three. */
static void pass_snapshots(struct stage *t)
{
    raft_index first[3];
    unsigned fresh_until[3] = {0}, fresh = 0;

    for (unsigned i = 0; fresh < 3; i++) {
        assert_true(i < 4 * KEEP);
        for (unsigned k = A; k <= C; k++) {
            first[k] = core_first(core(t, k));
        }
        put_many(t, A, 100 + i, 1);
        stage_pass(t, 2 * SECOND); /* No entry follows while one is stored. */
        fresh = 0;
        for (unsigned k = A; k <= C; k++) {
            if (core_first(core(t, k)) != first[k]) {
                fresh_until[k] = i + KEEP / 2 - 3;
            }
            fresh += i < fresh_until[k];
        }
    }
}

/* Only A hosts the database, and its file loses its last transactions. The
 * others keep them in their logs, unless those are `beyond_bound`. */
static void lose_the_end_of_the_only_file(bool beyond_bound)
{
    struct stage *t = open_with_guests();
    struct file *f = &t->sim->nodes[A].files[0];
    struct file_state synced;

    write_many(t, A, 2);
    detach(t, B);
    detach(t, C);
    write_many(t, A, 3);
    pass_snapshots(t); /* A snapshot on any node would make A sync its file. */
    stage_pass(t, 2 * SECOND); /* a snapshot waits for the file */
    synced = *file_now(f);
    t->sim->unsplit = true; /* More entries would cause the next snapshot. */
    write_many(t, A, 2);
    stage_pass(t, SECOND); /* it tells how far its file is */
    node_kill(&t->sim->nodes[A], true);
    file_put(f, &synced);
    for (unsigned k = B; beyond_bound && k <= C; k++) {
        struct options *o = &t->sim->nodes[k].node.own_options;
        o->max_log_bytes = o->absent_log_bytes = 0;
    }
    stage_forget(t, C);
    assert_true(stage_elect(t, B));
    put_many(t, B, 1, 60);
    node_start(&t->sim->nodes[A]);
    pass_until_ready(t, A);
    assert_int_equal(t->sim->report.installs, beyond_bound);
    assert_int_equal(check_txid(t->sim, 0), 7);
    write_many(t, A, 1);
    stage_close(t);
}

static void the_others_keep_what_the_only_file_has_not_synced(void **state)
{
    (void)state;
    lose_the_end_of_the_only_file(false);
}

static void what_only_the_own_log_has_is_read(void **state)
{
    (void)state;
    lose_the_end_of_the_only_file(true);
}

/* C installs a snapshot and accepts a later commit while a job holds the first
 * commit. That job then fails for lack of disk space. */
static void a_failed_append_does_not_hide_a_gap(void **state)
{
    /* The first snapshot must come after the second commit. */
    struct stage *t = stage_open_short(5, 2 * KEEP, A);
    struct sim_node *n = &t->sim->nodes[C];

    (void)state;
    t->sim->calm = true;
    guests_init(&t->sim->nodes[A]);
    fault_disk_full(&n->files[0], LONG_US);
    write_many(t, A, 1);
    stage_pass(t, 2 * SECOND);
    stage_isolate(t, C, false);
    write_many(t, A, 1);
    put_many(t, A, 1, 100);
    stage_pass(t, 2 * SECOND);
    for (unsigned i = 0; i < 50 && copy_is_busy(node_db(n, 0)); i++) {
        stage_pass(t, 10 * MS); /* An attempt to append has the commit. */
    }
    assert_false(list_empty(&node_db(n, 0)->copy.pending));
    n->pause_in = 1;
    n->pause_us = 20 * SECOND;
    stage_pass(t, 2 * SECOND);
    assert_true(list_empty(&node_db(n, 0)->copy.pending));
    hand_in(t, A, C);
    stage_pass(t, SECOND);
    stage_isolate(t, C, true);
    pass_until_applied(t, C, core_last(core(t, A)));
    write_many(t, A, 1);
    assert_true(copy_is_busy(node_db(n, 0)));
    assert_true(node_db(n, 0)->copy.base.position.txid > 1);
    stage_pass(t, 20 * SECOND);
    n->data_full_until_us = 0;
    stage_pass(t, 15 * SECOND);
    assert_fine(t);
    assert_int_equal(file_now(&n->files[0])->sum,
                     file_now(&t->sim->nodes[A].files[0])->sum);
    stage_close(t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_failed_append_does_not_hide_a_gap),
        cmocka_unit_test(a_log_is_shortened_everywhere),
        cmocka_unit_test(a_snapshot_waits_for_appends_in_flight),
        cmocka_unit_test(a_leader_steps_down_while_its_snapshot_waits),
        cmocka_unit_test(leaders_change_during_an_install),
        cmocka_unit_test(a_commit_is_told_by_a_snapshot),
        cmocka_unit_test(a_commit_older_than_the_snapshot_is_found_by_a_peer),
        cmocka_unit_test(nodes_are_away_in_turn),
        cmocka_unit_test(a_node_without_its_file_forgets_nothing),
        cmocka_unit_test(the_others_keep_what_the_only_file_has_not_synced),
        cmocka_unit_test(what_only_the_own_log_has_is_read),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
