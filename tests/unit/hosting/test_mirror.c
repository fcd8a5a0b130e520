/* What the mirror stores, what it leaves alone, and what it saves. */
#include "tests/unit/hosting/hosts.h"

#include <sys/wait.h>

static int begin_to_write(const char *path)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);

    assert_int_equal(write(fd, "half", 4), 4);
    return fd;
}

static void standbys_get_content_modes_times_and_links(void **state)
{
    (void)state;
    start(a);
    change(
        "cd a && mkdir -p d/e empty && seq 400000 >d/e/big && : >nothing && "
        "echo k >key && chmod 600 key && chmod 710 d && touch -d @-5.5 key && "
        "ln -s ../outside link && mkdir ../outside && echo x >../outside/x && "
        "echo j >my-journal && echo m >my-marmot && "
        "echo n >\"$(printf 'x\\377\\ny')\"");
    sh(SAME "a b && test ! -e b" SAVED);
    sh("test \"$(stat -c %a%y a/key)\" = \"$(stat -c %a%y b/key)\"");
    sh("test $(stat -c %a b/d) = 710 && test -L b/link");
    assert_int_equal(
        count("SELECT count(*) FROM entries WHERE path = 'link/x'"), 0);
}

static void a_rename_reuses_chunks_and_a_deletion_frees_them(void **state)
{
    (void)state;
    start(a);
    change("mkdir a/d && seq 400000 >a/d/big");
    change("mv a/d a/e");
    sh(SAME "a b");
    assert_int_equal(count("SELECT max(id) FROM data"), 6);
    change("rm -r a/e");
    assert_int_equal(count("SELECT count(*) FROM data"), 0);
    sh(SAME "a b && test ! -e b" SAVED);
}

static void small_files_are_stored_in_order_and_only_if_changed(void **state)
{
    (void)state;
    start(a);
    change("cd a && for i in $(seq 50); do echo $i >$i; done");
    assert_int_equal(count("SELECT count(*) FROM chunks x, chunks y "
                           "WHERE x.data < y.data AND x.hash > y.hash"),
                     0);
    change("echo 1 >a/1 && echo x >a/2");
    assert_int_equal(count("SELECT max(id) FROM data"), 51);
    assert_int_equal(count("SELECT count(*) FROM data"), 50);
    change("rm -r b" STATE);
    sh(SAME "a b && test ! -e b" SAVED);
}

static void a_large_file_does_not_hold_up_a_small_one(void **state)
{
    (void)state;
    start(a);
    sh("truncate -s 16M a/big");
    for (int i = 0; i < 10; i++, now_ms += STEP_MS) {
        step(a);
        step(b);
        if (i == 4) {
            sh("echo 1 >a/small");
        }
    }
    sh("test -e b/small && test ! -e b/big");
    change("echo changed | dd of=a/big conv=notrunc status=none");
    sh(SAME "a b");
}

static void git_references_never_precede_their_objects(void **state)
{
    (void)state;
    start(a);
    change("mkdir -p a/r/objects/pack a/r/refs && echo 1 >a/r/refs/main");
    sh("truncate -s 16M a/r/objects/pack/p && "
       "echo 2 | tee a/r/refs/main a/r/refs/new >a/other");
    for (int i = 0; i < 10; i++, now_ms += STEP_MS) {
        step(a);
        step(b);
    }
    sh("test -e b/other -a ! -e b/r/objects/pack/p");
    sh("grep -q 1 b/r/refs/main && test ! -e b/r/refs/new");
    pass(1000);
    sh(SAME "a b");
    sh("cd a/r/refs && touch ../objects/o $(seq 300)");
    stop(a);
    start(b);
    sh(SAME "a b");
}

static void a_new_copy_at_another_path_needs_a_name(void **state)
{
    (void)state;
    a->options.roots->is_named = b->options.roots->is_named = false;
    start(a);
    sh("touch a/x b/own");
    pass(4000);
    assert_false(b->report.ready);
    says(b->report.failed, "/a on another host");
    sh("test -e c/x -a -e b/own -a ! -e b/x");
    b->options.roots->is_named = true;
    pass(2000);
    sh(SAME "a b");
}

