/* A program closes a database's files through their sqlite3_file. */
#include <dlfcn.h>
#include <sys/wait.h>

#include "tests/unit/vfs/guest_fixture.h"

#define SETUP "CREATE TABLE t(a INTEGER); INSERT INTO t VALUES (1)"
#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

/* d closes the database, j closes its WAL or journal, and u unmaps the -shm. */
static const char *const orders[] = {"dj",  "jd", "ujd", "udj",
                                     "jud", "d",  "uud"};
static const char *const transactions[] = {
    "SELECT * FROM t",
    "BEGIN; SELECT * FROM t",
    "BEGIN; INSERT INTO t VALUES (2)",
    ("PRAGMA cache_size = 2; BEGIN; INSERT INTO t VALUES (zeroblob(200000))"),
};

static sqlite3_file *file_of(sqlite3 *db, int pointer)
{
    sqlite3_file *file = NULL;

    (void)sqlite3_file_control(db, "main", pointer, &file);
    return file;
}

/* Returns false if a call fails, or a closed handle still looks open. */
static bool discard(sqlite3 *db, const char *order)
{
    /* SQLite cannot close such a connection. This hides the leak. */
    static sqlite3 *volatile discarded[256];
    static unsigned count;
    sqlite3_file *main = file_of(db, SQLITE_FCNTL_FILE_POINTER);
    sqlite3_file *journal = file_of(db, SQLITE_FCNTL_JOURNAL_POINTER);
    bool ok = true;

    discarded[count++ % COUNT(discarded)] = db;
    for (; *order != '\0' && ok; order++) {
        sqlite3_file *file = *order == 'j' ? journal : main;

        ok = *order == 'u' ? file->pMethods->xShmUnmap(file, 0) == SQLITE_OK
                           : file->pMethods->xClose(file) == SQLITE_OK &&
                                 file->pMethods == NULL;
    }
    return ok;
}

