/* Page hashes that outlast a stop or a crash, and what invalidates them. */
#include "tests/unit/vfs/pair.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <xxhash.h>

#include "base/bytes.h"
#include "base/err.h"
#include "vfs/file/apply_internal.h"
#include "vfs/file/checksum.h"
#include "vfs/file/hash_file.h"

#define PAGE 512
#define INSERT "INSERT INTO t(v) VALUES('x')"
#define SCATTER "UPDATE t SET v = randomblob(5000000) WHERE length(v) > 9999"

/* These are offsets in the note (FORMATS.md). */
enum {
    AT_MODIFIED = 48,
    AT_SINCE = 64,
    AT_UNTIL = 72,
    AT_BOOT = 80,
    AT_DIGEST = 504,
    BLOCK = 512
};

struct world {
    struct pair p;
    struct checksum sum;
    char hashes[PATH_MAX];
    uint32_t unknown; /* The last restart had to read so many pages. */
};

/* The database has more pages than one block of the hash file. */
static int start(void **state)
{
    static struct world w;

    pair_start(&w.p, PAGE, 0);
    pair_open(&w.p);
    run(w.p.source.db, "INSERT INTO t(v) VALUES(zeroblob(5000000))");
    assert_int_equal(follow(&w.p), 1);
    checksum_init(&w.sum);
    assert_int_equal(checksum_scan(&w.sum, w.p.a), 0);
    join(w.hashes, w.p.folder, "main.hashes");
    *state = &w;
    return 0;
}

static int end(void **state)
{
    struct world *w = *state;

    (void)apply_close(w->p.a, false);
    checksum_close(&w->sum);
    pair_end(&w->p);
    return 0;
}

static int attach(struct world *w)
{
    assert_int_equal(hash_file_create(w->p.a, w->hashes), 0);
    return checksum_save(&w->sum, w->p.a);
}

static void checkpoint(struct world *w)
{
    bool complete;

    assert_int_equal(apply_checkpoint_all(w->p.a, &complete), 0);
}

static int save(struct world *w)
{
    int rv;

    checkpoint(w);
    rv = attach(w);
    hash_file_detach(w->p.a);
    return rv;
}

static void commit(struct world *w, const char *sql)
{
    run(w->p.source.db, sql);
    assert_int_equal(follow(&w->p), 1);
}

static void stop(struct world *w)
{
    assert_int_equal(save(w), 0);
    assert_int_equal(apply_close(w->p.a, true), 0);
}

/* Hashes that are accepted must be those of a scan. */
static int restart(struct world *w)
{
    struct checksum_scan scan;
    struct checksum loaded;
    int rv;

    pair_open(&w->p);
    checksum_init(&loaded);
    rv = checksum_load(&loaded, w->p.a, w->hashes);
    assert_true(rv == 0 || loaded.pages == 0);
    assert_int_equal(checksum_scan_begin(&scan, &loaded, w->p.a), 0);
    w->unknown = 0;
    for (uint32_t i = 0; i < loaded.pages; i++) {
        w->unknown += loaded.hashes[i] == 0;
    }
    while (scan.reader != NULL) {
        assert_int_equal(checksum_scan_step(&scan, &loaded), 0);
    }
    assert_int_equal(checksum_scan(&w->sum, w->p.a), 0);
    assert_int_equal(loaded.pages, w->sum.pages);
    assert_int_equal(loaded.sum, w->sum.sum);
    assert_memory_equal(loaded.hashes, w->sum.hashes,
                        loaded.pages * sizeof *loaded.hashes);
    checksum_close(&loaded);
    return rv;
}

static void unchanged_files_get_their_hashes_back(void **state)
{
    struct world *w = *state;

    stop(w);
    assert_other_process(w->p.follower, "SELECT count(*) FROM t", "2");
    assert_int_equal(restart(w), 0);
    assert_int_equal(w->unknown, 0);
    assert_int_equal(apply_close(w->p.a, false), 0);
    hash_file_remove(w->hashes);
    assert_int_equal(restart(w), ERR_NOT_FOUND);
}

static void a_commit_of_plain_sqlite_is_noticed(void **state)
{
    struct world *w = *state;

    stop(w);
    assert_other_process(w->p.follower, "UPDATE t SET v='y' WHERE id=1", "");
    assert_int_equal(restart(w), ERR_FOREIGN);
}

static void a_commit_that_is_only_in_the_wal_is_noticed(void **state)
{
    struct world *w = *state;
    uint64_t before = w->sum.sum;
    sqlite3 *db;

    stop(w);
    db = open_sql(w->p.follower);
    sqlite3_db_config(db, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, NULL);
    run(db, "UPDATE t SET v='y' WHERE id=1");
    sqlite3_close(db);
    assert_int_equal(restart(w), 0);
    assert_int_not_equal(w->sum.sum, before);
}

