#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/wire/mangle.h"
#include "wire/pack.h"
#include "wire/standing.h"

static struct standing sample;

static int setup(void **state)
{
    static struct buf out;

    sample = (struct standing){.id = 3,
                               .store = {{1}},
                               .cluster = {{2}},
                               .members = UINT64_MAX,
                               .stuck = true,
                               .mark = {{7}},
                               .n = 2,
                               .ends = {{4, 99}, {0, 0}}};
    buf_init(&out, PACKET_BYTES_MAX);
    *state = &out;
    return 0;
}

static int teardown(void **state)
{
    buf_close(*state);
    return 0;
}

static int decode(const uint8_t *bytes, size_t len)
{
    struct standing s;

    return standing_decode(bytes, len, &s);
}

static void what_was_said_comes_back(void **state)
{
    struct buf *out = *state;
    struct standing s;

    assert_int_equal(standing_encode(&sample, out), 0);
    assert_int_equal(standing_decode(out->data, out->len, &s), 0);
    assert_memory_equal(&s, &sample, sizeof s);
    mangle(decode, out->data, out->len);
}

static void every_shard_has_room_and_no_more(void **state)
{
    struct buf *out = *state;

    sample.n = SHARDS_MAX;
    sample.ends[SHARDS_MAX - 1] = (struct log_end){INT64_MAX, INT64_MAX};
    assert_int_equal(standing_encode(&sample, out), 0);
    assert_int_equal(decode(out->data, out->len), 0);
    buf_reset(out);
    sample.n = 0;
    standing_encode(&sample, out);
    assert_int_equal(decode(out->data, out->len), ERR_CORRUPT);
    out->len--; /* the empty array */
    pack_array(out, 2 * SHARDS_MAX + 2);
    for (unsigned i = 0; i < 2 * SHARDS_MAX + 2; i++) {
        pack_uint(out, 1);
    }
    assert_int_equal(decode(out->data, out->len), ERR_TOO_BIG);
}

static void refused(struct buf *out)
{
    buf_reset(out);
    standing_encode(&sample, out);
    assert_int_equal(decode(out->data, out->len), ERR_CORRUPT);
}

static void who_says_it_has_a_number_a_store_and_a_cluster(void **state)
{
    sample.id = 0;
    refused(*state);
    sample.id = 3;
    sample.store = (struct uuid){{0}};
    refused(*state);
    sample.store.b[0] = 1;
    sample.cluster = (struct uuid){{0}};
    refused(*state);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(what_was_said_comes_back),
        TEST(every_shard_has_room_and_no_more),
        TEST(who_says_it_has_a_number_a_store_and_a_cluster),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
