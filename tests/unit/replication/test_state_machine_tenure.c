/* The state machine: which database gets which tenure of a name. Each entry is
 * followed by a snapshot and a restart, so every test also covers the format.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>

#include "base/err.h"
#include "base/out_of_memory.h"
#include "tests/unit/replication/machine_world.h"
#include "wire/features.h"
#include "wire/placement.h"
#include "wire/snapshot.h"

/* A snapshot of version 12. It has the database "a", the token 7 for it, and a
 * drop whose paths keep the name "b". */
static const uint8_t before_tenures[] = {
    0xdc, 0x00, 0x13, 0x0c, 0xc4, 0x00, 0x00, 0x90, 0x90, 0x95, 0x00, 0x90,
    0x90, 0x90, 0x94, 0x00, 0x00, 0x00, 0xc4, 0x00, 0xce, 0x03, 0xfe, 0xdf,
    0xf8, 0x94, 0xc3, 0x00, 0x90, 0xdc, 0x00, 0x3d, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x92, 0xa0, 0xc2,
    0x00, 0x92, 0xc4, 0x10, 0x02, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0xa1, 0x62, 0x00, 0x90,
    0x01, 0x91, 0x94, 0x07, 0xc4, 0x20, 0x07, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x00, 0xa2, 0x74, 0x37, 0xa1, 0x61, 0x90, 0x01, 0x90, 0x91, 0x9f,
    0xa1, 0x61, 0xc4, 0x10, 0x01, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x01, 0xc2, 0x90, 0x90, 0x97, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x92, 0x00, 0xa0, 0xa0, 0x00,
};

struct shards {
    struct world first, second;
};

static void ignore_db(void *data, struct machine_db *db)
{
    (void)data;
    (void)db;
}

static void ignore_left(void *data, struct machine_db *db, uint32_t to)
{
    (void)to;
    ignore_db(data, db);
}

static void ignore(void *data)
{
    (void)data;
}

static void start(struct world *w, uint32_t group)
{
    world_init(w);
    w->machine.group = group;
    w->events.renamed = w->events.adopted = w->events.dropped = ignore_db;
    w->events.left = ignore_left;
    w->events.moving = ignore;
}

static int set_up(void **state)
{
    struct shards *s = *state = must_alloc(sizeof *s);

    start(&s->first, 0);
    start(&s->second, 1);
    return 0;
}

static int tear_down(void **state)
{
    struct shards *s = *state;

    machine_close(&s->first.machine);
    machine_close(&s->second.machine);
    free(s);
    return 0;
}

/* Starts the machine again from its snapshot, and returns the version. */
static unsigned restart(struct world *w)
{
    struct buf out;
    unsigned version;

    buf_init(&out, SNAPSHOT_BYTES_MAX);
    assert_int_equal(machine_snapshot(&w->machine, &out), 0);
    machine_close(&w->machine);
    start(w, w->machine.group);
    assert_int_equal(machine_restore(&w->machine, out.data, out.len), 0);
    version = out.data[3];
    buf_close(&out);
    return version;
}

static void commit(struct world *w, struct buf *out)
{
    apply(w, out);
    restart(w);
}

static void enable(struct world *w)
{
    struct buf out;

    buf_init(&out, PACKET_BYTES_MAX);
    entry_encode_features(FEATURE_TENURES, &out);
    commit(w, &out);
}

static void change(struct world *w, struct entry_change e, const char *name)
{
    static unsigned serial;
    const struct catalog_state *c = &w->machine.catalog;
    const struct machine_db *db = machine_find(&w->machine, name);
    struct buf out;

    serial++;
    memcpy(e.token.b, &serial, sizeof serial);
    snprintf(e.name, sizeof e.name, "%s", name);
    e.node = 1;
    e.db = db != NULL ? db->uuid : e.db;
    e.base = db != NULL ? c->decided : c->releases[catalog_bucket(name)];
    buf_init(&out, PACKET_BYTES_MAX);
    entry_encode_change(&e, &out);
    commit(w, &out);
}

