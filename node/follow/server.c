/* The thread that serves followers has its own loop.
 *
 * A connection is a *handshake* until its first message arrives. At most
 * HANDSHAKES_MAX wait, and the oldest yields, so silent connections cannot
 * block the port. The connection then becomes a link of the source.
 *
 * Events only record what has happened. Before the loop polls, a *round* lets
 * the source answer, and writes to the sockets. The thread then rests four
 * times as long as it has worked. It thus takes at most a fifth of a core, and
 * under load each answer carries more commits. Pages gain nothing from a rest,
 * so it takes up to half a core while a follower fetches them. */
#include "node/follow/server.h"

#include <stdatomic.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/err.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "consensus/transport/listeners.h"
#include "follow/source.h"
#include "node/follow/packets.h"

#define HANDSHAKES_MAX 128u
#define HANDSHAKE_MS 5000u
#define REFUSAL_MS 200u /* A refusal has this long to leave. */
#define REST_FACTOR 4u
/* Less work than this is added to the next round's. */
#define WORK_US_MIN 250u
/* A longer rest could make followers leave. */
#define REST_US_MAX 500000u

struct follower_server {
    struct follower_server_options options;
    struct follower_queue queue;
    uv_async_t wake_owner, wake_source;
    atomic_bool is_stopping;
    atomic_uint count;
    uv_thread_t thread;

    /* The rest belongs to the thread. */
    uv_loop_t loop;
    uv_tcp_t listeners[ADDRESS_FOUND_MAX];
    uv_prepare_t round;
    uv_timer_t timer;
    struct secrets *secrets;
    struct conn_set conns;
    struct list handshakes; /* The oldest is first. */
    unsigned handshakes_max;
    struct follower_source source;
    uint64_t rested_us; /* The thread's processor time at its last rest. */
};

/* The user of a connection. */
struct peer {
    struct conn *conn;
    struct list handshake; /* It is in no list once `link` is in use. */
    struct follower_link link;
};

static struct peer *peer_of(const struct follower_link *link)
{
    return LIST_ENTRY(link, struct peer, link);
}

/* ---- the source's world -------------------------------------------------- */

static uint64_t now_us(void *data)
{
    (void)data;
    return clock_boot_us();
}

static void send_message(struct follower_link *link,
                         const struct follower_message *m)
{
    follower_packet_send(peer_of(link)->conn, m);
}

static size_t unsent_bytes(const struct follower_link *link)
{
    const struct conn *conn = peer_of(link)->conn;

    return conn->writing ? conn->sending.len : 0;
}

static uint64_t received_bytes(const struct follower_link *link)
{
    return peer_of(link)->conn->received_bytes;
}

static void close_link(struct follower_link *link)
{
    struct peer *p = peer_of(link);

    if (p->conn->writing) {
        conn_close(p->conn);
    } else {
        conn_drain(p->conn, REFUSAL_MS);
    }
    free(p);
}

/* ---- connections --------------------------------------------------------- */

static uint64_t token_id_of(const char *key_name)
{
    return strtoull(key_name, NULL, 16);
}

static bool find_key(void *data, const char *name, struct key *out)
{
    struct follower_server *s = data;
    const struct follower_token *token =
        follower_source_token(&s->source, token_id_of(name));

    if (token != NULL) {
        follower_key_of(token, out);
    }
    return token != NULL;
}

static void close_oldest_handshake(struct follower_server *s)
{
    struct peer *p =
        LIST_ENTRY(list_pop(&s->handshakes), struct peer, handshake);

    conn_close(p->conn);
    free(p);
}

static void on_connection(uv_stream_t *listener, int status)
{
    struct follower_server *s = listener->data;
    struct conn *conn;
    struct peer *p;

    if (status != 0 || conn_accept(&s->conns, listener, &conn) != 0) {
        return;
    }
    if (list_length(&s->handshakes) >= s->handshakes_max) {
        close_oldest_handshake(s);
    }
    conn->user = p = must_alloc(sizeof *p);
    p->conn = conn;
    list_push(&s->handshakes, &p->handshake);
}

