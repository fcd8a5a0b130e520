/* base/file_io.h and base/listing.h. */
#include "tests/unit/folder.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file_io.h"
#include "base/listing.h"

#define CONTENT "one\ntwo"

static char directory[FOLDER_MAX];

static int set_up(void **state)
{
    int fd;

    (void)state;
    make_folder(directory);
    assert_int_equal(chdir(directory), 0);
    assert_int_equal(mkdir("sub", 0700), 0);
    assert_int_equal(symlink("sub", "link"), 0);
    fd = open("file", O_WRONLY | O_CREAT, 0600);
    assert_int_equal(write(fd, CONTENT, strlen(CONTENT)), strlen(CONTENT));
    return close(fd);
}

static int tear_down(void **state)
{
    (void)state;
    drop_folder(directory);
    return 0;
}

static int lowest_free_descriptor(void)
{
    int fd = dup(STDERR_FILENO);

    close(fd);
    return fd;
}

static void a_text_is_terminated_also_if_it_is_cut_or_missing(void **state)
{
    int free_fd = lowest_free_descriptor();
    char text[16];

    (void)state;
    assert_int_equal(file_read_text("file", text, sizeof text), 7);
    assert_string_equal(text, CONTENT);
    assert_int_equal(file_read_text("file", text, 4), 3);
    assert_string_equal(text, "one");
    assert_int_equal(file_read_text("missing", text, sizeof text), -ENOENT);
    assert_string_equal(text, "");
    assert_int_equal(file_read_text("sub", text, sizeof text), -EISDIR);
    assert_int_equal(file_read_start("link", O_NOFOLLOW, text, 1), -ELOOP);
    assert_int_equal(lowest_free_descriptor(), free_fd);
}

static void a_copy_has_all_bytes_or_fails(void **state)
{
    int from = open("file", O_RDONLY);
    int to = open("sub/copy", O_WRONLY | O_CREAT, 0600);
    char text[16];

    (void)state;
    assert_int_equal(file_copy(from, -1), -EBADF);
    assert_int_equal(file_copy(from, to), 0);
    assert_int_equal(file_read_text("sub/copy", text, sizeof text), 7);
    assert_string_equal(text, CONTENT);
    close(from);
    close(to);
}

static void closing_preserves_errno(void **state)
{
    int closed = lowest_free_descriptor();

    (void)state;
    errno = ENOSPC;
    close_if_open(closed);
    assert_int_equal(errno, ENOSPC);
}

static void a_listing_has_each_entry_but_the_dots(void **state)
{
    int entries = 0, error = 0;

    (void)state;
    for_each_entry (e, ".", &error) {
        entries++;
        assert_int_equal(listing_is_directory(&e), strcmp(e.name, "sub") == 0);
        e.type = DT_UNKNOWN;
        assert_int_equal(listing_is_directory(&e), strcmp(e.name, "sub") == 0);
    }
    assert_int_equal(entries, 3);
    assert_int_equal(error, 0);
}

static void a_failed_listing_is_not_an_empty_directory(void **state)
{
    int free_fd = lowest_free_descriptor(), error = 0;
    struct dir_listing l;

    (void)state;
    for_each_entry (e, "missing", &error) {
        fail();
    }
    assert_int_equal(error, -ENOENT);
    for_each_entry_of (e, open("file", O_RDONLY), &error) {
        fail();
    }
    assert_int_equal(error, -ENOTDIR);
    assert_int_equal(lowest_free_descriptor(), free_fd);

    l = listing_open(".", &error);
    close(l.fd);
    assert_false(listing_next(&l));
    assert_int_equal(error, -EBADF);
    listing_close(&l);
}

static void the_last_line_needs_no_line_feed(void **state)
{
    int lines = 0;

    (void)state;
    for_each_line (l, "file") {
        assert_string_equal(l.text, lines++ == 0 ? "one\n" : "two");
    }
    assert_int_equal(lines, 2);
    for_each_line (l, "missing") {
        fail();
    }
}

static void a_loop_that_ends_early_closes_its_file(void **state)
{
    int free_fd = lowest_free_descriptor();

    (void)state;
    for_each_entry (e, ".", NULL) {
        break;
    }
    for_each_line (l, "file") {
        break;
    }
    assert_int_equal(lowest_free_descriptor(), free_fd);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_text_is_terminated_also_if_it_is_cut_or_missing),
        cmocka_unit_test(a_copy_has_all_bytes_or_fails),
        cmocka_unit_test(closing_preserves_errno),
        cmocka_unit_test(a_listing_has_each_entry_but_the_dots),
        cmocka_unit_test(a_failed_listing_is_not_an_empty_directory),
        cmocka_unit_test(the_last_line_needs_no_line_feed),
        cmocka_unit_test(a_loop_that_ends_early_closes_its_file),
    };

    return cmocka_run_group_tests(tests, set_up, tear_down);
}
