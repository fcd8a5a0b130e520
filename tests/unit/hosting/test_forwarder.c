/* The forwarder between real sockets on the loopback interface. A socket that
 * drops all packets stands for a host that is dead or cut off. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <arpa/inet.h>
#include <cmocka.h>
#include <errno.h>
#include <linux/filter.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"
#include "hosting/forward/forwarder.h"

#define DEADLINE_MS 20000
#define CLIENTS 200

static struct forwarder forwarder;
static uint16_t front;

static struct sockaddr_in loopback(uint16_t port)
{
    return (struct sockaddr_in){.sin_family = AF_INET,
                                .sin_port = htons(port),
                                .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
}

static int bind_any_port(uint16_t *port)
{
    struct sockaddr_in a = loopback(0);
    socklen_t len = sizeof a;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    assert_int_equal(bind(fd, (struct sockaddr *)&a, len), 0);
    assert_int_equal(getsockname(fd, (struct sockaddr *)&a, &len), 0);
    *port = ntohs(a.sin_port);
    return fd;
}

static int set_up(void **state)
{
    struct endpoint at = {.ip = "127.0.0.1"};

    (void)state;
    close(bind_any_port(&at.port));
    front = at.port;
    return forwarder_start(&forwarder, &at);
}

static int tear_down(void **state)
{
    (void)state;
    forwarder_stop(&forwarder);
    return 0;
}

static void await_input(int fd)
{
    struct pollfd p = {.fd = fd, .events = POLLIN};

    assert_int_equal(poll(&p, 1, DEADLINE_MS), 1);
}

static void await_error(int error)
{
    uint64_t end_ms = clock_ms() + DEADLINE_MS;

    while (forwarder_status(&forwarder).error != error && clock_ms() < end_ms) {
        (void)poll(NULL, 0, 10);
    }
    assert_int_equal(forwarder_status(&forwarder).error, error);
}

static int accept_next(int listener)
{
    await_input(listener);
    return accept4(listener, NULL, NULL, SOCK_CLOEXEC);
}

/* Directs the forwarder to a new server, and discards the probe. */
static int serve(struct endpoint target, int backlog)
{
    int listener = bind_any_port(&target.port);

    assert_int_equal(listen(listener, backlog), 0);
    forwarder_direct(&forwarder, &target, FORWARDER_ACCEPTING);
    close(accept_next(listener));
    await_error(0);
    return listener;
}

static int serve_remotely(void)
{
    return serve((struct endpoint){.ip = "127.0.0.1"}, 16);
}

static int request(uint8_t byte)
{
    struct sockaddr_in a = loopback(front);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    assert_int_equal(connect(fd, (struct sockaddr *)&a, sizeof a), 0);
    assert_int_equal(write(fd, &byte, 1), 1);
    return fd;
}

/* Returns the next byte, -1 at the end of the stream, or -errno. */
static int receive(int fd)
{
    uint8_t byte;
    ssize_t len;

    await_input(fd);
    len = read(fd, &byte, 1);
    return len == 1 ? byte : len == 0 ? -1 : -errno;
}

static void drop_packets(int fd, bool drops)
{
    struct sock_filter verdict = BPF_STMT(BPF_RET | BPF_K, drops ? 0 : ~0u);
    struct sock_fprog program = {1, &verdict};

    assert_int_equal(
        setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof program),
        0);
}

/* A connection that the kernel has to repeat would arrive out of order. */
static void waiting_clients_pass_a_small_backlog_in_order(void **state)
{
    int clients[CLIENTS], listener;

    (void)state;
    for (int i = 0; i < CLIENTS; i++) {
        clients[i] = request((uint8_t)i);
    }
    listener = serve((struct endpoint){.ip = ""}, 2);
    for (int i = 0; i < CLIENTS;) {
        int server = accept_next(listener), byte = receive(server);

        if (byte != -1) { /* An attempt can be cancelled as it succeeds. */
            assert_int_equal(byte, i);
            assert_int_equal(write(server, "!", 1), 1);
            assert_int_equal(receive(clients[i]), '!');
            close(clients[i++]);
        }
        close(server);
    }
    close(listener);
}

static void a_takeover_ends_only_the_connections_to_a_dead_host(void **state)
{
    int old = serve_remotely(), successor;
    int to_dead = request(1), dead = accept_next(old);
    int to_living = request(2), living = accept_next(old);

    (void)state;
    assert_int_equal(receive(dead), 1);
    assert_int_equal(receive(living), 2);
    drop_packets(dead, true);
    successor = serve_remotely();
    assert_int_equal(receive(to_dead), -ECONNRESET);
    assert_int_equal(write(living, "!", 1), 1);
    assert_int_equal(receive(to_living), '!');
    close(to_dead);
    close(dead);
    close(to_living);
    close(living);
    close(old);
    close(successor);
}

static void a_client_reveals_a_cut_link_and_outlasts_it(void **state)
{
    int listener = serve_remotely(), client, byte = -1;

    (void)state;
    drop_packets(listener, true);
    client = request(7);
    await_error(-ETIMEDOUT);
    drop_packets(listener, false);
    await_error(0);
    while (byte == -1) { /* Probes send nothing. */
        int server = accept_next(listener);

        byte = receive(server);
        close(server);
    }
    assert_int_equal(byte, 7);
    close(client);
    close(listener);
}

static void a_monitored_target_fails_without_a_client(void **state)
{
    int listener = serve_remotely();

    (void)state;
    drop_packets(listener, true);
    forwarder_monitor(&forwarder, true);
    await_error(-ETIMEDOUT);
    close(listener);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(waiting_clients_pass_a_small_backlog_in_order),
        TEST(a_takeover_ends_only_the_connections_to_a_dead_host),
        TEST(a_client_reveals_a_cut_link_and_outlasts_it),
        TEST(a_monitored_target_fails_without_a_client),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
