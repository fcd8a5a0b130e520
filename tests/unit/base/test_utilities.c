/* Backoff, log suppression, sidecar names and descriptor passing. */
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/backoff.h"
#include "base/fd_passing.h"
#include "base/log_once.h"
#include "base/sidecar.h"

static void a_delay_doubles_up_to_its_limit(void **state)
{
    static const uint64_t expected[] = {10, 20, 40, 70, 70};
    struct backoff b = {0};

    (void)state;
    for (unsigned i = 0; i < 5; i++) {
        assert_int_equal(backoff_next(&b, 10, 70), expected[i]);
        assert_int_equal(backoff_delay(i, 10, 70), expected[i]);
    }
    assert_int_equal(backoff_delay(63, 10, 70), 70);
    assert_int_equal(backoff_delay(1000, 10, 70), 70);
    backoff_reset(&b);
    assert_int_equal(backoff_next(&b, 10, 70), 10);
}

static void a_message_repeats_only_after_its_interval_or_a_reset(void **state)
{
    struct log_once o = {0};

    (void)state;
    assert_true(log_once(&o));
    assert_false(log_once(&o));
    log_once_reset(&o);
    assert_true(log_once_per(&o, 0, 5));
    assert_false(log_once_per(&o, 4, 5));
    assert_true(log_once_per(&o, 5, 5));
}

static void a_sidecar_path_is_never_truncated(void **state)
{
    char out[9];

    (void)state;
    assert_string_equal(sidecar_path(out, sizeof out, "a.db", SIDECAR_WAL),
                        "a.db-wal");
    assert_string_equal(sidecar_path(out, sizeof out, "ab.db", SIDECAR_WAL),
                        "");
}

static void a_descriptor_arrives_with_its_message(void **state)
{
    int pair[2], ends[2], fd = -1;
    char text[8] = "";

    (void)state;
    assert_int_equal(socketpair(AF_UNIX, SOCK_DGRAM, 0, pair), 0);
    assert_int_equal(pipe2(ends, O_NONBLOCK), 0);
    assert_int_equal(write(pair[0], "none", 4), 4);
    assert_int_equal(fd_send(pair[0], "drop", 4, ends[1], 0), 4);
    assert_int_equal(fd_send(pair[0], "keep", 4, ends[1], 0), 4);
    close(ends[1]);
    assert_int_equal(fd_receive(pair[1], text, sizeof text, 0, &fd), 4);
    assert_int_equal(fd, -1);
    assert_int_equal(fd_receive(pair[1], text, sizeof text, 0, NULL), 4);
    assert_int_equal(fd_receive(pair[1], text, sizeof text, 0, &fd), 4);
    assert_string_equal(text, "keep");
    assert_int_equal(fcntl(fd, F_GETFD), FD_CLOEXEC);
    assert_int_equal(read(ends[0], text, 1), -1);
    close(fd);
    assert_int_equal(read(ends[0], text, 1), 0); /* No duplicate has leaked. */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_delay_doubles_up_to_its_limit),
        cmocka_unit_test(a_message_repeats_only_after_its_interval_or_a_reset),
        cmocka_unit_test(a_sidecar_path_is_never_truncated),
        cmocka_unit_test(a_descriptor_arrives_with_its_message),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
