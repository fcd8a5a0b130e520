/* No stored state lacks a file that has only been moved. */
#include "tests/unit/hosting/hosts.h"

#include <errno.h>
#include <inttypes.h>

#include "hosting/mirror/state.h"

/* The tests tell their files apart by size. A large one takes three steps. */
#define LARGE "truncate -s 3000000 "
#define OTHER_LARGE "truncate -s 3000001 "
#define SIZES "SELECT count(DISTINCT size) FROM entries WHERE mode >> 12 = 8 "
/* The stored beginning of an open file has whole chunks. */
#define KEPT SIZES "AND size >= 1000 AND size % 524288 <> 0"
#define PARKED "SELECT count(*) FROM entries WHERE path GLOB '.marmot-moved-*'"

static int64_t kept;

static void check_state(void)
{
    assert_int_equal(count(KEPT), kept);
}

/* From now on, each stored state must have the files of at least 1,000 bytes
 * that the command creates. */
static void begin_with(const char *command)
{
    start(a);
    change(command);
    kept = count(KEPT);
    assert_true(kept > 0);
    after_step = check_state;
}

static void take_over(void)
{
    halt(a);
    start(b);
    sh(SAME "a b && " SAME "a2 b2");
}

static void commit_and_take_over(void)
{
    commit(a, LANE_LARGE);
    take_over();
}

static void a_directory_moves_to_another_mirrored_one(void **state)
{
    (void)state;
    begin_with("mkdir a/d && " LARGE "a/d/x && " OTHER_LARGE "a/d/y");
    sh("mv a/d a2/e");
    commit(a, LANE_LARGE);
    sh("mv a2/e a/f");
    commit_and_take_over();
    assert_int_equal(count(PARKED), 0);
}

static void a_slow_move_needs_no_commit(void **state)
{
    (void)state;
    begin_with("truncate -s 12000000 a/x");
    sh("mv a/x a2/x");
    for (int i = 0; i < 20; i++, now_ms += 1000) {
        step(a);
    }
    take_over();
}

static void a_stop_finishes_a_move(void **state)
{
    (void)state;
    begin_with(LARGE "a/x && " OTHER_LARGE "a2/y");
    sh("mv a/x a2 && mv a2/y a");
    stop(a);
    take_over();
}

static void a_copy_precedes_the_deletion_of_its_original(void **state)
{
    (void)state;
    begin_with(LARGE "a/x");
    sh("mkdir a2/d && cp a/x a2/d && rm a/x");
    commit_and_take_over();
}

static void a_file_moves_on_before_it_is_stored(void **state)
{
    (void)state;
    begin_with("truncate -s 12000000 a/x");
    sh("mv a/x a2/y");
    for (int i = 0; i < 8; i++, now_ms += 1000) {
        step(a);
    }
    sh("mv a2/y a2/z");
    commit_and_take_over();
}

static void new_files_take_the_names_of_rotated_ones(void **state)
{
    (void)state;
    begin_with(LARGE "a/x && " OTHER_LARGE "a/x.1");
    sh("mv a/x.1 a2/x.2 && mv a/x a/x.1 && echo new >a/x");
    commit_and_take_over();
    assert_int_equal(count(PARKED), 0);
}

static void a_file_and_a_directory_take_each_others_place(void **state)
{
    (void)state;
    begin_with("mkdir a/d && " LARGE "a/d/x && " OTHER_LARGE "a/f");
    sh("mv a/d a/f a2 && echo new >a/d && mkdir a/f && echo new >a/f/x");
    commit(a, LANE_LARGE);
    sh("mv a2/f a2/t && mkdir a2/f && mv a2/t a2/f/inner");
    commit_and_take_over();
}

static void a_held_file_beyond_the_limit_is_still_refused(void **state)
{
    (void)state;
    begin_with(LARGE "a/x");
    sh("mv a/x a2 && truncate -s 1073741825 a/x");
    commit(a, LANE_LARGE);
    says(a->report.skipped, "a/x is not mirrored: it is larger");
}

static void two_files_swap_their_names(void **state)
{
    (void)state;
    begin_with(LARGE "a/x && " OTHER_LARGE "a2/y");
    sh("mv a/x a/t && mv a2/y a/x && mv a/t a2/y");
    commit_and_take_over();
    assert_int_equal(count(PARKED " AND mode <> 0"), 0);
}

/* The chain is longer than a survey follows. */
static void forty_files_each_take_the_name_of_the_next(void **state)
{
    (void)state;
    begin_with("for n in $(seq 40); do truncate -s $((1000 + n)) a/$n; done");
    sh("for n in $(seq 40 -1 1); do mv a/$n a/$((n + 1)); done");
    commit_and_take_over();
    assert_true(count(PARKED) > 0);
    assert_int_equal(count(PARKED " AND mode <> 0"), 0);
}

/* There are more of them than one survey checks. */
static void two_large_directories_swap_their_names(void **state)
{
    (void)state;
    halt(c);
    begin_with(
        "mkdir a/d a2/e && seq 1000 1299 | "
        "awk '{ printf \"%\" $1 \"s\", 1 >(\"a/d/\" $1); close(\"a/d/\" $1); "
        "printf \"%\" ($1 + 300) \"s\", 2 >(\"a2/e/\" $1); close(\"a2/e/\" $1) "
        "}'");
    assert_int_equal(kept, 600);
    sh("mv a/d a/t && mv a2/e a/d && mv a/t a2/e");
    commit_and_take_over();
}

