/* Whose program is at the other end of a connection. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <netinet/in.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/err.h"
#include "base/peer_user.h"

#define SOMEBODY 34509u

union address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};

struct link {
    int client, server;
};

/* ---- a kernel without sock_diag ------------------------------------------ */

static bool can_ask, lacks_module;
static unsigned lists_read;

/* If `accepts_at` is a listener, it accepts after that many more queries. */
static int accepts_at = -1, queries_before_accept, accepted = -1;

static void count_query(void)
{
    if (accepts_at >= 0 && queries_before_accept-- == 0) {
        accepted = accept(accepts_at, NULL, NULL);
        accepts_at = -1;
    }
}

/* In the place of libc's. */
int socket(int family, int type, int protocol)
{
    if (family == AF_NETLINK && !can_ask) {
        errno = EPROTONOSUPPORT;
        return -1;
    }
    return (int)syscall(SYS_socket, family, type, protocol);
}

/* No module handles this protocol, so the kernel answers as without inet_diag.
 */
ssize_t send(int fd, const void *bytes, size_t len, int flags)
{
    struct {
        struct nlmsghdr head;
        struct inet_diag_req_v2 ask;
    } question;

    count_query();
    if (lacks_module && len == sizeof question) {
        bytes = memcpy(&question, bytes, len);
        question.ask.sdiag_protocol = 253;
    }
    return sendto(fd, bytes, len, flags, NULL, 0);
}

FILE *fopen(const char *path, const char *mode)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);

    (void)mode;
    count_query();
    lists_read++;
    return fd < 0 ? NULL : fdopen(fd, "r");
}

static int with(void **state)
{
    (void)state;
    can_ask = true;
    lists_read = 0;
    return 0;
}

static int without(void **state)
{
    (void)state;
    can_ask = false;
    return 0;
}

static int without_module(void **state)
{
    lacks_module = true;
    return with(state);
}

/* ---- connections --------------------------------------------------------- */

static socklen_t length(const union address *a)
{
    return a->any.sa_family == AF_INET ? sizeof a->v4 : sizeof a->v6;
}

/* 127.0.0.1 or ::1, port 0. */
static union address loopback(int family)
{
    union address a = {.v6.sin6_family = (sa_family_t)family};

    if (family == AF_INET) {
        a.v4.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    } else {
        a.v6.sin6_addr = in6addr_loopback;
    }
    return a;
}

static int listening(union address *a)
{
    socklen_t len = length(a);
    int fd = socket(a->any.sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);

    if (fd < 0 || bind(fd, &a->any, len) != 0) {
        skip(); /* a host without the sixth version */
    }
    assert_int_equal(listen(fd, 4), 0);
    assert_int_equal(getsockname(fd, &a->any, &len), 0);
    return fd;
}

static struct link connected(int listener, const union address *to)
{
    struct link l = {.client = socket(to->any.sa_family, SOCK_STREAM, 0)};

    assert_true(l.client >= 0);
    assert_int_equal(connect(l.client, &to->any, length(to)), 0);
    l.server = accept(listener, NULL, NULL);
    assert_true(l.server >= 0);
    return l;
}

static void close_link(const struct link *l)
{
    close(l->client);
    close(l->server);
}

static void assert_ours(const struct link *l)
{
    uid_t found = SOMEBODY;

    assert_int_equal(peer_user(l->server, &found), 0);
    assert_int_equal(found, getuid());
}

static void a_program_of_ours_is_found_in_both_versions(void **state)
{
    static const int families[] = {AF_INET, AF_INET6};

    (void)state;
    for (size_t i = 0; i < 2; i++) {
        union address at = loopback(families[i]);
        int listener = listening(&at);
        struct link l = connected(listener, &at);
        assert_ours(&l);
        close_link(&l);
        close(listener);
    }
}

