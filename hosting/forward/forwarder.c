/* After a new target or a failed connection, one probe tries the target until
 * it accepts. Only then do the waiting clients connect.
 *
 * Clients connect in the order of their arrival, and only a few at a time. A
 * server whose listen backlog is full ignores a new connection, and the kernel
 * would repeat it after 1, 3, 7 and 15 s. So one client at a time connects to
 * the program, and tries again after a few milliseconds. The program thereby
 * gets its connections as fast as it accepts them. A target on another host is
 * a forwarder, which has a large backlog. */
#include "hosting/forward/forwarder.h"

#include <errno.h>
#include <sched.h>
#include <semaphore.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file_io.h"
#include "hosting/forward/relay.h"

#define TICK_MS 50
#define PROBE_MS 2000u
#define LOCAL_CONNECT_MS 5
#define REMOTE_CONNECTS_MAX 256u
#define EVENTS_MAX 64
#define RELAYS_MAX 30000u
#define SPARE_DESCRIPTORS 32u
#define CLOSE_RANGE_UNSHARE_FLAG 2u

/* Only the thread uses this state. */
struct loop {
    struct forwarder *shared;
    int epoll, listener, probe;
    struct endpoint target;
    struct endpoint server; /* This is the target, with the IP that is tried. */
    struct forwarder_status status;
    uint64_t probe_until_ms, tick_at_ms;
    bool suspect; /* A client's connection to another host has timed out. */
    struct list relays;
    struct list queue; /* These relays are not open yet; the oldest is first. */
    unsigned count, count_max;
};

static bool is_same(const struct endpoint *a, const struct endpoint *b)
{
    return a->port == b->port && strcmp(a->ip, b->ip) == 0;
}

static bool is_local(const struct loop *l)
{
    return l->target.ip[0] == '\0';
}

/* ---- the target ---------------------------------------------------------- */

static void end_probe(struct loop *l, int result)
{
    close_if_open(l->probe);
    l->probe = -1;
    l->status.error = result;
    l->suspect = false;
}

/* A program may listen on either loopback address, or on that of -forward. */
static void choose_local_ip(struct loop *l)
{
    const char *last = l->server.ip, *own = l->shared->listen.ip;
    const char *next = "127.0.0.1";

    if (strcmp(last, next) == 0) {
        next = "::1";
    } else if (strcmp(last, "::1") == 0 && own[0] != '\0' &&
               strcmp(own, last) != 0) {
        next = own;
    }
    memcpy(l->server.ip, next, strlen(next) + 1);
}

static void probe(struct loop *l, uint64_t now_ms)
{
    int rv;

    if (l->probe < 0) {
        if (is_local(l)) {
            choose_local_ip(l);
        }
        l->probe = tcp_connect(&l->server, -1);
        l->probe_until_ms = now_ms + PROBE_MS;
    }
    rv = l->probe < 0 ? l->probe : tcp_connect_result(l->probe);
    if (rv != -EINPROGRESS || now_ms >= l->probe_until_ms) {
        end_probe(l, rv == -EINPROGRESS ? -ETIMEDOUT : rv);
    }
}

static bool needs_probe(const struct loop *l, bool monitors, uint64_t now_ms)
{
    return l->target.port != 0 &&
           (l->status.error != 0 || l->probe >= 0 || l->suspect ||
            (monitors && !is_local(l) && now_ms >= l->probe_until_ms));
}

static void change_target(struct loop *l, const struct endpoint *target)
{
    l->target = l->server = *target;
    end_probe(l, -ENOTCONN);
    for (struct list *at = l->relays.next; at != &l->relays; at = at->next) {
        relay_leave_server(LIST_ENTRY(at, struct relay, link));
    }
}

/* ---- the clients --------------------------------------------------------- */

static void connect_client(struct loop *l, struct relay *r, uint64_t now_ms)
{
    uint64_t timeout_ms = is_local(l) ? LOCAL_CONNECT_MS : PROBE_MS;

    if (r->state == RELAY_CONNECTING &&
        now_ms >= r->connecting_ms + timeout_ms && relay_handle(r, 0) == 0 &&
        r->state == RELAY_CONNECTING) {
        relay_cancel_connect(r);
        l->suspect = !is_local(l);
    }
    if (r->state == RELAY_WAITING && l->status.error == 0) {
        l->status.error = relay_connect(r, &l->server);
    }
}