static void on_packet(struct conn *conn, const struct packet *packet)
{
    struct follower_server *s = conn->set->data;
    struct peer *p = conn->user;

    if (!follower_packet_is_message(packet)) {
        conn_fail(conn, ERR_CORRUPT, "it has sent an unknown packet");
        return;
    }
    if (!list_empty(&p->handshake)) {
        list_remove(&p->handshake);
        conn_become(conn, CONN_UP);
        if (!follower_source_admit(
                &s->source, &p->link,
                token_id_of(secure_key_name(conn->secure)))) {
            return;
        }
    }
    follower_source_receive(&s->source, &p->link, packet->payload, packet->len);
}

static void on_lost(struct conn *conn, int code, const char *why)
{
    struct follower_server *s = conn->set->data;
    struct peer *p = conn->user;

    (void)code;
    log_debug("follower_left", "from=%s why=\"%s\"", conn->remote, why);
    if (list_empty(&p->handshake)) {
        follower_source_remove(&s->source, &p->link);
    }
    list_remove(&p->handshake);
    free(p);
}

static void on_freed(struct conn_set *set)
{
    (void)set;
}

/* ---- the thread ---------------------------------------------------------- */

static void rest(struct follower_server *s)
{
    uint64_t worked_us = clock_thread_us() - s->rested_us;
    uint64_t factor = s->source.reading != NULL ? 1 : REST_FACTOR;

    if (worked_us >= WORK_US_MIN) {
        usleep((useconds_t)MIN(factor * worked_us, REST_US_MAX));
        s->rested_us += worked_us;
        uv_update_time(&s->loop);
    }
}

static void on_timer(uv_timer_t *timer)
{
    (void)timer; /* A round follows every event. */
}

static void on_round(uv_prepare_t *round)
{
    struct follower_server *s = round->data;
    uint64_t delay_us = follower_source_step(&s->source);

    conn_set_flush(&s->conns);
    s->count = s->source.count;
    if (delay_us != 0) {
        uv_timer_start(&s->timer, on_timer, delay_us / 1000 + 1, 0);
    }
    rest(s);
}

static void close_handle(uv_handle_t *handle, void *unused)
{
    (void)unused;
    if (!uv_is_closing(handle)) {
        uv_close(handle, NULL);
    }
}

static void close_all(struct follower_server *s)
{
    follower_source_close(&s->source);
    while (!list_empty(&s->handshakes)) {
        close_oldest_handshake(s);
    }
    for (struct list *l = s->conns.all.next; l != &s->conns.all; l = l->next) {
        conn_close(LIST_ENTRY(l, struct conn, link));
    }
    uv_walk(&s->loop, close_handle, NULL);
}

static void on_wake_source(uv_async_t *async)
{
    struct follower_server *s = async->data;

    if (s->is_stopping) {
        uv_stop(&s->loop);
    }
}

static void run(void *data)
{
    struct follower_server *s = data;

    pthread_setname_np(pthread_self(), "followers");
    uv_run(&s->loop, UV_RUN_DEFAULT);
}

/* ---- the owner's side ---------------------------------------------------- */

static void on_wake_owner(uv_async_t *async)
{
    const struct follower_server *s = async->data;

    s->options.wake(s->options.data);
}

static void wake_owner(void *data)
{
    uv_async_send(&((struct follower_server *)data)->wake_owner);
}

static void wake_source(void *data)
{
    uv_async_send(&((struct follower_server *)data)->wake_source);
}

