/* base/path.h, base/inode.h and base/match.h. */
#include "tests/unit/folder.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <unistd.h>

#include "base/inode.h"
#include "base/match.h"
#include "base/path.h"

static void a_directory_is_that_of_dirname(void **state)
{
    static const char *const paths[] = {"",     "/",     "a",     "/a",  "a/",
                                        "/a/b", "a//b/", "/a/b/", "./a", ".."};
    char copy[PATH_MAX], directory[PATH_MAX];

    (void)state;
    for (size_t i = 0; i < sizeof paths / sizeof *paths; i++) {
        snprintf(copy, sizeof copy, "%s", paths[i]);
        assert_string_equal(path_directory(paths[i], directory), dirname(copy));
    }
}

static void a_name_follows_the_last_slash(void **state)
{
    (void)state;
    assert_string_equal(path_name("/a/b.db"), "b.db");
    assert_string_equal(path_name("b.db"), "b.db");
    assert_string_equal(path_name("a/"), "");
    assert_int_equal(path_prefix_length("/a/b.db"), 3);
    assert_int_equal(path_prefix_length("b.db"), 0);
}

static void ascending_stops_at_the_first_name(void **state)
{
    char absolute[] = "/a/b", relative[] = "a/b";

    (void)state;
    assert_true(path_ascend(absolute));
    assert_false(path_ascend(absolute));
    assert_string_equal(absolute, "/a");
    assert_true(path_ascend(relative));
    assert_false(path_ascend(relative));
    assert_string_equal(relative, "a");
}

static void only_whole_names_make_a_path_lie_below_another(void **state)
{
    (void)state;
    assert_true(path_is_within("/a", "/a"));
    assert_true(path_is_within("/a/b", "/a/"));
    assert_true(path_is_within("/a", "/"));
    assert_false(path_is_within("/ab", "/a"));
    assert_false(path_is_within("/a", "/a/b"));
    assert_string_equal(path_below("/a/b/c", "/a"), "b/c");
    assert_string_equal(path_below("/a/b", "/a/"), "b");
    assert_string_equal(path_below("/a", "/"), "a");
    assert_null(path_below("/a", "/a"));
    assert_null(path_below("/a", "/a/"));
    assert_null(path_below("/ab/c", "/a"));
    assert_null(path_below("/a", ""));
}

static void a_plain_path_cannot_leave_its_directory(void **state)
{
    static const char *const refused[] = {"",   "/a",  "a/",    "a//b",
                                          "..", "./a", "a/../b"};

    (void)state;
    assert_true(path_is_plain("a/.b/..."));
    for (size_t i = 0; i < sizeof refused / sizeof *refused; i++) {
        assert_false(path_is_plain(refused[i]));
    }
}

static void a_descriptor_keeps_its_path_after_a_rename(void **state)
{
    char directory[FOLDER_MAX], target[PATH_MAX];
    struct stat st;
    int fd;

    (void)state;
    make_folder(directory);
    assert_int_equal(chdir(directory), 0);
    fd = open("old", O_WRONLY | O_CREAT, 0600);
    assert_int_equal(fstat(fd, &st), 0);
    assert_int_equal(rename("old", "new"), 0);
    assert_true(path_read_link(path_of_fd(fd).text, target));
    assert_string_equal(path_name(target), "new");
    assert_true(inode_is_at(&st, "new"));
    assert_false(inode_is_at(&st, "old"));
    assert_false(inode_is_at(&st, "."));
    assert_false(inode_is(&st, st.st_dev + 1, st.st_ino));
    close(fd);

    assert_false(path_read_link("new", target));
    assert_int_equal(errno, EINVAL);
    assert_string_equal(target, "");
    assert_int_equal(symlink(".", "link"), 0);
    assert_true(path_is_directory("."));
    assert_false(path_is_directory("link"));
    drop_folder(directory);
}

static void texts_match_prefixes_suffixes_and_patterns(void **state)
{
    static const char *const patterns[] = {"*.pid", "lock", NULL};

    (void)state;
    assert_true(starts_with("s3://a", "s3:"));
    assert_false(starts_with("s3", "s3:"));
    assert_true(starts_with_any("lockfile", patterns));
    assert_false(starts_with_any("a.pid", patterns));
    assert_true(is_one_of("lock", patterns));
    assert_false(is_one_of("a.pid", patterns));
    assert_true(assigns("A=1", "A"));
    assert_false(assigns("AB=1", "A"));
    assert_true(ends_with("a-wal", "-wal"));
    assert_false(ends_with("-wal", "-wal"));
    assert_true(matches_any("a.pid", patterns, 0));
    assert_false(matches_any("LOCK", patterns, 0));
    assert_true(matches_any("LOCK", patterns, FNM_CASEFOLD));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_directory_is_that_of_dirname),
        cmocka_unit_test(a_name_follows_the_last_slash),
        cmocka_unit_test(ascending_stops_at_the_first_name),
        cmocka_unit_test(only_whole_names_make_a_path_lie_below_another),
        cmocka_unit_test(a_plain_path_cannot_leave_its_directory),
        cmocka_unit_test(a_descriptor_keeps_its_path_after_a_rename),
        cmocka_unit_test(texts_match_prefixes_suffixes_and_patterns),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
