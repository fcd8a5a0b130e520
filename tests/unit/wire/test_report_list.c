#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/limits.h"
#include "wire/report_list.h"

#define SIZE 20u

static bool put(struct report_list *l, uint8_t db, uint8_t value)
{
    const uint8_t record[SIZE] = {db, [SIZE - 1] = value};

    return report_list_put(l, record, SIZE);
}

static void the_digest_depends_on_the_records_but_not_their_history(
    void **state)
{
    struct report_list a = {0}, b = {0};

    (void)state;
    for (uint8_t i = 0; i < 100; i++) {
        assert_true(put(&a, i, 1));
        assert_true(put(&b, (uint8_t)(100 - i), 2));
    }
    assert_false(put(&a, 7, 1));
    for (uint8_t i = 0; i < 100; i++) {
        assert_int_not_equal(a.digest, b.digest);
        assert_true(put(&b, i, 1));
    }
    assert_int_not_equal(a.digest, b.digest);
    assert_true(report_list_remove(&b, &(struct uuid){{100}}));
    assert_false(report_list_remove(&b, &(struct uuid){{100}}));
    assert_int_equal(a.digest, b.digest);
    assert_memory_equal(a.reports, b.reports, 100 * sizeof *a.reports);
    report_list_close(&a);
    report_list_close(&b);
}

static void a_message_has_only_the_changed_and_removed_records(void **state)
{
    struct report_list l = {0}, changed = {0};
    struct report_changes c;
    struct buf out;

    (void)state;
    for (uint8_t i = 0; i < 100; i++) {
        put(&l, i, i);
    }
    put(&changed, 7, 0);
    put(&changed, 200, 0);
    buf_init(&out, PACKET_BYTES_MAX);
    assert_int_equal(report_changes_encode(&l, 53, SIZE, &changed, &out), 0);
    assert_int_equal(out.len, 16 + SIZE + 16);
    assert_int_equal(report_changes_decode(out.data, out.len, &c), 0);
    assert_int_equal(c.kind, 53);
    assert_int_equal(c.digest, l.digest);
    assert_int_equal(c.n_records, 1);
    assert_int_equal(c.records[SIZE - 1], 7);
    assert_int_equal(c.n_removed, 1);
    assert_int_equal(c.removed[0], 200);
    assert_int_equal(report_changes_decode(out.data, out.len - 1, &c),
                     ERR_CORRUPT);
    buf_close(&out);
    report_list_close(&l);
    report_list_close(&changed);
}

static void one_record_more_than_a_shard_has_is_refused(void **state)
{
    static uint8_t bytes[16 + 16 * (GROUP_DATABASES_MAX + 1)] = {53, 16};
    struct report_changes c;

    (void)state;
    assert_int_equal(report_changes_decode(bytes, sizeof bytes, &c),
                     ERR_CORRUPT);
    put_le32(bytes + 4, GROUP_DATABASES_MAX + 1);
    assert_int_equal(report_changes_decode(bytes, sizeof bytes, &c),
                     ERR_CORRUPT);
    put_le32(bytes + 4, GROUP_DATABASES_MAX);
    assert_int_equal(report_changes_decode(bytes, sizeof bytes, &c), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(
            the_digest_depends_on_the_records_but_not_their_history),
        cmocka_unit_test(a_message_has_only_the_changed_and_removed_records),
        cmocka_unit_test(one_record_more_than_a_shard_has_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
