/* One fault of a database file at a time, in an otherwise healthy cluster.
 * Random runs combine these faults with all others (test_runs.c). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/err.h"
#include "base/sidecar.h"
#include "node/catalog/commands.h"
#include "node/copy/changed.h"
#include "node/copy/member_file.h"
#include "node/copy/replaced.h"
#include "node/import/staging.h"
#include "pane/conditions.h"
#include "replication/copy/health.h"
#include "tests/sim/cluster/calm.h"
#include "tests/sim/file_faults.h"
#include "tests/sim/guest.h"

static bool is_ill(struct sim *s, unsigned node)
{
    struct diagnosis d;

    health_look(node_db(&s->nodes[node], 0), &d);
    if (d.trouble != TROUBLE_NONE && !d.ill) {
        pass(s, HEALTH_PATIENCE_US + SECOND);
        health_look(node_db(&s->nodes[node], 0), &d);
    }
    return d.ill;
}

static void assert_all_have(struct sim *s, const struct file_state *content)
{
    assert_converges(s);
    for (unsigned i = 0; i < s->n_nodes; i++) {
        assert_true(pages_are_same(file_now(file_of(s, i)), content));
    }
}

/* ---- in a cluster -------------------------------------------------------- */

static void a_deleted_file_is_recreated_without_a_peer(void **state)
{
    struct sim *s = cluster(3, 5);
    struct file_state before = *file_now(file_of(s, B));

    (void)state;
    s->no_images = true;
    fault_delete(file_of(s, B), FILE_ALL_PARTS);
    assert_all_have(s, &before);
    fault_delete(file_of(s, B), FILE_ALL_PARTS);
    node_stop(&s->nodes[B], SECOND);
    assert_all_have(s, &before);
    finish(s, B);
}

static void a_program_cannot_recreate_a_deleted_database(void **state)
{
    struct sim *s = cluster(3, 5);
    uint64_t txid = check_txid(s, 0);

    (void)state;
    fault_delete(file_of(s, B), FILE_ALL_PARTS);
    write_on(s, B, 1);
    assert_converges(s);
    assert_int_equal(check_txid(s, 0), txid + 1);
    assert_int_equal(s->report.asides, 0);
    finish(s, A);
}

static void another_file_is_saved_and_the_database_restored(void **state)
{
    struct sim *s = cluster(3, 5);
    struct file_state before = *file_now(file_of(s, B)), other;

    (void)state;
    for (unsigned i = 0; i < 2; i++) {
        pages_fill(s, &other);
        (i == 0 ? fault_replace : fault_overwrite)(file_of(s, B), &other);
        assert_all_have(s, &before);
        assert_true(check_is_saved(file_of(s, B), &other));
    }
    finish(s, B);
}

static void an_overwrite_is_noticed_while_a_checkpoint_runs(void **state)
{
    struct sim *s = cluster(3, 0);
    struct database *db = node_db(&s->nodes[A], 0);
    struct file_state other;

    (void)state;
    write_on(s, A, 1);
    for (unsigned i = 0; !copy_is_busy(db); i++) {
        assert_true(i < 100000);
        pass(s, 50);
    }
    assert_false(gate_is_exclusive(&db->copy.gate));
    pages_fill(s, &other);
    fault_overwrite(file_of(s, A), &other);
    changed_look(db); /* This precedes every commit. */
    assert_int_equal(db->copy.state, DB_RESTORING);
    finish(s, A);
}

/* The program's connection keeps its lock on the overwritten file. */
static void an_idle_program_does_not_block_the_restore_at_a_start(void **state)
{
    struct sim *s = cluster(3, 5);
    struct file_state before = *file_now(file_of(s, A)), other;

    (void)state;
    pages_fill(s, &other);
    pages_set_rollback_mode(&other);
    node_stop(&s->nodes[A], SECOND);
    fault_overwrite(file_of(s, A), &other);
    assert_all_have(s, &before);
    assert_true(check_is_saved(file_of(s, A), &other));
    finish(s, A);
}

/* The first program keeps the -shm alive. The second one pairs it with a new
 * -wal, and connects before the node can open the file and replace that -shm.
 */
