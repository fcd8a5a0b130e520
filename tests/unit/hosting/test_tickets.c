/* What the mirror has stored when it returns a ticket of the node. */
#include "tests/unit/hosting/hosts.h"

#include <sys/wait.h>

#include "hosting/mirror/heat.h"

static void lose_a(void)
{
    halt(a);
    start(b);
}

static void a_ticket_covers_files_renames_and_deletions(void **state)
{
    (void)state;
    start(a);
    change("mkdir a/d && echo 1 | tee a/d/x a/lock >a/key");
    sh("cd a && mkdir -p n/e/w && echo 2 | tee n/e/w/y >key && mv d e && "
       "rm lock && seq 400000 >large && ln key other && cp -a . ../expected");
    commit(a, LANE_LARGE);
    lose_a();
    sh(SAME "expected b");
}

static void a_ticket_without_a_changed_file_needs_no_step(void **state)
{
    int fd;

    (void)state;
    start(a);
    fd = open("a/open", O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
    change("echo 1 >a/x");
    assert_int_equal(write(fd, "x", 1), 1);
    sh("echo 1 >>a/excluded.log");
    assert_int_equal(commit(a, LANE_LARGE), 0);
    close(fd);
    assert_int_equal(commit(a, LANE_LARGE), 1);
}

/* Django moves a large upload into place, commits, and closes it afterwards. */
static void a_ticket_covers_a_file_that_is_renamed_while_it_is_open(
    void **state)
{
    int fds[2];

    (void)state;
    start(a);
    pass(1000);
    sh("seq 400000 | tee x y >expected");
    fds[0] = open("x", O_WRONLY | O_CLOEXEC);
    fds[1] = open("y", O_WRONLY | O_CLOEXEC);
    sh("mv x a && mkdir a/d && mv y a/d");
    commit(a, LANE_LARGE);
    lose_a();
    sh("cmp expected b/x && cmp expected b/d/y");
    close(fds[0]);
    close(fds[1]);
}

static void a_ticket_covers_the_other_names_of_a_symbolic_link(void **state)
{
    (void)state;
    start(a);
    change("ln -s nowhere a/x && ln -P a/x a/y");
    run_sql("app.db.files", "UPDATE entries SET gid = 7 WHERE path = 'x'");
    sh("chgrp -h $(id -g) a/y");
    commit(a, LANE_LARGE);
    assert_int_equal(count("SELECT count(*) FROM entries WHERE gid = 7"), 0);
}

static void a_replaced_directory_is_noticed(void **state)
{
    (void)state;
    start(a);
    change("mkdir new && echo 1 >new/x");
    sh("mv a old && mv new a");
    commit(a, LANE_LARGE);
    lose_a();
    sh("test -e b/x");
}

static void the_small_lane_does_not_wait_for_a_large_file(void **state)
{
    (void)state;
    start(a);
    change("seq 2000000 >a/old");
    sh("mv a/old a/new && echo 1 >a/small");
    assert_int_equal(commit(a, LANE_SMALL), 1);
    assert_false(has_stored(a, LANE_LARGE));
    lose_a();
    sh("test -e b/small && cmp a/new b/old");
}

static void a_file_that_is_renamed_after_the_scan_is_still_awaited(void **state)
{
    (void)state;
    start(a);
    pass(1000);
    sh("seq 2000000 >a/x");
    commit(a, LANE_SMALL);
    sh("mv a/x a/y");
    for (int i = 0; i < 100 && !has_stored(a, LANE_LARGE); i++, now_ms++) {
        step(a);
    }
    assert_true(has_stored(a, LANE_LARGE));
    lose_a();
    sh("cmp a/y b/y");
}

static void a_ticket_covers_a_file_that_takes_the_path_of_an_open_one(
    void **state)
{
    int fd;

    (void)state;
    start(a);
    change("mkdir a/d && echo old >a/d/x");
    fd = open("a/d/x", O_WRONLY | O_CLOEXEC);
    assert_int_equal(write(fd, "x", 1), 1);
    pass(500);
    assert_int_equal(write(fd, "x", 1), 1);
    sh("mkdir e && echo new >e/x && mv a/d f && mv e a/d");
    commit(a, LANE_LARGE);
    lose_a();
    close(fd);
    sh("grep -q new b/d/x");
}

/* As commit(), but each step takes 20 ms. Returns the duration. */
static int64_t timed_commit(void)
{
    int64_t began_ms = now_ms;

    give_ticket(a);
    for (; !has_stored(a, LANE_LARGE); now_ms += 20) {
        assert_true(now_ms < began_ms + 5000);
        step(a);
    }
    return now_ms - began_ms;
}

static void append(const char *path, size_t len)
{
    static const char bytes[20000];
    int fd = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);

    assert_int_equal(write(fd, bytes, len), len);
    close(fd);
}