static void a_wal_that_a_reader_has_kept_counts_as_content(void **state)
{
    struct world *w = *state;
    struct page_reader *reader;

    assert_int_equal(page_reader_open(w->p.a, &reader), 0);
    run(w->p.source.db, INSERT);
    assert_int_equal(follow(&w->p), 1);
    assert_int_equal(checksum_scan(&w->sum, w->p.a), 0);
    stop(w);
    page_reader_close(reader);
    assert_int_equal(restart(w), 0);

    assert_int_equal(attach(w), 0);
    run(w->p.source.db, "UPDATE t SET v='y' WHERE id=1");
    assert_int_equal(follow(&w->p), 1);
    assert_int_equal(apply_close(w->p.a, false), 0);
    assert_int_equal(restart(w), 0);
}

/* The hashes of the file are then older than those that the node has saved. */
static void a_wal_may_be_lost_after_its_hashes_were_saved(void **state)
{
    struct world *w = *state;
    char name[PATH_MAX + 8];

    checkpoint(w);
    assert_int_equal(apply_start_over(w->p.a), 0);
    commit(w, "UPDATE t SET v='y' WHERE id=1");
    assert_int_equal(checksum_scan(&w->sum, w->p.a), 0);
    assert_int_equal(attach(w), 0);
    assert_int_equal(apply_close(w->p.a, false), 0);
    for (int i = 0; i < 2; i++) {
        snprintf(name, sizeof name, "%s-%s", w->p.follower, i ? "wal" : "shm");
        assert_int_equal(unlink(name), 0);
    }
    assert_int_equal(restart(w), 0);
}

static void a_write_that_restores_the_mtime_is_noticed(void **state)
{
    struct world *w = *state;
    struct stat st;
    int fd;

    stop(w);
    fd = open(w->p.follower, O_RDWR);
    assert_int_equal(fstat(fd, &st), 0);
    assert_int_equal(pwrite(fd, "x", 1, 100 * PAGE + 50), 1);
    assert_int_equal(futimens(fd, (struct timespec[]){st.st_atim, st.st_mtim}),
                     0);
    close(fd);
    assert_int_equal(restart(w), ERR_FOREIGN);
}

static void the_tick_of_the_last_write_is_over_before_the_stop(void **state)
{
    struct world *w = *state;
    struct timespec now;
    struct stat st;

    for (int i = 0; i < 5; i++) {
        assert_int_equal(chmod(w->p.follower, 0600), 0);
        assert_int_equal(save(w), 0);
        assert_int_equal(clock_gettime(CLOCK_REALTIME_COARSE, &now), 0);
        assert_int_equal(stat(w->p.follower, &st), 0);
        assert_true(now.tv_sec > st.st_ctim.tv_sec ||
                    (now.tv_sec == st.st_ctim.tv_sec &&
                     now.tv_nsec > st.st_ctim.tv_nsec));
    }
}