static void a_copy_does_not_begin_a_second_mirror_by_itself(void **state)
{
    (void)state;
    start(a);
    change("touch a/x");
    boot(b);
    strcpy(b->options.files_db, "./wrong.db.files");
    pass(4000);
    assert_false(b->report.ready);
    says(b->report.failed, "belongs to another mirror");
    change("touch b/.marmot-import");
    assert_true(b->report.ready);
}

static void an_uploaded_sqlite_file_keeps_its_bytes(void **state)
{
    (void)state;
    start(a);
    run_sql("upload", "CREATE TABLE t(a)");
    change("cp upload a/map.gpkg && touch a/.marmots a/x-marmot-slot.png");
    sh(SAME "a b && cmp upload b/map.gpkg");
}

static void a_local_database_in_use_is_named_and_survives_a_crash(void **state)
{
    (void)state;
    start(a);
    run_sql("a/cache.db", "PRAGMA journal_mode = WAL; CREATE TABLE t(a)");
    pass(2000);
    sh("sqlite3 a/cache.db '.dbconfig no_ckpt_on_close on' "
       "'INSERT INTO t VALUES(7)' >/dev/null");
    pass(32000);
    says(a->report.skipped,
         "cache.db is not mirrored: it is a SQLite database");
    says(b->report.skipped, "cache.db is outdated");
    boot(a);
    start(a);
    sh("test -s a/cache.db-wal -a ! -e b/cache.db-wal -a ! -e a" SAVED);
    stop(a);
    start(b);
    change("sqlite3 b/cache.db 'INSERT INTO t VALUES(8)'");
    sh(SAME "a b && test $(sqlite3 a" SAVED
            "/*/cache.db 'SELECT a FROM t') = 7");
    assert_string_equal(c->report.skipped, "");
}

static void a_pipe_is_no_problem_and_replaces_its_file(void **state)
{
    (void)state;
    start(a);
    change("touch a/x");
    change("rm a/x && mkfifo a/x a/y");
    assert_string_equal(a->report.skipped, "");
    sh("test ! -e b/x");
    stop(a);
    assert_false(a->report.incomplete);
    start(b);
    change("touch b/x b/y");
    sh(SAME "a b");
}

static void saved_logs_locks_and_empty_files_need_no_attention(void **state)
{
    static const char *const uploads[] = {"echo report >b/x.lock",
                                          "seq 9 >b/x.pid", "echo 4711 >b/x",
                                          "printf 'a\\0\\n' >b/x_log"};

    (void)state;
    start(a);
    change("mkdir b/run && echo 4711 >b/run/app.pid && touch b/LOCK b/x.lock");
    change("date >b/error_log && date >b/app.log.1 && touch b/emptied.png");
    sh(SAME "a b && grep -q 4711 b" SAVED "/*/run/app.pid");
    assert_string_equal(b->report.saved, "");
    for (size_t i = 0; i < sizeof uploads / sizeof *uploads; i++) {
        change(uploads[i]);
        says(b->report.saved, "has files that the mirror lacks: x");
        change("rm b" SAVED "/*/x*");
        assert_string_equal(b->report.saved, "");
    }
    change("date >b/000003.log.1");
    says(b->report.saved, "lacks: 000003.log.1;");
    change("for n in $(seq 50); do date >b/upload$n; done");
    says(b->report.saved, ", ...; some may be outdated");
}

static void a_file_that_outgrows_the_limit_is_reported_everywhere(void **state)
{
    (void)state;
    start(a);
    change("echo old >a/x");
    change("truncate -s 1073741825 a/x");
    halt(a);
    says(b->report.skipped, "b/x is outdated");
    start(b);
    pass(2000);
    says(b->report.skipped, "b/x is outdated");
    change("touch b/x");
    assert_string_equal(b->report.skipped, "");
    assert_string_equal(c->report.skipped, "");
}