static void a_session_loses_a_shm_that_the_node_replaces(void **state)
{
    struct sim *s = cluster(3, 5);
    struct guest *second = s->nodes[A].guests[SIM_DBS];

    (void)state;
    write_on(s, A, 1);
    node_kill(&s->nodes[A], false);
    delete_part(file_of(s, A), "-wal");
    check_tampered(file_of(s, A));
    fault_chmod(file_of(s, A), 1u << FILE_PART_DB, 0600, 3 * SECOND);
    node_start(&s->nodes[A]);
    guest_ask(second);
    pass(s, 2 * SECOND);
    assert_non_null(second->conn);
    for (unsigned i = 0; !node_is_ready(&s->nodes[A], 0); i++) {
        assert_true(i < 100000);
        pass(s, 100);
    }
    assert_true(list_empty(&node_db(&s->nodes[A], 0)->sessions));
    finish(s, A);
}

static void a_truncated_copy_is_saved_and_fetched_at_a_start(void **state)
{
    struct sim *s = create(3, 0);
    struct file *f = file_of(s, B);
    struct file_state content;
    char path[SIM_PATH_BYTES];
    struct location at = file_location(f, "", path);

    (void)state;
    do {
        pages_fill(s, &content);
    } while (content.pages < 8);
    check_brought(s, &content);
    file_put(file_of(s, A), &content);
    s->plan.steady = true; /* The commit leaves the last pages alone. */
    write_on(start(s), A, 1);
    assert_converges(s);
    content = *file_now(f);
    node_kill(&s->nodes[B], false);
    check_tampered(f);
    fs_as_program = true;
    assert_int_equal(fs_resize(&at, file_inode(f, FILE_PART_DB), SIM_PAGE), 0);
    fs_as_program = false;
    node_start(&s->nodes[B]);
    assert_all_have(s, &content);
    finish(s, B);
}

static void the_list_of_attached_databases_survives_a_full_disk(void **state)
{
    struct sim *s = create(3, 0);
    struct sim_node *n = &s->nodes[B];
    char why[TEXT_MAX];

    (void)state;
    path_list_attached(n, 0);
    memset(n->flags, 0, sizeof n->flags);
    start(s);
    n->disk.full_until_us = s->now_us + 3 * SECOND;
    assert_int_equal(commands_detach(&n->node, "shops", why, sizeof why), 0);
    node_turn_soon(n);
    pass(s, 5 * SECOND);
    node_kill(n, true);
    node_start(n);
    assert_null(node_db(n, 0));

    pass(s, 3 * SECOND);
    n->disk.full_until_us = s->now_us + SECOND;
    assert_int_not_equal(
        commands_attach(&n->node, "shops", "/1/shops", why, sizeof why), 0);
    assert_non_null(strstr(why, "Nothing was attached"));
    pass(s, 3 * SECOND);
    assert_null(node_db(n, 0));
    assert_int_equal(
        commands_attach(&n->node, "shops", "/1/shops", why, sizeof why), 0);
    finish(s, B);
}

/* The command repeats a request that gets ERR_BUSY. */
static void an_attach_waits_for_the_detach_of_its_name_or_path(void **state)
{
    struct sim *s = cluster(3, 2);
    struct node *n = &s->nodes[B].node;
    char why[TEXT_MAX];

    (void)state;
    assert_int_equal(commands_detach(n, "shops", why, sizeof why), 0);
    assert_int_equal(commands_attach(n, "shops", "/1/other", why, sizeof why),
                     ERR_BUSY);
    assert_int_equal(commands_attach(n, "other", "/1/shops", why, sizeof why),
                     ERR_BUSY);
    sim_free(s);
}

static void add_link(struct file *f, const char *suffix)
{
    char path[SIM_PATH_BYTES];
    struct location at = file_location(f, suffix, path);

    assert_int_equal(fs_link(&at, file_inode(f, FILE_PART_DB)), 0);
}

