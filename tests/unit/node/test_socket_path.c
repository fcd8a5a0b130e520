/* The name of a socket is there as long as somebody listens. */
#include <errno.h>
#include <limits.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cmocka.h>

#include "node/copy/socket_path.h"

static char folder[] = "/tmp/marmot-socket-XXXXXX";
static char path[PATH_MAX];

static int make_folder(void **state)
{
    (void)state;
    if (mkdtemp(folder) == NULL) {
        return -1;
    }
    snprintf(path, sizeof path, "%s/app.db-marmot", folder);
    return 0;
}

static int drop_folder(void **state)
{
    (void)state;
    unlink(path);
    return rmdir(folder); /* so nothing else is there */
}

static int connect_to_it(void)
{
    struct sockaddr_un a = {.sun_family = AF_UNIX};
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    int rv;

    assert_true(fd >= 0);
    snprintf(a.sun_path, sizeof a.sun_path, "%.100s", path);
    rv = connect(fd, (const struct sockaddr *)&a, sizeof a) == 0 ? 0 : -errno;
    close(fd);
    return rv;
}

static void who_finds_the_name_can_connect(void **state)
{
    int fd = socket_listen(path, SOCK_STREAM, "");

    (void)state;
    assert_true(fd >= 0);
    assert_int_equal(connect_to_it(), 0);
    assert_int_equal(socket_listen(path, SOCK_STREAM, ""), -EADDRINUSE);
    assert_int_equal(connect_to_it(), 0);
    close(fd);
}

static void a_name_without_a_listener_is_taken_over(void **state)
{
    int fd;

    (void)state;
    close(socket_listen(path, SOCK_STREAM, ""));
    assert_int_equal(connect_to_it(), -ECONNREFUSED);
    fd = socket_listen(path, SOCK_STREAM, "");
    assert_true(fd >= 0);
    assert_int_equal(connect_to_it(), 0);
    close(fd);
}

static void what_is_no_socket_stays(void **state)
{
    FILE *f;

    (void)state;
    unlink(path);
    f = fopen(path, "w");
    assert_non_null(f);
    fclose(f);
    assert_int_equal(socket_listen(path, SOCK_STREAM, ""), -EEXIST);
    assert_int_equal(access(path, F_OK), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(who_finds_the_name_can_connect),
        cmocka_unit_test(a_name_without_a_listener_is_taken_over),
        cmocka_unit_test(what_is_no_socket_stays),
    };

    return cmocka_run_group_tests(tests, make_folder, drop_folder);
}
