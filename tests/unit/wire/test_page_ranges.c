#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/err.h"
#include "wire/entry.h"
#include "wire/page_ranges.h"

static void neighbours_share_a_range(void **state)
{
    static const uint32_t numbers[] = {1, 2, 3, 7, 9, 10};
    static const uint32_t expected[] = {1, 3, 7, 7, 9, 10};
    struct buf out;

    (void)state;
    buf_init(&out, PAGE_RANGES_BYTES_MAX);
    assert_int_equal(page_ranges_encode(numbers, 6, &out), 0);
    assert_int_equal(out.len, sizeof expected);
    for (size_t i = 0; i < 6; i++) {
        assert_int_equal(get_le32(out.data + 4 * i), expected[i]);
    }
    assert_true(page_ranges_valid(out.data, out.len, 10));
    assert_false(page_ranges_valid(out.data, out.len, 9));
    assert_false(page_ranges_valid(out.data, out.len - 1, 10));
    (void)page_ranges_add(&out, 10, 10);
    assert_false(page_ranges_valid(out.data, out.len, 10));
    buf_close(&out);
}

static void too_many_ranges_are_merged_and_cover_every_page(void **state)
{
    const uint32_t count = 100000;
    uint32_t *numbers = calloc(count, sizeof *numbers);
    size_t at = 0;
    struct buf out;

    (void)state;
    for (uint32_t i = 0; i < count; i++) {
        numbers[i] = 1 + 3 * i + i / 1000 * 5000;
    }
    buf_init(&out, PAGE_RANGES_BYTES_MAX);
    assert_int_equal(page_ranges_encode(numbers, count, &out), 0);
    assert_int_equal(out.len, count / 1000 * PAGE_RANGE_BYTES);
    for (uint32_t i = 0; i < count; i++) {
        at += numbers[i] > get_le32(out.data + at + 4) ? PAGE_RANGE_BYTES : 0;
        assert_in_range(numbers[i], get_le32(out.data + at),
                        get_le32(out.data + at + 4));
    }
    buf_close(&out);
    free(numbers);
}

static void a_large_entry_is_a_transaction_of_a_new_kind(void **state)
{
    static const uint8_t ranges[] = {1, 0, 0, 0, 9, 0, 0, 0};
    struct entry_txn e = {.db = {{1}},
                          .token = {.node = 1},
                          .db_pages = 9,
                          .pages = {.page_size = 4096},
                          .large = {2, 9, ranges, sizeof ranges}};
    struct buf out, stamped;
    struct entry read;

    (void)state;
    buf_init(&out, PACKET_BYTES_MAX);
    buf_init(&stamped, PACKET_BYTES_MAX);
    assert_int_equal(entry_encode_txn(ENTRY_TXN, &e, NULL, NULL, &out), 0);
    assert_int_equal(out.data[1], ENTRY_KIND_LARGE_TXN);
    assert_int_equal(entry_kind_of(out.data, out.len), ENTRY_TXN);
    assert_int_equal(entry_encode_stamped(out.data, out.len, 7, &stamped), 0);
    assert_int_equal(entry_decode(stamped.data, stamped.len, &read), 0);
    assert_int_equal(read.kind, ENTRY_TXN);
    assert_int_equal(read.stamp, 7);
    assert_int_equal(read.txn.large.parts, 2);
    assert_int_equal(read.txn.large.pages, 9);
    assert_memory_equal(read.txn.large.ranges, ranges, sizeof ranges);
    e.db_pages = 8;
    assert_int_equal(entry_encode_txn(ENTRY_TXN, &e, NULL, NULL, &out),
                     ERR_CORRUPT);
    buf_close(&stamped);
    buf_close(&out);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(neighbours_share_a_range),
        cmocka_unit_test(too_many_ranges_are_merged_and_cover_every_page),
        cmocka_unit_test(a_large_entry_is_a_transaction_of_a_new_kind),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
