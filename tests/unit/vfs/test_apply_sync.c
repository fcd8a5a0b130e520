/* The applier on a disk whose syncs fail: what was to be written may be lost,
 * though the next sync would succeed. */
#include "tests/unit/vfs/front_vfs.h"
#include "tests/unit/vfs/pair.h"
#include "tests/unit/vfs/write_back.h"

#include <errno.h>
#include <fcntl.h>

#include "base/err.h"
#include "base/paced_sync.h"
#include "vfs/file/apply_internal.h"

static int syncs;
static int writes_to_db;

static void count_sync(int which)
{
    (void)which;
    syncs++;
}

static void count_write(int which, const void *bytes, size_t len, uint64_t at)
{
    (void)bytes;
    (void)len;
    (void)at;
    writes_to_db += which == ON_DB;
}

static void stand_there(struct pair *p, sqlite3_vfs *vfs)
{
    front.sync = count_sync;
    front.write = count_write;
    stand_in_front_of_node(vfs);
    pair_start(p, 1024, 0);
    run(p->source.db, workload[1]);
    pair_open(p);
    assert_int_equal(follow(p), 1);
    syncs = writes_to_db = 0;
}

/* It fails for good: no sync, no page and no reset any more, also at the stop.
 * Opened again the copy is what it was. */
static void assert_nothing_goes_on(struct pair *p, sqlite3_vfs *vfs)
{
    uint32_t frames, backfilled;

    syncs = writes_to_db = 0;
    assert_int_equal(write_back(p->a), ERR_IO);
    assert_int_equal(apply_checkpoint(p->a), ERR_IO);
    assert_int_equal(apply_sync(p->a), ERR_IO);
    apply_frames(p->a, &frames, &backfilled);
    assert_true(frames > 0);
    assert_int_equal(backfilled, 0);
    assert_int_equal(apply_close(p->a, true), ERR_IO);
    assert_int_equal(syncs, 0);
    assert_int_equal(writes_to_db, 0);
    assert_true(file_exists(p->follower, "-wal"));
    pair_open(p);
    assert_int_equal(follow(p), 0);
    run(p->source.db, workload[2]);
    assert_int_equal(follow(p), 1);
    assert_identical(p);
    pair_end(p);
    sqlite3_vfs_unregister(vfs);
}

static void after_a_failed_sync_of_the_wal_no_page_is_written_back(void **state)
{
    struct pair p;
    sqlite3_vfs vfs;

    (void)state;
    stand_there(&p, &vfs);
    front.failing_syncs = 1;
    assert_int_equal(write_back(p.a), ERR_IO);
    assert_int_equal(syncs, 1);
    assert_int_equal(writes_to_db, 0);
    assert_nothing_goes_on(&p, &vfs);
}

static int pieces, piece_error;

/* This definition replaces that of the C library. */
int sync_file_range(int fd, off64_t offset, off64_t count, unsigned flags)
{
    (void)fd;
    (void)offset;
    (void)count;
    (void)flags;
    pieces++;
    errno = piece_error;
    return piece_error == 0 ? 0 : -1;
}

static int sync_in_pieces(struct pair *p, int error)
{
    syncs = pieces = 0;
    piece_error = error;
    return apply_sync_paced(p->a);
}

static void a_paced_sync_ends_with_a_sync_unless_a_write_fails(void **state)
{
    struct pair p;
    sqlite3_vfs vfs;

    (void)state;
    stand_there(&p, &vfs);
    run(p.source.db, "CREATE TABLE large AS SELECT zeroblob(500000)");
    assert_int_equal(follow(&p), 1);
    assert_int_equal(sync_in_pieces(&p, 0), 0);
    assert_true(pieces > 1);
    assert_int_equal(syncs, 1);
    assert_int_equal(sync_in_pieces(&p, ENOSYS), 0);
    assert_int_equal(syncs, 1);
    assert_int_equal(sync_in_pieces(&p, EIO), ERR_IO);
    assert_nothing_goes_on(&p, &vfs);
}

static size_t unsynced[ON_NONE], most_unsynced[ON_NONE];

static void add_unsynced(int which, const void *bytes, size_t len, uint64_t at)
{
    (void)bytes;
    (void)at;
    unsynced[which] += len;
    if (unsynced[which] > most_unsynced[which]) {
        most_unsynced[which] = unsynced[which];
    }
}

static void clear_unsynced(int which)
{
    unsynced[which] = 0;
}

static void apply_large_transaction(uint32_t page_size)
{
    struct pair p;
    sqlite3_vfs vfs;
    bool complete;

    front.sync = clear_unsynced;
    front.write = add_unsynced;
    most_unsynced[ON_WAL] = most_unsynced[ON_DB] = 0;
    pieces = piece_error = 0;
    stand_in_front_of_node(&vfs);
    pair_start(&p, page_size, 0);
    run(p.source.db, "CREATE TABLE large AS SELECT zeroblob(36000000)");
    pair_open(&p);
    assert_int_equal(follow(&p), 1);
    assert_in_range(most_unsynced[ON_WAL], 1, UNSYNCED_BYTES_MAX + (1u << 20));
    assert_int_equal(apply_checkpoint_all(p.a, &complete), 0);
    assert_true(complete);
    assert_true(pieces > 1);
    assert_in_range(most_unsynced[ON_DB], 1, UNSYNCED_BYTES_MAX);
    assert_identical(&p);
    pair_end(&p);
    sqlite3_vfs_unregister(&vfs);
}

