/* Catalog changes that arrive late or twice, and their verdicts. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "tests/unit/replication/machine_world.h"
#include "wire/snapshot.h"

static void on_database(void *data, struct machine_db *db)
{
    (void)data;
    (void)db;
}

static void on_moving(void *data)
{
    (void)data;
}

/* The change is about database 1, which is called "a". */
static struct entry_change change_of(enum change_action action, uint8_t token)
{
    return (struct entry_change){.action = action,
                                 .token = uuid_of(token),
                                 .node = 1,
                                 .name = "a",
                                 .db = uuid_of(1),
                                 .new_name = "b"};
}

static enum change_verdict submit(struct world *w, struct entry_change e)
{
    struct buf out;

    w->events.dropped = w->events.renamed = on_database;
    w->events.moving = on_moving;
    buf_init(&out, PACKET_BYTES_MAX);
    entry_encode_change(&e, &out);
    apply(w, &out);
    return catalog_verdict_of(&w->machine.catalog, &e.token);
}

static void a_drop_by_a_former_name_is_rejected(void **state)
{
    struct world *w = *state;

    submit(w, change_of(CHANGE_ENROLL, 1));
    assert_int_equal(submit(w, change_of(CHANGE_RENAME, 2)), CHANGE_ACCEPTED);
    assert_int_equal(submit(w, change_of(CHANGE_DROP, 3)), CHANGE_STALE);
    assert_non_null(machine_find(&w->machine, "b"));
}

static void a_replacement_never_discards_a_later_commit(void **state)
{
    struct world *w = *state;
    struct entry_change replace = change_of(CHANGE_REPLACE, 2);
    const struct machine_db *db;

    submit(w, change_of(CHANGE_ENROLL, 1));
    db = machine_find(&w->machine, "a");
    put_sized(w, db, 1, 0, 1);
    assert_int_equal(w->accepted, 1);
    submit(w, replace);
    assert_int_equal(w->machine.n_dbs, 1);
    replace.position = db->position;
    submit(w, replace);
    assert_int_equal(w->machine.n_dbs, 0);
}

static void an_empty_database_gets_its_permissions_once(void **state)
{
    struct world *w = *state;
    struct entry_change again = change_of(CHANGE_ENROLL, 1);

    submit(w, again);
    again.access.mode = 0600;
    submit(w, again);
    again.access.mode = 0660;
    submit(w, again);
    assert_int_equal(w->machine.n_dbs, 1);
    assert_int_equal(machine_find(&w->machine, "a")->access.mode, 0600);
}

static void a_late_enrollment_does_not_revive_a_name(void **state)
{
    struct world *w = *state, other;
    struct entry_change fresh = change_of(CHANGE_ENROLL, 4);
    struct entry_change drop = change_of(CHANGE_DROP, 2);
    struct buf out;

    submit(w, change_of(CHANGE_ENROLL, 1));
    submit(w, drop);
    buf_init(&out, SNAPSHOT_BYTES_MAX);
    assert_int_equal(machine_snapshot(&w->machine, &out), 0);
    world_init(&other);
    assert_int_equal(machine_restore(&other.machine, out.data, out.len), 0);
    buf_close(&out);
    assert_int_equal(submit(&other, drop), CHANGE_ACCEPTED);
    submit(&other, change_of(CHANGE_ENROLL, 3));
    assert_null(enroll(&other, "a", 3));
    fresh.base = 1;
    submit(&other, fresh);
    assert_non_null(machine_find(&other.machine, "a"));
    machine_close(&other.machine);
}

static void a_command_is_decided_once_even_after_its_verdict_is_gone(
    void **state)
{
    struct world *w = *state;
    struct entry_change drop = change_of(CHANGE_DROP, 2);

    assert_int_equal(submit(w, drop), CHANGE_STALE);
    for (uint8_t i = 0; i < CATALOG_VERDICTS; i++) {
        struct entry_change other = change_of(CHANGE_DROP, (uint8_t)(10 + i));
        other.base = w->machine.catalog.decided;
        submit(w, other);
    }
    submit(w, change_of(CHANGE_ENROLL, 1));
    assert_int_equal(submit(w, drop), 0);
    assert_int_equal(w->machine.n_dbs, 1);
}

static void copy_by_snapshot(const struct world *from, struct world *to)
{
    struct buf out;

    to->events.moving = on_moving;
    buf_init(&out, SNAPSHOT_BYTES_MAX);
    assert_int_equal(machine_snapshot(&from->machine, &out), 0);
    assert_int_equal(machine_restore(&to->machine, out.data, out.len), 0);
    buf_close(&out);
}

static void a_chmod_counts_once_and_survives_a_snapshot(void **state)
{
    struct world *w = *state, older, newer;
    struct entry_change first = change_of(CHANGE_CHMOD, 2), second = first;
    const struct machine_db *db;

    submit(w, change_of(CHANGE_ENROLL, 1));
    world_init(&older);
    copy_by_snapshot(w, &older);
    first.access.mode = 0660;
    second.access = (struct file_access){0600, "app"};
    second.base = 1;
    submit(&older, first);
    submit(&older, second);
    submit(&older, first);
    world_init(&newer);
    copy_by_snapshot(&older, &newer);
    db = machine_find(&newer.machine, "a");
    assert_int_equal(db->chmods, 2);
    assert_int_equal(db->access.mode, 0600);
    assert_string_equal(db->access.owner, "app");
    machine_close(&older.machine);
    machine_close(&newer.machine);
}

