/* What is at the path of a database during its first copy. */
#include "tests/unit/vfs/databases.h"

#include <errno.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/wait.h>

#include "base/err.h"
#include "vfs/file/image/image.h"

#define PAGE_BYTES 4096u

struct place {
    char folder[PATH_MAX], path[PATH_MAX], model[PATH_MAX];
};

static void place_open(struct place *p)
{
    make_folder(p->folder);
    join(p->path, p->folder, "app.db");
    join(p->model, p->folder, "model.db");
    make_database(p->model, PAGE_BYTES,
                  "CREATE TABLE t AS SELECT zeroblob(100000)");
}

static struct image_writer *fetch(const struct place *p, uint64_t *checksum)
{
    struct image_writer *w;
    size_t len;
    uint8_t *bytes = slurp(p->model, &len);
    uint32_t pages = (uint32_t)(len / PAGE_BYTES);

    assert_int_equal(
        image_writer_resume(p->path, PAGE_BYTES, pages, NULL, NULL, &w), 0);
    for (uint32_t i = 0; i < pages; i++) {
        assert_int_equal(
            image_writer_page(w, i + 1, bytes + (size_t)i * PAGE_BYTES), 0);
    }
    *checksum = image_writer_sum(w)->sum;
    free(bytes);
    return w;
}

static void a_reader_waits_for_the_first_copy(void **state)
{
    struct place p;
    struct image_writer *w;
    uint64_t checksum;
    sqlite3 *db;

    (void)state;
    place_open(&p);
    w = fetch(&p, &checksum);
    assert_int_equal(sqlite3_open(p.path, &db), SQLITE_OK);
    assert_int_equal(sqlite3_exec(db, "PRAGMA user_version", NULL, NULL, NULL),
                     SQLITE_BUSY);
    assert_int_equal(image_writer_install(w, checksum, IMAGE_KEEP, NULL), 0);
    run(db, "SELECT * FROM t");
    sqlite3_close(db);
    drop_folder(p.folder);
}

static void a_first_copy_without_readers_is_not_written_twice(void **state)
{
    struct place p;
    struct image_writer *w;
    char name[PATH_MAX];
    struct stat image, database;
    uint64_t checksum;

    (void)state;
    place_open(&p);
    image_writer_cancel(fetch(&p, &checksum));
    assert_int_equal(count_files(p.folder, "app.db"), 0);
    w = fetch(&p, &checksum);
    join(name, p.folder, "app.db.marmot-image");
    assert_int_equal(stat(name, &image), 0);
    assert_int_equal(image_writer_install(w, checksum, IMAGE_KEEP, NULL), 0);
    assert_int_equal(stat(p.path, &database), 0);
    assert_int_equal(database.st_ino, image.st_ino);
    assert_int_equal(count_files(p.folder, "app.db"), 3);
    drop_folder(p.folder);
}

#define MIB (1 << 20)

static void place_open_large(struct place *p)
{
    place_open(p);
    make_database(p->model, PAGE_BYTES,
                  "INSERT INTO t VALUES(randomblob(14000000))");
}

static off_t disk_bytes(const struct place *p)
{
    char name[PATH_MAX];
    struct stat image, database;

    join(name, p->folder, "app.db.marmot-image");
    assert_int_equal(stat(name, &image), 0);
    assert_int_equal(stat(p->path, &database), 0);
    return (image.st_blocks + database.st_blocks) * 512;
}

/* SIGXFSZ is raised when the database reaches 10 MiB. */
static int install_with_limit(struct image_writer *w, uint64_t checksum,
                              void (*handler)(int))
{
    struct rlimit old, limit;
    int rv;

    getrlimit(RLIMIT_FSIZE, &old);
    limit = (struct rlimit){10 * MIB, old.rlim_max};
    signal(SIGXFSZ, handler);
    setrlimit(RLIMIT_FSIZE, &limit);
    rv = image_writer_install(w, checksum, IMAGE_KEEP, NULL);
    setrlimit(RLIMIT_FSIZE, &old);
    return rv;
}

