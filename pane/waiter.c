/* Suspends requests until the node has more data for them. */
#include <poll.h>

#include "pane/server_internal.h"

void waiter_init(struct waiter *w, struct pane *p, struct MHD_Connection *c)
{
    *w = (struct waiter){.pane = p, .connection = c};
    list_push(&p->waiters, &w->link);
}

void waiter_sleep(struct waiter *w)
{
    w->suspended = true;
    MHD_suspend_connection(w->connection);
}

void waiter_wake(void *arg)
{
    struct waiter *w = arg;

    if (w->suspended) {
        w->suspended = false;
        MHD_resume_connection(w->connection);
        server_run_soon(w->pane);
    }
}

void waiter_wake_all(struct pane *p)
{
    for (struct list *l = p->waiters.next; l != &p->waiters; l = l->next) {
        waiter_wake(LIST_ENTRY(l, struct waiter, link));
    }
}

bool waiter_client_left(struct MHD_Connection *c)
{
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(c, MHD_CONNECTION_INFO_CONNECTION_FD);
    struct pollfd client = {.fd = info == NULL ? -1 : info->connect_fd,
                            .events = POLLRDHUP};

    return poll(&client, 1, 0) > 0;
}

void waiter_reap(struct pane *p)
{
    for (struct list *l = p->waiters.next; l != &p->waiters; l = l->next) {
        struct waiter *w = LIST_ENTRY(l, struct waiter, link);
        if (w->abandon != NULL && waiter_client_left(w->connection)) {
            w->abandon(w);
            waiter_wake(w);
        }
    }
}
