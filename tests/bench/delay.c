#include "tests/bench/delay.h"

#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/list.h"
#include "tests/bench/bytes_io.h"

struct chunk {
    struct list link;
    uint64_t due_us;
    size_t len;
    char bytes[];
};

static pid_t fork_child(void)
{
    pid_t pid = fork();

    if (pid == 0) {
        (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
        (void)prctl(PR_SET_TIMERSLACK, 1);
    }
    return pid;
}

static bool take(int from, struct list *chunks, uint64_t delay_us)
{
    char bytes[65536];
    ssize_t n = read(from, bytes, sizeof bytes);
    struct chunk *c = n > 0 ? malloc(sizeof *c + (size_t)n) : NULL;

    if (c == NULL) {
        return false;
    }
    c->due_us = clock_us() + delay_us;
    c->len = (size_t)n;
    memcpy(c->bytes, bytes, c->len);
    list_push(chunks, &c->link);
    return true;
}

/* One direction of one connection, in a process of its own. */
static void carry(int from, int to, uint64_t delay_us)
{
    struct pollfd p = {.fd = from, .events = POLLIN};
    struct list chunks;
    bool open = true;

    if (fork_child() != 0) {
        return;
    }
    list_init(&chunks);
    while (open) {
        struct chunk *c = (struct chunk *)list_first(&chunks);
        int64_t us = c == NULL ? 1000000 : (int64_t)(c->due_us - clock_us());
        struct timespec t = {us / 1000000, us % 1000000 * 1000};
        if (us <= 0) {
            open = write_all(to, c->bytes, c->len) == 0;
            free(list_pop(&chunks));
        } else if (ppoll(&p, 1, &t, NULL) > 0) {
            open = take(from, &chunks, delay_us);
        }
    }
    shutdown(to, SHUT_RDWR);
    _exit(0);
}

static void serve(int listener, unsigned to_port, uint64_t delay_us)
{
    char address[32];
    int near, on = 1;

    snprintf(address, sizeof address, "127.0.0.1:%u", to_port);
    signal(SIGCHLD, SIG_IGN);
    while ((near = accept(listener, NULL, NULL)) >= 0) {
        int far = connect_tcp(address);
        if (far >= 0) {
            (void)setsockopt(near, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
            carry(near, far, delay_us);
            carry(far, near, delay_us);
            close(far);
        }
        close(near);
    }
    _exit(1);
}

pid_t delay_start(unsigned from_port, unsigned to_port, uint64_t delay_us)
{
    struct sockaddr_in at = {.sin_family = AF_INET,
                             .sin_port = htons((uint16_t)from_port),
                             .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    pid_t pid = -1;

    if (bind(listener, (struct sockaddr *)&at, sizeof at) == 0 &&
        listen(listener, 8) == 0 && (pid = fork_child()) == 0) {
        serve(listener, to_port, delay_us);
    }
    close(listener);
    return pid;
}
