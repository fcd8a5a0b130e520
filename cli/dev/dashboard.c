#include "cli/dev/dashboard.h"

#include <poll.h>
#include <signal.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/new_file.h"
#include "base/peer_user.h"
#include "cli/dev/child.h"
#include "cli/dev/keeper.h"

static void relay(int client, int pane)
{
    struct pollfd ends[] = {{client, POLLIN, 0}, {pane, POLLIN, 0}};
    char bytes[16384];

    while (poll(ends, 2, -1) > 0) {
        int from = ends[0].revents != 0 ? 0 : 1;
        ssize_t len = read(ends[from].fd, bytes, sizeof bytes);

        if (len == 0 && from == 0) { /* The client may await the answer. */
            shutdown(pane, SHUT_WR);
            ends[0].fd = -1;
        } else if (len <= 0 || file_write_all(from == 0 ? pane : client, bytes,
                                              (size_t)len) != 0) {
            return;
        }
    }
}

/* The pane would show any client the programs of all users. */
static void serve(int client, const unsigned *panes, unsigned count)
{
    int pane = -1;
    uid_t user;

    if (peer_user(client, &user) != 0 || (user != geteuid() && user != 0)) {
        return;
    }
    for (unsigned i = 0; i < count && pane < 0; i++) {
        pane = child_connect(panes[i]);
    }
    if (pane >= 0) {
        relay(client, pane);
    }
}

pid_t dashboard_start(int listener, const unsigned *panes, unsigned count)
{
    pid_t pid = keeper_fork(-1);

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
            serve(client, panes, count);
            _exit(0);
        }
        close(client);
    }
}