/* Returns for how long commits have waited for the log. */
static int64_t log_until_exempt(const char *path)
{
    int64_t total_ms = 0, wait_ms;

    do {
        append(path, 2);
        total_ms += wait_ms = timed_commit();
        assert_int_equal(counts_commit(a), wait_ms == 0);
    } while (wait_ms > 0 && total_ms < 5000);
    return total_ms;
}

static void commits_stop_waiting_for_a_log_and_are_counted(void **state)
{
    (void)state;
    start(a);
    change("seq 400000 >a/requests");
    assert_in_range(log_until_exempt("a/requests"), 1000, 1200);
    for (int i = 0; i < 10; i++) {
        append("a/requests", 2);
        assert_int_equal(timed_commit(), 0);
        assert_true(counts_commit(a));
    }
    pass(1000);
    assert_false(counts_commit(a));
    pass(61000);
    sh(SAME "a b && echo x >>a/requests");
    assert_true(commit(a, LANE_LARGE) > 0);
}

static void a_ticket_covers_the_last_piece_of_an_upload(void **state)
{
    (void)state;
    start(a);
    for (int i = 0; i < 6; i++) {
        pass(STEP_MS);
        append("a/upload", 10);
    }
    commit(a, LANE_LARGE);
    lose_a();
    sh("cmp a/upload b/upload");
}

/* Together, these waits are longer than those that exempt a log. */
static void an_upload_with_a_commit_for_each_piece_is_no_log(void **state)
{
    (void)state;
    start(a);
    for (int i = 0; i < 80; i++) {
        append("a/upload", 20000);
        assert_true(timed_commit() > 0);
    }
    lose_a();
    sh("cmp a/upload b/upload");
}

static void a_file_is_not_exempted_while_a_commit_waits_for_it(void **state)
{
    (void)state;
    start(a);
    sh("truncate -s 56M a/upload");
    timed_commit();
    for (int i = 0; i < 6; i++) {
        sh("echo x | dd of=a/upload conv=notrunc status=none");
        (void)mirror_read_events(a->mirror, now_ms);
    }
    assert_true(timed_commit() > 1100);
}

static void close_often(const char *prefix, unsigned files, int closes)
{
    for (unsigned i = 0; i < files; i++) {
        char path[32];

        snprintf(path, sizeof path, "%s%u", prefix, i);
        for (int k = 0; k < closes; k++) {
            append(path, 1);
            (void)mirror_read_events(a->mirror, now_ms);
        }
    }
    pass(1000);
}

static void only_other_hot_files_displace_a_log(void **state)
{
    (void)state;
    halt(b);
    halt(c);
    start(a);
    log_until_exempt("a/requests");
    close_often("a/cold", HEAT_FILES_MAX + 1, 1);
    assert_int_equal(log_until_exempt("a/requests"), 0);
    close_often("a/hot", HEAT_FILES_MAX, 4);
    assert_in_range(log_until_exempt("a/requests"), 1000, 1200);
}

static void a_failed_mirror_returns_no_ticket(void **state)
{
    (void)state;
    start(a);
    pass(1000);
    run_sql("app.db.files",
            "CREATE TRIGGER t BEFORE INSERT ON data BEGIN SELECT raise(FAIL, "
            "'x'); END");
    sh("echo 1 >a/x");
    assert_false(mirror_take_ticket(a->mirror, ++ticket, now_ms));
    pass(2000);
    assert_false(has_stored(a, LANE_SMALL) || has_stored(a, LANE_LARGE));
    run_sql("app.db.files", "DROP TRIGGER t");
    pass(1000);
    assert_true(has_stored(a, LANE_SMALL) && has_stored(a, LANE_LARGE));
}