static void an_open_file_keeps_its_old_name_until_it_is_stored(void **state)
{
    int fd;

    (void)state;
    begin_with(LARGE "a/x");
    fd = open("a/x", O_WRONLY | O_CLOEXEC);
    sh("mv a/x a2/y");
    for (int i = 0; i < 100; i++, now_ms += STEP_MS) {
        assert_int_equal(pwrite(fd, &i, sizeof i, 0), sizeof i);
        assert_int_equal(futimens(fd, (struct timespec[]){{i, 0}, {i, 0}}), 0);
        step(a);
    }
    sh("echo 1 >a/small");
    commit(a, LANE_SMALL);
    close(fd);
    commit_and_take_over();
}

static void a_move_survives_a_restart_of_the_mirror(void **state)
{
    struct mirror_request request;

    (void)state;
    begin_with(LARGE "a/x");
    request = a->request;
    sh("mv a/x a2/y && echo new >a/x");
    give_ticket(a);
    step(a);
    boot(a);
    a->request = request;
    commit_and_take_over();
}

static void a_directory_without_watches_can_be_the_target(void **state)
{
    (void)state;
    begin_with("mkdir a2/d && " LARGE "a/x");
    close(a->second->watcher.fd);
    a->second->watcher.fd = -1;
    a->second->watcher.error = ENOSPC;
    a->second->scan_ms = now_ms + 10000;
    sh("mv a/x a2/d");
    pass(12000);
    take_over();
}

/* ext4 gives the next new file the inode number of the replaced one. */
static void a_replaced_file_does_not_wait_for_an_unrelated_one(void **state)
{
    (void)state;
    begin_with("echo old >a/state && " LARGE "a/x");
    after_step = NULL;
    sh("echo new >a/t && mv a/t a/state && truncate -s 12000000 a/large");
    assert_int_equal(commit(a, LANE_SMALL), 1);
    halt(a);
    start(b);
    sh("grep -q new b/state");
}

static int countdown;

static int move_at_statement(unsigned event, void *arg, void *s, void *text)
{
    (void)event;
    (void)arg;
    (void)s;
    (void)text;
    if (--countdown == 0) {
        sh("mv a/x a2/y && mkdir a/x");
    }
    return 0;
}

/* Each round moves the file one SQL statement later. One of these moments lies
 * between the upload's stat() and its open(). */
static void a_directory_takes_the_name_of_a_file_that_is_read(void **state)
{
    (void)state;
    begin_with("truncate -s 1000 a/x");
    for (int moment = 1;; moment++) {
        sh("touch a/x");
        countdown = moment;
        sqlite3_trace_v2(a->mirror->db.sql.db, SQLITE_TRACE_STMT,
                         move_at_statement, NULL);
        commit(a, LANE_LARGE);
        sqlite3_trace_v2(a->mirror->db.sql.db, 0, NULL, NULL);
        if (countdown > 0) {
            assert_true(moment > 1);
            break;
        }
        commit(a, LANE_LARGE);
        sh("rmdir a/x && mv a2/y a/x");
        commit(a, LANE_LARGE);
    }
}

static void a_write_in_a_moved_directory_hides_no_closed_file(void **state)
{
    int fd;

    (void)state;
    start(a);
    change("mkdir -p a/d/sub && echo old >a/d/sub/x");
    fd = open("a/d/sub/x", O_WRONLY | O_APPEND | O_CLOEXEC);
    sh("mv a/d gone && mkdir -p a/d/sub && echo new >a/d/sub/x");
    step(a);
    assert_int_equal(write(fd, "more", 4), 4);
    commit_and_take_over();
    close(fd);
}

/* That index has inode numbers in place of identities, and no departures. */
static void an_index_of_version_1_2_0_still_detects_a_move(void **state)
{
    char text[128];
    struct stat st;

    (void)state;
    begin_with(LARGE "a/x");
    stop(a);
    halt(a);
    assert_int_equal(stat("a/x", &st), 0);
    snprintf(text, sizeof text,
             "DROP TABLE departures; DROP INDEX held;"
             "UPDATE files SET inode = %" PRIu64 " WHERE path = 'x'",
             (uint64_t)st.st_ino);
    run_sql("a" STATE "/.marmot-index", text);
    boot(a);
    start(a);
    sh("mv a/x a2/y && echo new >a/x");
    commit_and_take_over();
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up_two, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_directory_moves_to_another_mirrored_one),
        TEST(a_slow_move_needs_no_commit),
        TEST(a_stop_finishes_a_move),
        TEST(a_copy_precedes_the_deletion_of_its_original),
        TEST(a_file_moves_on_before_it_is_stored),
        TEST(new_files_take_the_names_of_rotated_ones),
        TEST(a_file_and_a_directory_take_each_others_place),
        TEST(a_held_file_beyond_the_limit_is_still_refused),
        TEST(two_files_swap_their_names),
        TEST(forty_files_each_take_the_name_of_the_next),
        TEST(two_large_directories_swap_their_names),
        TEST(an_open_file_keeps_its_old_name_until_it_is_stored),
        TEST(a_move_survives_a_restart_of_the_mirror),
        TEST(a_directory_without_watches_can_be_the_target),
        TEST(a_replaced_file_does_not_wait_for_an_unrelated_one),
        TEST(a_directory_takes_the_name_of_a_file_that_is_read),
        TEST(a_write_in_a_moved_directory_hides_no_closed_file),
        TEST(an_index_of_version_1_2_0_still_detects_a_move),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
