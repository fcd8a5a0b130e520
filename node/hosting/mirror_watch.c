#include "node/hosting/mirror_watch.h"

#include <sys/epoll.h>

#include "base/fd_passing.h"
#include "node/sessions/server_internal.h"

/* A mirror has two marks, and one descriptor for each of 16 directories. */
#define WATCHED_MAX 18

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

/* Returns the bit 1 << MARK of each readable descriptor. */
static unsigned look(struct session *s)
{
    struct epoll_event events[WATCHED_MAX];
    int fd = conn_of(s)->mirror_watch;
    int count = fd >= 0 ? epoll_wait(fd, events, WATCHED_MAX, 0) : 0;
    unsigned marks = 0;

    for (int i = 0; i < count; i++) {
        uint64_t mark = events[i].data.u64;

        marks |= 1u << (mark <= FILES_EXEMPT_MARK ? mark : 0);
    }
    return marks;
}

/* One call can see the mark just before the mirror clears it, and miss the
 * event that the mirror then reads. The second call sees no mark in that case.
 */
bool mirror_watch_is_idle(struct session *s)
{
    int looks = 0;

    while (looks < 2 &&
           (look(s) & ~(1u << FILES_EXEMPT_MARK)) == 1u << FILES_IDLE_MARK) {
        looks++;
    }
    return looks == 2;
}

bool mirror_watch_lacks_exempt(struct session *s)
{
    return (look(s) & 1u << FILES_EXEMPT_MARK) != 0;
}