static void a_removed_exclusion_brings_the_files(void **state)
{
    (void)state;
    a->options.rules = (struct directory_rules){0};
    start(a);
    change("echo 1 >a/x.log");
    b->options.rules = a->options.rules;
    boot(b);
    change("test ! -e b/x.log");
    sh(SAME "a b");
}

static void an_existing_application_waits_for_an_import(void **state)
{
    (void)state;
    run_sql("app.db", "CREATE TABLE t(a)");
    sh("echo right >a/key && echo wrong >b/key && echo right >c/key");
    pass(4000);
    assert_false(a->report.ready || b->report.ready);
    says(b->report.failed, "marmot files import");
    change("touch a/.marmot-import");
    assert_true(a->report.ready && !b->report.ready);
    start(a);
    pass(2000);
    assert_true(b->report.ready);
    sh("grep -q right b/key && grep -q wrong b" SAVED "/*/key");
    sh("test ! -e c" SAVED " && test ! -e a/.marmot-import");
}

static void an_interrupted_import_continues_only_on_its_host(void **state)
{
    (void)state;
    run_sql("app.db", "CREATE TABLE t(a)");
    sh("truncate -s 8M a/big && touch a/.marmot-import");
    start(a);
    for (int i = 0; i < 5; i++, now_ms += STEP_MS) {
        step(a);
    }
    assert_int_equal(count("SELECT count(*) FROM data"), 1);
    halt(a);
    pass(4000);
    assert_false(b->report.ready);
    says(b->report.failed, "another host is importing");
    boot(a);
    start(a);
    pass(2000);
    sh("cmp a/big b/big");
}

static void a_directory_that_is_replaced_at_rest_is_refilled(void **state)
{
    (void)state;
    start(a);
    change("echo right >a/key && echo 1 >a/old");
    stop(a);
    change("mv a disk && mkdir a && echo wrong >a/key && rm -r b");
    start(a);
    sh(SAME "a b && grep -q right a/key && test -e a/old");
    sh("grep -q wrong a" SAVED "/*/key");
}

static void a_standby_saves_and_undoes_its_own_changes(void **state)
{
    (void)state;
    start(a);
    change("mkdir a/d outside && echo 1 | tee a/x >a/d/y");
    change(
        "echo 2 | tee b/x b/extra >a/d/z && rm -r b/d && ln -s ../outside b/d");
    sh(SAME "a b && rmdir outside && grep -q 1 a/x");
    sh("cd b" SAVED " && grep -q 2 */x && grep -q 2 */extra && test -L */d");
}

static void a_stored_path_cannot_leave_the_directory(void **state)
{
    (void)state;
    halt(b);
    start(a);
    change("echo 1 >a/x");
    run_sql("app.db.files",
            "UPDATE entries SET path = '../x' WHERE path = 'x'");
    boot(b);
    pass(4000);
    says(b->report.failed, "invalid entry");
    assert_false(b->report.ready);
    sh("test ! -e x");
}

static void late_news_of_a_crash_lets_no_unfinished_file_through(void **state)
{
    siginfo_t info;

    (void)state;
    start(a);
    a->request.program = getpid();
    change("echo whole >a/x");
    a->request.program = fork();
    if (a->request.program == 0) {
        begin_to_write("a/x");
        raise(SIGKILL);
    }
    assert_int_equal(
        waitid(P_PID, (id_t)a->request.program, &info, WEXITED | WNOWAIT), 0);
    pass(2000);
    waitpid(a->request.program, NULL, 0);
    pass(2000);
    a->request.crashed = true;
    stop(a);
    start(b);
    sh("grep -q whole b/x && grep -q half a/x");
}

static void a_file_that_never_rests_is_stored(void **state)
{
    (void)state;
    start(a);
    for (int i = 0; i < 10; i++) {
        close(begin_to_write("a/busy"));
        pass(STEP_MS);
    }
    sh(SAME "a b");
}

