/* What an open database keeps while it rests (apply_rest). */
#include "tests/unit/vfs/pair.h"

#include <dirent.h>

#include "base/err.h"
#include "vfs/file/checksum.h"
#include "vfs/file/rescue.h"

#define LOCKED "Error: stepping, database is locked (5)"

static unsigned count_descriptors(void)
{
    DIR *dir = opendir("/proc/self/fd");
    unsigned count = 0;

    assert_non_null(dir);
    while (readdir(dir) != NULL) {
        count++;
    }
    closedir(dir);
    return count;
}

static void insert(struct pair *p)
{
    run(p->source.db, "INSERT INTO t(v) VALUES('x')");
    assert_int_equal(follow(p), 1);
}

static void a_resting_database_has_two_descriptors_and_its_locks(void **state)
{
    struct page_reader *r;
    struct pair p;
    unsigned before;

    (void)state;
    pair_start(&p, 4096, 0);
    pair_open(&p);
    insert(&p);
    assert_int_equal(apply_close(p.a, false), 0);
    before = count_descriptors();
    pair_open(&p);
    for (int i = 0; i < 3; i++) {
        assert_int_equal(page_reader_open(p.a, &r), 0);
        page_reader_close(r);
    }
    apply_rest(p.a);
    apply_release_index(p.a);
    (void)apply_has_spare_room(p.a);
    assert_int_equal(count_descriptors(), before + 2);
    assert_other_process(p.follower, "INSERT INTO t(v) VALUES(1)", LOCKED);
    assert_other_process(p.follower, "SELECT count(*) FROM t", "2");
    assert_identical(&p);
    pair_end(&p);
}

static void transactions_and_checkpoints_go_on_after_each_rest(void **state)
{
    struct pair p;

    (void)state;
    pair_start(&p, 4096, 0);
    pair_open(&p);
    for (size_t i = 0; i < sizeof workload / sizeof *workload; i++) {
        apply_rest(p.a);
        apply_release_index(p.a);
        run(p.source.db, workload[i]);
        (void)follow(&p);
        apply_rest(p.a);
        apply_release_index(p.a);
        assert_int_equal(i % 2 ? apply_checkpoint(p.a) : apply_sync(p.a), 0);
    }
    apply_rest(p.a);
    apply_release_index(p.a);
    assert_identical(&p);
    pair_end(&p);
}

static void a_wal_that_is_deleted_during_a_rest_loses_nothing(void **state)
{
    char path[PATH_MAX + 8], aside[PATH_MAX];
    struct checksum sum;
    struct pair p;

    (void)state;
    pair_start(&p, 4096, 0);
    pair_open(&p);
    insert(&p);
    checksum_init(&sum);
    assert_int_equal(checksum_scan(&sum, p.a), 0);
    apply_rest(p.a);
    apply_release_index(p.a);
    snprintf(path, sizeof path, "%s-wal", p.follower);
    assert_int_equal(unlink(path), 0);
    assert_int_equal(unlink(p.follower), 0);
    assert_int_equal(apply_sync(p.a), ERR_BUSY);
    assert_false(file_exists(p.follower, "-wal"));
    assert_int_equal(rescue_restore(p.a, sum.sum, aside), 0);
    assert_int_equal(apply_close(p.a, false), 0);
    assert_other_process(p.follower, "SELECT count(*) FROM t", "2");
    checksum_close(&sum);
    pair_end(&p);
}

static void a_reader_keeps_its_snapshot_after_the_applier_closes(void **state)
{
    static uint8_t before[4096], after[4096];
    struct page_reader *first, *second;
    struct pair p;

    (void)state;
    pair_start(&p, 4096, 0);
    pair_open(&p);
    insert(&p);
    assert_int_equal(page_reader_open(p.a, &first), 0);
    assert_int_equal(page_reader_open(p.a, &second), 0);
    assert_int_equal(page_reader_get(first, 2, before), 0);
    page_reader_close(first); /* Both had the same read mark. */
    insert(&p);
    assert_true(apply_is_read(p.a));
    assert_int_equal(apply_close(p.a, true), 0);
    assert_int_equal(page_reader_get(second, 2, after), 0);
    assert_memory_equal(before, after, sizeof before);
    page_reader_close(second);
    pair_end(&p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_resting_database_has_two_descriptors_and_its_locks),
        cmocka_unit_test(transactions_and_checkpoints_go_on_after_each_rest),
        cmocka_unit_test(a_wal_that_is_deleted_during_a_rest_loses_nothing),
        cmocka_unit_test(a_reader_keeps_its_snapshot_after_the_applier_closes),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