static void init_state(struct follower_server *s)
{
    static const struct conn_events events = {.packet = on_packet,
                                              .lost = on_lost};
    const struct follower_wakes wakes = {s, wake_owner, wake_source};
    const struct follower_source_env env = {
        s, now_us, send_message, unsent_bytes, received_bytes, close_link};
    uint64_t descriptors = MAX(s->options.descriptors, 2);

    s->handshakes_max = (unsigned)MIN(HANDSHAKES_MAX, descriptors / 2);
    list_init(&s->handshakes);
    follower_queue_init(&s->queue, &wakes);
    follower_source_init(
        &s->source, &env, &s->queue,
        (unsigned)MIN(FOLLOWER_LINKS_MAX, descriptors - s->handshakes_max));
    /* The source decides when a silent follower is gone. */
    s->conns = (struct conn_set){
        .loop = &s->loop,
        .data = s,
        .events = &events,
        .timing = {.greet_ms = HANDSHAKE_MS, .dead_ms = UINT32_MAX},
        .is_lean = true,
        .gone = on_freed};
    buf_init(&s->conns.raw, CONN_READ_BYTES);
    list_init(&s->conns.all);
    list_init(&s->conns.unsent);
}

static int start_listening(struct follower_server *s)
{
    int fds[ADDRESS_FOUND_MAX];
    unsigned count = 0;
    int rv = listeners_open(s->options.bind, fds, &count);

    for (unsigned i = 0; i < count; i++) {
        uv_tcp_init(&s->loop, &s->listeners[i]);
        s->listeners[i].data = s;
        uv_tcp_open(&s->listeners[i], fds[i]);
        uv_listen((uv_stream_t *)&s->listeners[i], SOMAXCONN, on_connection);
    }
    return rv;
}

static int start_thread(struct follower_server *s)
{
    int rv = secrets_open_table(find_key, s, &s->secrets);

    s->conns.secrets = s->secrets;
    s->round.data = s;
    s->wake_source.data = s->wake_owner.data = s;
    uv_idle_init(&s->loop, &s->conns.awake);
    uv_timer_init(&s->loop, &s->timer);
    uv_prepare_init(&s->loop, &s->round);
    uv_prepare_start(&s->round, on_round);
    rv = rv != 0 ? rv : start_listening(s);
    rv =
        rv != 0 ? rv : uv_async_init(&s->loop, &s->wake_source, on_wake_source);
    return rv != 0 ? rv : uv_thread_create(&s->thread, run, s);
}

int follower_server_start(const struct follower_server_options *o,
                          struct follower_server **out, char *why, size_t size)
{
    struct follower_server *s = must_alloc(sizeof *s);
    int rv = uv_loop_init(&s->loop);

    s->options = *o;
    if (rv != 0) {
        free(s);
    } else {
        init_state(s);
        rv = start_thread(s);
        if (rv != 0) {
            follower_server_free(s);
        }
    }
    if (rv != 0) {
        snprintf(why, size,
                 "-bind-follow %s: %s. Give HOST:PORT or :PORT, with a free "
                 "port of this host",
                 o->bind, err_str(rv));
        return rv;
    }
    /* The thread needs this only for a follower, and there is no token yet. It
     * cannot fail, because a loop has its descriptor for wakes from the start.
     */
    uv_async_init(o->loop, &s->wake_owner, on_wake_owner);
    *out = s;
    return 0;
}

void follower_server_stop(struct follower_server *s)
{
    s->is_stopping = true;
    wake_source(s);
    uv_thread_join(&s->thread);
    uv_close((uv_handle_t *)&s->wake_owner, NULL);
}

void follower_server_free(struct follower_server *s)
{
    close_all(s);
    uv_run(&s->loop, UV_RUN_DEFAULT);
    uv_loop_close(&s->loop);
    buf_close(&s->conns.raw);
    secrets_close(s->secrets);
    follower_queue_close(&s->queue);
    free(s);
}

struct follower_queue *follower_server_queue(struct follower_server *s)
{
    return &s->queue;
}

unsigned follower_server_count(const struct follower_server *s)
{
    return s->count;
}