static void files_beyond_the_limits_are_reported_and_stay(void **state)
{
    (void)state;
    start(a);
    change("truncate -s 1073741825 a/huge");
    says(a->report.skipped, "a/huge is not mirrored: it is larger than 1 GiB");
    stop(a);
    start(b);
    boot(a);
    run_sql("app.db.files", "UPDATE commits SET entries = 499999");
    change("echo 1 >b/last");
    change("echo 1 >b/over");
    says(b->report.skipped, "b/over is not mirrored: the directory has more");
    says(a->report.skipped, "a/huge");
    change("test -e c/last -a ! -e c/over && rm a/huge b/last");
    assert_string_equal(a->report.skipped, "");
    assert_string_equal(b->report.skipped, "");
    sh(SAME "b c");
}

static void a_path_beyond_the_limit_is_reported(void **state)
{
    (void)state;
    start(a);
    change(
        "n=$(printf %0250d 0) && mkdir -p a/$n/$n/$n/$n && cd a/*/*/*/* && "
        "touch $(printf '%020d %021d' 0 0)");
    says(a->report.skipped, "its path is longer");
    sh("test $(ls b/*/*/*/*) = $(printf %020d 0)");
}

static void a_backlog_is_reported(void **state)
{
    (void)state;
    start(a);
    sh("truncate -s 8M a/big");
    for (int i = 0; i < 3; i++, now_ms += 30000) {
        step(a);
    }
    says(a->report.lagging, "/a have waited");
    pass(STEP_MS);
    assert_string_equal(a->report.lagging, "");
}

static void a_deposed_host_stores_nothing_whatever_its_clock(void **state)
{
    (void)state;
    start(a);
    start(b);
    change("echo 1 >a/late");
    pass(2000);
    says(a->report.failed, "lost the role");
    a->request.phase = MIRROR_STANDBY;
    change("echo 1 >b/new");
    sh(SAME "a c && test -e c/new -a ! -e c/late -a -e a" SAVED "/*/late");
}

static bool deposes;

/* Lets b take over just before the next write transaction of the mirror. */
static int depose_before_write(unsigned event, void *db, void *statement,
                               void *text)
{
    (void)event;
    (void)statement;
    if (deposes && strstr(text, "BEGIN IMMEDIATE") != NULL &&
        strstr(sqlite3_db_filename(db, "main"), "app.db.files") != NULL) {
        deposes = false;
        start(b);
    }
    return 0;
}

static int trace_writes(sqlite3 *db, char **error, const void *api)
{
    (void)error;
    (void)api;
    return sqlite3_trace_v2(db, SQLITE_TRACE_STMT, depose_before_write, db);
}

static void a_host_deposed_during_a_step_stores_nothing(void **state)
{
    (void)state;
    sqlite3_auto_extension((void (*)(void))trace_writes);
    start(a);
    pass(2000);
    sqlite3_reset_auto_extension();
    sh("echo 1 >a/late");
    deposes = true;
    pass(2000);
    assert_false(deposes);
    assert_int_equal(count("SELECT count(*) FROM entries WHERE path = 'late'"),
                     0);
    sh("test ! -e b/late -a ! -e c/late");
}

static void a_claim_needs_a_valid_lease(void **state)
{
    (void)state;
    start(a);
    b->request = (struct mirror_request){.phase = MIRROR_STARTING, .run = 1};
    pass(4000);
    assert_false(b->report.ready);
    says(b->report.failed, "lost the role");
}

static void the_source_keeps_its_backlog_through_a_crash(void **state)
{
    (void)state;
    start(a);
    run_sql("app.db.files",
            "CREATE TRIGGER t BEFORE INSERT ON data BEGIN SELECT raise(FAIL, "
            "'x'); END");
    change("echo 1 >a/x");
    sh("test ! -e b/x");
    boot(a);
    run_sql("app.db.files", "DROP TRIGGER t");
    pass(1000);
    start(a);
    pass(1000);
    sh("test -e b/x");
}

static void edits_after_a_stop_are_saved_and_undone(void **state)
{
    (void)state;
    start(a);
    sh("echo 1 >a/x");
    stop(a);
    change("echo 2 >a/x");
    start(a);
    pass(1000);
    sh("grep -q 1 a/x && grep -q 1 b/x && grep -q 2 a" SAVED "/*/x");
}

