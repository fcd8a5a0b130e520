/* The list of copies that a node keeps. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <string.h>

#include <cmocka.h>

#include "base/err.h"
#include "base/limits.h"
#include "wire/copies.h"

static int setup(void **state)
{
    static struct buf out;

    buf_init(&out, PACKET_BYTES_MAX);
    *state = &out;
    return 0;
}

static int teardown(void **state)
{
    buf_close(*state);
    return 0;
}

static void a_list_comes_back(void **state)
{
    struct copy_report sent[2] = {
        {.db.b = {1, 2}, .position = {3, 4}, .lag_ms = 5},
        {.db.b = {6}, .state = COPY_REFUSED}};
    struct copy_report got;
    struct buf *out = *state;

    assert_int_equal(copies_count(out->data, 0), 0);
    for (unsigned i = 0; i < 2; i++) {
        assert_int_equal(copy_encode(&sent[i], out), 0);
    }
    assert_int_equal(copies_count(out->data, out->len), 2);
    for (unsigned i = 0; i < 2; i++) {
        copy_decode(out->data, i, &got);
        assert_memory_equal(&got, &sent[i], sizeof got);
    }
}

static void a_copy_has_the_documented_layout(void **state)
{
    struct copy_report c = {.db.b = {[15] = 9},
                            .position = {1, 2},
                            .lag_ms = 1000,
                            .state = COPY_COMING};
    struct buf *out = *state;

    assert_int_equal(copy_encode(&c, out), 0);
    assert_int_equal(out->len, 40);
    assert_int_equal(out->data[15], 9);
    assert_int_equal(out->data[16], 1);
    assert_int_equal(out->data[24], 2);
    assert_int_equal(out->data[32] + 256 * out->data[33], 1000);
    assert_int_equal(out->data[36], 1);
}

static void what_is_no_list_is_corrupt(void **state)
{
    struct copy_report c = {.state = COPY_READY};
    struct buf *out = *state;

    for (unsigned i = 0; i <= GROUP_DATABASES_MAX; i++) {
        assert_int_equal(copy_encode(&c, out), 0);
    }
    assert_int_equal(copies_count(out->data, out->len), ERR_CORRUPT);
    assert_int_equal(copies_count(out->data, out->len - 40),
                     GROUP_DATABASES_MAX);
    for (size_t len = 1; len < 40; len++) {
        assert_int_equal(copies_count(out->data, len), ERR_CORRUPT);
    }
    out->data[76] = COPY_REFUSED + 1;
    assert_int_equal(copies_count(out->data, 40), 1);
    assert_int_equal(copies_count(out->data, 80), ERR_CORRUPT);
}

int main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(a_list_comes_back),
        T(a_copy_has_the_documented_layout),
        T(what_is_no_list_is_corrupt),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