static void a_killed_install_does_not_need_twice_the_disk_space(void **state)
{
    struct place p;
    struct image_writer *w;
    uint64_t checksum;
    sqlite3 *db;
    pid_t child;
    int status;

    (void)state;
    place_open_large(&p);
    assert_int_equal(sqlite3_open(p.path, &db), SQLITE_OK);
    child = fork();
    if (child == 0) {
        w = fetch(&p, &checksum);
        (void)install_with_limit(w, checksum, _exit);
        _exit(0);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(WEXITSTATUS(status), SIGXFSZ);
    assert_true(disk_bytes(&p) < 18 * MIB);
    w = fetch(&p, &checksum);
    assert_true(disk_bytes(&p) < 15 * MIB);
    assert_int_equal(sqlite3_exec(db, "PRAGMA user_version", NULL, NULL, NULL),
                     SQLITE_NOTADB);
    assert_int_equal(image_writer_install(w, checksum, IMAGE_KEEP, NULL), 0);
    assert_same_bytes(p.model, p.path);
    run(db, "SELECT * FROM t");
    sqlite3_close(db);
    drop_folder(p.folder);
}

static void the_holes_of_a_failed_install_are_never_installed(void **state)
{
    struct place p;
    struct image_writer *w;
    uint64_t checksum;
    sqlite3 *db;

    (void)state;
    place_open_large(&p);
    w = fetch(&p, &checksum);
    assert_int_equal(sqlite3_open(p.path, &db), SQLITE_OK);
    assert_int_equal(install_with_limit(w, checksum, SIG_IGN), -EFBIG);
    assert_int_equal(image_writer_install(w, checksum, IMAGE_KEEP, NULL),
                     ERR_MISMATCH);
    image_writer_cancel(w);
    sqlite3_close(db);
    drop_folder(p.folder);
}

static void leave_barred_placeholder(const struct place *p)
{
    int status;
    pid_t child = fork();

    if (child == 0) {
        image_reserve(p->path, NULL);
        image_bar(p->path);
        _exit(0);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
}

static void the_owner_cannot_read_a_barred_path_after_a_kill(void **state)
{
    struct place p;
    struct image_writer *w;
    uint64_t checksum;
    sqlite3 *db;

    (void)state;
    place_open(&p);
    leave_barred_placeholder(&p);
    assert_int_equal(sqlite3_open(p.path, &db), SQLITE_OK);
    assert_int_equal(sqlite3_exec(db, "CREATE TABLE own(a)", NULL, NULL, NULL),
                     SQLITE_IOERR);
    image_remove_placeholder(p.path);
    w = fetch(&p, &checksum);
    assert_int_equal(image_writer_install(w, checksum, IMAGE_KEEP, NULL), 0);
    run(db, "SELECT * FROM t");
    sqlite3_close(db);
    drop_folder(p.folder);
}

static void a_start_removes_the_bar_from_any_file(void **state)
{
    struct place p;

    (void)state;
    place_open(&p);
    leave_barred_placeholder(&p);
    image_remove_placeholder(p.path);
    assert_int_equal(count_files(p.folder, "app.db"), 0);
    leave_barred_placeholder(&p);
    assert_int_equal(rename(p.model, p.path), 0);
    image_remove_placeholder(p.path);
    assert_int_equal(count_files(p.folder, "app.db"), 1);
    drop_folder(p.folder);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_reader_waits_for_the_first_copy),
        cmocka_unit_test(a_first_copy_without_readers_is_not_written_twice),
        cmocka_unit_test(a_killed_install_does_not_need_twice_the_disk_space),
        cmocka_unit_test(the_holes_of_a_failed_install_are_never_installed),
        cmocka_unit_test(the_owner_cannot_read_a_barred_path_after_a_kill),
        cmocka_unit_test(a_start_removes_the_bar_from_any_file),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