static void a_deletion_survives_a_stop_without_the_database(void **state)
{
    (void)state;
    start(a);
    change("touch a/x");
    run_sql("app.db.files",
            "CREATE TRIGGER t BEFORE INSERT ON commits BEGIN "
            "SELECT raise(FAIL, 'x'); END");
    sh("rm a/x");
    stop(a);
    boot(a);
    run_sql("app.db.files", "DROP TRIGGER t");
    start(a);
    pass(2000);
    sh("test ! -e a/x -a ! -e b/x");
}

static void a_file_that_a_power_cut_has_emptied_is_restored(void **state)
{
    (void)state;
    start(a);
    sh("echo 1 >a/x");
    stop(a);
    boot(a);
    run_sql("a" STATE "/.marmot-index", "UPDATE position SET boot = 'x'");
    sh(": >a/x");
    start(a);
    sh("grep -q 1 a/x");
}

static void a_reboot_saves_only_the_files_that_have_changed(void **state)
{
    (void)state;
    start(a);
    change("echo 1 | tee a/deleted a/replaced >a/edited");
    halt(b);
    run_sql("b" STATE "/.marmot-index", "UPDATE position SET boot = 'x'");
    change("rm a/deleted a/edited && echo 2 | tee a/replaced >b/edited");
    boot(b);
    pass(2000);
    sh(SAME "a b && test \"$(ls b" SAVED "/*)\" = edited");
}

static void a_corrupt_index_is_rebuilt(void **state)
{
    (void)state;
    start(a);
    change("echo 1 >a/x");
    boot(b);
    change("seq 1000 >b" STATE "/.marmot-index && echo 2 >a/y");
    sh(SAME "a b && test ! -e b" SAVED);
}

static void a_program_can_restore_its_own_backup(void **state)
{
    (void)state;
    start(a);
    change("mkdir a/d && echo 1 >a/d/x");
    change("tar cf backup a && echo 2 | tee a/d/x >a/d/later");
    change("rm -r a");
    sh("test ! -e a -a -z \"$(ls -A b)\"");
    change("tar xf backup");
    sh(SAME "a b && grep -q 1 b/d/x && test ! -e b/d/later");
    change("mkdir new && touch new/y && mv a old && mv new a");
    sh(SAME "a b && test $(ls -A b) = y -a ! -e a" SAVED);
}

static void a_running_program_keeps_its_files_without_the_index(void **state)
{
    (void)state;
    start(a);
    change("echo 1 | tee a/x a/kept >a/deleted");
    change("rm -r a" STATE " a/deleted && echo 2 | tee a/x >a/new");
    sh(SAME "a b && grep -q 2 b/x && test -e b/new -a ! -e b/deleted");
    run_sql("app.db.files", "VACUUM INTO 'backup'");
    change("rm a/kept && echo 3 | tee a/x >a/later");
    change("sqlite3 app.db.files '.restore backup'");
    sh(SAME "a b && grep -q 3 b/x && test -e b/later -a ! -e b/kept");
    sh("test ! -e a" SAVED);
}

static void the_state_leaves_a_directory_that_has_the_database(void **state)
{
    (void)state;
    strcpy(a->options.state_parent, "a");
    start(a);
    change("touch a/x");
    sh("test $(ls -A a) = x -a -d .marmot-mirror-app.db.files/data");
}

static void a_restore_saves_the_newer_files(void **state)
{
    (void)state;
    start(a);
    change("echo 1 | tee a/x >a/deleted");
    run_sql("app.db.files", "VACUUM INTO 'backup'");
    change("echo 2 | tee a/x >a/new && rm a/deleted");
    stop(a);
    halt(b);
    sh("sqlite3 app.db.files '.restore backup'");
    start(a);
    change("cd a && touch $(seq 20)");
    boot(b);
    pass(1000);
    sh(SAME "a b && grep -q 1 b/x && test -e b/deleted -a ! -e b/new");
    sh("grep -q 2 b" SAVED "/*/x && test -e a" SAVED "/*/new");
}

