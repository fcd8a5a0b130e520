/* Which databases are managed, how they are found, and what their handles are
 * not allowed. */
#include <errno.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/unit/vfs/guest_fixture.h"

#define SETUP "CREATE TABLE t(a); INSERT INTO t VALUES (1)"

static int open_code(const char *name)
{
    sqlite3 *db;
    int rc = sqlite3_open_v2(
        name, &db, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_URI,
        "marmot");

    sqlite3_close(db);
    return rc;
}

static int open_code_of(const struct fixture *f, const char *parameter)
{
    char name[256];

    snprintf(name, sizeof name, "file:%s?%s", f->path, parameter);
    return open_code(name);
}

static void an_unmanaged_database_is_not_opened_when_marmot_was_asked_for(
    void **state)
{
    struct fixture *f = fixture_plain(SETUP);
    char missing[128];

    (void)state;
    assert_int_equal(open_code(f->path), SQLITE_CANTOPEN);
    snprintf(missing, sizeof missing, "%s/missing.db", f->dir);
    assert_int_equal(open_code(missing), SQLITE_CANTOPEN);
    assert_int_equal(access(missing, F_OK), -1);
    assert_int_equal(open_code(":memory:"), SQLITE_OK);
    assert_int_equal(open_code(""), SQLITE_OK);
    fixture_free(f);
}

/* Backups and scratch files of a connection that is replicated. */
static void ordinary_files_can_be_attached_and_made(void **state)
{
    struct fixture *f = fixture_new(SETUP);
    struct fixture *plain = fixture_plain(SETUP);
    sqlite3 *db = open_managed(f);
    char sql[256];

    (void)state;
    snprintf(sql, sizeof sql, "VACUUM INTO '%s/copy.db'", f->dir);
    must(db, sql);
    snprintf(sql, sizeof sql, "ATTACH '%s/copy.db' AS copy", f->dir);
    must(db, sql);
    assert_int_equal(number_of(db, "SELECT count(*) FROM copy.t"), 1);
    snprintf(sql, sizeof sql, "ATTACH '%s' AS plain", plain->path);
    must(db, sql);
    must(db, "INSERT INTO plain.t SELECT a + 1 FROM main.t");
    assert_int_equal(number_of(db, "SELECT sum(a) FROM plain.t"), 3);
    snprintf(sql, sizeof sql, "ATTACH 'file:%s?vfs=marmot' AS named",
             plain->path);
    assert_int_equal(try_sql(db, sql), SQLITE_CANTOPEN);
    snprintf(sql, sizeof sql, "ATTACH '%s/none/x.db' AS none", f->dir);
    assert_int_equal(try_sql(db, sql) & 0xff, SQLITE_CANTOPEN);
    assert_int_equal(f->node.proposals, 0);
    sqlite3_close(db);
    fixture_free(plain);
    fixture_free(f);
}

/* The words with which `name`, opened through `vfs`, is refused. */
static void assert_refused(const char *name, const char *vfs, const char *words)
{
    sqlite3 *db;

    assert_int_equal(
        sqlite3_open_v2(name, &db, SQLITE_OPEN_READWRITE | SQLITE_OPEN_URI,
                        vfs),
        SQLITE_CANTOPEN);
    if (strstr(sqlite3_errmsg(db), words) == NULL) {
        fail_msg("%s: %s", name, sqlite3_errmsg(db));
    }
    sqlite3_close(db);
}

