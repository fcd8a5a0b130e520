/* When apply_close may remove the -wal, and when it must leave it. */
#include "tests/unit/vfs/pair.h"

#include "vfs/file/apply_internal.h"

/* One call of apply_checkpoint copies at most 4,096 frames. */
static void a_close_checkpoints_a_long_wal_completely(void **state)
{
    struct pair p;

    (void)state;
    pair_start(&p, 512, 0);
    pair_open(&p);
    run(p.source.db, "INSERT INTO t(v) VALUES(randomblob(7000000))");
    assert_int_equal(follow(&p), 1);
    assert_true(apply_pages(p.a) > 3 * 4096);
    assert_identical(&p);
    pair_end(&p);
}

static void a_close_leaves_the_wal_to_a_thread_that_shares_it(void **state)
{
    struct base_files shared;
    struct pair p;

    (void)state;
    pair_start(&p, 4096, 0);
    pair_open(&p);
    assert_int_equal(base_files_share(&p.a->files, &shared), 0);
    assert_int_equal(apply_close(p.a, true), 0);
    assert_true(file_exists(p.follower, "-wal"));
    assert_true(file_exists(p.follower, "-shm"));
    base_files_close(&shared);
    pair_end(&p);
}

static void a_close_keeps_what_was_committed_through_another_shm(void **state)
{
    char shm[PATH_MAX];
    struct pair p;

    (void)state;
    pair_start(&p, 4096, 0);
    pair_open(&p);
    join(shm, p.folder, "follower.db-shm");
    assert_int_equal(unlink(shm), 0);
    assert_other_process(p.follower,
                         "INSERT INTO t(v) VALUES(7); SELECT changes()", "1");
    assert_int_equal(apply_close(p.a, true), 0);
    assert_other_process(p.follower, "SELECT count(*) FROM t WHERE v=7", "1");
    pair_end(&p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_close_checkpoints_a_long_wal_completely),
        cmocka_unit_test(a_close_leaves_the_wal_to_a_thread_that_shares_it),
        cmocka_unit_test(a_close_keeps_what_was_committed_through_another_shm),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
