/* The messages about a singleton's supervisor. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/version.h"
#include "wire/singleton_report.h"

static const uint8_t message[] = {4, 0, 9, 0, 0, 0,   0,   0,  0,
                                  0, 2, 0, 1, 0, 'd', 'b', '!'};

static void a_report_has_the_documented_layout(void **state)
{
    struct singleton_report report;
    struct buf out;

    (void)state;
    assert_int_equal(
        singleton_report_decode(message + 2, sizeof message - 2, &report), 0);
    assert_int_equal(report.serving, 9);
    assert_string_equal(report.name, "db");
    assert_string_equal(report.unfit, "!");
    buf_init(&out, TEXT_MAX);
    assert_int_equal(singleton_report_encode(&report, &out), 0);
    assert_memory_equal(out.data, message, sizeof message);
    buf_close(&out);
}

static void details_follow_the_text_and_may_lack_later_fields(void **state)
{
    static const char text[] =
        "why\0\7\x90\x1f\7\0\0\0\0\0\0\0::1\0exited\0\0port";
    struct singleton_details d;
    struct buf out;

    (void)state;
    assert_true(singleton_details_decode(text, sizeof text, &d));
    assert_true(d.starting && d.short_lease && d.failed == 7);
    assert_int_equal(d.forward.port, 8080);
    assert_string_equal(d.forward.ip, "::1");
    assert_string_equal(d.failure, "exited");
    assert_string_equal(d.problems[SINGLETON_PROBLEM_FORWARD], "port");
    buf_init(&out, TEXT_MAX);
    assert_int_equal(singleton_details_encode(&d, &out), 0);
    assert_memory_equal(out.data, text + 3, sizeof text - 3);
    buf_close(&out);
    assert_false(singleton_details_decode(text, 3, &d));
    assert_false(singleton_details_decode(text, sizeof text - 1, &d));
    assert_int_equal(d.forward.port, 0);
}

static void the_application_follows_the_problems(void **state)
{
    char text[] =
        "\0\4\0\0\0\0\0\0\0\0\0\0"
        "\0\0\0"
        "\0\0\0\0\0"
        "slow\0shop\0\5\5\7\0\0\0\6\0\0\0";
    struct singleton_details d;
    struct buf out;

    (void)state;
    assert_true(singleton_details_decode(text, sizeof text - 1, &d));
    assert_string_equal(d.problems[SINGLETON_PROBLEM_APPLICATION], "slow");
    assert_string_equal(d.application.name, "shop");
    assert_int_equal(d.application.state, APPLICATION_IMPAIRED);
    assert_int_equal(d.application.placement, 7);
    assert_true(d.application.takes_requests && d.application.works);
    buf_init(&out, TEXT_MAX);
    assert_int_equal(singleton_details_encode(&d, &out), 0);
    assert_int_equal(out.len, sizeof text + 4);
    assert_memory_equal(out.data, text, sizeof text);
    buf_close(&out);
    text[sizeof text - 13] = '"';
    assert_false(singleton_details_decode(text, sizeof text - 1, &d));
}

static void the_observations_follow_the_holder(void **state)
{
    static const char tail[] =
        "\0"
        "\16"
        "\1\0\0\0\0\0\0\0"
        "\2\0\0\0\0\0\0\0"
        "\3\0\0\0\0\0\0\0"
        "\4\0\0\0\0\0\0\0"
        "\5\0\0\0"
        "\6\0\0\0\7\0\0\0\0\0\0\0\0\0\0\0"
        "log";
    struct singleton_details d = {
        .observed = {.present = true,
                     .confirmed = true,
                     .drill_token = 1,
                     .drill = {2, true, "log"},
                     .history = {{6, 7}, 3, 4, 5, true}}};
    struct buf out;

    (void)state;
    buf_init(&out, TEXT_MAX);
    assert_int_equal(singleton_details_encode(&d, &out), 0);
    out.len -= 8; /* Without a check, release 1.3.0 sends this much. */
    assert_memory_equal(out.data + out.len - sizeof tail, tail, sizeof tail);
    assert_true(singleton_details_decode(out.data, out.len, &d));
    assert_true(d.observed.present && d.observed.confirmed);
    assert_true(d.observed.drill.failed && d.observed.drill.token == 2);
    assert_int_equal(d.observed.history.versions[1], 7);
    assert_string_equal(d.observed.drill.log, "log");
    /* Without a companion, it sends this much. */
    assert_true(singleton_details_decode(out.data, out.len - sizeof tail, &d));
    assert_false(d.observed.present);
    buf_close(&out);
}