static void what_goes_past_the_locks_is_refused_by_name(void **state)
{
    static const char *const past[] = {"immutable=1", "nolock=1",
                                       "vfs=unix-none", "vfs=unix-dotfile"};
    struct fixture *f = fixture_new(SETUP);
    struct fixture *plain = fixture_plain(SETUP);
    char name[256];

    (void)state;
    for (size_t i = 0; i < sizeof past / sizeof past[0]; i++) {
        snprintf(name, sizeof name, "file:%s?%s", f->path, past[i]);
        assert_refused(name, "marmot", past[i]);
        assert_refused(name, NULL, past[i]);
    }
    assert_int_equal(open_code_of(f, "nolock=0&mode=ro"), SQLITE_OK);
    assert_int_equal(open_code_of(f, "vfs=unix"), SQLITE_OK);
    sqlite3_reset_auto_extension(); /* as sqlite3_shutdown() does */
    assert_refused(plain->path, "marmot", "is not managed");
    fixture_free(plain);
    fixture_free(f);
}

/* From now on nobody in this process gets a descriptor; returns the limit. */
static rlim_t take_descriptors(void)
{
    struct rlimit limit;
    rlim_t before;
    int next = dup(0);

    assert_int_equal(getrlimit(RLIMIT_NOFILE, &limit), 0);
    close(next);
    before = limit.rlim_cur;
    limit.rlim_cur = (rlim_t)next;
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &limit), 0);
    return before;
}

static void give_descriptors(rlim_t before)
{
    struct rlimit limit;

    assert_int_equal(getrlimit(RLIMIT_NOFILE, &limit), 0);
    limit.rlim_cur = before;
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &limit), 0);
}

static void a_program_without_descriptors_is_told_at_once(void **state)
{
    struct fixture *f = fixture_new(SETUP);
    sqlite3 *db = open_managed(f);
    rlim_t before;

    (void)state;
    assert_int_equal(number_of(db, "SELECT count(*) FROM t"), 1);
    before = take_descriptors();
    assert_refused(f->path, "marmot", "Too many open files");
    assert_int_equal(try_sql(db, "INSERT INTO t VALUES (2)"), SQLITE_CANTOPEN);
    give_descriptors(before);
    must(db, "INSERT INTO t VALUES (2)");
    assert_same_bytes(f);
    sqlite3_close(db);
    fixture_free(f);
}

static void a_symbolic_link_leads_to_the_same_database(void **state)
{
    struct fixture *f = fixture_new(SETUP);
    char link[128];
    sqlite3 *db;

    (void)state;
    snprintf(link, sizeof link, "%s/link.db", f->dir);
    assert_int_equal(symlink("app.db", link), 0);
    db = open_with(link, "marmot");
    must(db, "INSERT INTO t VALUES (2)");
    settle(db);
    assert_int_equal(f->node.proposals, 1);
    sqlite3_close(db);
    assert_same_bytes(f);
    fixture_free(f);
}

static void a_path_longer_than_a_socket_address_works(void **state)
{
    struct fixture *f = fixture_new(SETUP);
    char folder[256];
    char path[300];
    char command[1400];
    sqlite3 *db;

    (void)state;
    snprintf(folder, sizeof folder, "%s/%0150d", f->dir, 7);
    snprintf(path, sizeof path, "%s/app.db", folder);
    snprintf(command, sizeof command,
             "mkdir '%s' && mv '%s' '%s' && mv '%s-marmot' '%s-marmot'", folder,
             f->path, path, f->path, path);
    assert_int_equal(system(command), 0);
    db = open_with(path, "marmot");
    must(db, "INSERT INTO t VALUES (2)");
    settle(db);
    assert_int_equal(f->node.proposals, 1);
    sqlite3_close(db);
    fixture_free(f);
}

static void the_hello_names_the_file_that_was_opened(void **state)
{
    struct fixture *f = fixture_new(SETUP);
    sqlite3 *db = open_managed(f);
    struct stat st;

    (void)state;
    settle(db);
    assert_int_equal(stat(f->path, &st), 0);
    assert_int_equal(f->node.hello.inode, st.st_ino);
    assert_int_equal(f->node.hello.dev, st.st_dev);
    assert_int_equal(f->node.hello.pid, getpid());
    assert_false(f->node.hello.empty);
    sqlite3_close(db);
    fixture_free(f);
}