static uint64_t tenure_of(struct world *w, const char *name)
{
    const struct machine_db *db = machine_find(&w->machine, name);

    assert_non_null(db);
    return db->tenure;
}

/* Enrolls a database with content, and returns its tenure. */
static uint64_t import(struct world *w, const char *name)
{
    change(w,
           (struct entry_change){
               .action = CHANGE_ENROLL, .page_size = PAGE, .pages = 1},
           name);
    return tenure_of(w, name);
}

static void drop(struct world *w, enum change_action action, const char *name)
{
    change(w, (struct entry_change){.action = action}, name);
    assert_null(machine_find(&w->machine, name));
}

/* Renames a file as a program does. It replaces a database named `to`. */
static void rename_to(struct world *from, const char *name,
                      struct world *target, const char *to)
{
    struct entry_change e = {.action = CHANGE_RENAME,
                             .to = target->machine.group,
                             .file.replaces = true};
    struct entry_move moved = {.adopted = true};
    struct buf out;

    snprintf(e.new_name, sizeof e.new_name, "%s", to);
    snprintf(e.file.path, sizeof e.file.path, "%s", to);
    change(from, e, name);
    if (from == target) {
        return;
    }
    buf_init(&out, PACKET_BYTES_MAX);
    assert_int_equal(machine_encode_adopt(&from->machine, true, &out), 0);
    commit(target, &out);
    moved.db = from->machine.moves.db;
    moved.number = from->machine.moves.number;
    buf_init(&out, PACKET_BYTES_MAX);
    entry_encode_moved(&moved, &out);
    commit(from, &out);
}

static struct world *enabled(void **state)
{
    struct shards *s = *state;

    enable(&s->first);
    enable(&s->second);
    return &s->first;
}

static void a_shard_without_the_feature_writes_what_1_3_0_can_read(void **state)
{
    struct world *w = *state;

    assert_int_equal(import(w, "a"), TENURE_INITIAL);
    rename_to(w, "a", w, "b");
    assert_int_equal(tenure_of(w, "b"), TENURE_INITIAL);
    drop(w, CHANGE_REPLACE, "b");
    assert_int_equal(w->machine.catalog.drops[0].tenure, TENURE_NONE);
    assert_int_equal(restart(w), SNAPSHOT_VERSION_TOKENS);
    enable(w);
    assert_int_equal(restart(w), SNAPSHOT_VERSION_TENURES);
}

static void a_stored_token_binds_to_the_database_that_has_its_name(void **state)
{
    struct world *w = *state;

    assert_int_equal(
        machine_restore(&w->machine, before_tenures, sizeof before_tenures), 0);
    assert_int_equal(restart(w), SNAPSHOT_VERSION_RESERVATIONS);
    enable(w);
    assert_int_equal(w->machine.tokens.all->tenures[0], TENURE_INITIAL);
    assert_int_equal(tenure_of(w, "a"), TENURE_INITIAL);
    drop(w, CHANGE_REPLACE, "a");
    assert_int_equal(import(w, "a"), TENURE_INITIAL);
    drop(w, CHANGE_DROP, "a");
    assert_int_not_equal(import(w, "a"), TENURE_INITIAL);
    assert_int_not_equal(import(w, "b"), TENURE_INITIAL);
}

static void every_kind_of_deletion_ends_the_tenure(void **state)
{
    const struct entry_change deletions[] = {
        {.action = CHANGE_DROP},
        {.action = CHANGE_DROP, .new_name = "a"},
        {.action = CHANGE_RECREATE}};
    struct world *w = enabled(state);
    uint64_t tenure = import(w, "a");

    for (size_t i = 0; i < sizeof deletions / sizeof *deletions; i++) {
        change(w, deletions[i], "a");
        assert_int_equal(machine_reserved_tenure(&w->machine, "a"),
                         TENURE_NONE);
        assert_int_not_equal(import(w, "a"), tenure);
        tenure = tenure_of(w, "a");
    }
}