static void a_restarted_mirror_first_finds_what_it_has_missed(void **state)
{
    struct mirror_request request;

    (void)state;
    start(a);
    request = a->request;
    boot(a);
    a->request = request;
    sh("mkdir a/d && echo 1 >a/d/x");
    commit(a, LANE_LARGE);
    lose_a();
    sh("test -e b/d/x");
}

/* systemd restarts a service before the companion knows the new pid. */
static void a_dead_main_process_delays_a_ticket_only_briefly(void **state)
{
    (void)state;
    start(a);
    pass(1000);
    a->request.program = fork();
    if (a->request.program == 0) {
        _exit(0);
    }
    waitpid(a->request.program, NULL, 0);
    sh("echo 1 >a/x");
    assert_in_range(commit(a, LANE_LARGE), 2, 4);
    lose_a();
    sh("test -e b/x");
}

static void a_new_file_is_stored_without_a_ticket_or_a_delay(void **state)
{
    (void)state;
    start(a);
    pass(1000);
    sh("echo 1 >a/x");
    assert_true(mirror_read_events(a->mirror, now_ms));
    step(a);
    lose_a();
    sh("test -e b/x");
}

static void the_last_request_queues_the_files_of_an_exit(void **state)
{
    (void)state;
    start(a);
    change("echo 1 >a/x");
    sh("echo 2 >a/x");
    a->request.phase = MIRROR_STANDBY;
    mirror_record_exit(a->mirror, &a->request, now_ms);
    boot(a);
    start(a);
    pass(1000);
    sh("grep -q 2 a/x && grep -q 2 b/x");
}

static void the_wait_is_a_duration_of_at_most_5_s(void **state)
{
    static const struct {
        const char *text;
        int64_t ms;
    } rows[] = {{"0", 0},     {"3", 3000},    {"500ms", 500}, {"1.5s", 1500},
                {"5s", 5000}, {"5001ms", -1}, {"500", -1},    {"", -1}};

    (void)state;
    assert_int_equal(a->options.wait_ms, 2000);
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct mirror_flags flags = {0};
        struct failure failure = {0};

        mirror_flags_add(&flags, MIRROR_FLAG_FILES, "a");
        mirror_flags_add(&flags, MIRROR_FLAG_WAIT, rows[i].text);
        assert_int_equal(
            mirror_options_parse(&a->options, "app.db", &flags, &failure)
                ? (int64_t)a->options.wait_ms
                : -1,
            rows[i].ms);
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_ticket_covers_files_renames_and_deletions),
        TEST(a_ticket_without_a_changed_file_needs_no_step),
        TEST(a_ticket_covers_a_file_that_is_renamed_while_it_is_open),
        TEST(a_ticket_covers_the_other_names_of_a_symbolic_link),
        TEST(a_replaced_directory_is_noticed),
        TEST(the_small_lane_does_not_wait_for_a_large_file),
        TEST(a_file_that_is_renamed_after_the_scan_is_still_awaited),
        TEST(a_ticket_covers_a_file_that_takes_the_path_of_an_open_one),
        TEST(commits_stop_waiting_for_a_log_and_are_counted),
        TEST(a_ticket_covers_the_last_piece_of_an_upload),
        TEST(an_upload_with_a_commit_for_each_piece_is_no_log),
        TEST(a_file_is_not_exempted_while_a_commit_waits_for_it),
        TEST(only_other_hot_files_displace_a_log),
        TEST(a_failed_mirror_returns_no_ticket),
        TEST(a_restarted_mirror_first_finds_what_it_has_missed),
        TEST(a_dead_main_process_delays_a_ticket_only_briefly),
        TEST(a_new_file_is_stored_without_a_ticket_or_a_delay),
        TEST(the_last_request_queues_the_files_of_an_exit),
        TEST(the_wait_is_a_duration_of_at_most_5_s),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
