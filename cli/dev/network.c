#include "cli/dev/network.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/listing.h"
#include "base/peer_user.h"
#include "cli/dev/child.h"
#include "cli/dev/relay.h"
#include "cli/internal.h"

struct link {
    const struct hosts *all;
    const struct host *from, *to;
};

/* Returns 1 if the host's node has the socket, 0 if not, or -errno. */
static int has_socket(const struct host *h, ino_t inode)
{
    char path[32];
    int error = 0;

    snprintf(path, sizeof path, "/proc/%d/fd", h->shared->node_pid);
    for_each_entry (e, path, &error) {
        struct stat st;

        if (fstatat(e.fd, e.name, &st, 0) == 0 && S_ISSOCK(st.st_mode) &&
            st.st_ino == inode) {
            return 1;
        }
    }
    return error;
}

static bool is_cut(const void *arg)
{
    const struct link *l = arg;

    return l->to->shared->cut || (l->from != NULL && l->from->shared->cut);
}

static void serve(int client, const void *arg)
{
    struct link l = *(const struct link *)arg;
    ino_t inode = 0;
    int node;

    if (peer_socket_inode(client, &inode) == ERR_NOT_FOUND) {
        return;
    }
    for (unsigned i = 0; i < HOSTS && l.from == NULL; i++) {
        if (has_socket(&l.all->list[i], inode) == 1) {
            l.from = &l.all->list[i];
        }
    }
    node = is_cut(&l) ? -1 : child_connect(l.to->bind_port);
    if (node >= 0) {
        relay_copy(client, node, is_cut, &l);
    } else { /* After an orderly close, the dialer would suspect the secret. */
        (void)setsockopt(client, SOL_SOCKET, SO_LINGER,
                         &(struct linger){.l_onoff = 1}, sizeof(struct linger));
    }
}

bool network_start(struct hosts *all)
{
    for (struct host *h = all->list; h < all->list + HOSTS; h++) {
        int fd = child_reserve_port(&h->peer_port);

        h->relay =
            fd < 0 ? -1 : relay_start(fd, serve, &(struct link){all, NULL, h});
        if (h->relay < 0) {
            return cli_fail("cannot start the network of %c: %s", h->name,
                            strerror(errno)) == 0;
        }
        close(fd);
    }
    return true;
}

bool network_cut(struct host *h)
{
    int rv = has_socket(h, 0);

    if (rv < 0) {
        return cli_fail(
                   "cannot cut %c off, because /proc does not show its node's "
                   "sockets: %s. Use \"pause %c\" instead",
                   h->name, err_str(rv), h->name) == 0;
    }
    h->shared->cut = true;
    return true;
}
