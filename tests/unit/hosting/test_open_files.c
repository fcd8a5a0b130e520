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
    pass(RESTED_MS);
    sh(SAME "a b");
    pass(40000);
    assert_string_equal(a->report.skipped, "");

    assert_int_equal(pwrite(fd, "two", 3, 0), 3);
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
    assert_int_equal(pwrite(fd, "half", 4, 2), 4);
    pass(2000);
    close(fd);
    boot(a);
    start(b);
    pass(2000);
    sh(SAME "a b && test $(cat b/index) = one");
    sh("cd a" SAVED " && grep -q onhalf */index");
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
    pass(2000);
    for (int i = 0; i < 16; i++) {
        assert_int_equal(pwrite(fd, "xy", 2, i), 2);
        pass(2000);
    }
    says(a->report.skipped, "a/index is not mirrored: it stays open");
    sh("test $(cat b/index) = one && test -e b/lock");
    close(fd);
    pass(500);
    assert_string_equal(a->report.skipped, "");
    sh(SAME "a b");
    close(resting);
}

/* ---- files that grow ----------------------------------------------------- */

static int open_new(const char *path)
{
    return open(path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
}

static void append_random(int fd, size_t len)
{
    static char bytes[1 << 22];

    sqlite3_randomness((int)len, bytes);
    assert_int_equal(write(fd, bytes, len), len);
}

static void a_growing_file_costs_about_its_new_bytes(void **state)
{
    struct stat before, after;
    int fd;

    (void)state;
    start(a);
    run_sql("app.db.files",
            "CREATE TABLE cost(bytes); CREATE TRIGGER t AFTER INSERT ON data "
            "BEGIN INSERT INTO cost VALUES(length(new.bytes)); END");
    fd = open_new("a/journal");
    append_random(fd, 3000000);
    pass(2000);
    assert_int_equal(stat("b/journal", &before), 0);
    run_sql("app.db.files", "DELETE FROM cost");
    for (int i = 0; i < 40; i++) {
        append_random(fd, 5000);
        pass(1100);
        sh("cmp a/journal b/journal");
        assert_int_equal(stat("b/journal", &after), 0);
        assert_int_equal(after.st_ino, before.st_ino);
    }
    /* One chunk was completed meanwhile. */
    assert_in_range(count("SELECT sum(bytes) FROM cost"), 40 * 5000,
                    MIRROR_CHUNK_BYTES + 40 * (5000 + MIRROR_PIECE_BYTES));
    assert_string_equal(a->report.skipped, "");
    boot(b);
    change("rm -r b" STATE);
    sh("test ! -e b" SAVED);
    close(fd);
    change("rm a/journal");
    assert_int_equal(count("SELECT count(*) FROM data"), 0);
}

static void a_change_in_the_middle_of_a_growing_file_is_found(void **state)
{
    int fd;

    (void)state;
    start(a);
    fd = open_new("a/x");
    append_random(fd, 4000000);
    for (off_t at = 1100000; at < 3000000; at += 600000) {
        pass(3000);
        assert_int_equal(pwrite(fd, "changed", 7, at), 7);
        append_random(fd, 100);
        pass(20000);
        sh("cmp a/x b/x");
    }
    assert_int_equal(pwrite(fd, "changed", 7, 3000000), 7);
    append_random(fd, 100);
    pass(1100);
    close(fd);
    pass(1000);
    sh("cmp a/x b/x");
}

static void a_part_of_a_file_that_changes_in_place_is_withdrawn(void **state)
{
    int fd;

    (void)state;
    start(a);
    fd = open_new("a/x");
    append_random(fd, 4000000);
    for (int i = 0; i < 30 && count("SELECT count(*) FROM data") == 0; i++) {
        now_ms += STEP_MS;
        step(a);
    }
    assert_int_equal(pwrite(fd, "changed", 7, 0), 7);
    now_ms += 1000;
    pass(2000);
    sh("test ! -e b/x");
    pass(RESTED_MS);
    sh("cmp a/x b/x");
    close(fd);
}

/* As LevelDB: CURRENT names an open manifest, whose last line names a segment.
 */
static void compact(int *manifest, unsigned number, bool reopens)
{
    char text[160];

    snprintf(text, sizeof text, "head -c %ld /dev/urandom >a/segment%u",
             random() % 2 * 1500000 + 10, number);
    sh(text);
    if (reopens) {
        close(*manifest);
        snprintf(text, sizeof text, "a/manifest%u", number);
        *manifest = open_new(text);
    }
    assert_true(dprintf(*manifest, "segment%u\n", number) > 0);
    snprintf(text, sizeof text,
             "cd a && echo manifest%u >new && mv new CURRENT", number);
    if (reopens) {
        sh(text);
    }
    snprintf(text, sizeof text,
             "cd a && rm -f $(ls | grep -vx -e CURRENT -e segment%u -e $(cat "
             "CURRENT))",
             number);
    sh(text);
}

static void each_stored_state_of_a_store_has_the_files_that_it_names(
    void **state)
{
    int manifest = -1;

    (void)state;
    start(a);
    compact(&manifest, 0, true);
    pass(2000);
    for (unsigned i = 1; i <= 60; i++) {
        compact(&manifest, i, i % 7 == 0);
        if (random() % 2 == 0) {
            (void)mirror_take_ticket(a->mirror, ++ticket, now_ms);
        }
        for (long k = random() % 6; k > 0; k--) {
            now_ms += random() % 2 * 700 + 1;
            step(a);
            while (step(b)) {
            }
            sh("cd b && m=$(cat CURRENT) && test -s $m && test -s $(tail -n 1 "
               "$m)");
        }
    }
    pass(8000);
    sh(SAME "a b");
    close(manifest);
}

static void an_open_log_does_not_keep_a_ticket_from_a_deletion(void **state)
{
    int fd;

    (void)state;
    start(a);
    fd = open_new("a/journal");
    change("touch a/lock");
    append_random(fd, 100);
    sh("rm a/lock");
    assert_int_equal(commit(a, LANE_SMALL), 1);
    halt(a);
    start(b);
    sh(SAME "a b");
    close(fd);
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
        TEST(a_growing_file_costs_about_its_new_bytes),
        TEST(a_change_in_the_middle_of_a_growing_file_is_found),
        TEST(a_part_of_a_file_that_changes_in_place_is_withdrawn),
        TEST(each_stored_state_of_a_store_has_the_files_that_it_names),
        TEST(an_open_log_does_not_keep_a_ticket_from_a_deletion),
    };

    setenv("TMPDIR", "/var/tmp", 1); /* A sync has no effect on tmpfs. */
    return cmocka_run_group_tests(tests, NULL, NULL);
}