static void connect_clients(struct loop *l)
{
    unsigned allowed = is_local(l) ? 1 : REMOTE_CONNECTS_MAX;
    uint64_t now_ms = clock_ms();

    for (struct list *at = l->queue.next; at != &l->queue && allowed > 0;) {
        struct relay *r = LIST_ENTRY(at, struct relay, queued);

        at = at->next;
        connect_client(l, r, now_ms);
        if (r->state == RELAY_OPEN || r->state == RELAY_CLOSED) {
            list_remove(&r->queued);
        } else {
            allowed--;
        }
    }
}

/* Beyond the limit, clients stay in the kernel's queue until a later tick. */
static void accept_clients(struct loop *l)
{
    int fd;

    while (l->listener >= 0 && l->count < l->count_max &&
           (fd = tcp_accept(l->listener)) >= 0) {
        struct relay *r = malloc(sizeof *r);

        if (r == NULL) {
            close(fd);
            return;
        }
        relay_init(r, l->epoll, fd);
        list_push(&l->relays, &r->link);
        list_push(&l->queue, &r->queued);
        l->count++;
    }
}

/* Only this function frees relays, because pending events point to them. */
static void sweep(struct loop *l, uint64_t now_ms)
{
    l->status.open = 0;
    for (struct list *at = l->relays.next; at != &l->relays;) {
        struct relay *r = LIST_ENTRY(at, struct relay, link);

        at = at->next;
        if (l->status.mode == FORWARDER_STOPPED) {
            relay_abort(r);
        }
        relay_expire(r, l->status.mode == FORWARDER_DRAINING, now_ms);
        l->status.open += r->state == RELAY_OPEN;
        if (r->state == RELAY_CLOSED) {
            list_remove(&r->link);
            list_remove(&r->queued);
            free(r);
            l->count--;
        }
    }
    l->status.waiting = l->count - l->status.open;
    l->status.full = l->count == l->count_max;
}

/* ---- the thread ---------------------------------------------------------- */

static void tick(struct loop *l)
{
    struct forwarder *f = l->shared;
    uint64_t now_ms = clock_ms();
    struct endpoint target;
    bool monitors;

    pthread_mutex_lock(&f->mutex);
    target = f->target;
    monitors = f->monitors;
    l->status.mode = f->mode;
    pthread_mutex_unlock(&f->mutex);
    if (!is_same(&target, &l->target)) {
        change_target(l, &target);
    }
    if (needs_probe(l, monitors, now_ms)) {
        probe(l, now_ms);
    }
    accept_clients(l);
    if (l->status.mode != FORWARDER_ACCEPTING && l->listener >= 0) {
        close(l->listener);
        l->listener = -1;
    }
    connect_clients(l);
    sweep(l, now_ms);
    l->tick_at_ms = now_ms + TICK_MS;
    pthread_mutex_lock(&f->mutex);
    if (is_same(&target, &f->target)) {
        f->status = l->status;
    }
    pthread_mutex_unlock(&f->mutex);
}

static void handle_events(struct loop *l)
{
    struct epoll_event events[EVENTS_MAX];
    bool retries =
        is_local(l) && l->status.error == 0 && !list_empty(&l->queue);
    int count = epoll_wait(l->epoll, events, EVENTS_MAX,
                           retries ? LOCAL_CONNECT_MS : TICK_MS);

    for (int i = 0; i < count; i++) {
        void *source = events[i].data.ptr;

        if (source == &l->shared->wake) {
            l->tick_at_ms = 0;
        } else if (source == &l->listener) {
            accept_clients(l);
        } else {
            int rv = relay_handle(source, events[i].events);

            l->status.error = rv != 0 ? rv : l->status.error;
        }
    }
    if (clock_ms() >= l->tick_at_ms) {
        tick(l);
    } else {
        connect_clients(l);
    }
}

static bool watch(const struct loop *l, int *fd)
{
    struct epoll_event e = {.events = EPOLLIN | EPOLLET, .data.ptr = fd};

    return epoll_ctl(l->epoll, EPOLL_CTL_ADD, *fd, &e) == 0;
}

