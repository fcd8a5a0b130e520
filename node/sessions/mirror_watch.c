#include "node/sessions/mirror_watch.h"

#include <sys/epoll.h>

#include "base/fd_passing.h"
#include "node/sessions/server_internal.h"

/* The mirror has not been sent anything yet, so the message fits the socket. */
void mirror_watch_offer(struct session *s)
{
    struct conn *c = conn_of(s);
    uv_os_fd_t socket;
    struct buf out;

    c->mirror_watch = epoll_create1(EPOLL_CLOEXEC);
    buf_init(&out, TEXT_MAX);
    if (c->mirror_watch >= 0 &&
        uv_fileno((uv_handle_t *)&c->pipe, &socket) == 0 &&
        session_encode(&(struct session_message){.kind = SESSION_TICKET},
                       &out) == 0) {
        (void)fd_send(socket, out.data, out.len, c->mirror_watch, MSG_DONTWAIT);
    }
    buf_close(&out);
}

static bool shows_only_mark(int fd)
{
    struct epoll_event events[2];

    return epoll_wait(fd, events, 2, 0) == 1 &&
           events[0].data.u64 == FILES_IDLE_MARK;
}

/* One call can see the mark just before the mirror clears it, and miss the
 * event that the mirror then reads. The second call sees no mark in that case.
 */
bool mirror_watch_is_idle(struct session *s)
{
    int fd = conn_of(s)->mirror_watch, looks = 0;

    while (fd >= 0 && looks < 2 && shows_only_mark(fd)) {
        looks++;
    }
    return looks == 2;
}