/* A second write to a dirty page of a mapping sets no time. */
static void a_write_through_an_older_mapping_is_noticed(void **state)
{
    struct world *w = *state;
    const size_t at = (size_t)100 * PAGE + 50;
    volatile uint8_t *bytes;
    void *mapping;
    int fd;

    stop(w);
    fd = open(w->p.follower, O_RDWR);
    mapping = mmap(NULL, at + 1, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    assert_true(mapping != MAP_FAILED);
    close(fd);
    bytes = mapping;
    bytes[at] = 1;
    assert_int_equal(restart(w), ERR_FOREIGN);
    stop(w);
    bytes[at] = 2;
    assert_int_equal(restart(w), ERR_FOREIGN);
    munmap(mapping, at + 1);
}

static void a_copy_of_the_file_is_not_trusted(void **state)
{
    struct world *w = *state;
    char copy[PATH_MAX];

    stop(w);
    join(copy, w->p.folder, "copy.db");
    copy_file(w->p.follower, copy);
    assert_int_equal(rename(copy, w->p.follower), 0);
    assert_int_equal(restart(w), ERR_FOREIGN);
}

static void nothing_is_saved_after_a_foreign_write(void **state)
{
    struct world *w = *state;
    int fd = open(w->p.follower, O_RDWR);

    assert_int_equal(save(w), 0);
    assert_int_equal(unlink(w->hashes), 0);
    assert_int_equal(pwrite(fd, "x", 1, 100 * PAGE + 50), 1);
    close(fd);
    assert_int_equal(save(w), ERR_FOREIGN);
    assert_int_equal(apply_close(w->p.a, false), 0);
    assert_int_equal(restart(w), ERR_CORRUPT);
}

/* A power cut can leave any part of the file unwritten. */
static void an_invalid_block_costs_only_its_pages(void **state)
{
    struct world *w = *state;
    const size_t places[] = {0, 100, BLOCK, 5 * BLOCK + 17, 9 * BLOCK - 1};

    for (size_t i = 0; i < 2 * sizeof places / sizeof places[0]; i++) {
        size_t len, place = places[i / 2];
        uint8_t *bytes;

        stop(w);
        bytes = slurp(w->hashes, &len);
        bytes[place] ^= 1;
        spill(w->hashes, bytes, i % 2 ? place : len);
        free(bytes);
        assert_int_equal(restart(w), place < BLOCK ? ERR_CORRUPT : 0);
        assert_true(place < BLOCK || i % 2 || w->unknown == 63);
    }
}

static void a_file_of_release_1_3_is_not_used(void **state)
{
    static const uint8_t old[1024] = "marmot-hashes-1\n";
    struct world *w = *state;

    stop(w);
    spill(w->hashes, old, sizeof old);
    assert_int_equal(restart(w), ERR_CORRUPT);
}

/* ---- crashes ------------------------------------------------------------- */

static void die(int /*signal*/)
{
    _exit(0);
}

/* A process checkpoints the WAL, and dies when it writes at this offset of the
 * database, or else at the end. */
static void crash_in_checkpoint(struct world *w, rlim_t offset)
{
    pid_t child;
    int status;

    assert_int_equal(apply_close(w->p.a, false), 0);
    if ((child = fork()) == 0) {
        setenv("CMOCKA_TEST_ABORT", "1", 1);
        assert_int_equal(restart(w), 0);
        signal(SIGXFSZ, die);
        assert_int_equal(
            setrlimit(RLIMIT_FSIZE, &(struct rlimit){offset, offset}), 0);
        checkpoint(w);
        assert_int_equal(apply_start_over(w->p.a), 0);
        _exit(offset != RLIM_INFINITY);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
    usleep(20000); /* The node's locks outlast this tick of the clock. */
}

static void prepare_checkpoint(struct world *w)
{
    checkpoint(w);
    assert_int_equal(attach(w), 0);
    commit(w, SCATTER);
}

static void add_to_note(const struct world *w, size_t at, int64_t amount)
{
    size_t len;
    uint8_t *bytes = slurp(w->hashes, &len);

    put_le64(bytes + at, get_le64(bytes + at) + (uint64_t)amount);
    put_le64(bytes + AT_DIGEST, XXH3_64bits(bytes, AT_DIGEST));
    spill(w->hashes, bytes, len);
    free(bytes);
}

static void the_hashes_survive_a_crash_in_any_checkpoint(void **state)
{
    static const rlim_t offsets[] = {200000, 2000100, 4900000, RLIM_INFINITY};
    struct world *w = *state;

    for (size_t i = 0; i < sizeof offsets / sizeof *offsets; i++) {
        prepare_checkpoint(w);
        crash_in_checkpoint(w, offsets[i]);
        assert_int_equal(restart(w), 0);
    }
    assert_int_equal(w->unknown, 0);
}

static void commit_after_crash(struct world *w, rlim_t offset)
{
    prepare_checkpoint(w);
    crash_in_checkpoint(w, offset);
    assert_other_process(w->p.follower, "UPDATE t SET v='y' WHERE id=1", "");
    assert_int_equal(restart(w), ERR_FOREIGN);
}

static void a_plain_commit_after_a_crash_is_noticed(void **state)
{
    commit_after_crash(*state, RLIM_INFINITY);
}

static void a_plain_commit_after_half_a_checkpoint_is_noticed(void **state)
{
    commit_after_crash(*state, 2000000);
}

/* The disk has the note of an earlier moment, as if the cut had lost the last
 * one. The window then moves by so many seconds. */
static int restart_after_reboot(struct world *w, int64_t seconds)
{
    prepare_checkpoint(w);
    crash_in_checkpoint(w, RLIM_INFINITY);
    add_to_note(w, AT_MODIFIED, -1);
    add_to_note(w, AT_BOOT, 1);
    add_to_note(w, AT_SINCE, seconds * 1'000'000'000);
    add_to_note(w, AT_UNTIL, seconds * 1'000'000'000);
    return restart(w);
}

static void a_reboot_explains_only_a_write_in_the_window(void **state)
{
    struct world *w = *state;

    assert_int_equal(restart_after_reboot(w, -60), ERR_FOREIGN);
    assert_int_equal(restart_after_reboot(w, 600), ERR_FOREIGN);
    assert_int_equal(restart_after_reboot(w, 0), 0);
}

static void a_stop_closes_the_window(void **state)
{
    struct world *w = *state;

    prepare_checkpoint(w);
    assert_int_equal(apply_close(w->p.a, true), 0);
    assert_other_process(w->p.follower, "UPDATE t SET v='y' WHERE id=1", "");
    add_to_note(w, AT_BOOT, 1);
    assert_int_equal(restart(w), ERR_FOREIGN);
}

/* Each restart compares all hashes with a scan. */
static void the_hashes_follow_a_file_that_shrinks_and_grows(void **state)
{
    struct world *w = *state;
    struct checksum loaded;

    prepare_checkpoint(w);
    commit(w, "DELETE FROM t WHERE length(v) > 9999");
    commit(w, "VACUUM");
    checkpoint(w);
    assert_int_equal(apply_close(w->p.a, true), 0);
    assert_int_equal(restart(w), 0);
    assert_in_range(w->sum.pages, 1, 62);

    /* A hole must not get the hash that its page had before. */
    assert_int_equal(stamp_before_write(w->p.a, 200 * PAGE, NULL), 0);
    assert_int_equal(truncate(w->p.follower, 200 * PAGE), 0);
    assert_int_equal(stamp_after_write(w->p.a), 0);
    checksum_init(&loaded);
    assert_int_equal(checksum_load(&loaded, w->p.a, w->hashes), 0);
    assert_int_equal(loaded.pages, 200);
    assert_int_equal(loaded.sum, w->sum.sum);
    checksum_close(&loaded);
}

static void a_foreign_write_between_checkpoints_ends_the_file(void **state)
{
    struct world *w = *state;
    int fd = open(w->p.follower, O_RDWR);

    checkpoint(w);
    assert_int_equal(attach(w), 0);
    usleep(20000);
    assert_int_equal(pwrite(fd, "x", 1, 100 * PAGE + 50), 1);
    close(fd);
    commit(w, INSERT);
    checkpoint(w);
    assert_false(hash_file_is_attached(w->p.a));
    assert_int_equal(apply_close(w->p.a, false), 0);
    assert_int_equal(restart(w), ERR_CORRUPT);
}

static void the_hashes_of_a_fetched_file_survive_its_rename(void **state)
{
    struct world *w = *state;
    char copy[PATH_MAX];

    assert_int_equal(apply_close(w->p.a, true), 0);
    join(copy, w->p.folder, "copy.db");
    for (int is_written = 0; is_written < 2; is_written++) {
        copy_file(w->p.follower, copy);
        assert_int_equal(
            hash_file_write(w->hashes, copy, PAGE, w->sum.hashes, w->sum.pages),
            0);
        assert_int_equal(rename(copy, w->p.follower), 0);
        if (is_written) {
            assert_other_process(w->p.follower, INSERT, "");
        }
        assert_int_equal(restart(w), is_written ? ERR_FOREIGN : 0);
        assert_true(is_written || w->unknown == 0);
        assert_int_equal(apply_close(w->p.a, true), 0);
    }
    pair_open(&w->p);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, start, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(unchanged_files_get_their_hashes_back),
        TEST(a_commit_of_plain_sqlite_is_noticed),
        TEST(a_commit_that_is_only_in_the_wal_is_noticed),
        TEST(a_wal_that_a_reader_has_kept_counts_as_content),
        TEST(a_write_that_restores_the_mtime_is_noticed),
        TEST(the_tick_of_the_last_write_is_over_before_the_stop),
        TEST(a_write_through_an_older_mapping_is_noticed),
        TEST(a_copy_of_the_file_is_not_trusted),
        TEST(nothing_is_saved_after_a_foreign_write),
        TEST(a_wal_may_be_lost_after_its_hashes_were_saved),
        TEST(an_invalid_block_costs_only_its_pages),
        TEST(a_file_of_release_1_3_is_not_used),
        TEST(the_hashes_survive_a_crash_in_any_checkpoint),
        TEST(a_plain_commit_after_a_crash_is_noticed),
        TEST(a_plain_commit_after_half_a_checkpoint_is_noticed),
        TEST(a_reboot_explains_only_a_write_in_the_window),
        TEST(a_stop_closes_the_window),
        TEST(the_hashes_follow_a_file_that_shrinks_and_grows),
        TEST(a_foreign_write_between_checkpoints_ends_the_file),
        TEST(the_hashes_of_a_fetched_file_survive_its_rename),
    };

    /* Hashes are not saved for files in memory, where tests otherwise run. */
    setenv("TMPDIR", "/var/tmp", 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
