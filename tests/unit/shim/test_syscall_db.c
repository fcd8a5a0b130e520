/* Programs with an SQLite of their own. Here it is SQLite's own VFS, whose
 * system calls come by the door, as shim/syscall/libc.c brings them. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "shim/syscall/syscall_db.h"
#include "tests/unit/vfs/guest_fixture.h"

#define SETUP "CREATE TABLE t(a INTEGER); INSERT INTO t VALUES (0)"
#define MANY                                                 \
    "WITH c(i) AS (VALUES(1) UNION ALL SELECT i + 1 FROM c " \
    "WHERE i < 2000) INSERT INTO t SELECT randomblob(900) FROM c"

enum { MAIN = 1, WAL, SHM };

static struct syscall_db *door; /* of the one database of a test */
static char kinds[1024];        /* by descriptor */

/* ---- the calls ----------------------------------------------------------- */

static int seen_open(const char *name, int flags, int mode)
{
    int fd = open(name, flags, mode);
    const char *end = name + strlen(name) - 4;
    struct stat st;

    if (fd < 0 || strstr(name, "app.db") == NULL ||
        strstr(name, "-journal") != NULL) {
        return fd;
    }
    kinds[fd] = strcmp(end, "-wal") == 0   ? WAL
                : strcmp(end, "-shm") == 0 ? SHM
                                           : MAIN;
    if (door == NULL && fstat(fd, &st) == 0) {
        door = syscall_db_new(name, &st);
    }
    return fd;
}

static int seen_close(int fd)
{
    kinds[fd] = 0;
    return close(fd);
}

static int ask(int fd, const struct flock *l)
{
    return kinds[fd] == SHM    ? syscall_db_lock_shm(door, fd, l)
           : kinds[fd] == MAIN ? syscall_db_lock_main(door, fd, l)
                               : SYSCALL_PASS;
}

static int seen_fcntl(int fd, int command, void *argument)
{
    int answer = command == F_SETLK ? ask(fd, argument) : SYSCALL_PASS;

    if (answer == SYSCALL_PASS) {
        answer = fcntl(fd, command, argument);
        if (answer != -1 || errno != EAGAIN || kinds[fd] != SHM ||
            !syscall_db_managed(door, true)) {
            return answer;
        }
        answer = ask(fd, argument);
        answer = answer == SYSCALL_PASS ? -EAGAIN : answer;
    }
    errno = -answer;
    return answer == SYSCALL_DONE ? 0 : -1;
}

static ssize_t seen_pwrite(int fd, const void *bytes, size_t len, off_t offset)
{
    int answer = kinds[fd] == WAL
                     ? syscall_db_write_wal(door, fd, bytes, len, offset)
                 : kinds[fd] != MAIN ? SYSCALL_PASS
                 : syscall_db_is_creating(door)
                     ? syscall_db_write_first(door, fd, bytes, len, offset)
                     : syscall_db_write_other(door);

    if (answer == SYSCALL_PASS) {
        return pwrite(fd, bytes, len, offset);
    }
    errno = -answer;
    return answer == SYSCALL_DONE ? (ssize_t)len : -1;
}

static ssize_t seen_write(int fd, const void *bytes, size_t len)
{
    return seen_pwrite(fd, bytes, len, lseek(fd, 0, SEEK_CUR));
}

static int be_seen(void **state)
{
    const struct {
        const char *name;
        sqlite3_syscall_ptr function;
    } calls[] = {
        {"open", (sqlite3_syscall_ptr)seen_open},
        {"close", (sqlite3_syscall_ptr)seen_close},
        {"fcntl", (sqlite3_syscall_ptr)seen_fcntl},
        {"write", (sqlite3_syscall_ptr)seen_write},
        {"pwrite", (sqlite3_syscall_ptr)seen_pwrite},
        {"pwrite64", (sqlite3_syscall_ptr)seen_pwrite},
    };
    sqlite3_vfs *unix_vfs = sqlite3_vfs_find("unix");

    (void)state;
    for (size_t i = 0; i < sizeof calls / sizeof calls[0]; i++) {
        unix_vfs->xSetSystemCall(unix_vfs, calls[i].name, calls[i].function);
    }
    return 0;
}

/* ---- the tests ----------------------------------------------------------- */

/* The node has seen all that was written; no connection is open. */
static void finish(struct fixture *f)
{
    if (f->node.pages > 0) {
        assert_same_bytes(f);
    }
    syscall_db_free(door);
    door = NULL;
    fixture_free(f);
}

/* The door is made when the program opens the database, not by the setup. */
static struct fixture *begin(const char *sql)
{
    struct fixture *f = sql == NULL ? fixture_empty() : fixture_plain(sql);

    if (door != NULL) {
        syscall_db_free(door);
        door = NULL;
    }
    serve(f);
    return f;
}

