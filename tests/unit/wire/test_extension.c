/* The bytes of MESSAGE_EXTENSION. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/err.h"
#include "wire/extension.h"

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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(features_have_the_documented_layout),
        cmocka_unit_test(features_need_eight_bytes_and_may_have_more),
        cmocka_unit_test(any_complete_subtype_decodes),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
