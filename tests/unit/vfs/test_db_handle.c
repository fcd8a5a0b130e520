/* The node's handle and SQLite's own connections agree on locks and on the
 * -shm. */
#include "tests/unit/vfs/databases.h"

#include "base/err.h"
#include "vfs/file/base_files.h"
#include "vfs/file/db_handle.h"

#define BLOCK_BYTES 32768

struct fixture {
    char folder[PATH_MAX], path[PATH_MAX], shm[PATH_MAX];
    struct base_files files;
};

static int setup(void **state)
{
    static struct fixture f;

    make_folder(f.folder);
    join(f.path, f.folder, "app.db");
    join(f.shm, f.folder, "app.db-shm");
    make_database(f.path, 4096, "CREATE TABLE t(a)");
    *state = &f;
    return base_files_open(f.path, &f.files);
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    base_files_close(&f->files);
    drop_folder(f->folder);
    return 0;
}

static volatile uint8_t *map(const struct base_files *files, int block)
{
    sqlite3_file *db = files->db;
    volatile void *bytes;

    assert_int_equal(db->pMethods->xShmMap(db, block, BLOCK_BYTES, 1, &bytes),
                     SQLITE_OK);
    return bytes;
}

static int try_sql(sqlite3 *db, const char *sql)
{
    sqlite3_busy_timeout(db, 0);
    return sqlite3_exec(db, sql, NULL, NULL, NULL) & 0xff;
}

static void only_the_first_user_empties_the_shm(void **state)
{
    struct fixture *f = *state;
    struct base_files second;

    spill(f->shm, (const uint8_t *)"left from a crash", 17);
    assert_int_equal(map(&f->files, 0)[10], 0);
    map(&f->files, 2)[10] = 7;
    assert_int_equal(base_files_open(f->path, &second), 0);
    assert_int_equal(map(&second, 2)[10], 7);
    base_files_close(&second);
}

static void the_locks_of_a_handle_and_sqlite_exclude_each_other(void **state)
{
    struct fixture *f = *state;
    sqlite3 *db = open_sql(f->path);

    (void)map(&f->files, 0);
    assert_false(db_handle_has_others(f->files.db));
    run(db, "BEGIN IMMEDIATE");
    assert_true(db_handle_has_others(f->files.db));
    assert_int_equal(db_handle_shm_holder(f->files.db, SLOT_WRITE), getpid());
    assert_int_equal(base_shm_shared(f->files.db, SLOT_WRITE), ERR_BUSY);
    run(db, "COMMIT");
    assert_int_equal(base_shm_shared(f->files.db, SLOT_WRITE), 0);
    assert_int_equal(try_sql(db, "INSERT INTO t VALUES(1)"), SQLITE_BUSY);
    base_shm_unlock_shared(f->files.db, SLOT_WRITE);
    assert_int_equal(try_sql(db, "INSERT INTO t VALUES(1)"), SQLITE_OK);
    assert_int_equal(try_sql(db, "PRAGMA journal_mode=DELETE"), SQLITE_BUSY);
    sqlite3_close(db);
    assert_true(file_exists(f->path, "-wal"));
}

static void a_handle_cannot_open_beside_an_exclusive_lock(void **state)
{
    struct fixture *f = *state;
    sqlite3 *db = open_sql(f->path);

    base_files_close(&f->files);
    run(db, "PRAGMA locking_mode=EXCLUSIVE; INSERT INTO t VALUES(1)");
    assert_int_equal(base_files_open(f->path, &f->files), ERR_BUSY);
    sqlite3_close(db);
}

static void exclusive_handles_and_connections_conflict(void **state)
{
    struct fixture *f = *state;
    sqlite3 *db = open_sql(f->path);

    run(db, "SELECT * FROM t");
    assert_false(base_files_lock_exclusive(&f->files));
    sqlite3_close(db);
    assert_true(base_files_lock_exclusive(&f->files));
    assert_int_equal(sqlite3_open(f->path, &db), SQLITE_OK);
    assert_int_equal(try_sql(db, "SELECT * FROM t"), SQLITE_BUSY);
    base_files_close(&f->files);
    assert_int_equal(try_sql(db, "SELECT * FROM t"), SQLITE_OK);
    sqlite3_close(db);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(only_the_first_user_empties_the_shm),
        TEST(the_locks_of_a_handle_and_sqlite_exclude_each_other),
        TEST(a_handle_cannot_open_beside_an_exclusive_lock),
        TEST(exclusive_handles_and_connections_conflict),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