static sqlite3 *open_own(const struct fixture *f)
{
    sqlite3 *db = open_elsewhere(f->path);

    sqlite3_busy_timeout(db, 5000);
    return db;
}

static void commits_are_proposed(void **state)
{
    struct fixture *f = begin(SETUP);
    sqlite3 *db = open_own(f);

    (void)state;
    must(db, "INSERT INTO t VALUES (1)");
    must(db, "BEGIN IMMEDIATE; UPDATE t SET a = 5; ROLLBACK");
    must(db,
         "BEGIN; UPDATE t SET a = a + 1; DELETE FROM t WHERE a = 1;"
         "COMMIT");
    assert_int_equal(number_of(db, "SELECT sum(a) FROM t"), 2);
    assert_int_equal(f->node.proposals, 2);
    sqlite3_close(db);
    finish(f);
}

static void a_large_transaction_with_savepoints(void **state)
{
    struct fixture *f = begin(SETUP);
    sqlite3 *db = open_own(f);

    (void)state;
    must(db, "PRAGMA cache_size = 10; BEGIN; " MANY "; SAVEPOINT s;" MANY
             "; UPDATE t SET a = 1 WHERE rowid % 7 = 0; ROLLBACK TO s;"
             "UPDATE t SET a = 2 WHERE rowid % 5 = 0; COMMIT");
    assert_int_equal(number_of(db, "SELECT count(*) FROM t"), 2001);
    must(db, "DELETE FROM t WHERE rowid > 1000");
    assert_int_equal(f->node.proposals, 2);
    sqlite3_close(db);
    finish(f);
}

static void a_refused_commit_leaves_nothing(void **state)
{
    struct fixture *f = begin(SETUP);
    sqlite3 *db = open_own(f);

    (void)state;
    f->node.answer = FAKE_CONFLICT;
    assert_int_equal(try_sql(db, "INSERT INTO t VALUES (1)"),
                     SQLITE_IOERR_WRITE);
    f->node.answer = FAKE_FAIL;
    f->node.reason = REASON_FULL;
    assert_int_equal(try_sql(db, "INSERT INTO t VALUES (1)"), SQLITE_FULL);
    f->node.answer = FAKE_COMMIT;
    must(db, "INSERT INTO t VALUES (2)");
    assert_int_equal(number_of(db, "SELECT sum(a) FROM t"), 2);
    sqlite3_close(db);
    finish(f);
}

static void a_database_is_locked_without_a_node(void **state)
{
    struct fixture *f = begin(SETUP);
    sqlite3 *db = open_own(f);

    (void)state;
    stop_serving(f);
    sqlite3_busy_timeout(db, 50);
    assert_int_equal(try_sql(db, "INSERT INTO t VALUES (1)"), SQLITE_BUSY);
    assert_int_equal(number_of(db, "SELECT count(*) FROM t"), 1);
    assert_int_equal(try_sql(db, "PRAGMA journal_mode = delete"), SQLITE_BUSY);
    assert_string_equal(text_of(db, "PRAGMA wal_checkpoint"), "1");
    sqlite3_close(db);
    finish(f);
}

/* The node looks at its queue when a session speaks. */
static void wake_node(const struct fixture *f)
{
    sqlite3 *db = open_managed(f);

    settle(db);
    sqlite3_close(db);
}

/* SQLite holds a mutex that all connections need to read. */
static void a_refusal_comes_soon_and_keeps_the_place(void **state)
{
    struct fixture *f = begin(SETUP);
    sqlite3 *db = open_own(f);
    uint64_t start = 0, first = 0;

    (void)state;
    syscall_db_connection(door, 2);
    FAKE(&f->node, f->node.owner = FAKE_SESSIONS - 1); /* somebody else */
    sqlite3_busy_timeout(db, 0);
    /* Only the first attempt waits for the lease. */
    assert_int_equal(try_sql(db, "BEGIN IMMEDIATE"), SQLITE_BUSY);
    FAKE(&f->node, f->node.parks = 0);
    first = clock_ms();
    for (int i = 0; i < 20; i++) {
        start = clock_ms();
        assert_int_equal(try_sql(db, "BEGIN IMMEDIATE"), SQLITE_BUSY);
        assert_in_range(clock_ms() - start, 0, 300);
    }
    /* The request is repeated every 100 ms. */
    assert_in_range(f->node.parks, 0, 1 + (clock_ms() - first) / 100);
    FAKE(&f->node, f->node.owner = -1);
    wake_node(f);
    /* It ends at the offer. One that comes late is no busy handler's. */
    assert_true(syscall_db_sleep(100000) || clock_ms() - start >= 20);
    assert_false(syscall_db_sleep(100000));
    assert_int_equal(f->node.offers, 1);
    must(db, "UPDATE t SET a = a + 1");
    sqlite3_close(db);
    finish(f);
}