static void reading_never_talks_to_the_node(void **state)
{
    struct fixture *f = fixture_new(SETUP);
    sqlite3 *db = open_managed(f);

    (void)state;
    FAKE(&f->node, f->node.never_connect = true);
    assert_int_equal(number_of(db, "SELECT count(*) FROM t"), 1);
    assert_string_equal(text_of(db, "PRAGMA integrity_check"), "ok");
    sqlite3_close(db);
    assert_int_equal(f->node.hellos, 0);
    fixture_free(f);
}

static void the_modes_have_their_usual_column_names(void **state)
{
    static const char *const pragmas[][3] = {
        {"PRAGMA journal_mode", "journal_mode", "wal"},
        {"PRAGMA journal_mode = WAL", "journal_mode", "wal"},
        {"PRAGMA locking_mode", "locking_mode", "normal"},
        {"PRAGMA locking_mode = NORMAL", "locking_mode", "normal"}};
    struct fixture *f = fixture_new(SETUP);

    (void)state;
    for (size_t i = 0; i < 2 * sizeof pragmas / sizeof pragmas[0]; i++) {
        const char *const *p = pragmas[i / 2];
        sqlite3 *db = open_managed(f);
        sqlite3_stmt *s;

        if (i % 2 == 1) {
            must(db, "SELECT * FROM t");
        }
        assert_int_equal(sqlite3_prepare_v2(db, p[0], -1, &s, NULL), SQLITE_OK);
        assert_string_equal(sqlite3_column_name(s, 0), p[1]);
        sqlite3_finalize(s);
        assert_string_equal(text_of(db, p[0]), p[2]);
        assert_int_equal(sqlite3_close(db), SQLITE_OK);
    }
    fixture_free(f);
}

static void journal_and_locking_mode_stay_as_they_must(void **state)
{
    static const char *const modes[] = {"delete", "memory", "off", "truncate",
                                        "wal"};
    struct fixture *f = fixture_new(SETUP);
    sqlite3 *db = open_managed(f);
    char sql[128];

    (void)state;
    for (size_t i = 0; i < sizeof modes / sizeof modes[0]; i++) {
        snprintf(sql, sizeof sql, "PRAGMA journal_mode = %s", modes[i]);
        assert_string_equal(text_of(db, sql), "wal");
    }
    assert_string_equal(text_of(db, "PRAGMA journal_mode"), "wal");
    assert_string_equal(text_of(db, "PRAGMA locking_mode = exclusive"),
                        "normal");
    assert_string_equal(text_of(db, "PRAGMA locking_mode"), "normal");
    must(db, "INSERT INTO t VALUES (2)");
    assert_same_bytes(f);
    sqlite3_close(db);
    fixture_free(f);
}

static void nobody_but_the_node_checkpoints_or_deletes_the_wal(void **state)
{
    static const char *const kinds[] = {"PASSIVE", "FULL", "RESTART",
                                        "TRUNCATE"};
    struct fixture *f = fixture_new(SETUP);
    sqlite3 *db = open_managed(f);
    char sql[128];
    char wal[128];
    struct stat st;

    (void)state;
    must(db, "PRAGMA wal_autocheckpoint = 1; PRAGMA journal_size_limit = 0");
    sqlite3_busy_timeout(db, 0);
    for (int i = 0; i < 20; i++) {
        must(db, "INSERT INTO t VALUES (zeroblob(5000))");
    }
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        snprintf(sql, sizeof sql, "PRAGMA wal_checkpoint(%s)", kinds[i]);
        assert_string_equal(text_of(db, sql), "1");
    }
    sqlite3_close(db);
    snprintf(wal, sizeof wal, "%s-wal", f->path);
    assert_int_equal(stat(wal, &st), 0);
    assert_true(st.st_size > 20 * 5000);
    assert_same_bytes(f);
    fixture_free(f);
}

