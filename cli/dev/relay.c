#include "cli/dev/relay.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <signal.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/new_file.h"
#include "cli/dev/keeper.h"

#define BLOCKED_MS 20

/* Returns false if one side has closed the connection meanwhile. */
static bool stays_open(int client, int server)
{
    struct pollfd ends[] = {{client, POLLRDHUP, 0}, {server, POLLRDHUP, 0}};

    return poll(ends, 2, BLOCKED_MS) == 0;
}

void relay_copy(int client, int server, bool (*is_blocked)(const void *arg),
                const void *arg)
{
    struct pollfd ends[] = {{client, POLLIN, 0}, {server, POLLIN, 0}};
    char bytes[65536];
    int on = 1, from = 0;

    (void)setsockopt(client, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    (void)setsockopt(server, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    while (poll(ends, 2, -1) > 0) {
        while (is_blocked != NULL && is_blocked(arg)) {
            if (!stays_open(client, server)) {
                return;
            }
        }
        /* If both sides have bytes, they take turns. */
        from = ends[!from].revents != 0 ? !from : from;
        ssize_t len = read(ends[from].fd, bytes, sizeof bytes);

        if (len == 0 && from == 0) { /* The client may await the answer. */
            shutdown(server, SHUT_WR);
            ends[0].fd = -1;
        } else if (len <= 0 || file_write_all(from == 0 ? server : client,
                                              bytes, (size_t)len) != 0) {
            return;
        }
    }
}

pid_t relay_start(int listener, void (*serve)(int client, const void *arg),
                  const void *arg)
{
    pid_t pid = listen(listener, SOMAXCONN) == 0 ? keeper_fork(-1) : -1;

    if (pid != 0) {
        return pid;
    }
    signal(SIGCHLD, SIG_IGN);
    for (;;) {
        int client = accept4(listener, NULL, NULL, SOCK_CLOEXEC);

        if (client < 0) {
            usleep(10000);
            continue;
        }
        if (fork() == 0) {
            close(listener);
            serve(client, arg);
            _exit(0);
        }
        close(client);
    }
}
