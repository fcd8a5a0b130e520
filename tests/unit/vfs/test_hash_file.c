/* Page hashes that are saved at a stop, and what invalidates them. */
#include "tests/unit/vfs/pair.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <time.h>

#include "base/err.h"
#include "vfs/file/hash_file.h"

#define PAGE 512
#define INSERT "INSERT INTO t(v) VALUES('x')"

struct world {
    struct pair p;
    struct checksum sum;
    char hashes[PATH_MAX];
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

static int save(struct world *w)
{
    bool complete;

    assert_int_equal(apply_checkpoint_all(w->p.a, &complete), 0);
    return hash_file_write(w->hashes, w->p.a, &w->sum);
}

static void stop(struct world *w)
{
    assert_int_equal(save(w), 0);
    assert_int_equal(apply_close(w->p.a, true), 0);
}

/* Hashes that are accepted must be those of a scan. */
static int restart(struct world *w)
{
    struct checksum loaded;
    int rv;

    pair_open(&w->p);
    checksum_init(&loaded);
    rv = hash_file_take(w->hashes, w->p.a, &loaded);
    assert_false(file_exists(w->hashes, ""));
    assert_int_equal(checksum_scan(&w->sum, w->p.a), 0);
    assert_int_equal(loaded.pages, rv == 0 ? w->sum.pages : 0);
    if (rv == 0) {
        assert_int_equal(loaded.sum, w->sum.sum);
        assert_memory_equal(loaded.hashes, w->sum.hashes,
                            loaded.pages * sizeof *loaded.hashes);
    }
    checksum_close(&loaded);
    return rv;
}

static void unchanged_files_get_their_hashes_back_once(void **state)
{
    struct world *w = *state;

    stop(w);
    assert_other_process(w->p.follower, "SELECT count(*) FROM t", "2");
    assert_int_equal(restart(w), 0);
    assert_int_equal(apply_close(w->p.a, false), 0);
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
    sqlite3 *db;

    stop(w);
    db = open_sql(w->p.follower);
    sqlite3_db_config(db, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, NULL);
    run(db, "UPDATE t SET v='y' WHERE id=1");
    sqlite3_close(db);
    assert_int_equal(restart(w), ERR_FOREIGN);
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

    assert_int_equal(hash_file_write(w->hashes, w->p.a, &w->sum), 0);
    run(w->p.source.db, "UPDATE t SET v='y' WHERE id=1");
    assert_int_equal(follow(&w->p), 1);
    assert_int_equal(apply_close(w->p.a, false), 0);
    assert_int_equal(restart(w), ERR_FOREIGN);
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
    assert_false(file_exists(w->hashes, ""));
}

/* A power cut can leave any part of the file unwritten. */
static void an_incomplete_hash_file_is_refused(void **state)
{
    struct world *w = *state;
    const size_t size = 76 + 8 * ((size_t)w->sum.pages + 1);
    const size_t places[] = {0, 76, size / 2, size - 9, size - 1};

    for (size_t i = 0; i < 2 * sizeof places / sizeof places[0]; i++) {
        size_t len, place = places[i / 2];
        uint8_t *bytes;

        stop(w);
        bytes = slurp(w->hashes, &len);
        assert_int_equal(len, size);
        bytes[place] ^= 1;
        spill(w->hashes, bytes, i % 2 ? place : len);
        free(bytes);
        assert_int_equal(restart(w), ERR_CORRUPT);
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, start, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(unchanged_files_get_their_hashes_back_once),
        TEST(a_commit_of_plain_sqlite_is_noticed),
        TEST(a_commit_that_is_only_in_the_wal_is_noticed),
        TEST(a_wal_that_a_reader_has_kept_counts_as_content),
        TEST(a_write_that_restores_the_mtime_is_noticed),
        TEST(the_tick_of_the_last_write_is_over_before_the_stop),
        TEST(a_write_through_an_older_mapping_is_noticed),
        TEST(a_copy_of_the_file_is_not_trusted),
        TEST(nothing_is_saved_after_a_foreign_write),
        TEST(an_incomplete_hash_file_is_refused),
    };

    /* Hashes are not saved for files in memory, where tests otherwise run. */
    setenv("TMPDIR", "/var/tmp", 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
