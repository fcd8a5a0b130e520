/* The test takes the place of systemd at its private socket. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "hosting/companion/unit_events.h"

struct manager {
    char top[32];
    int runtime, listener;
    struct unit_events events;
};

static int set_up(void **state)
{
    static struct manager m;
    struct sockaddr_un address = {AF_UNIX, "systemd/private"};

    m = (struct manager){"/tmp/marmot-test-XXXXXX", .events.fd = -1};
    assert_int_equal(chdir(mkdtemp(m.top)), 0);
    assert_int_equal(mkdir("systemd", 0700) | mkdir("runtime", 0700), 0);
    m.runtime = open("runtime", O_RDONLY | O_CLOEXEC);
    m.listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    *state = &m;
    return bind(m.listener, (struct sockaddr *)&address, sizeof address);
}

static int tear_down(void **state)
{
    struct manager *m = *state;

    unit_events_close(&m->events);
    close(m->runtime);
    close(m->listener);
    return unlink("systemd/private") | rmdir("systemd") | rmdir("runtime") |
           rmdir(m->top);
}

static int accept_client(struct manager *m)
{
    assert_int_equal(listen(m->listener, 1), 0);
    unit_events_connect(&m->events, m->runtime);
    return accept4(m->listener, NULL, NULL, SOCK_CLOEXEC);
}

static bool is_news(struct manager *m, int client, const char *text)
{
    assert_int_equal(write(client, text, strlen(text)), strlen(text));
    return unit_events_read(&m->events);
}

static void only_changes_and_gaps_are_news(void **state)
{
    struct manager *m = *state;
    int client = accept_client(m);

    assert_false(unit_events_read(&m->events));
    assert_true(is_news(m, client, "OK 0123\r\n"));
    assert_true(m->events.is_accepted);
    assert_false(is_news(m, client, "UnitNew UnitRemoved"));
    assert_true(is_news(m, client, "UnitNew PropertiesChanged"));
    assert_true(is_news(m, client, "Reloading"));
    close(client);
    assert_true(unit_events_read(&m->events));
    assert_false(m->events.is_accepted);
}

static void a_refusal_is_no_news(void **state)
{
    struct manager *m = *state;
    int client;

    unit_events_connect(&m->events, m->runtime);
    assert_int_equal(m->events.fd, -1);
    client = accept_client(m);
    assert_false(is_news(m, client, "REJECTED EXTERNAL\r\n"));
    assert_int_equal(m->events.fd, -1);
    close(client);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(only_changes_and_gaps_are_news, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_refusal_is_no_news, set_up,
                                        tear_down),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