static void a_rename_replaces_only_if_asked_and_records_the_path(void **state)
{
    struct world *w = *state, older, newer;
    struct entry_change second = change_of(CHANGE_ENROLL, 2);
    struct entry_change rename = change_of(CHANGE_RENAME, 3);

    second.name[0] = 'b';
    second.access = (struct file_access){0600, "app"};
    submit(w, change_of(CHANGE_ENROLL, 1));
    submit(w, second);
    world_init(&older);
    copy_by_snapshot(w, &older);
    rename.file = (struct rename_file){"shop/b", false};
    assert_int_equal(submit(&older, rename), CHANGE_NAME_TAKEN);
    rename.token = uuid_of(4);
    rename.file.replaces = true;
    assert_int_equal(submit(&older, rename), CHANGE_ACCEPTED);
    world_init(&newer);
    copy_by_snapshot(&older, &newer);
    assert_int_equal(newer.machine.n_dbs, 1);
    assert_non_null(machine_find_path(&newer.machine, "shop/b"));
    assert_true(
        uuid_equal(&machine_find(&newer.machine, "b")->uuid, &rename.db));
    machine_close(&older.machine);
    machine_close(&newer.machine);
}

static void a_drop_is_remembered_until_a_successor_follows(void **state)
{
    struct world *w = *state, other;
    struct entry_change drop = change_of(CHANGE_DROP, 2);
    struct entry_change next = change_of(CHANGE_ENROLL, 1);

    submit(w, next);
    submit(w, drop);
    world_init(&other);
    copy_by_snapshot(w, &other);
    assert_string_equal(machine_find_drop(&other.machine, &drop.db)->name, "a");
    next.token.b[UUID_STEM_BYTES]++;
    next.base = 1;
    submit(&other, next);
    assert_null(machine_find_drop(&other.machine, &drop.db));
    machine_close(&other.machine);
}

static void a_shard_forgets_its_oldest_drop(void **state)
{
    struct world *w = *state;
    const struct uuid first = uuid_of(1), second = uuid_of(2);

    for (uint8_t i = 1; i <= CATALOG_DROPS + 1; i++) {
        struct entry_change e = change_of(CHANGE_ENROLL, i);

        e.base = i - 1u;
        e.db = e.token;
        e.new_name[0] = '\0';
        submit(w, e);
        e.action = CHANGE_DROP;
        assert_int_equal(submit(w, e), CHANGE_ACCEPTED);
    }
    assert_null(machine_find_drop(&w->machine, &first));
    assert_string_equal(machine_find_drop(&w->machine, &second)->name, "");
}

static void former_names_survive_a_snapshot(void **state)
{
    struct world *w = *state, older, newer;
    struct entry_change back = change_of(CHANGE_RENAME, 3);

    world_init(&older);
    world_init(&newer);
    submit(w, change_of(CHANGE_ENROLL, 1));
    submit(w, change_of(CHANGE_RENAME, 2));
    assert_non_null(machine_find_former_name(&w->machine, "a"));
    copy_by_snapshot(w, &older);
    assert_non_null(machine_find_former_name(&older.machine, "a"));
    back.name[0] = 'b';
    back.new_name[0] = 'a';
    submit(w, back);
    copy_by_snapshot(w, &newer);
    assert_int_equal(newer.machine.n_former_names, 1);
    assert_string_equal(machine_find_former_name(&newer.machine, "b")->new_name,
                        "a");
    machine_close(&older.machine);
    machine_close(&newer.machine);
}

static void the_rename_of_a_file_leaves_no_former_name(void **state)
{
    struct world *w = *state;
    struct entry_change rename = change_of(CHANGE_RENAME, 2);

    submit(w, change_of(CHANGE_ENROLL, 1));
    rename.file.path[0] = 'b';
    assert_int_equal(submit(w, rename), CHANGE_ACCEPTED);
    assert_int_equal(w->machine.n_former_names, 0);
}

static void a_claim_excludes_changes_that_have_not_seen_it(void **state)
{
    struct world *w = *state;
    struct entry_change rival = change_of(CHANGE_FORMER_NAME, 2);

    submit(w, change_of(CHANGE_FORMER_NAME, 1));
    rival.new_name[0] = 'c';
    submit(w, rival);
    submit(w, change_of(CHANGE_ENROLL, 3));
    assert_int_equal(w->machine.n_dbs, 0);
    assert_string_equal(machine_find_former_name(&w->machine, "a")->new_name,
                        "b");
}

static void a_shard_forgets_its_oldest_former_name(void **state)
{
    struct world *w = *state, other;
    struct entry_change e = change_of(CHANGE_FORMER_NAME, 1);

    for (unsigned i = 0; i <= FORMER_NAMES_MAX; i++) {
        snprintf(e.name, sizeof e.name, "n%u", i);
        e.base = w->machine.catalog.releases[catalog_bucket(e.name)];
        submit(w, e);
    }
    world_init(&other);
    copy_by_snapshot(w, &other);
    assert_int_equal(other.machine.n_former_names, FORMER_NAMES_MAX);
    assert_null(machine_find_former_name(&other.machine, "n0"));
    machine_close(&other.machine);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_drop_by_a_former_name_is_rejected),
        TEST(a_replacement_never_discards_a_later_commit),
        TEST(a_rename_replaces_only_if_asked_and_records_the_path),
        TEST(an_empty_database_gets_its_permissions_once),
        TEST(a_chmod_counts_once_and_survives_a_snapshot),
        TEST(a_drop_is_remembered_until_a_successor_follows),
        TEST(a_shard_forgets_its_oldest_drop),
        TEST(former_names_survive_a_snapshot),
        TEST(the_rename_of_a_file_leaves_no_former_name),
        TEST(a_claim_excludes_changes_that_have_not_seen_it),
        TEST(a_shard_forgets_its_oldest_former_name),
        TEST(a_late_enrollment_does_not_revive_a_name),
        TEST(a_command_is_decided_once_even_after_its_verdict_is_gone),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
