/* What the node looks at costs it no locks, whatever name a file has. */
#include "tests/unit/vfs/databases.h"

#include <errno.h>
#include <sys/wait.h>

#include "base/err.h"
#include "vfs/file/apply.h"
#include "vfs/file/locked_files.h"

struct kept {
    char folder[PATH_MAX], path[PATH_MAX], shm[PATH_MAX], other[PATH_MAX];
    struct apply *a;
};

static void kept_open(struct kept *k)
{
    make_folder(k->folder);
    join(k->path, k->folder, "app.db");
    join(k->shm, k->folder, "app.db-shm");
    join(k->other, k->folder, "other.db");
    make_database(k->path, 4096, "CREATE TABLE t(a)");
    assert_int_equal(apply_open(k->path, &k->a), 0);
}

static void kept_close(struct kept *k)
{
    assert_int_equal(apply_close(k->a, false), 0);
    drop_folder(k->folder);
}

/* As another process sees it: a process does not meet its own locks. */
static bool is_locked(const char *path)
{
    pid_t child = fork();
    int status;

    if (child == 0) {
        struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
        int fd = open(path, O_RDWR);
        _exit(fcntl(fd, F_GETLK, &lock) == 0 && lock.l_type != F_UNLCK);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    return WEXITSTATUS(status) == 1;
}

static void assert_refused(const struct kept *k, const char *path)
{
    enum file_kind kind;
    uint32_t page_size;
    uint8_t byte;

    assert_int_equal(file_classify(path, &kind, &page_size), ERR_BUSY);
    assert_int_equal(unlocked_file_open(path, O_RDONLY), ERR_BUSY);
    assert_int_equal(unlocked_file_read(path, &byte, 1), ERR_BUSY);
    assert_true(is_locked(k->path));
    assert_true(is_locked(k->shm));
}

static void a_file_that_is_open_keeps_its_locks_under_any_name(void **state)
{
    struct kept k;

    (void)state;
    kept_open(&k);
    assert_refused(&k, k.path);
    assert_refused(&k, k.shm);
    assert_int_equal(symlink("app.db", k.other), 0);
    assert_refused(&k, k.other);
    assert_int_equal(unlink(k.other), 0);
    assert_int_equal(link(k.path, k.other), 0);
    assert_refused(&k, k.other);
    kept_close(&k);
}

static void others_are_opened_and_so_is_it_once_closed(void **state)
{
    enum file_kind kind;
    uint32_t page_size = 0;
    struct kept k;
    int fd;

    (void)state;
    kept_open(&k);
    make_database(k.other, 512, "CREATE TABLE t(a)");
    assert_int_equal(file_classify(k.other, &kind, &page_size), 0);
    assert_int_equal(page_size, 512);
    assert_int_equal(apply_close(k.a, false), 0);
    fd = unlocked_file_open(k.path, O_RDWR);
    assert_true(fd >= 0);
    close(fd);
    assert_int_equal(apply_open(k.path, &k.a), 0);
    kept_close(&k);
}

static void what_is_no_file_does_not_hold_the_caller(void **state)
{
    struct kept k;

    (void)state;
    kept_open(&k);
    assert_int_equal(mkfifo(k.other, 0600), 0); /* an open() would wait */
    assert_int_equal(unlocked_file_open(k.other, O_RDONLY), -EINVAL);
    assert_int_equal(unlocked_file_open(k.folder, O_RDONLY), -EINVAL);
    assert_int_equal(unlink(k.other), 0);
    assert_int_equal(unlocked_file_open(k.other, O_RDONLY), -ENOENT);
    kept_close(&k);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_file_that_is_open_keeps_its_locks_under_any_name),
        cmocka_unit_test(others_are_opened_and_so_is_it_once_closed),
        cmocka_unit_test(what_is_no_file_does_not_hold_the_caller),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
