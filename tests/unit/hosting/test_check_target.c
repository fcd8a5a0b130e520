/* The value of -check. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "hosting/contract/check_target.h"

static void expect(const char *text, const char *ip, uint16_t port,
                   const char *request)
{
    struct check_target t;

    assert_true(check_target_parse(text, &t));
    assert_string_equal(t.text, text);
    assert_string_equal(t.tcp.ip, ip);
    assert_int_equal(t.tcp.port, port);
    assert_int_equal(t.request[0] == '\0', request[0] == '\0');
    assert_memory_equal(t.request, request, strlen(request));
}

static void a_check_is_a_url_a_port_or_a_path(void **state)
{
    (void)state;
    expect("8000", "", 8000, "");
    expect("localhost:65535", "", 65535, "");
    expect("10.0.0.5:53", "10.0.0.5", 53, "");
    expect("[::1]:53", "::1", 53, "");
    expect("/run/php/fpm.sock", "", 0, "");
    expect("http://shop.example", "", 80,
           "GET / HTTP/1.1\r\nHost: shop.example\r\n");
    expect("http://[::1]:81/a?b=c", "::1", 81,
           "GET /a?b=c HTTP/1.1\r\nHost: [::1]:81\r\n");
}

static void anything_else_is_refused(void **state)
{
    static const char *const wrong[] = {"",
                                        "0",
                                        "65536",
                                        "80x",
                                        "fpm.sock",
                                        "db2:80",
                                        "10.0.0.5",
                                        "10.0.0.5:",
                                        "https://a/",
                                        "http://",
                                        "http://a:0/",
                                        "http://[::1/",
                                        "http://[a]/",
                                        "http://u:p@a/",
                                        "http://a/b c",
                                        "http://a/\r\nX:",
                                        "http://a?b"};
    struct check_target t;
    char text[sizeof t.text + 1] = "http://a/";

    (void)state;
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        assert_false(check_target_parse(wrong[i], &t));
    }
    memset(text + strlen(text), 'a', sizeof t.text - strlen(text));
    assert_false(check_target_parse(text, &t));
    assert_false(check_target_parse(strrchr(text, '/'), &t));
    text[sizeof t.text - 1] = '\0';
    assert_true(check_target_parse(text, &t));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_check_is_a_url_a_port_or_a_path),
        cmocka_unit_test(anything_else_is_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