/* As Java does it. */
static void a_socket_of_version_six_may_speak_four(void **state)
{
    union address at = loopback(AF_INET), to = loopback(AF_INET6);
    int listener = listening(&at);
    struct link l;

    (void)state;
    to.v6.sin6_port = at.v4.sin_port;
    assert_int_equal(inet_pton(AF_INET6, "::ffff:127.0.0.1", &to.v6.sin6_addr),
                     1);
    l = connected(listener, &to);
    assert_ours(&l);
    close_link(&l);
    close(listener);
}

/* The kernel says 0 of such a socket, which is root. */
static void who_has_hung_up_is_nobody(void **state)
{
    union address at = loopback(AF_INET);
    int listener = listening(&at);
    struct link l = connected(listener, &at);
    uid_t found = SOMEBODY;

    (void)state;
    assert_int_equal(write(l.client, "x", 1), 1);
    close(l.client);
    assert_int_equal(peer_user(l.server, &found), ERR_NOT_FOUND);
    assert_int_equal(found, SOMEBODY);
    close(l.server);
    close(listener);
}

/* Before the accept, the kernel may report root, whoever listens. */
static void an_answer_from_before_the_accept_does_not_count(void **state)
{
    union address at = loopback(AF_INET);
    int listener = listening(&at);
    struct link l = {.client = socket(AF_INET, SOCK_STREAM, 0)};
    uid_t found = SOMEBODY;

    (void)state;
    assert_int_equal(connect(l.client, &at.any, length(&at)), 0);
    accepts_at = listener;
    queries_before_accept = lacks_module ? 3 : 1;
    assert_int_equal(peer_user(l.client, &found), ERR_NOT_FOUND);
    queries_before_accept = 0;
    assert_int_equal(peer_user(l.client, &found), 0);
    assert_int_equal(found, getuid());
    l.server = accepted;
    close_link(&l);
    close(listener);
}

/* Keeps a connection of that user until `go_on` is closed. */
static pid_t client_of_somebody(const union address *to, int go_on, int other)
{
    pid_t child = fork();
    char byte;
    int fd;

    if (child == 0) {
        close(other);
        if (setuid(SOMEBODY) != 0) {
            _exit(1);
        }
        fd = socket(to->any.sa_family, SOCK_STREAM, 0);
        _exit(fd < 0 || connect(fd, &to->any, length(to)) != 0 ||
              read(go_on, &byte, 1) != 0);
    }
    return child;
}

static void somebody_else_is_told_apart(void **state)
{
    union address at = loopback(AF_INET);
    int go_on[2], listener = listening(&at), server, status;
    uid_t found = 0;
    pid_t child;

    (void)state;
    if (getuid() != 0) {
        skip();
    }
    assert_int_equal(pipe(go_on), 0);
    child = client_of_somebody(&at, go_on[0], go_on[1]);
    assert_true(child > 0);
    server = accept(listener, NULL, NULL);
    assert_int_equal(peer_user(server, &found), 0);
    assert_int_equal(found, SOMEBODY);
    close(go_on[1]);
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
    close(go_on[0]);
    close(server);
    close(listener);
}

/* They grow with the host, and whoever asks waits. */
static void the_lists_are_left_alone_where_the_kernel_can_be_asked(void **state)
{
    (void)state;
    assert_int_equal(lists_read != 0, !can_ask || lacks_module);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_program_of_ours_is_found_in_both_versions),
        cmocka_unit_test(a_socket_of_version_six_may_speak_four),
        cmocka_unit_test(who_has_hung_up_is_nobody),
        cmocka_unit_test(an_answer_from_before_the_accept_does_not_count),
        cmocka_unit_test(somebody_else_is_told_apart),
        cmocka_unit_test(
            the_lists_are_left_alone_where_the_kernel_can_be_asked),
    };
    return cmocka_run_group_tests_name("sock_diag", tests, with, NULL) +
           cmocka_run_group_tests_name("/proc/net/tcp", tests, without, NULL) +
           cmocka_run_group_tests_name("no inet_diag", tests, without_module,
                                       NULL);
}