/* Small pages need several passes of the checkpoint, and large ones only one.
 */
static void a_large_transaction_reaches_the_disk_in_pieces(void **state)
{
    (void)state;
    apply_large_transaction(4096);
    apply_large_transaction(65536);
}

static void fail_the_next_but_one(int which)
{
    count_sync(which);
    front.failing_syncs = which == ON_DB;
}

static void after_a_failed_sync_of_the_database_the_wal_stays(void **state)
{
    struct pair p;
    sqlite3_vfs vfs;

    (void)state;
    stand_there(&p, &vfs);
    front.sync = fail_the_next_but_one;
    assert_int_equal(write_back(p.a), ERR_IO);
    assert_int_equal(syncs, 2);
    front.sync = count_sync;
    assert_nothing_goes_on(&p, &vfs);
}

static void note_file(int which)
{
    syncs |= 1 << which;
}

static void what_programs_have_written_is_synced_in_both_files(void **state)
{
    struct pair p;
    sqlite3_vfs vfs;

    (void)state;
    stand_there(&p, &vfs);
    front.sync = note_file;
    assert_int_equal(apply_sync_all(p.a), 0);
    assert_int_equal(syncs, 1 << ON_DB | 1 << ON_WAL);
    front.failing_syncs = 1;
    assert_int_equal(apply_sync_all(p.a), ERR_IO);
    assert_int_equal(apply_close(p.a, true), ERR_IO);
    pair_end(&p);
    sqlite3_vfs_unregister(&vfs);
}

/* Its position is written down next, and the log may forget it. */
static void a_wal_that_a_reader_keeps_is_synced_at_the_close(void **state)
{
    struct pair p;
    sqlite3_vfs vfs;
    sqlite3 *reader;

    (void)state;
    stand_there(&p, &vfs);
    assert_int_equal(write_back(p.a), 0);
    reader = open_sql(p.follower);
    run(reader, "BEGIN; SELECT count(*) FROM sqlite_schema");
    run(p.source.db, workload[2]);
    assert_int_equal(follow(&p), 1);
    syncs = writes_to_db = 0;
    assert_int_equal(apply_close(p.a, true), 0);
    assert_int_equal(writes_to_db, 0);
    assert_int_equal(syncs, 1);
    sqlite3_close(reader);
    pair_open(&p);
    assert_int_equal(apply_close(p.a, true), 0);
    pair_end(&p);
    sqlite3_vfs_unregister(&vfs);
}

/* ---- foreign writes beside a checkpoint ---------------------------------- */

static struct {
    struct pair *pair;
    int steps, overwrite_at;
    bool overwritten;
} beside;

/* Runs before each write and sync, as the node's loop may. Step `overwrite_at`
 * copies a larger file over the database. */
static void look_beside(void)
{
    sqlite3_file *db = real(beside.pair->a->files.db);

    if (++beside.steps == beside.overwrite_at) {
        const struct timespec long_ago[2] = {{1, 0}, {1, 0}};

        assert_int_equal(db->pMethods->xTruncate(db, 16 << 20), SQLITE_OK);
        assert_int_equal(
            utimensat(AT_FDCWD, beside.pair->follower, long_ago, 0), 0);
        beside.overwritten = true;
    }
    assert_int_equal(stamp_compare(beside.pair->a),
                     beside.overwritten ? FOREIGN_OVERWRITTEN : FOREIGN_NONE);
}

static void look_at_sync(int which)
{
    (void)which;
    look_beside();
}

static void look_at_write(int which, const void *bytes, size_t len, uint64_t at)
{
    (void)bytes;
    (void)len;
    (void)at;
    look_at_sync(which);
}

static void a_foreign_write_is_seen_at_every_step_of_a_checkpoint(void **state)
{
    int step = 0;

    (void)state;
    do {
        struct pair p;
        sqlite3_vfs vfs;

        stand_there(&p, &vfs);
        beside.pair = &p;
        beside.steps = 0;
        beside.overwrite_at = ++step;
        beside.overwritten = false;
        front.sync = look_at_sync;
        front.write = look_at_write;
        (void)apply_checkpoint(p.a);
        front.sync = NULL;
        front.write = NULL;
        assert_int_equal(stamp_compare(p.a), beside.overwritten
                                                 ? FOREIGN_OVERWRITTEN
                                                 : FOREIGN_NONE);
        assert_int_equal(apply_close(p.a, false), 0);
        p.a = NULL;
        pair_end(&p);
        sqlite3_vfs_unregister(&vfs);
    } while (beside.overwritten);
    assert_true(step > 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_foreign_write_is_seen_at_every_step_of_a_checkpoint),
        cmocka_unit_test(a_wal_that_a_reader_keeps_is_synced_at_the_close),
        cmocka_unit_test(
            after_a_failed_sync_of_the_wal_no_page_is_written_back),
        cmocka_unit_test(after_a_failed_sync_of_the_database_the_wal_stays),
        cmocka_unit_test(a_paced_sync_ends_with_a_sync_unless_a_write_fails),
        cmocka_unit_test(a_large_transaction_reaches_the_disk_in_pieces),
        cmocka_unit_test(what_programs_have_written_is_synced_in_both_files),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
