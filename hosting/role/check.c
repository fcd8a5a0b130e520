/* Checks whether the application answers. An *attempt* connects to a TCP port
 * or a Unix socket, and must finish within 5 s. A port without an address is
 * tried on both 127.0.0.1 and ::1.
 *
 * - An HTTP check sends its request, skips interim (1xx) answers, and passes if
 *   the status is below 400. It then reads the rest of the answer.
 * - Any other check passes once it is connected. A container engine's proxy
 *   accepts every connection, so behind one the server must send something, or
 *   keep the connection open for 0.5 s.
 *
 * The next attempt follows 2 s after a success, 0.1 s after a failure to
 * connect, and 1 s after any other failure. */
#include "hosting/role/check.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/file_io.h"
#include "hosting/forward/tcp.h"

#define TIMEOUT_S 5u
#define INTERVAL_US 2000000u
#define AFTER_FAILURE_US 1000000u
/* An attempt that got no connection is cheap, and the program may be starting.
 */
#define AFTER_REFUSAL_US 100000u
/* Podman holds a port before it forwards it, and never answers a connection
 * from that time. The first one is therefore repeated after this long. */
#define FIRST_CONNECTION_US 1000000u
/* Docker's proxy accepts every connection to a published port, and closes it
 * within this time if the container refuses. */
#define PROXY_US 500000u
#define STATUS_FINAL_MIN 200
#define STATUS_FAILED_MIN 400
#define STATUS_UNAVAILABLE 503
#define READ_BYTES 16384

void check_init(struct check *c, const struct check_target *target,
                bool has_proxy)
{
    *c = (struct check){.target = target, .fd = -1, .has_proxy = has_proxy};
}

static void disconnect(struct check *c)
{
    close_if_open(c->fd);
    c->fd = -1;
}

void check_repeat(struct check *c)
{
    disconnect(c);
    c->next_us = 0;
    c->result.has_passed = false;
}

void check_reset(struct check *c)
{
    disconnect(c);
    check_init(c, c->target, c->has_proxy);
}

static void pass(struct check *c, uint64_t now_us)
{
    c->result = (struct check_result){.passed = true, .has_passed = true};
    c->next_us = now_us + INTERVAL_US;
}

static void fail(struct check *c, const char *why, uint64_t now_us)
{
    c->result.passed = c->result.unavailable = false;
    c->result.failures++;
    snprintf(c->result.why, sizeof c->result.why, "%s", why);
    c->next_us = now_us + (c->phase <= CHECK_HOLDING ? AFTER_REFUSAL_US
                                                     : AFTER_FAILURE_US);
}

static void abandon(struct check *c, const char *why, uint64_t now_us)
{
    if (c->phase != CHECK_DRAINING) {
        fail(c, why, now_us);
    }
    disconnect(c);
}

/* Returns a socket or -errno. */
static int connect_to_path(const char *path)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

    memcpy(address.sun_path, path, strnlen(path, sizeof address.sun_path - 1));
    if (fd >= 0 &&
        connect(fd, (struct sockaddr *)&address, sizeof address) == 0) {
        return fd;
    }
    close_if_open(fd);
    return -errno;
}

/* Returns 0 or -errno. */
static int open_connection(struct check *c)
{
    struct endpoint to = c->target->tcp;
    int fd;

    if (to.ip[0] == '\0') {
        snprintf(to.ip, sizeof to.ip, c->tries_ipv6 ? "::1" : "127.0.0.1");
    }
    fd = to.port != 0 ? tcp_connect(&to, -1) : connect_to_path(c->target->text);
    c->fd = fd < 0 ? -1 : fd;
    return fd < 0 ? fd : 0;
}

/* Returns 0 once connected, -EINPROGRESS, or another -errno. */
static int try_connection(struct check *c)
{
    int rv = c->fd < 0 ? open_connection(c) : 0;

    return rv == 0 ? tcp_connect_result(c->fd) : rv;
}