static void the_digest_of_the_check_follows_the_log(void **state)
{
    struct singleton_details d = {.observed = {.present = true,
                                               .uses_database = true,
                                               .check = 0x04030201}};
    struct buf out;

    (void)state;
    buf_init(&out, TEXT_MAX);
    assert_int_equal(singleton_details_encode(&d, &out), 0);
    assert_memory_equal(out.data + out.len - 9, "\0\1\2\3\4", 5);
    assert_true(singleton_details_decode(out.data, out.len, &d));
    assert_true(d.observed.uses_database && d.observed.check == 0x04030201);
    buf_close(&out);
}

static void the_release_comes_last_and_may_be_unknown(void **state)
{
    (void)state;
    for (int has_companion = 0; has_companion <= 1; has_companion++) {
        struct singleton_details d = {.observed.present = has_companion};
        struct buf out;

        buf_init(&out, TEXT_MAX);
        assert_int_equal(singleton_details_encode(&d, &out), 0);
        assert_true(singleton_details_decode(out.data, out.len, &d));
        assert_int_equal(d.release, version_release());
        assert_int_equal(d.observed.present, has_companion);
        assert_true(singleton_details_decode(out.data, out.len - 4, &d));
        assert_int_equal(d.release, 0);
        out.data[1] = 0; /* Supervisors before 1.2.0 lack the flag 4. */
        assert_true(singleton_details_decode(out.data, out.len - 4, &d));
        assert_true(release_is_too_old(d.release));
        buf_close(&out);
    }
}

static void fill(char *text, size_t size)
{
    memset(text, 'a', size - 1);
}

static void the_longest_request_of_a_supervisor_fits(void **state)
{
    struct singleton_details d = {.observed = {.present = true, .check = 1}};
    struct buf out;

    (void)state;
    fill(d.forward.ip, sizeof d.forward.ip);
    fill(d.failure, sizeof d.failure);
    fill(d.local_files, sizeof d.local_files);
    for (unsigned i = 0; i < SINGLETON_PROBLEMS; i++) {
        fill(d.problems[i], sizeof d.problems[i]);
    }
    fill(d.application.name, sizeof d.application.name);
    fill(d.observed.drill.log, sizeof d.observed.drill.log);
    buf_init(&out, TEXT_MAX - SINGLETON_PROBLEM_BYTES); /* for the obstacle */
    assert_int_equal(singleton_details_encode(&d, &out), 0);
    buf_close(&out);
}

static void an_oversized_detail_is_refused(void **state)
{
    char text[TEXT_MAX] = "";
    struct singleton_details d;

    (void)state;
    memset(text + 12, '1', sizeof d.forward.ip - 1);
    assert_true(singleton_details_decode(text, sizeof text, &d));
    memset(text + 12, '1', sizeof d.forward.ip);
    assert_false(singleton_details_decode(text, sizeof text, &d));
}

static int decode_with_lengths(uint16_t name, uint16_t unfit)
{
    uint8_t body[2 * SINGLETON_WHY_BYTES];
    struct singleton_report report;

    memset(body, 'a', sizeof body);
    put_le16(body + 8, name);
    put_le16(body + 10, unfit);
    return singleton_report_decode(body, sizeof body, &report);
}

static void a_truncated_or_oversized_report_is_refused(void **state)
{
    struct singleton_report report;

    (void)state;
    for (size_t len = 0; len < sizeof message - 2; len++) {
        assert_int_equal(singleton_report_decode(message + 2, len, &report),
                         ERR_CORRUPT);
    }
    assert_int_equal(decode_with_lengths(DB_NAME_MAX, SINGLETON_WHY_BYTES - 1),
                     0);
    assert_int_equal(decode_with_lengths(DB_NAME_MAX + 1, 0), ERR_CORRUPT);
    assert_int_equal(decode_with_lengths(1, SINGLETON_WHY_BYTES), ERR_CORRUPT);
    assert_int_equal(decode_with_lengths(0, 0), ERR_CORRUPT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_report_has_the_documented_layout),
        cmocka_unit_test(a_truncated_or_oversized_report_is_refused),
        cmocka_unit_test(details_follow_the_text_and_may_lack_later_fields),
        cmocka_unit_test(the_application_follows_the_problems),
        cmocka_unit_test(the_observations_follow_the_holder),
        cmocka_unit_test(the_digest_of_the_check_follows_the_log),
        cmocka_unit_test(the_release_comes_last_and_may_be_unknown),
        cmocka_unit_test(the_longest_request_of_a_supervisor_fits),
        cmocka_unit_test(an_oversized_detail_is_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
