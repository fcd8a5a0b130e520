/* The singleton role in the state of a shard and in its snapshot. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/replication/machine_world.h"
#include "wire/snapshot.h"

static const struct singleton first = {.version = 1,
                                       .generation = 1,
                                       .node = 2,
                                       .instance = 77,
                                       .renewal = 500,
                                       .successor = 3,
                                       .phase = SINGLETON_LEAVING};

static bool accepts(struct world *w, struct machine_db *db,
                    struct singleton role)
{
    struct entry_singleton e = {db->uuid, role};
    uint64_t before = db->singleton.version;
    struct buf out;

    buf_init(&out, PACKET_BYTES_MAX);
    entry_encode_singleton(&e, &out);
    apply(w, &out);
    return db->singleton.version != before;
}

static void only_the_next_version_is_accepted(void **state)
{
    struct machine_db *db = enroll(*state, "main", 1);
    struct singleton rival = first;

    rival.instance++;
    assert_true(accepts(*state, db, first));
    assert_false(accepts(*state, db, rival));
    rival.generation = 2;
    rival.version = 3;
    assert_false(accepts(*state, db, rival));
    assert_int_equal(db->singleton.instance, first.instance);
}

static void a_new_holder_needs_the_next_generation(void **state)
{
    struct machine_db *db = enroll(*state, "main", 1);
    struct singleton role = first;

    assert_true(accepts(*state, db, role));
    role.version++;
    role.instance++;
    assert_false(accepts(*state, db, role));
    role.generation++;
    assert_true(accepts(*state, db, role));
    role.version++;
    role.phase = SINGLETON_VACANT;
    assert_true(accepts(*state, db, role));
    role.version++;
    role.phase = SINGLETON_HELD;
    assert_false(accepts(*state, db, role));
}

static void only_the_first_entry_may_skip_generations(void **state)
{
    struct machine_db *db = enroll(*state, "main", 1);
    struct singleton role = first;

    role.generation = 7;
    assert_true(accepts(*state, db, role));
    role.version++;
    role.generation = 9;
    assert_false(accepts(*state, db, role));
}

static void the_role_of_a_frozen_database_does_not_change(void **state)
{
    struct machine_db *db = enroll(*state, "main", 1);

    db->frozen = true;
    assert_false(accepts(*state, db, first));
}

static void a_role_survives_a_snapshot(void **state)
{
    struct world *w = *state, other;
    struct machine_db *db = enroll(w, "main", 1);
    struct buf old, out;

    enroll(w, "plain", 2);
    buf_init(&old, SNAPSHOT_BYTES_MAX);
    buf_init(&out, SNAPSHOT_BYTES_MAX);
    assert_int_equal(machine_snapshot(&w->machine, &old), 0);
    assert_true(accepts(w, db, first));
    assert_int_equal(machine_snapshot(&w->machine, &out), 0);
    world_init(&other);
    assert_int_equal(machine_restore(&other.machine, old.data, old.len), 0);
    db = machine_find(&other.machine, "main");
    assert_int_equal(db->singleton.version, 0);
    assert_int_equal(machine_restore(&other.machine, out.data, out.len), 0);
    assert_memory_equal(&db->singleton, &first,
                        offsetof(struct singleton, phase));
    assert_int_equal(db->singleton.phase, first.phase);
    machine_close(&other.machine);
    buf_close(&old);
    buf_close(&out);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(only_the_next_version_is_accepted),
        TEST(a_new_holder_needs_the_next_generation),
        TEST(only_the_first_entry_may_skip_generations),
        TEST(the_role_of_a_frozen_database_does_not_change),
        TEST(a_role_survives_a_snapshot),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
