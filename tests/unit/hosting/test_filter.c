/* The mirror leaves Marmot's files alone, and copies uploads that resemble
 * them. */
#include "base/own_mark.h"
#include "base/saved_file.h"
#include "tests/unit/hosting/hosts.h"

static void replicated_and_excluded_files_are_left_alone(void **state)
{
    (void)state;
    start(a);
    change(": >a/x.db");
    sh("for db in a/x.db b/own.db; do perl -MIO::Socket::UNIX "
       "-e 'IO::Socket::UNIX->new(Local => shift, Listen => 1)' $db-marmot; "
       "done");
    run_sql("a/x.db", "CREATE TABLE t(a)");
    run_sql("b/own.db", "CREATE TABLE t(a)");
    change(
        "echo 1 | tee a/x.db-wal a/a.log b/b.log >b/own.db-journal && "
        "mkdir a/raft && truncate -s 4K a/raft/store.db a/raft/store.ring");
    sh("test -z \"$(ls c)\" && test $(ls b | wc -l) = 4");
    sh("test $(ls a | wc -l) = 5");
    assert_string_equal(a->report.skipped, "");
}

static void an_archive_is_left_alone_even_if_it_begins_later(void **state)
{
    (void)state;
    start(a);
    change("mkdir -p a/backups/db && echo 1 >a/backups/db/1.ltx");
    own_mark_set("a/backups");
    change("mkdir a/backups/@index && echo 2 >a/backups/db/2.ltx");
    change("echo 3 | tee a/backups/db/3.ltx >a/backups/@index/1.json");
    sh("test -z \"$(ls b)\" && test $(ls a/backups/db | wc -l) = 3");
    own_mark_set("a");
    sh("mkdir a/@index");
    pass(4000);
    says(a->report.failed, "is an archive");
}

static void unmarked_directories_of_an_older_node_stay(void **state)
{
    (void)state;
    start(a);
    change(
        "mkdir -p b/raft a/old/@index/0123456789abcdef && "
        "truncate -s 4K b/raft/store.db b/raft/store.ring");
    sh("test -e b/raft/store.db -a ! -e b/old -a ! -e b" SAVED);
}

static void uploads_with_names_of_marmot_are_mirrored(void **state)
{
    (void)state;
    start(a);
    change("mkdir a/old && echo 1 >a/old/x");
    change(
        "mkdir a/new && for name in @manifest.json @container.json store.db "
        "store.ring store.reserve lost+found x-marmot x-marmot-slot .marmot "
        "x.marmot-image x.marmot-image.png .marmot-notes .marmot-draft "
        ".marmot-claim .marmot-rules .marmot-raft .marmot-mirror-x "
        "x.dropped-1700000000 x.before-marmot-20231114-221320; do "
        "echo 2 | tee a/$name a/old/$name >a/new/$name; done; "
        "mkdir a/@index a/new/@index; "
        "touch a/new/.marmot-top a/new/.marmot-import a/new/.marmot-files");
    sh(SAME "a b");
    stop(a);
    boot(a);
    start(b);
    pass(4000);
    sh(SAME "a b && test -e a/.marmot-draft -a ! -e a" SAVED);
    assert_string_equal(b->report.failed, "");
}

static void uploads_with_content_of_marmot_remove_nothing(void **state)
{
    (void)state;
    start(a);
    change("mkdir a/d && truncate -s 4K a/d/x");
    change(
        "mkdir -p a/d/@index/0123456789abcdef a/@index/0123456789abcdef && "
        "truncate -s 4K a/d/store.db a/d/store.ring a/y.dropped-1700000000 && "
        "echo marmot-socket 1 /x.marmot-socket >a/d/x-marmot && touch a/d/x");
    sh(SAME "a b");
}

static void an_upload_with_a_reserved_path_stays_and_is_named(void **state)
{
    (void)state;
    start(a);
    pass(2000);
    change("echo 1 >a/.marmot-import");
    stop(a);
    start(a);
    pass(2000);
    says(a->report.skipped, ".marmot-import is not mirrored");
    change("mv a/.marmot-import a/.marmot-top");
    says(a->report.skipped, ".marmot-top is not mirrored");
}

static void the_files_of_a_node_are_left_alone(void **state)
{
    char name[PATH_MAX];

    (void)state;
    start(a);
    sh("echo corrupt >a/x.db");
    assert_int_equal(saved_file_make("a/x.db", "a/x.db", SAVED_DROPPED,
                                     SAVED_BY_RENAME, name),
                     0);
    change(
        "cd a && touch .marmot-claim .marmot-rules && truncate -s 4K "
        "y-marmot-slot y.marmot-image z.dropped-1700000000");
    sh("test -z \"$(ls -A b)\"");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(replicated_and_excluded_files_are_left_alone),
        TEST(an_archive_is_left_alone_even_if_it_begins_later),
        TEST(unmarked_directories_of_an_older_node_stay),
        TEST(uploads_with_names_of_marmot_are_mirrored),
        TEST(uploads_with_content_of_marmot_remove_nothing),
        TEST(an_upload_with_a_reserved_path_stays_and_is_named),
        TEST(the_files_of_a_node_are_left_alone),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