static void a_link_from_an_interrupted_save_does_not_block_attach(void **state)
{
    struct sim *s = cluster(3, 2);
    struct sim_node *b = &s->nodes[B];
    char path[SIM_PATH_BYTES], why[TEXT_MAX];

    (void)state;
    path_of(b, 0, path, sizeof path);
    assert_int_equal(commands_detach(&b->node, "shops", why, sizeof why), 0);
    node_turn_soon(b);
    pass(s, 2 * SECOND);
    member_file_forget(b->node.options, "shops");
    add_link(file_of(s, B), ".before-marmot-19700101-000003");
    add_link(file_of(s, B), ".link");
    assert_int_not_equal(
        commands_attach(&b->node, "shops", path, why, sizeof why), 0);
    assert_non_null(strstr(why, "hard links"));
    delete_part(file_of(s, B), ".link");
    assert_int_equal(commands_attach(&b->node, "shops", path, why, sizeof why),
                     0);
    node_turn_soon(b);
    finish(s, B);
}

static void a_verification_repairs_a_corrupt_page(void **state)
{
    struct sim *s = cluster(3, 5);
    struct file_state before = *file_now(file_of(s, B));

    (void)state;
    fault_corrupt(file_of(s, B), 2);
    assert_false(pages_are_same(file_now(file_of(s, B)), &before));
    tools_verify(&s->nodes[A], 0);
    assert_all_have(s, &before);
    assert_int_equal(s->report.asides, 0);
    finish(s, B);
}

static void health_clears_when_the_permissions_are_back(void **state)
{
    struct sim *s = cluster(3, 5);

    (void)state;
    node_kill(&s->nodes[B], false);
    fault_chmod(file_of(s, B), FILE_ALL_PARTS, 0600, 10 * SECOND);
    node_start(&s->nodes[B]);
    pass(s, 3 * SECOND);
    assert_true(is_ill(s, B));
    finish(s, B);
}

static void a_file_on_a_full_disk_catches_up_later(void **state)
{
    struct sim *s = cluster(3, 0);

    (void)state;
    fault_disk_full(file_of(s, B), 25 * SECOND);
    write_on(s, A, 5);
    pass(s, SECOND);
    (void)is_ill(s, B); /* The first look starts the clock. */
    pass(s, HEALTH_PATIENCE_US + SECOND);
    assert_true(is_ill(s, B));
    finish(s, B);
}

static void a_file_follows_the_log_only_with_its_member_file(void **state)
{
    struct sim *s = create(3, 0);
    struct sim_node *n = &s->nodes[B];
    struct file_state content;
    char why[TEXT_MAX];

    (void)state;
    pages_fill(s, &content);
    check_brought(s, &content);
    path_list_attached(n, 0);
    memset(n->flags, 0, sizeof n->flags);
    file_bring_new(file_of(s, A));
    assert_converges(start(s));
    assert_int_equal(commands_drop(&n->node, "shops", NULL, why, sizeof why),
                     0);
    node_turn_soon(n);
    pass(s, 5 * SECOND);
    assert_null(node_db(n, 0));

    file_put(file_of(s, B), &content);
    assert_int_equal(
        commands_attach(&n->node, "shops", "/1/shops", why, sizeof why), 0);
    node_turn_soon(n);
    /* The disk fills up while the enrollment is being synced. */
    for (unsigned i = A; i <= C; i++) {
        s->nodes[i].disk.stalled_until_us = s->now_us + 400 * MS;
    }
    pass(s, 300 * MS);
    n->disk.full_until_us = s->now_us + 3 * SECOND;
    pass(s, SECOND);
    assert_non_null(node_db(n, 0)->m);
    assert_false(node_is_ready(n, 0));
    finish(s, B);
}

static void an_import_saves_what_each_node_had(void **state)
{
    struct sim *s = cluster(3, 5);
    struct file_state before = *file_now(file_of(s, B)), other;

    (void)state;
    pages_fill(s, &other);
    node_kill(&s->nodes[B], false);
    fault_import(file_of(s, B), sim_places[0], &other);
    node_start(&s->nodes[B]);
    assert_all_have(s, &other);
    for (unsigned i = A; i <= C; i++) {
        assert_true(check_is_saved(file_of(s, i), &before));
    }
    finish(s, C);
}

