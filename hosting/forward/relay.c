#include "hosting/forward/relay.h"

#include <errno.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"

#define WAIT_MS 60000u
#define IDLE_MS 1000u
/* Other connections get their turn after this many moves. */
#define MOVES_MAX 16

/* While a child process has the socket too, close() would leave it watched. */
static void close_socket(const struct relay *r, int fd)
{
    (void)epoll_ctl(r->epoll, EPOLL_CTL_DEL, fd, NULL);
    close(fd);
}

static void close_server(struct relay *r)
{
    if (r->server >= 0) {
        close_socket(r, r->server);
    }
    r->server = -1;
    r->state = RELAY_WAITING;
}

static void close_both(struct relay *r)
{
    close_server(r);
    close_socket(r, r->client);
    r->state = RELAY_CLOSED;
}

void relay_abort(struct relay *r)
{
    if (r->state == RELAY_OPEN) {
        tcp_reset_on_close(r->server);
    }
    if (r->state != RELAY_CLOSED) {
        tcp_reset_on_close(r->client);
        close_both(r);
    }
}

static void watch(struct relay *r, int operation, int fd)
{
    struct epoll_event e = {.events = EPOLLIN | EPOLLOUT | EPOLLET,
                            .data.ptr = r};

    if (epoll_ctl(r->epoll, operation, fd, &e) != 0) {
        relay_abort(r);
    }
}

void relay_init(struct relay *r, int epoll, int client)
{
    *r = (struct relay){.epoll = epoll,
                        .client = client,
                        .server = -1,
                        .active_ms = clock_ms()};
    watch(r, EPOLL_CTL_ADD, client);
}

int relay_connect(struct relay *r, const struct endpoint *server)
{
    int fd = tcp_connect(server, r->client);

    if (fd < 0) {
        return fd;
    }
    r->server = fd;
    r->state = RELAY_CONNECTING;
    r->connecting_ms = clock_ms();
    watch(r, EPOLL_CTL_ADD, fd);
    return relay_handle(r, 0); /* On this host, the handshake is over. */
}

void relay_cancel_connect(struct relay *r)
{
    close_server(r);
}

static void pump(struct relay *r, int from, int to, enum tcp_flow *flow)
{
    for (int i = 0; i < MOVES_MAX && *flow != TCP_FLOW_ENDED; i++) {
        *flow = tcp_move(from, to);
        if (*flow != TCP_FLOW_MOVED) {
            return;
        }
        r->awaits_response = from == r->client;
        r->active_ms = clock_ms();
    }
}

/* A server may answer and close before it has read the whole request, so the
 * response is passed on even after an error. */
static void transfer(struct relay *r, uint32_t events)
{
    pump(r, r->client, r->server, &r->request);
    pump(r, r->server, r->client, &r->response);
    if (r->request == TCP_FLOW_ENDED && r->response == TCP_FLOW_ENDED) {
        close_both(r);
    } else if (r->request == TCP_FLOW_FAILED ||
               r->response == TCP_FLOW_FAILED || (events & EPOLLERR) != 0) {
        relay_abort(r);
    } else if (r->request == TCP_FLOW_MOVED || r->response == TCP_FLOW_MOVED) {
        /* This repeats the events of sockets that are still ready. */
        watch(r, EPOLL_CTL_MOD, r->client);
        watch(r, EPOLL_CTL_MOD, r->server);
    }
}

int relay_handle(struct relay *r, uint32_t events)
{
    if (r->state == RELAY_CONNECTING) {
        int rv = tcp_connect_result(r->server);

        if (rv == 0) {
            r->state = RELAY_OPEN;
        } else if (rv != -EINPROGRESS) {
            close_server(r);
            return rv;
        }
    }
    if (r->state == RELAY_OPEN) {
        transfer(r, events);
    }
    return 0;
}

/* The former host may still answer, or pass the connection on. */
void relay_leave_server(struct relay *r)
{
    if (r->state == RELAY_CONNECTING) {
        close_server(r);
    } else if (r->state == RELAY_OPEN) {
        tcp_expect_loss(r->server);
    }
}

/* A load balancer's check closes its connection without a byte. */
static bool is_abandoned(const struct relay *r)
{
    char byte;
    ssize_t len = recv(r->client, &byte, 1, MSG_PEEK);

    return len == 0 || (len < 0 && errno != EAGAIN);
}

void relay_expire(struct relay *r, bool draining, uint64_t now_ms)
{
    if (r->state == RELAY_OPEN) {
        if (draining && !r->awaits_response &&
            r->response != TCP_FLOW_BLOCKED &&
            now_ms >= r->active_ms + IDLE_MS) {
            close_both(r);
        }
    } else if (now_ms >= r->active_ms + WAIT_MS ||
               (r->state == RELAY_WAITING && is_abandoned(r))) {
        relay_abort(r);
    }
}
