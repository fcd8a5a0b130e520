/* A file that programs work with is switched to WAL mode between their
 * transactions. The program is another process, as locks are those of one. */
#include "tests/unit/vfs/databases.h"

#include <sys/wait.h>

#include "base/err.h"
#include "vfs/file/apply.h"

/* What the program does next, after a byte from the test; it answers each. */
static const char *const steps[] = {
    "CREATE TABLE t(x); INSERT INTO t VALUES(1)",
    "BEGIN; SELECT * FROM t",
    "INSERT INTO t VALUES(2)",
    "COMMIT",
    "INSERT INTO t SELECT count(*) + 1 FROM t",
};

struct program {
    pid_t pid;
    int to, from;
};

static void work(const char *path, int in, int out)
{
    sqlite3 *db = NULL;
    char byte = 0;
    bool ok = sqlite3_open(path, &db) == SQLITE_OK;

    for (size_t i = 0; i < sizeof steps / sizeof steps[0] && ok; i++) {
        ok = read(in, &byte, 1) == 1 &&
             sqlite3_exec(db, steps[i], NULL, NULL, NULL) == SQLITE_OK &&
             write(out, &byte, 1) == 1;
    }
    ok = ok && read(in, &byte, 1) == 0; /* the test is done with the file */
    _exit(ok && sqlite3_close(db) == SQLITE_OK ? 0 : 1);
}

static struct program begin(const char *path)
{
    struct program p;
    int to[2], from[2];

    assert_int_equal(pipe(to), 0);
    assert_int_equal(pipe(from), 0);
    p.pid = fork();
    assert_true(p.pid >= 0);
    if (p.pid == 0) {
        close(to[1]);
        work(path, to[0], from[1]);
    }
    close(to[0]);
    close(from[1]);
    p.to = to[1];
    p.from = from[0];
    return p;
}

static void next(const struct program *p)
{
    char byte = 1;

    assert_int_equal(write(p->to, &byte, 1), 1);
    assert_int_equal(read(p->from, &byte, 1), 1);
}

static void end(const struct program *p)
{
    int status;

    close(p->to);
    close(p->from);
    assert_int_equal(waitpid(p->pid, &status, 0), p->pid);
    assert_int_equal(status, 0);
}

static enum file_kind kind_of(const char *path)
{
    enum file_kind kind;
    uint32_t page_size;

    assert_int_equal(file_classify(path, &kind, &page_size), 0);
    return kind;
}

static void a_file_is_switched_between_two_transactions(void **state)
{
    char folder[PATH_MAX], path[PATH_MAX], answer[256];
    struct program p;
    sqlite3 *db;

    (void)state;
    make_folder(folder);
    join(path, folder, "app.db");
    p = begin(path);
    next(&p); /* CREATE */
    next(&p); /* BEGIN, and a read */
    assert_int_equal(file_switch_to_wal(path, 1000), ERR_BUSY);
    next(&p); /* which becomes a write all the same */
    assert_int_equal(file_switch_to_wal(path, 1000), ERR_BUSY);
    next(&p); /* COMMIT */
    assert_int_equal(kind_of(path), FILE_ROLLBACK);
    assert_int_equal(file_switch_to_wal(path, 1000), 0);
    assert_int_equal(kind_of(path), FILE_WAL);
    next(&p); /* it sees what it is now */
    db = open_sql(path);
    ask(db, "SELECT group_concat(x) FROM t", answer);
    assert_string_equal(answer, "1,2,3");
    ask(db, "PRAGMA journal_mode", answer);
    assert_string_equal(answer, "wal");
    ask(db, "PRAGMA integrity_check", answer);
    assert_string_equal(answer, "ok");
    sqlite3_close(db);
    /* It has a lock as long as it is open now, and there is nothing to do. */
    assert_int_equal(file_switch_to_wal(path, 0), 0);
    end(&p);
    drop_folder(folder);
}

/* What a program left in the middle of a commit is rolled back first, by SQLite
 * itself. */
static void a_file_with_a_hot_journal_stays_as_it_is(void **state)
{
    char folder[PATH_MAX], path[PATH_MAX], journal[PATH_MAX];
    sqlite3 *db;
    int fd;

    (void)state;
    make_folder(folder);
    join(path, folder, "app.db");
    join(journal, folder, "app.db-journal");
    db = open_sql(path);
    run(db, "CREATE TABLE t(x)");
    sqlite3_close(db);
    fd = open(journal, O_CREAT | O_WRONLY, 0600);
    assert_int_equal(write(fd, "\xd9\xd5\x05\xf9", 4), 4);
    assert_int_equal(file_switch_to_wal(path, 0), 0);
    assert_int_equal(kind_of(path), FILE_ROLLBACK);
    assert_int_equal(ftruncate(fd, 0), 0);
    close(fd);
    assert_int_equal(file_switch_to_wal(path, 0), 0);
    assert_int_equal(kind_of(path), FILE_WAL);
    drop_folder(folder);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_file_is_switched_between_two_transactions),
        cmocka_unit_test(a_file_with_a_hot_journal_stays_as_it_is),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