static void a_new_database_is_the_programs_own(void **state)
{
    static const char *const modes[] = {"delete", "truncate", "persist",
                                        "memory", "off",      "wal"};
    char sql[256];

    (void)state;
    for (size_t i = 0; i < sizeof modes / sizeof modes[0]; i++) {
        struct fixture *f = begin(NULL);
        sqlite3 *db = open_own(f);
        snprintf(sql, sizeof sql,
                 "PRAGMA page_size = %d; PRAGMA encoding = 'UTF-16le';"
                 "PRAGMA auto_vacuum = full; PRAGMA synchronous = %zu;"
                 "PRAGMA journal_mode = %s",
                 512 << i, i % 3, modes[i]);
        must(db, sql);
        must(db, "BEGIN; CREATE TABLE t(a); " MANY "; COMMIT");
        must(db, "INSERT INTO t VALUES (1)");
        assert_true(f->node.txid >= 2);
        assert_int_equal(f->node.page_size, 512 << i);
        assert_int_equal(number_of(db, "PRAGMA auto_vacuum"), 1);
        assert_string_equal(text_of(db, "PRAGMA encoding"), "UTF-16le");
        assert_string_equal(text_of(db, "PRAGMA journal_mode"), "wal");
        sqlite3_close(db);
        finish(f);
    }
}

static void a_refused_first_transaction_leaves_an_empty_file(void **state)
{
    struct fixture *f = begin(NULL);
    sqlite3 *db = open_own(f);
    struct stat st;

    (void)state;
    f->node.answer = FAKE_CONFLICT;
    assert_int_equal(try_sql(db, SETUP) & 0xff, SQLITE_IOERR);
    assert_int_equal(stat(f->path, &st), 0);
    assert_int_equal(st.st_size, 0);
    f->node.answer = FAKE_COMMIT;
    must(db, SETUP);
    sqlite3_close(db);
    finish(f);
}

/* A process that holds the write lock of the -shm SHARED, as a node does. */
static pid_t hold_as_node(const struct fixture *f)
{
    struct flock l = {.l_type = F_RDLCK, .l_start = 120, .l_len = 1};
    char name[128], byte;
    int ends[2];
    pid_t pid;

    snprintf(name, sizeof name, "%s-shm", f->path);
    assert_int_equal(pipe(ends), 0);
    pid = fork();
    if (pid == 0) {
        if (fcntl(open(name, O_RDWR), F_SETLK, &l) == 0) {
            (void)!write(ends[1], "x", 1);
        }
        pause();
        _exit(1);
    }
    assert_int_equal(read(ends[0], &byte, 1), 1);
    close(ends[0]);
    close(ends[1]);
    return pid;
}

static void a_database_becomes_managed_while_it_is_open(void **state)
{
    struct fixture *f = fixture_plain(SETUP);
    sqlite3 *db;
    pid_t node;

    (void)state;
    syscall_db_free(door);
    door = NULL;
    db = open_own(f);
    must(db, "INSERT INTO t VALUES (1)");
    must(db, "DELETE FROM t WHERE a = 1");
    node = hold_as_node(f);
    sqlite3_busy_timeout(db, 0);
    assert_int_equal(try_sql(db, "DELETE FROM t"), SQLITE_BUSY);
    serve(f);
    must(db, "DELETE FROM t");
    assert_int_equal(f->node.proposals, 1);
    kill(node, SIGKILL);
    waitpid(node, NULL, 0);
    sqlite3_close(db);
    finish(f);
}

/* A server that forks: the child goes on with its parent's connection. */
static void a_child_has_a_session_of_its_own(void **state)
{
    struct fixture *f = begin(SETUP);
    sqlite3 *db = open_own(f);
    int status;
    pid_t pid;

    (void)state;
    must(db, "UPDATE t SET a = a + 1");
    pid = fork();
    if (pid == 0) {
        _exit(try_sql(db, "UPDATE t SET a = a + 10"));
    }
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_int_equal(status, 0);
    must(db, "UPDATE t SET a = a + 100");
    assert_int_equal(number_of(db, "SELECT a FROM t"), 111);
    assert_true(f->node.hellos >= 2);
    sqlite3_close(db);
    finish(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(commits_are_proposed),
        cmocka_unit_test(a_large_transaction_with_savepoints),
        cmocka_unit_test(a_refused_commit_leaves_nothing),
        cmocka_unit_test(a_database_is_locked_without_a_node),
        cmocka_unit_test(a_refusal_comes_soon_and_keeps_the_place),
        cmocka_unit_test(a_new_database_is_the_programs_own),
        cmocka_unit_test(a_refused_first_transaction_leaves_an_empty_file),
        cmocka_unit_test(a_database_becomes_managed_while_it_is_open),
        cmocka_unit_test(a_child_has_a_session_of_its_own),
    };

    setenv("MARMOT_LOCK_WAIT", "500", 1);
    return cmocka_run_group_tests(tests, be_seen, NULL);
}
