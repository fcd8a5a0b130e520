/* What SQLite's readers conclude from the node's locks and read marks. */
#include "tests/unit/vfs/pair.h"

#include <fcntl.h>

#include "vfs/file/apply_internal.h"
#include "vfs/file/db_handle.h"

static struct pair pair;
static int shm_fd;

static int setup(void **state)
{
    (void)state;
    pair_start(&pair, 4096, 0);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    apply_close(pair.a, false);
    pair_end(&pair);
    return 0;
}

static void commit(void)
{
    run(pair.source.db, "INSERT INTO t(v) VALUES(randomblob(300))");
    assert_int_equal(follow(&pair), 1);
}

/* It acts like an account that has only read permission. */
static sqlite3 *open_read_only(void)
{
    char *uri = sqlite3_mprintf("file:%s?readonly_shm=1", pair.follower);
    sqlite3 *db;

    assert_int_equal(
        sqlite3_open_v2(uri, &db, SQLITE_OPEN_READONLY | SQLITE_OPEN_URI, NULL),
        SQLITE_OK);
    sqlite3_free(uri);
    return db;
}

static void a_reader_finds_a_mark_after_the_first_commit(void **state)
{
    sqlite3 *db;

    (void)state;
    pair_open(&pair);
    commit();
    db = open_read_only();
    run(db, "SELECT * FROM t");
    sqlite3_close(db);
}

static void a_mark_is_set_after_a_recovery_by_sqlite(void **state)
{
    sqlite3 *db = open_sql(pair.follower);

    (void)state;
    run(db, "SELECT * FROM t");
    pair_open(&pair);
    assert_int_equal(wal_index_info(&pair.a->index)->read_mark[1], 0);
    sqlite3_close(db);
}

static void overlapping_readers_do_not_stop_the_checkpoints(void **state)
{
    uint32_t frames, backfilled, earlier = 0;
    sqlite3 *db[2];

    (void)state;
    pair_open(&pair);
    commit();
    db[0] = open_read_only();
    db[1] = open_read_only();
    run(db[0], "BEGIN; SELECT * FROM t");
    for (int i = 1; i < 20; i++) {
        commit();
        assert_int_equal(apply_checkpoint(pair.a), 0);
        apply_frames(pair.a, &frames, &backfilled);
        assert_int_equal(backfilled, earlier);
        earlier = frames;
        run(db[i % 2], "BEGIN; SELECT * FROM t");
        run(db[1 - i % 2], "COMMIT");
    }
    sqlite3_close(db[0]);
    sqlite3_close(db[1]);
}

static bool can_share_write_lock(void)
{
    struct flock lock = {
        .l_type = F_RDLCK, .l_start = SHM_LOCKS_AT + SLOT_WRITE, .l_len = 1};

    assert_int_equal(fcntl(shm_fd, F_OFD_GETLK, &lock), 0);
    return lock.l_type == F_UNLCK;
}

static int torn_headers;

static void check_at_barrier(sqlite3_file *file)
{
    const struct wal_index_header *h = (const void *)pair.a->index.first;

    (void)file;
    if (memcmp(&h[0], &h[1], sizeof *h) != 0) {
        torn_headers++;
        assert_false(can_share_write_lock());
    }
}

static void the_header_changes_under_an_exclusive_lock(void **state)
{
    sqlite3_io_methods methods = {.xShmBarrier = check_at_barrier};
    sqlite3_file observer = {&methods};
    char shm[PATH_MAX];

    (void)state;
    pair_open(&pair);
    join(shm, pair.folder, "follower.db-shm");
    shm_fd = open(shm, O_RDONLY);
    pair.a->index.db = &observer;
    commit();
    assert_int_equal(torn_headers, 1);
    assert_true(can_share_write_lock());
    apply_set_alone(pair.a, true);
    commit();
    assert_false(can_share_write_lock());
    apply_wake(pair.a);
    assert_true(can_share_write_lock());
    pair.a->index.db = pair.a->files.db;
    close(shm_fd);
}

static const sqlite3_io_methods *wal_methods;
static uint32_t attempted_at_sync;

static int note_attempt(sqlite3_file *file, int flags)
{
    attempted_at_sync = wal_index_info(&pair.a->index)->backfill_attempted;
    return wal_methods->xSync(file, flags);
}

/* sqlite3_snapshot_open may take its mark during that sync. */
static void an_attempt_is_announced_before_the_wal_is_synced(void **state)
{
    sqlite3_io_methods methods;
    uint32_t frames, backfilled;

    (void)state;
    pair_open(&pair);
    commit();
    wal_methods = pair.a->files.wal->pMethods;
    methods = *wal_methods;
    methods.xSync = note_attempt;
    pair.a->files.wal->pMethods = &methods;
    assert_int_equal(apply_checkpoint(pair.a), 0);
    pair.a->files.wal->pMethods = wal_methods;
    apply_frames(pair.a, &frames, &backfilled);
    assert_int_equal(attempted_at_sync, frames);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_reader_finds_a_mark_after_the_first_commit),
        TEST(a_mark_is_set_after_a_recovery_by_sqlite),
        TEST(overlapping_readers_do_not_stop_the_checkpoints),
        TEST(the_header_changes_under_an_exclusive_lock),
        TEST(an_attempt_is_announced_before_the_wal_is_synced),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
