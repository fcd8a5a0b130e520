#include "cli/dev/dashboard.h"

#include <unistd.h>

#include "base/peer_user.h"
#include "cli/dev/child.h"
#include "cli/dev/relay.h"

/* The pane would show any client the programs of all users. A host that is cut
 * off is asked only if no other answers. */
static void serve(int client, const void *arg)
{
    const struct hosts *all = arg;
    int pane = -1;
    uid_t user;

    if (peer_user(client, &user) != 0 || (user != geteuid() && user != 0)) {
        return;
    }
    for (unsigned i = 0; i < 2 * HOSTS && pane < 0; i++) {
        const struct host *h = &all->list[i % HOSTS];

        if (!h->shared->paused && (!h->shared->cut || i >= HOSTS)) {
            pane = child_connect(h->pane_port);
        }
    }
    if (pane >= 0) {
        relay_copy(client, pane, NULL, NULL);
    }
}

pid_t dashboard_start(int listener, const struct hosts *all)
{
    return relay_start(listener, serve, all);
}
