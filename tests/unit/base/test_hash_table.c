#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/hash_table.h"

#define MANY 1000u

static void links_are_found_after_growth_until_they_are_removed(void **state)
{
    static struct hash_link links[MANY];
    struct hash_table t = {0};

    (void)state;
    assert_null(hash_table_first(&t, 7));
    for (uint32_t i = 0; i < MANY; i++) {
        hash_table_put(&t, &links[i], 3 * i);
    }
    for (uint32_t i = 0; i < MANY; i += 2) {
        hash_table_remove(&t, &links[i]);
        hash_table_remove(&t, &links[i]);
    }
    assert_int_equal(t.count, MANY / 2);
    assert_true(t.n_buckets >= MANY);
    for (uint32_t i = 0; i < MANY; i++) {
        assert_ptr_equal(hash_table_first(&t, 3 * i), i % 2 ? &links[i] : NULL);
    }
    hash_table_close(&t);
}

static void equal_hashes_are_found_newest_first(void **state)
{
    static struct hash_link links[MANY];
    struct hash_table t = {0};
    uint32_t expected = MANY;

    (void)state;
    for (uint32_t i = 0; i < MANY; i++) {
        hash_table_put(&t, &links[i], i % 10 == 0 ? 77777 : i);
    }
    for_each_hashed (l, &t, 77777) {
        expected -= 10;
        assert_ptr_equal(l, &links[expected]);
    }
    assert_int_equal(expected, 0);
    hash_table_close(&t);
}

static void a_link_that_is_put_again_has_only_its_new_hash(void **state)
{
    struct hash_table t = {0};
    struct hash_link link = {0};

    (void)state;
    hash_table_put(&t, &link, hash_text("old"));
    hash_table_put(&t, &link, hash_text("new"));
    assert_null(hash_table_first(&t, hash_text("old")));
    assert_ptr_equal(hash_table_first(&t, hash_text("new")), &link);
    assert_int_equal(t.count, 1);
    hash_table_close(&t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(links_are_found_after_growth_until_they_are_removed),
        cmocka_unit_test(equal_hashes_are_found_newest_first),
        cmocka_unit_test(a_link_that_is_put_again_has_only_its_new_hash),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