/* B abandons the import, because it is a replica. */
static void abandon_an_import_after_a_drop(bool recreated)
{
    struct sim *s = create(1, 1);
    struct file_state other;
    char why[256];

    file_bring_new(file_of(s, A));
    write_on(start(s), A, 5);
    assert_converges(s);
    pages_fill(s, &other);
    node_kill(&s->nodes[B], false);
    fault_import(file_of(s, B), sim_places[0], &other);
    assert_int_equal(
        commands_drop(&s->nodes[A].node, "shops", NULL, why, sizeof why), 0);
    pass(s, SECOND);
    if (recreated) {
        write_on(s, A, 1);
    }
    node_start(&s->nodes[B]);
    pass(s, 5 * SECOND);
    assert_int_equal(file_now(file_of(s, B))->sum,
                     file_now(file_of(s, A))->sum);
    sim_free(s);
}

static void an_abandoned_import_does_not_override_a_drop(void **state)
{
    (void)state;
    abandon_an_import_after_a_drop(false);
    abandon_an_import_after_a_drop(true);
}

/* Node B misses the first drop, and its import waits for disk space. */
static void a_second_drop_cancels_an_import_and_saves_the_old_file(void **state)
{
    struct sim *s = cluster(3, 5);
    struct file_state other;
    char why[TEXT_MAX];

    (void)state;
    pages_fill(s, &other);
    node_kill(&s->nodes[B], false);
    fault_import(file_of(s, B), sim_places[0], &other);
    pass(s, 5 * SECOND);
    assert_int_equal(
        commands_drop(&s->nodes[A].node, "shops", NULL, why, sizeof why), 0);
    pass(s, 2 * SECOND);
    write_on(s, A, 1);
    node_start(&s->nodes[B]);
    while (!node_db(&s->nodes[B], 0)->copy.scanned) {
        pass(s, 100);
    }
    fault_disk_full(file_of(s, B), 8 * SECOND);
    pass(s, 5 * SECOND);
    assert_int_equal(
        commands_drop(&s->nodes[A].node, "shops", NULL, why, sizeof why), 0);
    pass(s, 10 * SECOND);
    assert_int_equal(file_now(file_of(s, B))->pages, 0);
    finish(s, B);
}

/* `marmot restore` holds the write lock while it asks the node. */
static void a_staged_restore_replaces_all_copies(void **state)
{
    struct sim *s = cluster(3, 0);
    struct sim_node *n = &s->nodes[A];
    const char *path = "/0/" RESTORE_FILE_PREFIX "1";
    struct file_state other;
    char why[TEXT_MAX];
    FILE *f = fopen(path, "w");

    (void)state;
    pages_fill(s, &other);
    check_brought(s, &other);
    assert_int_equal(fwrite(other.images, SIM_PAGE, other.pages, f),
                     other.pages);
    assert_int_equal(fclose(f), 0);
    guest_ask(n->guests[0]);
    for (unsigned i = 0; n->guests[0]->state != GUEST_WRITING; i++) {
        assert_true(i < 100000);
        pass(s, 50);
    }
    assert_int_not_equal(
        staging_begin(&n->node, node_db(n, 0), "/0/users", why, sizeof why), 0);
    assert_int_equal(
        staging_begin(&n->node, node_db(n, 0), path, why, sizeof why), 0);
    n->guests[0]->asked = 0;
    guest_kill(n->guests[0]);
    assert_all_have(s, &other);
    finish(s, B);
}

/* ---- files that arrive at an empty path ---------------------------------- */

static void bring_in_rollback_mode(struct sim *s, unsigned node,
                                   struct file_state *content)
{
    pages_fill(s, content);
    pages_set_rollback_mode(content);
    check_tampered(file_of(s, node));
    check_must_keep(file_of(s, node), content);
    file_put(file_of(s, node), content);
}

static void a_file_that_arrives_is_enrolled(void **state)
{
    struct sim *s = start(create(3, 0));
    struct file_state content;

    (void)state;
    bring_in_rollback_mode(s, B, &content);
    assert_all_have(s, &content);
    finish(s, A);
}

static void a_file_becomes_the_first_commit_of_an_empty_database(void **state)
{
    struct sim *s = start(create(3, 0));
    struct guest *g = s->nodes[A].guests[0];
    struct file_state content;

    (void)state;
    guest_ask(g);
    for (unsigned i = 0; check_name(s, 0) == NULL; i++) {
        assert_true(i < 100000);
        pass(s, 50);
    }
    g->asked = 0;
    guest_kill(g);
    assert_converges(s);
    bring_in_rollback_mode(s, B, &content);
    assert_all_have(s, &content);
    assert_int_equal(s->report.imports, 1);
    finish(s, A);
}

