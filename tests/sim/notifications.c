/* inotify, and the handles of libuv that report changes of names.
 *
 * A notification arrives up to 2 ms after the change. In every third life of a
 * node in a random run, inotify is not available, so that only its timer finds
 * a change. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>

#include "base/out_of_memory.h"
#include "tests/sim/fs.h"
#include "tests/sim/sim.h"
#include "tests/sim/syscalls.h"
#include "tests/sim/wrap.h"

#define DELAY_MAX_US (2 * MS)

struct notification {
    struct sim_node *node;
    uint64_t life;
    unsigned directory;
    uint32_t mask;
    char name[NAME_MAX + 1];
};

/* An inotify instance. It can watch the directory of one node's databases. */
struct watcher {
    struct list link; /* It is in `watchers`. */
    const struct sim_node *node;
    uv_poll_t *poll;
    uint64_t directories; /* It has a bit for the number of each. */
    const struct notification *unread; /* It is being delivered, or NULL. */
};

static struct list watchers = {&watchers, &watchers};

WRAP(int, inotify_init1, (int flags));
WRAP(int, inotify_add_watch, (int fd, const char *path, uint32_t mask));
WRAP(int, inotify_rm_watch, (int fd, int watch));

int sim_inotify_init1(int flags)
{
    struct watcher *w;
    int fd;

    (void)flags;
    if (chance(sim_now, 1, 3) && !sim_now->plan.quiet) {
        return syscall_result(-ENOSYS);
    }
    w = must_alloc(sizeof *w);
    list_push(&watchers, &w->link);
    fd = descriptor_new();
    descriptor_of(fd)->watcher = w;
    return fd;
}

int sim_inotify_add_watch(int fd, const char *path, uint32_t mask)
{
    const struct descriptor *d = descriptor_of(fd);
    struct location at;

    (void)mask;
    if (d == NULL || !fs_locate(path, &at)) {
        return syscall_result(-EINVAL);
    }
    d->watcher->node = at.node;
    d->watcher->directories |= UINT64_C(1) << at.directory->number;
    return (int)at.directory->number + 1;
}

int sim_inotify_rm_watch(int fd, int watch)
{
    descriptor_of(fd)->watcher->directories &= ~(UINT64_C(1) << (watch - 1));
    return 0;
}

ssize_t watcher_read(struct watcher *w, void *out, size_t len)
{
    struct inotify_event e = {.len = NAME_MAX + 1};

    if (w->unread == NULL || len < sizeof e + e.len) {
        return syscall_result(-EAGAIN);
    }
    e.wd = (int)w->unread->directory + 1;
    e.mask = w->unread->mask;
    memcpy(out, &e, sizeof e);
    memcpy((char *)out + sizeof e, w->unread->name, e.len);
    w->unread = NULL;
    return (ssize_t)(sizeof e + e.len);
}

void watcher_free(struct watcher *w)
{
    if (w != NULL) {
        list_remove(&w->link);
        free(w);
    }
}

static void on_notification(struct sim *s, void *data)
{
    const struct notification *e = data;
    struct sim_node *n = e->node;

    (void)s;
    if (n->life != e->life || n->dying || n->ended) {
        return;
    }
    for (struct list *l = watchers.next; l != &watchers; l = l->next) {
        struct watcher *w = LIST_ENTRY(l, struct watcher, link);

        if (w->node == n && w->poll != NULL &&
            (w->directories >> e->directory & 1) != 0) {
            w->unread = e;
            w->poll->poll_cb(w->poll, 0, UV_READABLE);
            w->unread = NULL;
        }
    }
    if (n->fs_event != NULL) {
        n->fs_event->cb(n->fs_event, e->name, UV_RENAME, 0);
    }
    node_turn_soon(n);
}

void notifications_send(const struct location *at, uint32_t mask)
{
    struct sim_node *n = at->node;
    struct notification *e;

    if (!n->alive || at->directory != &n->data) {
        return;
    }
    e = sim_after(n->sim, draw(n->sim, DELAY_MAX_US), on_notification,
                  sizeof *e);
    e->node = n;
    e->life = n->life;
    e->directory = at->directory->number;
    e->mask = mask;
    snprintf(e->name, sizeof e->name, "%s", at->name);
}

/* ---- libuv --------------------------------------------------------------- */

int uv_poll_init(uv_loop_t *loop, uv_poll_t *handle, int fd)
{
    handle->loop = loop;
    handle->type = UV_POLL;
    handle->io_watcher.fd = fd;
    return 0;
}

static void set_poll(const uv_poll_t *handle, uv_poll_t *poll)
{
    const struct descriptor *d = descriptor_of(handle->io_watcher.fd);

    if (d != NULL && d->watcher != NULL) {
        d->watcher->poll = poll;
    }
}

int uv_poll_start(uv_poll_t *handle, int events, uv_poll_cb cb)
{
    (void)events;
    handle->poll_cb = cb;
    set_poll(handle, handle);
    return 0;
}

int uv_poll_stop(uv_poll_t *poll)
{
    set_poll(poll, NULL);
    return 0;
}

int uv_fs_event_init(uv_loop_t *loop, uv_fs_event_t *handle)
{
    handle->loop = loop;
    handle->type = UV_FS_EVENT;
    return 0;
}

int uv_fs_event_start(uv_fs_event_t *handle, uv_fs_event_cb cb,
                      const char *path, unsigned int flags)
{
    (void)path;
    (void)flags;
    handle->cb = cb;
    loop_node(handle->loop)->fs_event = handle;
    return 0;
}
