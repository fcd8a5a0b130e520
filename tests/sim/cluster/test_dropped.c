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
#include "replication/database.h"
#include "tests/sim/check.h"
#include "tests/sim/cluster/pass.h"
#include "tests/sim/file_faults.h"
#include "tests/sim/guest.h"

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

/* Returns a program on A whose commit is accepted, but is not in the WAL. */
static struct guest *accepted_commit(bool unwritten_pages)
{
    struct sim_plan plan = {.seed = 1,
                            .voters = 1,
                            .quiet = true,
                            .checkpoints = unwritten_pages,
                            .log_entries_keep = 1000,
                            .log_bytes_keep = 1u << 30};
    struct sim *s = sim_new(&plan);
    struct guest *g;

    log_set_level(LOG_ERROR + 1);
    s->calm = true;
    s->rest_us = 200;
    file_bring_new(&s->nodes[A].files[0]);
    node_start(&s->nodes[A]);
    guests_init(&s->nodes[A]);
    pass(s, 2 * SECOND);
    /* Either a reader or such pages keep the drop from checkpointing. */
    assert_true(unwritten_pages || reader_begin(&s->nodes[A].files[0]));
    g = s->nodes[A].guests[0];
    while (g->state != GUEST_PUBLISHING || g->commits < 10 ||
           g->has_unwritten != unwritten_pages) {
        if (guest_is_idle(g)) {
            guest_ask(g);
        }
        assert_true(sim_step(s, 600 * SECOND));
    }
    guest_continue(g, GUEST_PUBLISHING, 600 * SECOND);
    return g;
}

/* Drops the database, and lets the program write its commit before file system
 * call number `call` of the node's jobs. Returns false if the file is saved
 * before that call. */
static bool write_during_drop(struct guest *g, unsigned call)
{
    struct sim_node *n = g->node;
    struct sim *s = n->sim;
    uint64_t until_us = s->now_us + 30 * SECOND;
    char why[512];
    struct file_state committed = {0};
    bool paused;

    assert_int_equal(
        commands_drop(&n->node, sim_places[0], NULL, why, sizeof why), 0);
    node_turn_soon(n);
    while (node_db(n, 0)->orphan == 0) {
        assert_true(sim_step(s, until_us));
    }
    node_db(n, 0)->orphan_txid = 0; /* The node must not wait for the commit. */
    n->pause_in = call;
    n->pause_us = 100 * MS;
    while (s->report.pauses == 0 && sim_step(s, until_us)) {
    }
    paused = s->report.pauses > 0 && file_now(&n->files[0])->pages > 0;
    guest_continue(g, GUEST_PUBLISHING, 0);
    while (g->state == GUEST_PUBLISHING && sim_step(s, UINT64_MAX)) {
    }
    if (paused) {
        committed = *program_sees(&g->program);
    }
    pass(s, 5 * SECOND);
    assert_int_equal(file_now(&n->files[0])->pages, 0);
    assert_true(!paused || check_is_saved(&n->files[0], &committed));
    sim_free(s);
    return paused;
}

static void a_commit_that_is_written_during_the_drop_is_saved(void **state)
{
    unsigned call = 1;

    (void)state;
    while (write_during_drop(accepted_commit(false), call)) {
        call++;
    }
    assert_true(call > 3);
}

static void a_drop_keeps_the_free_pages_of_an_accepted_commit(void **state)
{
    unsigned call = 1;

    (void)state;
    while (write_during_drop(accepted_commit(true), call)) {
        call++;
    }
    assert_true(call > 3);
}

static void a_drop_waits_for_a_stalled_program_to_write_its_commit(void **state)
{
    struct guest *g = accepted_commit(false);
    struct sim_node *n = g->node;
    struct sim *s = n->sim;
    struct file_state committed;
    char why[512];

    (void)state;
    assert_int_equal(
        commands_drop(&n->node, sim_places[0], NULL, why, sizeof why), 0);
    node_turn_soon(n);
    pass(s, 10 * SECOND);
    guest_continue(g, GUEST_PUBLISHING, 0);
    while (g->state == GUEST_PUBLISHING && sim_step(s, UINT64_MAX)) {
    }
    committed = *program_sees(&g->program);
    pass(s, 5 * SECOND);
    assert_int_equal(file_now(&n->files[0])->pages, 0);
    assert_true(check_is_saved(&n->files[0], &committed));
    sim_free(s);
}

/* Behaves like a node that has not written the commit's change events yet. */
static bool withhold_answer(void *data, struct database *db, uint64_t txid)
{
    (void)data;
    (void)db;
    (void)txid;
    return false;
}

/* A restarted node could still answer the program, which would then write its
 * commit over the frames that the node has appended. */
static void a_drop_does_not_append_a_commit_that_awaits_its_answer(void **state)
{
    struct guest *g = accepted_commit(false);
    struct sim_node *n = g->node;
    struct sim *s = n->sim;
    struct database *db = node_db(n, 0);
    char why[512];

    (void)state;
    guest_continue(g, GUEST_PUBLISHING, 0);
    pass(s, SECOND);
    n->node.env.may_show = withhold_answer;
    guest_ask(g);
    while (db->proposal == NULL || !db->proposal->accepted) {
        assert_true(sim_step(s, 600 * SECOND));
    }
    assert_int_equal(g->state, GUEST_WAITING);
    assert_int_equal(
        commands_drop(&n->node, sim_places[0], NULL, why, sizeof why), 0);
    node_turn_soon(n);
    while (s->report.put_aside == 0) {
        assert_true(sim_step(s, 600 * SECOND));
    }
    assert_true(g->writing);
    assert_int_equal(program_sees(&g->program)->sum, g->seen);
    assert_true(check_is_saved(&n->files[0], &n->files[0].aside));
    sim_free(s);
}

/* Simulates a crash of B right after the rename of the dropped file. A reader
 * keeps the old -shm open, so SQLite would use it for the next database. */
static void a_restart_removes_the_sidecars_of_a_saved_file(void **state)
{
    struct sim *s = renamed_without_b(1);
    struct sim_node *b = &s->nodes[B];
    struct file *f = &b->files[0];
    char why[512];

    (void)state;
    node_start(b);
    pass(s, 10 * SECOND);
    assert_true(reader_begin(f));
    node_kill(b, false);
    delete_part(f, "");
    assert_non_null(file_inode(f, FILE_PART_SHM));
    pass(s, 5 * SECOND);
    assert_int_equal(
        commands_drop(&s->nodes[A].node, "shops-4", NULL, why, sizeof why), 0);
    node_turn_soon(&s->nodes[A]);
    pass(s, SECOND);
    node_start(b);
    pass(s, 10 * SECOND);
    assert_null(node_db(b, 0)->m);
    assert_null(file_inode(f, FILE_PART_WAL));
    assert_null(file_inode(f, FILE_PART_SHM));
    sim_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_has_just_been_fetched_is_put_aside),
        cmocka_unit_test(a_name_of_the_past_drops_nothing),
        cmocka_unit_test(a_commit_that_is_written_during_the_drop_is_saved),
        cmocka_unit_test(a_drop_keeps_the_free_pages_of_an_accepted_commit),
        cmocka_unit_test(
            a_drop_waits_for_a_stalled_program_to_write_its_commit),
        cmocka_unit_test(
            a_drop_does_not_append_a_commit_that_awaits_its_answer),
        cmocka_unit_test(a_restart_removes_the_sidecars_of_a_saved_file),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