static void pragmas_ask_the_node(void **state)
{
    struct fixture *f = fixture_new(SETUP);
    sqlite3 *db = open_managed(f);

    (void)state;
    must(db, "INSERT INTO t VALUES (2)");
    assert_string_equal(text_of(db, "PRAGMA marmot_position"), "1:abc");
    assert_string_equal(text_of(db, "PRAGMA marmot_status"), "role=fake");
    assert_string_equal(text_of(db, "PRAGMA marmot_wait = '1'"), "ok");
    assert_string_equal(text_of(db, "PRAGMA marmot_wait('1:abc,100')"), "ok");
    assert_string_equal(text_of(db, "PRAGMA marmot_wait = '2,50'"), "timeout");
    assert_int_equal(try_sql(db, "PRAGMA marmot_wait = 'x'"), SQLITE_ERROR);
    assert_int_equal(try_sql(db, "PRAGMA marmot_wait = '1,'"), SQLITE_ERROR);
    assert_int_equal(try_sql(db, "PRAGMA marmot_wait"), SQLITE_ERROR);
    must(db, "BEGIN");
    assert_string_equal(text_of(db, "PRAGMA marmot_wait = '1'"), "ok");
    assert_string_equal(text_of(db, "SELECT max(a) FROM t"), "2");
    assert_int_equal(try_sql(db, "PRAGMA marmot_wait = '1'"), SQLITE_ERROR);
    assert_non_null(strstr(sqlite3_errmsg(db), "End the transaction first"));
    must(db, "COMMIT");
    assert_string_equal(text_of(db, "PRAGMA marmot_wait = '1'"), "ok");
    stop_serving(f);
    assert_int_equal(try_sql(db, "PRAGMA marmot_position"), SQLITE_ERROR);
    assert_non_null(strstr(sqlite3_errmsg(db), "no node is running"));
    sqlite3_close(db);
    fixture_free(f);
}

static void a_busy_timeout_is_set_only_where_the_application_set_none(
    void **state)
{
    struct fixture *f = fixture_new(SETUP);
    sqlite3 *db = open_managed(f);

    (void)state;
    assert_int_equal(number_of(db, "PRAGMA busy_timeout"), 5000);
    sqlite3_busy_timeout(db, 17);
    assert_int_equal(number_of(db, "PRAGMA busy_timeout"), 17);
    sqlite3_close(db);
    db = open_with(":memory:", "marmot");
    assert_int_equal(number_of(db, "PRAGMA busy_timeout"), 0);
    sqlite3_close(db);
    fixture_free(f);
}

static void two_attached_databases_are_both_replicated(void **state)
{
    struct fixture *f = fixture_new(SETUP);
    struct fixture *g = fixture_new(SETUP);
    sqlite3 *db = open_managed(f);
    char sql[160];

    (void)state;
    snprintf(sql, sizeof sql, "ATTACH '%s' AS g", g->path);
    must(db, sql);
    must(db,
         "BEGIN; INSERT INTO main.t VALUES (2); INSERT INTO g.t VALUES (3);"
         "COMMIT");
    must(db, "INSERT INTO g.t SELECT a FROM main.t");
    assert_string_equal(text_of(db, "PRAGMA g.journal_mode = delete"), "wal");
    text_of(db, "PRAGMA g.marmot_status");
    settle(db);
    assert_int_equal(f->node.proposals, 1);
    assert_int_equal(g->node.proposals, 2);
    assert_same_bytes(f);
    assert_same_bytes(g);
    sqlite3_close(db);
    fixture_free(f);
    fixture_free(g);
}

static void exclusive_mode_by_way_of_another_database_is_refused(void **state)
{
    struct fixture *f = fixture_new(SETUP);
    sqlite3 *db = open_with(":memory:", "marmot");
    char sql[160];

    (void)state;
    snprintf(sql, sizeof sql, "ATTACH '%s' AS f", f->path);
    must(db, sql);
    try_sql(db, "PRAGMA locking_mode = exclusive");
    try_sql(db, "PRAGMA journal_mode = delete");
    assert_int_equal(try_sql(db, "INSERT INTO f.t VALUES (2)"), SQLITE_BUSY);
    assert_int_equal(f->node.proposals, 0);
    sqlite3_close(db);
    assert_same_bytes(f);
    fixture_free(f);
}

