/* The check of -check, against a server on the loopback address. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <arpa/inet.h>
#include <cmocka.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "hosting/role/check.h"

#define WAIT_MS 20000
#define SECOND_US 1000000u

struct trial {
    struct check_target target;
    struct check check;
    int listener, server;
};

static void step_when_ready(struct trial *t)
{
    struct pollfd p = check_descriptor(&t->check);

    assert_int_equal(poll(&p, 1, WAIT_MS), 1);
    check_step(&t->check, SECOND_US);
}

/* `scheme` precedes the address. The clock stands still. */
static void begin(struct trial *t, const char *scheme, bool has_proxy)
{
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof address;
    char text[64];

    t->listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_int_equal(bind(t->listener, (struct sockaddr *)&address, len), 0);
    assert_int_equal(listen(t->listener, 1), 0);
    getsockname(t->listener, (struct sockaddr *)&address, &len);
    snprintf(text, sizeof text, "%s127.0.0.1:%u", scheme,
             (unsigned)ntohs(address.sin_port));
    assert_true(check_target_parse(text, &t->target));
    check_init(&t->check, &t->target, has_proxy);
    check_step(&t->check, SECOND_US);
    t->server = accept4(t->listener, NULL, NULL, SOCK_CLOEXEC);
    if (t->check.fd >= 0 && t->check.phase == CHECK_CONNECTING) {
        step_when_ready(t);
    }
}

static void send_text(struct trial *t, const char *text)
{
    assert_int_equal(write(t->server, text, strlen(text)), strlen(text));
    step_when_ready(t);
}

static struct check_result end(struct trial *t)
{
    struct check_result result = t->check.result;

    check_reset(&t->check);
    close(t->server);
    close(t->listener);
    return result;
}

static void an_interim_answer_is_not_the_final_one(void **state)
{
    struct trial t;

    (void)state;
    begin(&t, "http://", false);
    send_text(&t, "HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r");
    send_text(&t, "\nHTTP/1.1 100\r\n\r\nHTTP/1.1 5");
    assert_false(t.check.result.passed);
    send_text(&t, "00 Error\r\n\r\n");
    assert_string_equal(end(&t).why, "the answer has the status 500");

    begin(&t, "http://", false);
    send_text(&t, "HTTP/1.1 100 Continue\n\nHTTP/1.1 204\r\n\r\n");
    assert_true(end(&t).passed);
}

static void a_proxy_that_closes_the_connection_fails(void **state)
{
    struct trial t;

    (void)state;
    begin(&t, "", true);
    shutdown(t.server, SHUT_WR);
    step_when_ready(&t);
    assert_int_equal(end(&t).failures, 1);
}

static void a_server_behind_a_proxy_greets_or_waits(void **state)
{
    struct trial t;

    (void)state;
    begin(&t, "", true);
    send_text(&t, "220 ready\r\n");
    assert_true(end(&t).passed);

    begin(&t, "", true);
    assert_false(t.check.result.passed);
    check_step(&t.check, 2 * (uint64_t)SECOND_US);
    assert_true(end(&t).passed);

    begin(&t, "", false);
    assert_true(end(&t).passed);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_interim_answer_is_not_the_final_one),
        cmocka_unit_test(a_proxy_that_closes_the_connection_fails),
        cmocka_unit_test(a_server_behind_a_proxy_greets_or_waits),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
