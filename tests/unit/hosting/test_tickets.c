/* What the mirror has stored when it returns a ticket of the node. */
#include "tests/unit/hosting/hosts.h"

#include <sys/wait.h>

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

static void no_ticket_waits_for_a_file_that_is_rewritten_constantly(
    void **state)
{
    (void)state;
    start(a);
    change("seq 400000 >a/requests");
    for (int i = 0; i < 10; i++) {
        sh("echo x >>a/requests");
        assert_int_equal(commit(a, LANE_LARGE) > 0, i < 2);
    }
    pass(61000);
    sh(SAME "a b && echo x >>a/requests");
    assert_true(commit(a, LANE_LARGE) > 0);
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
        TEST(no_ticket_waits_for_a_file_that_is_rewritten_constantly),
        TEST(a_failed_mirror_returns_no_ticket),
        TEST(a_restarted_mirror_first_finds_what_it_has_missed),
        TEST(a_dead_main_process_delays_a_ticket_only_briefly),
        TEST(a_new_file_is_stored_without_a_ticket_or_a_delay),
        TEST(the_last_request_queues_the_files_of_an_exit),
        TEST(the_wait_is_a_duration_of_at_most_5_s),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