static void a_replica_saves_a_file_that_it_cannot_enroll(void **state)
{
    struct sim *s = start(create(2, 1));
    struct file_state content;

    (void)state;
    bring_in_rollback_mode(s, C, &content);
    pass(s, 25 * SECOND);
    assert_true(is_ill(s, C));
    write_on(s, A, 1);
    assert_converges(s);
    assert_true(check_is_saved(file_of(s, C), &content));
    finish(s, B);
}

static struct sim *b_joins_with_a_foreign_file(unsigned failing_sync)
{
    struct sim *s = create(3, 0);
    struct sim_node *b = &s->nodes[B];

    file_bring_new(file_of(s, A));
    b->out = true;
    write_on(start(s), A, 2);
    file_bring_new(file_of(s, B));
    b->out = false;
    b->failing_sync = failing_sync;
    node_start(b);
    return s;
}

/* B switches its file to WAL mode, but lacks the disk space to open it. A then
 * creates the database. */
static struct sim *b_fails_to_convert_its_file(unsigned failing_sync)
{
    struct sim *s = start(create(3, 0));
    struct sim_node *b = &s->nodes[B];
    struct file_state content;

    node_kill(b, false);
    pages_fill(s, &content);
    pages_set_rollback_mode(&content);
    check_brought(s, &content);
    file_put(file_of(s, B), &content);
    node_start(b);
    fault_disk_full(file_of(s, B), 15 * SECOND);
    pass(s, 8 * SECOND);
    assert_int_equal(node_db(b, 0)->copy.blocked, BLOCKED_DISK_FULL);
    assert_int_equal(node_db(b, 0)->copy.kind, FILE_ROLLBACK);
    write_on(s, A, 2);
    b->failing_sync = failing_sync;
    return s;
}

/* Node B has a foreign file, and the install of the cluster's copy fails at its
 * Nth sync. The checks fail if the drop that follows takes the foreign file, or
 * if B enrolls the dropped content. Returns false if there is no Nth sync. */
static bool drop_after_a_failed_install(struct sim *s, bool crash)
{
    struct sim_node *b = &s->nodes[B];
    char why[TEXT_MAX];
    bool failed;

    while (b->failing_sync != 0 && !node_is_ready(b, 0)) {
        pass(s, MS);
    }
    failed = b->failing_sync == 0;
    b->failing_sync = 0;
    if (crash && b->alive) {
        node_kill(b, false);
        node_start_after(b, SECOND);
    }
    assert_int_equal(
        commands_drop(&s->nodes[A].node, "shops", NULL, why, sizeof why), 0);
    node_turn_soon(&s->nodes[A]);
    pass(s, 8 * SECOND);
    finish(s, B);
    return failed;
}

static void a_drop_tells_a_foreign_file_from_an_installed_one(void **state)
{
    unsigned nth = 1;

    (void)state;
    while (
        drop_after_a_failed_install(b_joins_with_a_foreign_file(nth), false) &&
        drop_after_a_failed_install(b_joins_with_a_foreign_file(nth), true)) {
        nth++;
    }
    assert_true(nth > 4);
}

static void a_drop_leaves_a_foreign_file_whose_conversion_failed(void **state)
{
    unsigned nth = 1;

    (void)state;
    while (
        drop_after_a_failed_install(b_fails_to_convert_its_file(nth), true)) {
        nth++;
    }
    assert_true(nth > 4);
}

/* ---- a cluster of one node ----------------------------------------------- */

static void alone_a_write_while_the_node_is_down_counts(void **state)
{
    struct sim *s = cluster(1, 5);
    struct file_state after;

    (void)state;
    node_kill(&s->nodes[A], false);
    file_stop_programs(file_of(s, A));
    fault_write_while_down(file_of(s, A));
    after = *file_now(file_of(s, A));
    node_start(&s->nodes[A]);
    assert_all_have(s, &after);
    assert_int_equal(s->report.imports, 1);
    finish(s, A);
}