/* Keeps the supervisor's children from inheriting the thread's sockets.
 * Containers forbid unshare(), and Linux before 5.9 lacks close_range(). If
 * both fail, a child holds the sockets until it starts the program. */
static void separate_descriptors(void)
{
    if (syscall(SYS_close_range, ~0u, ~0u, CLOSE_RANGE_UNSHARE_FLAG) != 0) {
        (void)unshare(CLONE_FILES);
    }
}

static int open_loop(struct loop *l)
{
    struct rlimit files;

    list_init(&l->relays);
    list_init(&l->queue);
    separate_descriptors();
    if (getrlimit(RLIMIT_NOFILE, &files) != 0) {
        return -errno;
    }
    if (files.rlim_cur < SPARE_DESCRIPTORS + 2) {
        return -EMFILE;
    }
    files.rlim_cur = (files.rlim_cur - SPARE_DESCRIPTORS) / 2;
    l->count_max =
        files.rlim_cur < RELAYS_MAX ? (unsigned)files.rlim_cur : RELAYS_MAX;
    l->listener = tcp_listen(&l->shared->listen);
    if (l->listener < 0) {
        return l->listener;
    }
    l->epoll = epoll_create1(EPOLL_CLOEXEC);
    return l->epoll >= 0 && watch(l, &l->listener) && watch(l, &l->shared->wake)
               ? 0
               : -errno;
}

static void close_loop(const struct loop *l)
{
    const int fds[] = {l->epoll, l->listener, l->probe};

    for (size_t i = 0; i < sizeof fds / sizeof *fds; i++) {
        close_if_open(fds[i]);
    }
}

struct start {
    struct forwarder *forwarder;
    sem_t done;
    int result;
};

static void *run(void *arg)
{
    struct start *start = arg;
    struct loop l = {.shared = start->forwarder,
                     .epoll = -1,
                     .listener = -1,
                     .probe = -1,
                     .status.error = -ENOTCONN};
    int rv = open_loop(&l);

    start->result = rv;
    sem_post(&start->done);
    while (rv == 0 && l.status.mode != FORWARDER_STOPPED) {
        handle_events(&l);
    }
    close_loop(&l);
    return NULL;
}

/* ---- the supervisor's calls ---------------------------------------------- */

int forwarder_start(struct forwarder *f, const struct endpoint *listen)
{
    struct start start = {.forwarder = f};
    int rv;

    *f = (struct forwarder){.listen = *listen,
                            .wake = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK),
                            .mutex = PTHREAD_MUTEX_INITIALIZER,
                            .status.error = -ENOTCONN};
    if (f->wake < 0) {
        return -errno;
    }
    sem_init(&start.done, 0, 0);
    rv = pthread_create(&f->thread, NULL, run, &start);
    if (rv != 0) {
        close(f->wake);
        return -rv;
    }
    while (sem_wait(&start.done) != 0) {
    }
    if (start.result != 0) {
        forwarder_stop(f);
    }
    return start.result;
}

void forwarder_direct(struct forwarder *f, const struct endpoint *target,
                      enum forwarder_mode mode)
{
    pthread_mutex_lock(&f->mutex);
    if (!is_same(target, &f->target) || mode != f->mode) {
        f->target = *target;
        f->mode = mode;
        f->status.error = -ENOTCONN;
        (void)eventfd_write(f->wake, 1);
    }
    pthread_mutex_unlock(&f->mutex);
}

void forwarder_monitor(struct forwarder *f, bool monitors)
{
    pthread_mutex_lock(&f->mutex);
    f->monitors = monitors;
    pthread_mutex_unlock(&f->mutex);
}

struct forwarder_status forwarder_status(struct forwarder *f)
{
    struct forwarder_status status;

    pthread_mutex_lock(&f->mutex);
    status = f->status;
    pthread_mutex_unlock(&f->mutex);
    return status;
}

void forwarder_stop(struct forwarder *f)
{
    forwarder_direct(f, &(struct endpoint){.port = 0}, FORWARDER_STOPPED);
    pthread_join(f->thread, NULL);
    close(f->wake);
}
