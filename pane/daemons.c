/* Runs the HTTP library's daemons on the node's loop. The loop watches one
 * epoll descriptor per daemon, and all daemons share a timer.
 *
 * Plain HTTP needs one daemon. A daemon cannot change its certificate, so a new
 * certificate gets a new daemon. The last daemon in the list accepts new
 * connections, and each earlier one stops when its last connection closes. */
#include <stdlib.h>
#include <string.h>

#include "pane/server_internal.h"

struct serving {
    struct list link; /* in pane->servings */
    struct pane *pane;
    struct MHD_Daemon *daemon;
    uv_poll_t poll;
    char *certificate, *key; /* Both are NULL for plain HTTP. */
};

static struct serving *last(const struct pane *p)
{
    return LIST_ENTRY(p->servings.prev, struct serving, link);
}

/* ---- stopping a daemon --------------------------------------------------- */

void server_handle_closed(struct pane *p)
{
    if (--p->handles == 0) {
        free(p);
    }
}

static void on_closed(uv_handle_t *handle)
{
    struct serving *s = handle->data;
    struct pane *p = s->pane;

    free(s);
    server_handle_closed(p);
}

static void free_texts(struct serving *s)
{
    if (s->key != NULL) {
        explicit_bzero(s->key, strlen(s->key));
    }
    free(s->certificate);
    free(s->key);
}

static void end(struct serving *s)
{
    uv_poll_stop(&s->poll); /* before the daemon closes its descriptor */
    MHD_stop_daemon(s->daemon);
    free_texts(s);
    list_remove(&s->link);
    uv_close((uv_handle_t *)&s->poll, on_closed);
}

static bool is_idle(const struct serving *s)
{
    const union MHD_DaemonInfo *info =
        MHD_get_daemon_info(s->daemon, MHD_DAEMON_INFO_CURRENT_CONNECTIONS);

    return info == NULL || info->num_connections == 0;
}

void daemons_stop(struct pane *p)
{
    while (!list_empty(&p->servings)) {
        struct serving *s = last(p);
        MHD_run(s->daemon);
        end(s);
    }
    uv_timer_stop(&p->timer);
}

/* ---- the loop ------------------------------------------------------------ */

static void on_timer(uv_timer_t *timer)
{
    server_run(timer->data);
}

void server_run(struct pane *p)
{
    MHD_UNSIGNED_LONG_LONG ms, first = 0;
    bool any = false;
    struct list *next;

    for (struct list *l = p->servings.next; l != &p->servings; l = next) {
        struct serving *s = LIST_ENTRY(l, struct serving, link);
        next = l->next;
        MHD_run(s->daemon);
        if (s != last(p) && is_idle(s)) {
            end(s);
        } else if (MHD_get_timeout(s->daemon, &ms) == MHD_YES) {
            first = !any || ms < first ? ms : first;
            any = true;
        }
    }
    if (any) {
        uv_timer_start(&p->timer, on_timer, first, 0);
    } else {
        uv_timer_stop(&p->timer);
    }
}

void server_run_soon(struct pane *p)
{
    uv_timer_start(&p->timer, on_timer, 0, 0);
}

static void on_event(uv_poll_t *poll, int status, int events)
{
    const struct serving *s = poll->data;

    (void)status;
    (void)events;
    server_run(s->pane);
}

void daemons_take(struct pane *p, int client, const struct sockaddr *from,
                  socklen_t len)
{
    /* The library closes `client` if there are too many connections. */
    (void)MHD_add_connection(last(p)->daemon, client, from, len);
    server_run(p);
}

/* ---- starting a daemon --------------------------------------------------- */

static struct MHD_Daemon *start(struct serving *s)
{
    struct pane *p = s->pane;
    unsigned flags =
        MHD_USE_EPOLL | MHD_USE_NO_LISTEN_SOCKET | MHD_ALLOW_SUSPEND_RESUME;
    struct MHD_OptionItem keys[] = {
        {MHD_OPTION_HTTPS_MEM_CERT, 0, s->certificate},
        {MHD_OPTION_HTTPS_MEM_KEY, 0, s->key},
        {MHD_OPTION_END, 0, NULL}};

    if (s->key == NULL) {
        keys[0] = keys[2];
    } else {
        flags |= MHD_USE_TLS;
    }
    return MHD_start_daemon(
        flags, 0, NULL, NULL, p->on_request, p, MHD_OPTION_CONNECTION_LIMIT,
        CLIENTS_MAX, MHD_OPTION_CONNECTION_TIMEOUT, IDLE_SECONDS,
        MHD_OPTION_CONNECTION_MEMORY_LIMIT, (size_t)HEADER_BYTES_MAX,
        MHD_OPTION_NOTIFY_COMPLETED, p->on_completed, p,
        MHD_OPTION_NOTIFY_CONNECTION, clients_notify, p, MHD_OPTION_ARRAY, keys,
        MHD_OPTION_END);
}

int daemons_add(struct pane *p, const char *certificate, const char *key)
{
    struct serving *s = calloc(1, sizeof *s);
    const union MHD_DaemonInfo *info;

    if (s == NULL) {
        return -1;
    }
    s->pane = p;
    if (key != NULL) {
        s->certificate = strdup(certificate);
        s->key = strdup(key);
    }
    if (key == NULL || (s->certificate != NULL && s->key != NULL)) {
        s->daemon = start(s);
    }
    if (s->daemon == NULL) {
        free_texts(s);
        free(s);
        return -1;
    }
    info = MHD_get_daemon_info(s->daemon, MHD_DAEMON_INFO_EPOLL_FD);
    uv_poll_init(p->options.loop, &s->poll, info->epoll_fd);
    s->poll.data = s;
    p->handles++;
    uv_poll_start(&s->poll, UV_READABLE, on_event);
    list_push(&p->servings, &s->link);
    return 0;
}
