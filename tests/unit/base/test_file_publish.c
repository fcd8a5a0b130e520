/* file_publish() on a file system without hard links. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/new_file.h"
#include "tests/unit/folder.h"

/* This replaces libc's function, and answers as exFAT does. */
int link(const char *from, const char *to)
{
    (void)from;
    (void)to;
    errno = EPERM;
    return -1;
}

static void create(const char *path, size_t len)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL, 0600);

    assert_int_equal(file_write_all(fd, "abc", len), 0);
    close(fd);
}

static off_t size_of(const char *path)
{
    struct stat st;

    return stat(path, &st) == 0 ? st.st_size : -1;
}

static void a_file_gets_its_name_but_replaces_none(void **state)
{
    char directory[FOLDER_MAX];

    (void)state;
    make_folder(directory);
    assert_int_equal(chdir(directory), 0);
    assert_int_equal(file_publish("part", "file"), -ENOENT);
    assert_int_equal(size_of("file"), -1);
    create("part", 1);
    assert_int_equal(file_publish("part", "file"), 0);
    create("part", 2);
    assert_int_equal(file_publish("part", "file"), -EEXIST);
    assert_int_equal(size_of("file"), 1);
    assert_int_equal(size_of("part"), 2);
    drop_folder(directory);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_file_gets_its_name_but_replaces_none),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
