/* Enabled features as part of the state of shard 0 and of its snapshot. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/err.h"
#include "tests/unit/replication/machine_world.h"
#include "wire/features.h"
#include "wire/pack.h"
#include "wire/snapshot.h"

#define UNKNOWN_FEATURE (1u << 30)

static void enable(struct world *w, uint64_t features)
{
    struct buf out;

    buf_init(&out, PACKET_BYTES_MAX);
    entry_encode_features(features, &out);
    apply(w, &out);
}

static void an_enabled_feature_stays_enabled(void **state)
{
    struct world *w = *state;

    enable(w, FEATURE_VACANCIES);
    enable(w, 0);
    assert_int_equal(w->machine.features, FEATURE_VACANCIES);
}

static void enabled_features_survive_a_snapshot(void **state)
{
    struct world *w = *state, other;
    struct buf out;

    buf_init(&out, SNAPSHOT_BYTES_MAX);
    enable(w, FEATURE_VACANCIES);
    assert_int_equal(machine_snapshot(&w->machine, &out), 0);
    world_init(&other);
    assert_int_equal(machine_restore(&other.machine, out.data, out.len), 0);
    assert_int_equal(other.machine.features, FEATURE_VACANCIES);
    machine_close(&other.machine);
    buf_close(&out);
}

static void an_unknown_feature_stops_the_node(void **state)
{
    struct world *w = *state;
    struct snapshot_head h = {.features = UNKNOWN_FEATURE};
    struct buf out;

    buf_init(&out, SNAPSHOT_BYTES_MAX);
    pack_array(&out, 3);
    pack_uint(&out, ENTRY_FEATURES);
    pack_uint(&out, ENTRY_VERSION);
    pack_uint(&out, FEATURE_VACANCIES | UNKNOWN_FEATURE);
    assert_int_equal(machine_apply(&w->machine, piece_of(out.data, out.len)),
                     ERR_VERSION);
    buf_reset(&out);
    assert_int_equal(snapshot_encode_head(&h, &out), 0);
    assert_int_equal(machine_restore(&w->machine, out.data, out.len),
                     ERR_VERSION);
    buf_close(&out);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(an_enabled_feature_stays_enabled),
        TEST(enabled_features_survive_a_snapshot),
        TEST(an_unknown_feature_stops_the_node),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
