/* Values as JSON: text stays text, whatever is in it. */
#include "changes/rows/json.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "base/err.h"

/* One row with one column `c`, whose record has a header of two bytes. */
static void says_in(enum text_encoding encoding, const char *record, size_t len,
                    bool real, const char *value, const char *coded)
{
    struct rows_column column = {.name = "c", .real = real};
    const struct rows_table t = {.name = "t\"\n",
                                 .sql = "",
                                 .columns = &column,
                                 .n_columns = 1,
                                 .n_fields = 1};
    const struct rows_row row = {.bytes = (const uint8_t *)record, .len = len};
    const struct rows_change change = {
        .table = {NULL, &t}, .row = {NULL, &row}, .encoding = encoding};
    const struct rows_source source = {"shop", "9c", 1042, 0, 2, 17, false, 0};
    char want[400];
    struct buf out;

    snprintf(
        want, sizeof want,
        "{\"op\":\"c\",\"before\":null,\"after\":{\"c\":%s}%s,\"ts_ms\":17,"
        "\"source\":{\"db\":\"shop\",\"table\":\"t\\\"\\u000a\",\"txid\":"
        "1042,\"row\":0,\"rows\":2,\"history\":\"9c\"}}\n",
        value, coded);
    buf_init(&out, 4096);
    assert_int_equal(rows_json(&change, &source, &out), 0);
    assert_int_equal(buf_append(&out, "", 1), 0);
    assert_string_equal((char *)out.data, want);
    buf_close(&out);
}
#define SAYS(record, value, coded) \
    says_in(TEXT_UTF8, record, sizeof(record) - 1, false, value, coded)
#define CODED ",\"base64\":[\"c\"]"

static void numbers_keep_all_their_digits(void **state)
{
    (void)state;
    SAYS("\2\0", "null", "");
    SAYS("\2\6\x7f\xff\xff\xff\xff\xff\xff\xff", "9223372036854775807", "");
    SAYS("\2\6\x80\0\0\0\0\0\0\0", "-9223372036854775808", "");
    SAYS("\2\7\x3f\xb9\x99\x99\x99\x99\x99\x9a", "0.1", "");
    SAYS("\2\7\x3f\xd3\x33\x33\x33\x33\x33\x34", "0.30000000000000004", "");
    SAYS("\2\7\x7f\xf0\0\0\0\0\0\0", "1e999", "");
    says_in(TEXT_UTF8, "\2\1\7", 3, true, "7.0", "");
}

static void text_is_escaped(void **state)
{
    (void)state;
    SAYS("\2\x13\"\\\n", "\"\\\"\\\\\\u000a\"", "");
    SAYS("\2\x11\0\x7f", "\"\\u0000\\u007f\"", "");
    SAYS("\2\x11é", "\"é\"", "");
    says_in(TEXT_UTF16_LE, "\2\x15\x3d\xd8\0\xde", 6, false, "\"😀\"", "");
    says_in(TEXT_UTF16_BE, "\2\x15\xd8\x3d\xde\0", 6, false, "\"😀\"", "");
}

static void bytes_are_base64_and_said_to_be(void **state)
{
    (void)state;
    SAYS("\2\x0c", "\"\"", CODED);
    SAYS("\2\x0e\xff", "\"/w==\"", CODED);
    SAYS("\2\x10\xff\0", "\"/wA=\"", CODED);
    SAYS("\2\x12\xff\0\1", "\"/wAB\"", CODED);
    /* Texts that are none: alone, too long a form, a surrogate, cut off. */
    SAYS("\2\x0f\xff", "\"/w==\"", CODED);
    SAYS("\2\x11\xc0\x80", "\"wIA=\"", CODED);
    SAYS("\2\x13\xed\xa0\x80", "\"7aCA\"", CODED);
    SAYS("\2\x0f\xc3", "\"ww==\"", CODED);
    says_in(TEXT_UTF16_LE, "\2\x11\0\xd8", 4, false, "\"ANg=\"", CODED);
}

static void a_blob_that_became_a_text_is_told_apart(void **state)
{
    struct rows_column column = {.name = "c"};
    const struct rows_table t = {.name = "t",
                                 .sql = "",
                                 .columns = &column,
                                 .n_columns = 1,
                                 .n_fields = 1};
    const struct rows_row row[2] = {
        {.bytes = (const uint8_t *)"\2\x0e\1", .len = 3},
        {.bytes = (const uint8_t *)"\2\x0f"
                                   "a",
         .len = 3}};
    const struct rows_change change = {
        .table = {&t, &t}, .row = {&row[0], &row[1]}, .encoding = TEXT_UTF8};
    const struct rows_source source = {"d", "9c", 1, 0, 1, 0, false, 0};
    struct buf out;

    (void)state;
    buf_init(&out, 4096);
    assert_int_equal(rows_json(&change, &source, &out), 0);
    assert_int_equal(buf_append(&out, "", 1), 0);
    assert_non_null(
        strstr((char *)out.data,
               "{\"op\":\"u\",\"before\":{\"c\":\"AQ==\"},\"after\":"
               "{\"c\":\"a\"},\"base64_before\":[\"c\"],"));
    buf_close(&out);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(numbers_keep_all_their_digits),
        cmocka_unit_test(text_is_escaped),
        cmocka_unit_test(bytes_are_base64_and_said_to_be),
        cmocka_unit_test(a_blob_that_became_a_text_is_told_apart),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