static void step_connecting(struct check *c, uint64_t now_us)
{
    const struct check_target *t = c->target;
    bool is_loopback = t->tcp.port != 0 && t->tcp.ip[0] == '\0';
    size_t len = strlen(t->request);
    int rv = try_connection(c);

    if (rv != 0 && rv != -EINPROGRESS && is_loopback && !c->tried_both) {
        disconnect(c);
        c->tried_both = true;
        c->tries_ipv6 = !c->tries_ipv6;
        rv = try_connection(c);
    }
    if (rv == -EINPROGRESS) {
        return;
    }
    if (rv != 0) {
        abandon(c, is_loopback ? "nothing listens on that port" : strerror(-rv),
                now_us);
    } else if (len == 0 && c->has_proxy && t->tcp.port != 0) {
        c->phase = CHECK_HOLDING;
        c->began_us = now_us;
    } else if (len == 0) {
        pass(c, now_us);
        disconnect(c);
    } else if (send(c->fd, t->request, len, MSG_NOSIGNAL) != (ssize_t)len) {
        abandon(c, "the request could not be sent", now_us);
    } else {
        c->phase = CHECK_READING;
    }
}

static void judge_answer(struct check *c, uint64_t now_us)
{
    long status = strtol(c->answer + strlen("HTTP/1.1 "), NULL, 10);
    char why[sizeof c->result.why];

    if (strncmp(c->answer, "HTTP/1.", strlen("HTTP/1.")) != 0 || status <= 0) {
        fail(c, "the answer is not HTTP", now_us);
    } else if (status < STATUS_FINAL_MIN) {
        c->phase = CHECK_SKIPPING;
        return;
    } else if (status >= STATUS_FAILED_MIN) {
        snprintf(why, sizeof why, "the answer has the status %ld", status);
        fail(c, why, now_us);
        c->result.unavailable = status == STATUS_UNAVAILABLE;
    } else {
        pass(c, now_us);
    }
    c->phase = CHECK_DRAINING;
}

static void take_byte(struct check *c, char byte, uint64_t now_us)
{
    if (c->phase == CHECK_READING) {
        c->answer[c->answer_len++] = byte;
        if (c->answer_len == sizeof c->answer - 1) {
            judge_answer(c, now_us);
        }
    } else if (byte == '\n') {
        c->phase = c->answer_len == 0 ? CHECK_READING : CHECK_SKIPPING;
        c->answer_len = 0;
    } else {
        c->answer_len += byte != '\r';
    }
}

/* The rest of the answer is read too, or the program would log a reset. */
static void step_reading(struct check *c, uint64_t now_us)
{
    char bytes[READ_BYTES];
    ssize_t len = recv(c->fd, bytes, sizeof bytes, 0);

    if (len == 0 || (len < 0 && errno != EAGAIN)) {
        abandon(c, "the connection was closed without an answer", now_us);
    }
    for (ssize_t i = 0; i < len && c->phase != CHECK_DRAINING; i++) {
        take_byte(c, bytes[i], now_us);
    }
}

/* A server sends a greeting, or waits for its client. */
static void step_holding(struct check *c, uint64_t now_us)
{
    char bytes[READ_BYTES];
    ssize_t len = recv(c->fd, bytes, sizeof bytes, 0);

    if (len == 0 || (len < 0 && errno != EAGAIN)) {
        abandon(c, "nothing listens on that port in the container", now_us);
    } else if (len > 0 || now_us - c->began_us >= PROXY_US) {
        pass(c, now_us);
        disconnect(c);
    }
}

void check_step(struct check *c, uint64_t now_us)
{
    char why[sizeof c->result.why];

    if (c->fd < 0) {
        if (now_us < c->next_us) {
            return;
        }
        c->was_refused = c->phase == CHECK_CONNECTING && c->result.failures > 0;
        c->phase = CHECK_CONNECTING;
        c->began_us = now_us;
        c->tried_both = false;
        c->answer_len = 0;
    }
    if (c->phase == CHECK_CONNECTING) {
        step_connecting(c, now_us);
    } else if (c->phase == CHECK_HOLDING) {
        step_holding(c, now_us);
    } else {
        step_reading(c, now_us);
    }
    if (c->fd >= 0 && c->was_refused && c->phase == CHECK_READING &&
        now_us - c->began_us >= FIRST_CONNECTION_US) {
        disconnect(c);
    } else if (c->fd >= 0 &&
               now_us - c->began_us >= TIMEOUT_S * UINT64_C(1000000)) {
        snprintf(why, sizeof why, "there was no answer within %u s", TIMEOUT_S);
        abandon(c, why, now_us);
    }
}

struct pollfd check_descriptor(const struct check *c)
{
    return (struct pollfd){
        .fd = c->fd, .events = c->phase == CHECK_CONNECTING ? POLLOUT : POLLIN};
}
