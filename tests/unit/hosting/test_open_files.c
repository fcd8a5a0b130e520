/* Files that the program keeps open for writing, such as a search index. */
#include "tests/unit/hosting/hosts.h"

#include <sys/mman.h>

#define RESTED_MS 8000
#define PAGE 4096

static int open_index(void)
{
    int fd = open("a/index", O_RDWR | O_CREAT | O_CLOEXEC, 0644);

    assert_int_equal(write(fd, "one", 3), 3);
    return fd;
}

static void each_version_that_rests_is_stored(void **state)
{
    int fd;

    (void)state;
    start(a);
    fd = open_index();
    pass(4000);
    sh("test ! -e b/index");
    pass(RESTED_MS - 4000);
    sh(SAME "a b");
    pass(40000);
    assert_string_equal(a->report.skipped, "");

    assert_int_equal(ftruncate(fd, 3000000), 0);
    pass(2000);
    assert_string_equal(a->report.skipped, "");
    sh("test $(cat b/index) = one");
    pass(RESTED_MS);
    sh(SAME "a b");
    close(fd);
}

static void a_crash_keeps_the_last_version_that_rested(void **state)
{
    int fd;

    (void)state;
    start(a);
    fd = open_index();
    pass(RESTED_MS);
    assert_int_equal(write(fd, "half", 4), 4);
    pass(2000);
    close(fd);
    boot(a);
    start(b);
    pass(2000);
    sh(SAME "a b && test $(cat b/index) = one");
    sh("cd a" SAVED " && grep -q onehalf */index");
}

static void a_restart_on_the_same_host_keeps_the_file(void **state)
{
    int fd;

    (void)state;
    start(a);
    fd = open_index();
    pass(RESTED_MS);
    close(fd);
    boot(a);
    start(a);
    sh("test $(cat a/index) = one && test ! -e a" SAVED);
}

/* inotify does not report these writes. The second one changes the file's time
 * only because the mirror has synced the page. */
static void a_write_through_a_mapping_is_stored(void **state)
{
    char *map;
    int fd;

    (void)state;
    start(a);
    fd = open_index();
    assert_int_equal(ftruncate(fd, PAGE), 0);
    map = mmap(NULL, PAGE, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    assert_ptr_not_equal(map, MAP_FAILED);
    pass(RESTED_MS);
    sh("grep -q one b/index && sleep 0.02");
    map[0] = 'O';
    pass(RESTED_MS);
    sh("grep -q One b/index && sleep 0.02");
    map[1] = 'N';
    pass(RESTED_MS);
    sh("grep -q ONe b/index");
    munmap(map, PAGE);
    close(fd);
}

static void a_file_that_keeps_changing_is_reported(void **state)
{
    int fd, resting;

    (void)state;
    start(a);
    resting = open("a/lock", O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
    fd = open_index();
    for (int i = 0; i < 16; i++) {
        assert_int_equal(write(fd, "x", 1), 1);
        pass(2000);
    }
    says(a->report.skipped, "a/index is not mirrored: it stays open");
    sh("test ! -e b/index && test -e b/lock");
    close(fd);
    pass(500);
    assert_string_equal(a->report.skipped, "");
    sh(SAME "a b");
    close(resting);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(each_version_that_rests_is_stored),
        TEST(a_crash_keeps_the_last_version_that_rested),
        TEST(a_restart_on_the_same_host_keeps_the_file),
        TEST(a_write_through_a_mapping_is_stored),
        TEST(a_file_that_keeps_changing_is_reported),
    };

    setenv("TMPDIR", "/var/tmp", 1); /* A sync has no effect on tmpfs. */
    return cmocka_run_group_tests(tests, NULL, NULL);
}