static void an_import_inherits_the_reserved_tenure_once(void **state)
{
    struct world *w = enabled(state);
    uint64_t tenure = import(w, "a");

    drop(w, CHANGE_REPLACE, "a");
    assert_int_equal(machine_reserved_tenure(&w->machine, "a"), tenure);
    assert_int_not_equal(import(w, "b"), tenure);
    assert_int_equal(import(w, "a"), tenure);
    change(w,
           (struct entry_change){
               .action = CHANGE_DROP, .new_name = "a", .to = DROP_FOR_IMPORT},
           "a");
    assert_int_equal(import(w, "a"), tenure);
    drop(w, CHANGE_DROP, "a");
    assert_int_not_equal(import(w, "a"), tenure);
}

static void another_use_of_the_name_ends_a_reservation(void **state)
{
    struct world *w = enabled(state);
    uint64_t tenure = import(w, "a");

    drop(w, CHANGE_REPLACE, "a");
    change(w, (struct entry_change){.action = CHANGE_ENROLL}, "a");
    assert_int_not_equal(tenure_of(w, "a"), tenure);
    drop(w, CHANGE_DROP, "a");
    assert_int_not_equal(import(w, "a"), tenure);

    tenure = tenure_of(w, "a");
    import(w, "b");
    drop(w, CHANGE_REPLACE, "a");
    rename_to(w, "b", w, "a");
    assert_int_not_equal(tenure_of(w, "a"), tenure);
    drop(w, CHANGE_DROP, "a");
    assert_int_not_equal(import(w, "a"), tenure);
}

static void a_full_list_of_drops_ends_the_oldest_reservation(void **state)
{
    struct world *w = enabled(state);
    uint64_t tenure = import(w, "a");

    drop(w, CHANGE_REPLACE, "a");
    for (unsigned i = 0; i < CATALOG_DROPS; i++) {
        assert_int_equal(machine_reserved_tenure(&w->machine, "a"), tenure);
        import(w, "b");
        drop(w, CHANGE_DROP, "b");
    }
    assert_int_not_equal(import(w, "a"), tenure);
}

static void added_shards_end_the_reservations_of_names_that_leave(void **state)
{
    const struct entry_shards rule = {
        .action = SHARDS_RULE, .from = 1, .to = 2};
    struct world *w = enabled(state);
    struct buf out;

    for (char name[] = "a"; name[0] <= 'h'; name[0]++) {
        import(w, name);
        drop(w, CHANGE_REPLACE, name);
    }
    buf_init(&out, PACKET_BYTES_MAX);
    entry_encode_shards(&rule, &out);
    commit(w, &out);
    for (char name[] = "a"; name[0] <= 'h'; name[0]++) {
        assert_int_equal(
            machine_reserved_tenure(&w->machine, name) == TENURE_NONE,
            placement_group(name, 2) != 0);
    }
}

static void a_rename_away_and_back_begins_a_new_tenure(void **state)
{
    struct shards *s = *state;
    struct world *w = enabled(state);
    uint64_t first = import(w, "a"), second;

    rename_to(w, "a", w, "b");
    rename_to(w, "b", w, "a");
    second = tenure_of(w, "a");
    assert_int_not_equal(second, first);
    rename_to(w, "a", &s->second, "b");
    rename_to(&s->second, "b", w, "a");
    assert_int_not_equal(tenure_of(w, "a"), first);
    assert_int_not_equal(tenure_of(w, "a"), second);
}

static void a_rename_onto_a_name_inherits_its_tenure(void **state)
{
    struct shards *s = *state;
    struct world *w = enabled(state);
    uint64_t tenure = import(w, "a");

    import(w, "b");
    rename_to(w, "b", w, "a");
    assert_int_equal(tenure_of(w, "a"), tenure);
    import(&s->second, "c");
    rename_to(&s->second, "c", w, "a");
    assert_null(machine_find(&s->second.machine, "c"));
    assert_int_equal(tenure_of(w, "a"), tenure);
}