/* Runs in the child: exit status 0 when it could not write, and was told that
 * it uses what it must not. */
static void child_of(sqlite3 *db)
{
    int rc = sqlite3_exec(db, "INSERT INTO t VALUES (99); COMMIT", 0, 0, 0);
    int next = sqlite3_exec(db, "BEGIN IMMEDIATE", 0, 0, 0);

    sqlite3_close(db);
    _exit(rc != SQLITE_OK && next == SQLITE_MISUSE ? 0 : 1);
}

static void a_forked_child_does_not_disturb_its_parent(void **state)
{
    struct fixture *f = fixture_new(SETUP);
    sqlite3 *db = open_managed(f);
    int status;
    pid_t child;

    (void)state;
    must(db, "BEGIN IMMEDIATE; INSERT INTO t VALUES (2)");
    child = fork();
    if (child == 0) {
        child_of(db);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
    must(db, "COMMIT");
    must(db, "INSERT INTO t VALUES (3)");
    settle(db);
    assert_int_equal(f->node.proposals, 2);
    assert_int_equal(f->node.hellos, 1);
    assert_int_equal(number_of(db, "SELECT count(*) FROM t"), 3);
    assert_same_bytes(f);
    sqlite3_close(db);
    fixture_free(f);
}

static void a_forked_child_may_open_the_database_itself(void **state)
{
    struct fixture *f = fixture_new(SETUP);
    sqlite3 *db = open_managed(f);
    int status;
    pid_t child;

    (void)state;
    must(db, "INSERT INTO t VALUES (2)");
    child = fork();
    if (child == 0) {
        sqlite3 *own = open_managed(f);
        int rc = sqlite3_exec(own, "INSERT INTO t VALUES (3)", 0, 0, 0);
        sqlite3_close(own);
        _exit(rc);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
    must(db, "INSERT INTO t VALUES (4)");
    assert_int_equal(number_of(db, "SELECT count(*) FROM t"), 4);
    assert_same_bytes(f);
    sqlite3_close(db);
    fixture_free(f);
}

/* As with SQLite itself, while the parent has no transaction open. */
static void a_forked_child_goes_on_with_an_idle_connection(void **state)
{
    struct fixture *f = fixture_new(SETUP);
    sqlite3 *db = open_managed(f);
    int status;
    pid_t child;

    (void)state;
    must(db, "INSERT INTO t VALUES (2)");
    child = fork();
    if (child == 0) {
        int rc =
            sqlite3_exec(db, "INSERT INTO t SELECT sum(a) FROM t", 0, 0, 0);
        _exit(rc != SQLITE_OK ? rc : sqlite3_close(db));
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
    pthread_mutex_lock(&f->node.mutex);
    assert_int_equal(f->node.hello.pid, child);
    pthread_mutex_unlock(&f->node.mutex);
    must(db, "INSERT INTO t SELECT sum(a) FROM t");
    settle(db);
    assert_int_equal(number_of(db, "SELECT sum(a) FROM t"), 12);
    assert_int_equal(f->node.proposals, 3);
    assert_same_bytes(f);
    sqlite3_close(db);
    fixture_free(f);
}

/* Without libc, so that nobody tells the library of it. */
static void a_child_that_nobody_announced_is_noticed(void **state)
{
    struct fixture *f = fixture_new(SETUP);
    sqlite3 *db = open_managed(f);
    int status;
    pid_t child;

    (void)state;
    must(db, "BEGIN IMMEDIATE; INSERT INTO t VALUES (2)");
    child = (pid_t)syscall(SYS_clone, SIGCHLD, NULL, NULL, NULL, 0);
    if (child == 0) {
        sqlite3 *own = open_managed(f); /* makes it no owner of the other */
        sqlite3_close(own);
        child_of(db);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
    must(db, "COMMIT");
    assert_int_equal(f->node.proposals, 1);
    assert_same_bytes(f);
    sqlite3_close(db);
    fixture_free(f);
}

static void mapped_reads_see_what_was_committed(void **state)
{
    struct fixture *f = fixture_new(SETUP);
    sqlite3 *db = open_managed(f);

    (void)state;
    must(db, "PRAGMA mmap_size = 1000000");
    for (int i = 0; i < 10; i++) {
        must(db, "INSERT INTO t VALUES (zeroblob(3000))");
    }
    assert_int_equal(number_of(db, "SELECT count(*) FROM t"), 11);
    assert_same_bytes(f);
    sqlite3_close(db);
    fixture_free(f);
}

static void the_lock_of_checkpoints_can_be_shared_only(void **state)
{
    enum { CKPT = 1 };
    struct fixture *f = fixture_new(SETUP);
    sqlite3 *db = open_managed(f);
    sqlite3_file *file;

    (void)state;
    assert_int_equal(number_of(db, "SELECT a FROM t"), 1);
    assert_int_equal(
        sqlite3_file_control(db, "main", SQLITE_FCNTL_FILE_POINTER, &file),
        SQLITE_OK);
    assert_int_equal(file->pMethods->xShmLock(
                         file, CKPT, 1, SQLITE_SHM_LOCK | SQLITE_SHM_EXCLUSIVE),
                     SQLITE_BUSY);
    /* sqlite3_snapshot_open, for a moment */
    assert_int_equal(file->pMethods->xShmLock(
                         file, CKPT, 1, SQLITE_SHM_LOCK | SQLITE_SHM_SHARED),
                     SQLITE_OK);
    assert_int_equal(file->pMethods->xShmLock(
                         file, CKPT, 1, SQLITE_SHM_UNLOCK | SQLITE_SHM_SHARED),
                     SQLITE_OK);
    must(db, "INSERT INTO t VALUES (2)");
    sqlite3_close(db);
    fixture_free(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(
            an_unmanaged_database_is_not_opened_when_marmot_was_asked_for),
        cmocka_unit_test(ordinary_files_can_be_attached_and_made),
        cmocka_unit_test(what_goes_past_the_locks_is_refused_by_name),
        cmocka_unit_test(a_program_without_descriptors_is_told_at_once),
        cmocka_unit_test(a_symbolic_link_leads_to_the_same_database),
        cmocka_unit_test(a_path_longer_than_a_socket_address_works),
        cmocka_unit_test(the_hello_names_the_file_that_was_opened),
        cmocka_unit_test(reading_never_talks_to_the_node),
        cmocka_unit_test(the_modes_have_their_usual_column_names),
        cmocka_unit_test(journal_and_locking_mode_stay_as_they_must),
        cmocka_unit_test(nobody_but_the_node_checkpoints_or_deletes_the_wal),
        cmocka_unit_test(pragmas_ask_the_node),
        cmocka_unit_test(
            a_busy_timeout_is_set_only_where_the_application_set_none),
        cmocka_unit_test(two_attached_databases_are_both_replicated),
        cmocka_unit_test(exclusive_mode_by_way_of_another_database_is_refused),
        cmocka_unit_test(a_forked_child_does_not_disturb_its_parent),
        cmocka_unit_test(a_forked_child_may_open_the_database_itself),
        cmocka_unit_test(a_forked_child_goes_on_with_an_idle_connection),
        cmocka_unit_test(a_child_that_nobody_announced_is_noticed),
        cmocka_unit_test(mapped_reads_see_what_was_committed),
        cmocka_unit_test(the_lock_of_checkpoints_can_be_shared_only),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
