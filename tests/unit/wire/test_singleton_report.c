/* The messages about a singleton's supervisor. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "base/bytes.h"
#include "base/err.h"
#include "wire/singleton_report.h"

static const uint8_t message[] = {4, 0, 9, 0, 0, 0,   0,   0,  0,
                                  0, 2, 0, 1, 0, 'd', 'b', '!'};

static void a_report_has_the_documented_layout(void **state)
{
    struct singleton_report report;
    struct buf out;

    (void)state;
    assert_int_equal(
        singleton_report_decode(message + 2, sizeof message - 2, &report), 0);
    assert_int_equal(report.serving, 9);
    assert_string_equal(report.name, "db");
    assert_string_equal(report.unfit, "!");
    buf_init(&out, sizeof message);
    assert_int_equal(singleton_report_encode(&report, &out), 0);
    assert_memory_equal(out.data, message, sizeof message);
    buf_close(&out);
}

static int decode_with_lengths(uint16_t name, uint16_t unfit)
{
    uint8_t body[2 * SINGLETON_WHY_BYTES];
    struct singleton_report report;

    memset(body, 'a', sizeof body);
    put_le16(body + 8, name);
    put_le16(body + 10, unfit);
    return singleton_report_decode(body, sizeof body, &report);
}

static void a_truncated_or_oversized_report_is_refused(void **state)
{
    struct singleton_report report;

    (void)state;
    for (size_t len = 0; len < sizeof message - 2; len++) {
        assert_int_equal(singleton_report_decode(message + 2, len, &report),
                         ERR_CORRUPT);
    }
    assert_int_equal(decode_with_lengths(DB_NAME_MAX, SINGLETON_WHY_BYTES - 1),
                     0);
    assert_int_equal(decode_with_lengths(DB_NAME_MAX + 1, 0), ERR_CORRUPT);
    assert_int_equal(decode_with_lengths(1, SINGLETON_WHY_BYTES), ERR_CORRUPT);
    assert_int_equal(decode_with_lengths(0, 0), ERR_CORRUPT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_report_has_the_documented_layout),
        cmocka_unit_test(a_truncated_or_oversized_report_is_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