static void a_database_keeps_its_tenure_at_another_path_or_shard(void **state)
{
    struct shards *s = *state;
    struct world *w = &s->first;
    uint64_t tenure;

    enable(w);
    tenure = import(w, "a");
    rename_to(w, "a", w, "a");
    rename_to(w, "a", &s->second, "a");
    assert_int_equal(tenure_of(&s->second, "a"), tenure);
    assert_int_equal(restart(&s->second), SNAPSHOT_VERSION_TENURES);
}

static void a_rename_from_a_shard_without_tenures_begins_a_new_one(void **state)
{
    struct shards *s = *state;

    enable(&s->second);
    import(&s->first, "a");
    import(&s->first, "b");
    rename_to(&s->first, "a", &s->second, "a");
    rename_to(&s->first, "b", &s->second, "c");
    assert_int_equal(tenure_of(&s->second, "a"), TENURE_INITIAL);
    assert_int_not_equal(tenure_of(&s->second, "c"), TENURE_INITIAL);
}

static void a_token_stores_its_tenure_unless_it_is_the_initial_one(void **state)
{
    const uint64_t tenures[] = {TENURE_INITIAL, TENURE_ANY, UINT64_MAX};
    struct world *w = enabled(state);
    struct buf out;

    for (unsigned i = 0; i < sizeof tenures / sizeof *tenures; i++) {
        struct entry_follower_token e = {
            .base = i,
            .token = {.id = i + 1, .names = "a", .tenures = {tenures[i]}}};

        snprintf(e.token.label, sizeof e.token.label, "t%u", i);
        buf_init(&out, PACKET_BYTES_MAX);
        follower_token_pack(&out, &e.token);
        assert_int_equal(out.data[0], i == 0 ? 0x94 : 0x95);
        buf_reset(&out);
        entry_encode_follower_token(&e, &out);
        commit(w, &out);
        assert_int_equal(w->machine.tokens.all[i].tenures[0], tenures[i]);
    }
}

static void a_value_that_is_no_tenure_is_corrupt(void **state)
{
    struct follower_token token = {
        .id = 1, .label = "t", .names = "a", .tenures = {TENURE_ANY}};
    struct world *w = enabled(state);
    struct unpack u;
    struct buf out;

    buf_init(&out, SNAPSHOT_BYTES_MAX);
    follower_token_pack(&out, &token);
    out.data[out.len - 1] = TENURE_NONE;
    unpack_init(&u, out.data, out.len);
    follower_token_unpack(&u, &token);
    assert_int_equal(u.err, ERR_CORRUPT);

    import(w, "a");
    machine_find(&w->machine, "a")->tenure = TENURE_ANY;
    buf_reset(&out);
    assert_int_equal(machine_snapshot(&w->machine, &out), 0);
    assert_int_equal(snapshot_check(out.data, out.len), ERR_CORRUPT);
    buf_close(&out);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_shard_without_the_feature_writes_what_1_3_0_can_read),
        TEST(a_stored_token_binds_to_the_database_that_has_its_name),
        TEST(every_kind_of_deletion_ends_the_tenure),
        TEST(an_import_inherits_the_reserved_tenure_once),
        TEST(another_use_of_the_name_ends_a_reservation),
        TEST(a_full_list_of_drops_ends_the_oldest_reservation),
        TEST(added_shards_end_the_reservations_of_names_that_leave),
        TEST(a_rename_away_and_back_begins_a_new_tenure),
        TEST(a_rename_onto_a_name_inherits_its_tenure),
        TEST(a_database_keeps_its_tenure_at_another_path_or_shard),
        TEST(a_rename_from_a_shard_without_tenures_begins_a_new_one),
        TEST(a_token_stores_its_tenure_unless_it_is_the_initial_one),
        TEST(a_value_that_is_no_tenure_is_corrupt),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
