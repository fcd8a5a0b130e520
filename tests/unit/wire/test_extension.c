/* The bytes of MESSAGE_EXTENSION. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/err.h"
#include "wire/extension.h"
#include "wire/lock_holder.h"

static void features_have_the_documented_layout(void **state)
{
    struct buf out;

    (void)state;
    buf_init(&out, 64);
    assert_int_equal(extension_encode_features(0x0807060504030201, &out), 0);
    assert_int_equal(out.len, 10);
    assert_memory_equal(out.data, "\1\0\1\2\3\4\5\6\7\10", 10);
    buf_close(&out);
}

static void features_need_eight_bytes_and_may_have_more(void **state)
{
    static const char body[] = "\1\2\3\4\5\6\7\10\11";
    uint64_t features = 0;

    (void)state;
    assert_int_equal(extension_decode_features(body, 7, &features),
                     ERR_CORRUPT);
    assert_int_equal(features, 0);
    assert_int_equal(extension_decode_features(body, 9, &features), 0);
    assert_int_equal(features, 0x0807060504030201);
}

static void any_complete_subtype_decodes(void **state)
{
    struct extension e;

    (void)state;
    assert_int_equal(extension_decode("\1", 1, &e), ERR_CORRUPT);
    assert_int_equal(extension_decode("\xfe\xffx", 3, &e), 0);
    assert_int_equal(e.subtype, 0xfffe);
    assert_int_equal(e.len, 1);
    assert_int_equal(e.body[0], 'x');
}

static void a_lock_holder_has_the_documented_layout(void **state)
{
    static const char bytes[] =
        "\14\0"
        "0123456789abcdef"
        "\1\2\0\0"
        "\1"
        "pid 7\0"
        "x";
    struct lock_holder_message m;
    struct buf out;

    (void)state;
    assert_int_equal(lock_holder_decode(bytes + 2, 28, &m), 0);
    assert_int_equal(m.held_ms, 513);
    assert_true(m.is_open);
    assert_string_equal(m.program, "pid 7");
    buf_init(&out, 64);
    assert_int_equal(lock_holder_encode(&m, &out), 0);
    assert_int_equal(out.len, 29);
    assert_memory_equal(out.data, bytes, 29);
    buf_close(&out);
    for (size_t len = 0; len < 27; len++) {
        assert_int_equal(lock_holder_decode(bytes + 2, len, &m), ERR_CORRUPT);
    }
}

static void the_program_of_a_lock_holder_has_a_limit(void **state)
{
    char body[21 + LOCK_PROGRAM_BYTES + 1] = {0};
    struct lock_holder_message m;

    (void)state;
    memset(body + 21, 'x', LOCK_PROGRAM_BYTES - 1);
    assert_int_equal(lock_holder_decode(body, sizeof body, &m), 0);
    body[sizeof body - 2] = 'x';
    assert_int_equal(lock_holder_decode(body, sizeof body, &m), ERR_CORRUPT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(features_have_the_documented_layout),
        cmocka_unit_test(features_need_eight_bytes_and_may_have_more),
        cmocka_unit_test(any_complete_subtype_decodes),
        cmocka_unit_test(a_lock_holder_has_the_documented_layout),
        cmocka_unit_test(the_program_of_a_lock_holder_has_a_limit),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
