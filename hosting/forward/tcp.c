#include "hosting/forward/tcp.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "hosting/forward/source_address.h"

#define BACKLOG 4096
#define MOVE_BYTES 32768
#define KEEPALIVE_S 30
#define LOSS_MS 3000

static void set(int fd, int level, int option, int value)
{
    (void)setsockopt(fd, level, option, &value, sizeof value);
}

static void keep_alive(int fd, int seconds)
{
    set(fd, SOL_SOCKET, SO_KEEPALIVE, 1);
    set(fd, IPPROTO_TCP, TCP_KEEPINTVL, seconds);
    set(fd, IPPROTO_TCP, TCP_KEEPIDLE, seconds);
}

/* Accepted sockets inherit the options of their listener. */
static int open_socket(const char *ip, uint16_t port, union tcp_address *a)
{
    int fd;

    *a = (union tcp_address){
        .v6 = {.sin6_family = AF_INET6, .sin6_port = htons(port)}};
    if (inet_pton(AF_INET, ip, &a->v4.sin_addr) == 1) {
        a->v4.sin_family = AF_INET;
    } else if (inet_pton(AF_INET6, ip, &a->v6.sin6_addr) != 1) {
        return -EINVAL;
    }
    fd =
        socket(a->any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return -errno;
    }
    set(fd, SOL_SOCKET, SO_REUSEADDR, 1);
    set(fd, IPPROTO_TCP, TCP_NODELAY, 1);
    set(fd, IPPROTO_IPV6, IPV6_V6ONLY, 0);
    keep_alive(fd, KEEPALIVE_S);
    return fd;
}

static int close_with_error(int fd)
{
    int rv = -errno;

    close(fd);
    return rv;
}

int tcp_listen(const struct endpoint *at)
{
    union tcp_address a;
    int fd = open_socket(at->ip[0] != '\0' ? at->ip : "::", at->port, &a);

    if (fd < 0 && at->ip[0] == '\0') {
        fd = open_socket("0.0.0.0", at->port, &a);
    }
    if (fd >= 0 &&
        (bind(fd, &a.any, sizeof a) != 0 || listen(fd, BACKLOG) != 0)) {
        return close_with_error(fd);
    }
    return fd;
}

int tcp_accept(int listener)
{
    int fd = accept4(listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);

    return fd < 0 ? -errno : fd;
}

int tcp_connect(const struct endpoint *to, int client)
{
    union tcp_address a;
    int fd = open_socket(to->ip, to->port, &a);
    int rv = fd >= 0 && client >= 0 ? source_address_bind(fd, &a, client) : 0;

    if (rv != 0) {
        close(fd);
        return rv;
    }
    if (fd >= 0 && connect(fd, &a.any, sizeof a) != 0 && errno != EINPROGRESS) {
        return close_with_error(fd);
    }
    return fd;
}

int tcp_connect_result(int fd)
{
    struct pollfd p = {.fd = fd, .events = POLLOUT};
    int error = 0;
    socklen_t len = sizeof error;

    if (poll(&p, 1, 0) != 1) {
        return -EINPROGRESS;
    }
    return getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &len) == 0 ? -error
                                                                   : -errno;
}

void tcp_expect_loss(int fd)
{
    set(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, LOSS_MS);
    keep_alive(fd, 1);
}

void tcp_reset_on_close(int fd)
{
    const struct linger at_once = {.l_onoff = 1};

    (void)setsockopt(fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once);
}

enum tcp_flow tcp_move(int from, int to)
{
    char bytes[MOVE_BYTES];
    ssize_t len = recv(from, bytes, sizeof bytes, MSG_PEEK);

    if (len < 0) {
        return errno == EAGAIN ? TCP_FLOW_IDLE : TCP_FLOW_FAILED;
    }
    if (len == 0) {
        shutdown(to, SHUT_WR);
        return TCP_FLOW_ENDED;
    }
    len = send(to, bytes, (size_t)len, MSG_NOSIGNAL);
    if (len < 0) {
        return errno == EAGAIN ? TCP_FLOW_BLOCKED : TCP_FLOW_FAILED;
    }
    return recv(from, bytes, (size_t)len, MSG_TRUNC) == len ? TCP_FLOW_MOVED
                                                            : TCP_FLOW_FAILED;
}