static void discard_in_child(sqlite3 *db, const char *order)
{
    pid_t child = fork();
    int status;

    if (child == 0) {
        signal(SIGSEGV, SIG_DFL);
        _exit(discard(db, order) ? 0 : 1);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
}

static void commit_if_open(sqlite3 *db)
{
    if (!sqlite3_get_autocommit(db)) {
        must(db, "COMMIT");
    }
}

static void the_write_lock_ends_with_the_files(void **state)
{
    struct fixture *f = fixture_new(SETUP);
    sqlite3 *other = open_managed(f);
    long long rows = 1;

    (void)state;
    for (size_t t = 0; t < COUNT(transactions); t++) {
        for (size_t o = 0; o < COUNT(orders); o++) {
            sqlite3 *db = open_managed(f);

            must(db, transactions[t]);
            assert_true(discard(db, orders[o]));
            must(other, "INSERT INTO t VALUES (3)");
            assert_int_equal(number_of(other, "SELECT count(*) FROM t"),
                             ++rows);
        }
    }
    assert_same_bytes(f);
    sqlite3_close(other);
    fixture_free(f);
}

static void a_child_leaves_the_parent_its_transaction(void **state)
{
    struct fixture *f = fixture_new(SETUP);
    sqlite3 *db = open_managed(f);

    (void)state;
    for (size_t t = 0; t < COUNT(transactions); t++) {
        for (size_t o = 0; o < COUNT(orders); o++) {
            must(db, transactions[t]);
            discard_in_child(db, orders[o]);
            commit_if_open(db);
        }
    }
    settle(db);
    assert_int_equal(f->node.proposals, 2 * COUNT(orders));
    assert_int_equal(f->node.hellos, 1);
    assert_same_bytes(f);
    sqlite3_close(db);
    fixture_free(f);
}

/* Calls a function of LeakSanitizer, if the program is linked with it. */
static void tell_leak_sanitizer(const char *name)
{
    void (*function)(void) = (void (*)(void))dlsym(RTLD_DEFAULT, name);

    if (function != NULL) {
        function();
    }
}

static void an_unmanaged_database_closes_in_any_order(void **state)
{
    (void)state;
    assert_int_equal(marmot_register(1), SQLITE_OK);
    for (size_t t = 0; t < COUNT(transactions); t++) {
        for (size_t o = 0; o < COUNT(orders); o++) {
            struct fixture *f = fixture_plain(SETUP);
            sqlite3 *db = open_with(f->path, NULL);

            /* SQLite's own VFS leaks a -shm that is not unmapped first. */
            tell_leak_sanitizer("__lsan_disable");
            must(db, transactions[t]);
            tell_leak_sanitizer("__lsan_enable");
            assert_non_null(
                guest_file_db(file_of(db, SQLITE_FCNTL_FILE_POINTER)));
            discard_in_child(db, orders[o]);
            commit_if_open(db);
            assert_true(discard(db, orders[o]));
            fixture_free(f);
        }
    }
}

static void the_first_transaction_ends_with_the_files(void **state)
{
    struct fixture *f = fixture_empty();
    sqlite3 *db;

    (void)state;
    serve(f);
    for (size_t o = 0; o < 2; o++) {
        db = open_managed(f);
        must(db, "BEGIN; CREATE TABLE lost(a)");
        discard_in_child(db, orders[o]);
        assert_true(discard(db, orders[o]));
    }
    db = open_managed(f);
    must(db, "BEGIN; CREATE TABLE t(a)");
    discard_in_child(db, "dj");
    must(db, "COMMIT");
    assert_string_equal(
        text_of(db, "SELECT group_concat(name) FROM sqlite_schema"), "t");
    sqlite3_close(db);
    fixture_free(f);
}

static void a_wal_without_its_database_can_only_be_read(void **state)
{
    struct fixture *f = fixture_new(SETUP);
    sqlite3 *db = open_managed(f);
    uint8_t header[32];
    sqlite3_file *wal;

    (void)state;
    must(db, "INSERT INTO t VALUES (2); BEGIN IMMEDIATE");
    wal = file_of(db, SQLITE_FCNTL_JOURNAL_POINTER);
    assert_true(discard(db, "d"));
    assert_int_equal(wal->pMethods->xRead(wal, header, 32, 0), SQLITE_OK);
    assert_int_equal(wal->pMethods->xWrite(wal, header, 32, 0),
                     SQLITE_IOERR_WRITE);
    assert_int_equal(wal->pMethods->xClose(wal), SQLITE_OK);
    fixture_free(f);
}

static void a_second_handle_of_the_wal_leaves_the_first_alone(void **state)
{
    struct fixture *f = fixture_new(SETUP);
    sqlite3_vfs *vfs = sqlite3_vfs_find("marmot");
    sqlite3_file *wal = calloc(1, (size_t)vfs->szOsFile);
    sqlite3 *db = open_managed(f);
    uint8_t header[32];

    (void)state;
    must(db, "INSERT INTO t VALUES (2); BEGIN; INSERT INTO t VALUES (3)");
    assert_int_equal(
        vfs->xOpen(vfs, sqlite3_filename_wal(sqlite3_db_filename(db, "main")),
                   wal, SQLITE_OPEN_WAL | SQLITE_OPEN_READWRITE, NULL),
        SQLITE_OK);
    assert_int_equal(wal->pMethods->xRead(wal, header, 32, 0), SQLITE_OK);
    assert_int_equal(wal->pMethods->xWrite(wal, header, 32, 0),
                     SQLITE_IOERR_WRITE);
    assert_int_equal(wal->pMethods->xClose(wal), SQLITE_OK);
    free(wal);
    must(db, "COMMIT");
    assert_same_bytes(f);
    sqlite3_close(db);
    fixture_free(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_write_lock_ends_with_the_files),
        cmocka_unit_test(a_child_leaves_the_parent_its_transaction),
        cmocka_unit_test(the_first_transaction_ends_with_the_files),
        cmocka_unit_test(a_wal_without_its_database_can_only_be_read),
        cmocka_unit_test(a_second_handle_of_the_wal_leaves_the_first_alone),
        cmocka_unit_test(an_unmanaged_database_closes_in_any_order),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
