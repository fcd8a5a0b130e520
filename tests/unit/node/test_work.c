/* work_close() frees a deleted file in pieces, and changes no other file. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "node/core/work.h"

#define BYTES (100 << 20)

/* Returns the size that a second descriptor sees after the close. */
static off_t size_after_close(bool is_deleted)
{
    const char *directory = getenv("TMPDIR");
    char path[4096];
    uv_loop_t loop;
    int observer, fd;
    off_t size;

    snprintf(path, sizeof path, "%s/marmot-work-XXXXXX",
             directory != NULL ? directory : "/tmp");
    observer = mkstemp(path);
    assert_int_equal(ftruncate(observer, BYTES), 0);
    fd = open(path, O_RDONLY | O_CLOEXEC);
    if (is_deleted) {
        assert_int_equal(unlink(path), 0);
    }
    assert_int_equal(uv_loop_init(&loop), 0);
    work_close(&loop, fd);
    assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
    assert_int_equal(uv_loop_close(&loop), 0);
    size = lseek(observer, 0, SEEK_END);
    close(observer);
    (void)unlink(path);
    return size;
}

static void a_deleted_file_is_shortened_before_its_close(void **state)
{
    (void)state;
    assert_in_range(size_after_close(true), 1, BYTES / 3);
}

static void a_file_that_has_a_name_stays_whole(void **state)
{
    (void)state;
    assert_int_equal(size_after_close(false), BYTES);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_deleted_file_is_shortened_before_its_close),
        cmocka_unit_test(a_file_that_has_a_name_stays_whole),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