static void a_long_absent_host_learns_of_forgotten_deletions(void **state)
{
    (void)state;
    start(a);
    change("touch a/x a/y");
    halt(b);
    change("rm a/x");
    run_sql("app.db.files",
            "UPDATE commits SET version = version + 100000 "
            "WHERE version = (SELECT max(version) FROM commits)");
    change("touch a/z");
    assert_int_equal(count("SELECT count(*) FROM entries"), 3);
    boot(b);
    pass(1000);
    sh(SAME "a b && test ! -e b" SAVED);
}

static void an_overflow_of_inotify_loses_nothing(void **state)
{
    int fds[2];

    (void)state;
    start(a);
    change("touch a/deleted");
    fds[0] = begin_to_write("a/0.log");
    fds[1] = begin_to_write("a/1.log");
    for (int i = 0; i < 20000; i++) {
        assert_int_equal(write(fds[i % 2], "x", 1), 1);
    }
    close(fds[0]);
    close(fds[1]);
    sh("rm a/* && touch a/new");
    stop(a);
    start(b);
    sh(SAME "a b");
}

static void two_mirrors_cannot_share_a_directory(void **state)
{
    (void)state;
    sh("rmdir b && ln -s a b");
    pass(4000);
    says(b->report.failed, "another process mirrors it");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(standbys_get_content_modes_times_and_links),
        TEST(a_rename_reuses_chunks_and_a_deletion_frees_them),
        TEST(small_files_are_stored_in_order_and_only_if_changed),
        TEST(a_large_file_does_not_hold_up_a_small_one),
        TEST(git_references_never_precede_their_objects),
        TEST(a_new_copy_at_another_path_needs_a_name),
        TEST(a_copy_does_not_begin_a_second_mirror_by_itself),
        TEST(an_uploaded_sqlite_file_keeps_its_bytes),
        TEST(a_local_database_in_use_is_named_and_survives_a_crash),
        TEST(a_pipe_is_no_problem_and_replaces_its_file),
        TEST(saved_logs_locks_and_empty_files_need_no_attention),
        TEST(a_file_that_outgrows_the_limit_is_reported_everywhere),
        TEST(a_removed_exclusion_brings_the_files),
        TEST(an_existing_application_waits_for_an_import),
        TEST(an_interrupted_import_continues_only_on_its_host),
        TEST(a_directory_that_is_replaced_at_rest_is_refilled),
        TEST(a_standby_saves_and_undoes_its_own_changes),
        TEST(a_stored_path_cannot_leave_the_directory),
        TEST(late_news_of_a_crash_lets_no_unfinished_file_through),
        TEST(a_file_that_never_rests_is_stored),
        TEST(files_beyond_the_limits_are_reported_and_stay),
        TEST(a_path_beyond_the_limit_is_reported),
        TEST(a_backlog_is_reported),
        TEST(a_deposed_host_stores_nothing_whatever_its_clock),
        TEST(a_host_deposed_during_a_step_stores_nothing),
        TEST(a_claim_needs_a_valid_lease),
        TEST(the_source_keeps_its_backlog_through_a_crash),
        TEST(edits_after_a_stop_are_saved_and_undone),
        TEST(a_deletion_survives_a_stop_without_the_database),
        TEST(a_file_that_a_power_cut_has_emptied_is_restored),
        TEST(a_reboot_saves_only_the_files_that_have_changed),
        TEST(a_corrupt_index_is_rebuilt),
        TEST(a_program_can_restore_its_own_backup),
        TEST(a_running_program_keeps_its_files_without_the_index),
        TEST(the_state_leaves_a_directory_that_has_the_database),
        TEST(a_restore_saves_the_newer_files),
        TEST(a_long_absent_host_learns_of_forgotten_deletions),
        TEST(an_overflow_of_inotify_loses_nothing),
        TEST(two_mirrors_cannot_share_a_directory),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