static void alone_another_file_becomes_the_database(void **state)
{
    struct sim *s = cluster(1, 5);
    struct file_state before = *file_now(file_of(s, A)), other;
    struct conditions found = {0};
    const struct occurrences *replaced = &found.of[CONDITION_DATABASE_REPLACED];

    (void)state;
    pages_fill(s, &other);
    fault_replace(file_of(s, A), &other);
    assert_all_have(s, &other);
    assert_true(check_is_saved(file_of(s, A), &before));
    replaced_conditions(&s->nodes[A].node, &found);
    assert_int_equal(replaced->count, 1);
    assert_non_null(strstr(replaced->messages[0], ".before-marmot-"));
    conditions_close(&found);
    finish(s, A);
}

static void alone_a_program_recreates_a_deleted_database(void **state)
{
    struct sim *s = cluster(1, 5);
    struct file_state before = *file_now(file_of(s, A));

    (void)state;
    fault_delete(file_of(s, A), FILE_ALL_PARTS);
    pass(s, SECOND);
    assert_true(is_ill(s, A));
    write_on(s, A, 1);
    assert_converges(s);
    assert_int_equal(check_txid(s, 0), 1);
    assert_true(check_is_saved(file_of(s, A), &before));
    finish(s, A);
}

static void alone_a_file_that_is_no_database_waits_for_a_backup(void **state)
{
    struct sim *s = cluster(1, 5);
    struct file_state other;

    (void)state;
    pages_fill(s, &other);
    other.images[0][0] = 'X';
    other.sum = file_sum(&other);
    fault_overwrite(file_of(s, A), &other);
    pass(s, 3 * SECOND);
    assert_true(is_ill(s, A));
    check_discarded(file_of(s, A));
    pages_fill(s, &other);
    fault_overwrite(file_of(s, A), &other);
    assert_all_have(s, &other);
    finish(s, A);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_deleted_file_is_recreated_without_a_peer),
        cmocka_unit_test(a_program_cannot_recreate_a_deleted_database),
        cmocka_unit_test(another_file_is_saved_and_the_database_restored),
        cmocka_unit_test(an_overwrite_is_noticed_while_a_checkpoint_runs),
        cmocka_unit_test(an_idle_program_does_not_block_the_restore_at_a_start),
        cmocka_unit_test(a_session_loses_a_shm_that_the_node_replaces),
        cmocka_unit_test(a_truncated_copy_is_saved_and_fetched_at_a_start),
        cmocka_unit_test(the_list_of_attached_databases_survives_a_full_disk),
        cmocka_unit_test(an_attach_waits_for_the_detach_of_its_name_or_path),
        cmocka_unit_test(a_link_from_an_interrupted_save_does_not_block_attach),
        cmocka_unit_test(a_verification_repairs_a_corrupt_page),
        cmocka_unit_test(health_clears_when_the_permissions_are_back),
        cmocka_unit_test(a_file_on_a_full_disk_catches_up_later),
        cmocka_unit_test(a_file_follows_the_log_only_with_its_member_file),
        cmocka_unit_test(an_import_saves_what_each_node_had),
        cmocka_unit_test(an_abandoned_import_does_not_override_a_drop),
        cmocka_unit_test(
            a_second_drop_cancels_an_import_and_saves_the_old_file),
        cmocka_unit_test(a_staged_restore_replaces_all_copies),
        cmocka_unit_test(a_file_that_arrives_is_enrolled),
        cmocka_unit_test(a_file_becomes_the_first_commit_of_an_empty_database),
        cmocka_unit_test(a_replica_saves_a_file_that_it_cannot_enroll),
        cmocka_unit_test(a_drop_tells_a_foreign_file_from_an_installed_one),
        cmocka_unit_test(a_drop_leaves_a_foreign_file_whose_conversion_failed),
        cmocka_unit_test(alone_a_write_while_the_node_is_down_counts),
        cmocka_unit_test(alone_another_file_becomes_the_database),
        cmocka_unit_test(alone_a_program_recreates_a_deleted_database),
        cmocka_unit_test(alone_a_file_that_is_no_database_waits_for_a_backup),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
