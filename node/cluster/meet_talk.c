/* The loop of a node that has no cluster yet: it listens where the node will,
 * looks -peers up on a thread, and asks all that it finds who they are.
 *
 * A round begins when the last one has ended, a second later, or soon when
 * something was new. */
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "consensus/transport/listeners.h"
#include "node/cluster/meet_internal.h"

#define ROUND_MS 1000u
#define SOON_MS 100u
#define ASK_MS 300u /* while a member is to let us in */

static const struct conn_timing timing = {.greet_ms = 2000,
                                          .dead_ms = 3000,
                                          .drain_ms = 1000};

static void on_timer(uv_timer_t *timer);

/* ---- rounds -------------------------------------------------------------- */

static void end_round(struct asker *a)
{
    if (a->done) {
        return;
    }
    memcpy(a->meeting.unclear, a->unclear, sizeof a->unclear);
    a->meeting.asked = a->places.all && a->places.n > 0;
    meet_step(a);
    if (!a->done) {
        meet_say(a);
        uv_timer_start(&a->timer, on_timer,
                       a->news    ? SOON_MS
                       : a->joins ? ASK_MS
                                  : ROUND_MS,
                       0);
    }
}

static void end_question(struct asker *a)
{
    if (--a->open == 0) {
        end_round(a);
    }
}

static void look_up(uv_work_t *work)
{
    struct asker *a = work->data;

    places_find(a->options->peers, NULL, &a->places);
}

static void on_looked_up(uv_work_t *work, int status)
{
    struct asker *a = work->data;

    (void)status; /* it is never cancelled */
    a->open = 1;  /* until all are asked */
    for (unsigned i = 0; i < a->places.n && !a->done; i++) {
        struct conn *conn;
        if (conn_dial(&a->conns, &a->places.at[i], timing.greet_ms, false,
                      &conn) == 0) {
            a->open++;
            if (a->joins && i == a->round % a->places.n) {
                a->asks = conn;
            }
        }
    }
    end_question(a);
}

static void on_timer(uv_timer_t *timer)
{
    struct asker *a = timer->data;

    a->round++;
    a->news = false;
    a->asks = NULL;
    a->answered = 0;
    a->unclear[0] = '\0';
    if (a->secrets != NULL) {
        secrets_look(a->secrets);
    }
    uv_queue_work(&a->loop, &a->lookup, look_up, on_looked_up);
}

/* ---- what is said -------------------------------------------------------- */

static void send_self(struct conn *conn, bool asks)
{
    struct asker *a = conn->set->data;
    struct meet self = a->meeting.self;
    size_t begins = packet_begin(&conn->out, PACKET_MEET, 0);

    self.asks = asks;
    if (asks) {
        self.role = a->role;
    }
    meet_encode(&self, &conn->out);
    packet_end(&conn->out, begins);
    conn_queued(conn);
}

static void on_connected(struct conn *conn)
{
    struct asker *a = conn->set->data;

    conn->user = a; /* somebody is there */
    for (unsigned i = 0; i < a->places.n; i++) {
        char text[sizeof conn->remote];
        address_text(&a->places.at[i], text, sizeof text);
        a->answered |= (uint64_t)(strcmp(text, conn->remote) == 0) << i;
    }
    send_self(conn, conn == a->asks);
}

static void hear(struct asker *a, const struct meet *said)
{
    if (meeting_hear(&a->meeting, clock_us(), said)) {
        a->news = true;
        if (uv_is_active((uv_handle_t *)&a->timer)) {
            uv_timer_start(&a->timer, on_timer, SOON_MS, 0);
        }
    }
}

static void take_question(struct asker *a, struct conn *conn,
                          const struct packet *packet)
{
    struct meet said;

    if (packet->kind == PACKET_MEET &&
        meet_decode(packet->payload, packet->len, &said) == 0) {
        hear(a, &said);
        meet_step(a);
        send_self(conn, false);
    } else if (packet->kind == PACKET_JOIN) {
        conn_send(conn, PACKET_JOINED, 0, NULL, 0); /* in a moment */
    } else {
        conn_close(conn);
        return;
    }
    conn_drain(conn, timing.drain_ms);
}

static void note_refusal(struct asker *a, const struct packet *p)
{
    size_t len =
        p->len < sizeof a->refused - 1 ? p->len : sizeof a->refused - 1;

    for (size_t i = 0; i < len; i++) {
        uint8_t c = p->payload[i];
        a->refused[i] = c >= ' ' && c <= '~' ? (char)c : '?';
    }
    a->refused[len] = '\0';
}

static void take_answer(struct asker *a, struct conn *conn,
                        const struct packet *packet)
{
    static struct join_answer answer;
    struct meet said;

    if (packet->kind == PACKET_MEET &&
        meet_decode(packet->payload, packet->len, &said) == 0) {
        hear(a, &said);
    } else if (packet->kind == PACKET_JOINED && packet->len > 0 &&
               join_answer_decode(packet->payload, packet->len, &answer) == 0) {
        meet_enter(a, &answer);
    } else {
        snprintf(a->refused, sizeof a->refused,
                 "the cluster has not agreed yet. Check that a majority of its "
                 "voters is running");
        if (packet->kind == PACKET_REFUSED) {
            note_refusal(a, packet);
        }
        snprintf(a->unclear, sizeof a->unclear, "%s is starting, or newer",
                 conn->remote);
    }
    conn_close(conn);
    end_question(a);
}

static void on_packet(struct conn *conn, const struct packet *packet)
{
    struct asker *a = conn->set->data;

    if (a->done) {
        conn_close(conn);
    } else if (conn->dialled) {
        take_answer(a, conn, packet);
    } else {
        take_question(a, conn, packet);
    }
}

/* Who is there but does not say who it is may belong to a cluster. */
static void on_lost(struct conn *conn, int code, const char *why)
{
    struct asker *a = conn->set->data;

    if (!conn->dialled) {
        return;
    }
    if (conn->user != NULL || conn->secured) {
        snprintf(a->unclear, sizeof a->unclear,
                 "%s did not identify itself: %s", conn->remote,
                 code == UV_EOF ? "an older version?" : why);
    }
    end_question(a);
}

static const struct conn_events events = {.connected = on_connected,
                                          .packet = on_packet,
                                          .lost = on_lost};

/* ---- beginning and end --------------------------------------------------- */

static void on_connection(uv_stream_t *listener, int status)
{
    struct asker *a = listener->data;
    struct conn *conn;

    if (status == 0 && conn_accept(&a->conns, listener, &conn) == 0 &&
        a->conns.count > 4 * NODES_MAX) {
        conn_close(conn);
    }
}

static void on_prepare(uv_prepare_t *prepare)
{
    struct asker *a = prepare->data;

    conn_set_flush(&a->conns);
}

static void on_gone(struct conn_set *set)
{
    (void)set;
}

static int listen_there(struct asker *a)
{
    int fds[ADDRESS_FOUND_MAX];
    unsigned n = 0;
    int rv = listeners_open(a->options->bind, fds, &n);

    for (unsigned i = 0; i < n; i++) {
        uv_tcp_t *l = &a->listeners[a->n_listeners++];
        uv_tcp_init(&a->loop, l);
        l->data = a;
        uv_tcp_open(l, fds[i]);
        uv_listen((uv_stream_t *)l, SOMAXCONN, on_connection);
    }
    if (rv != 0) {
        snprintf(a->why, a->why_size, "cannot listen at -bind %s: %s",
                 a->options->bind, uv_strerror(rv));
    }
    return rv;
}

static void open_loop(struct asker *a)
{
    uv_loop_init(&a->loop);
    a->conns = (struct conn_set){.loop = &a->loop,
                                 .data = a,
                                 .events = &events,
                                 .timing = timing,
                                 .secrets = a->secrets,
                                 .gone = on_gone};
    buf_init(&a->conns.raw, CONN_READ_BYTES);
    list_init(&a->conns.all);
    list_init(&a->conns.unsent);
    uv_idle_init(&a->loop, &a->conns.awake);
    uv_prepare_init(&a->loop, &a->flush);
    uv_timer_init(&a->loop, &a->timer);
    a->conns.awake.data = a->flush.data = a->timer.data = a->lookup.data = a;
    uv_prepare_start(&a->flush, on_prepare);
}

void talk_close(struct asker *a)
{
    struct list *all = &a->conns.all;

    a->done = true;
    for (struct list *l = all->next; l != all; l = l->next) {
        conn_close(LIST_ENTRY(l, struct conn, link));
    }
    for (unsigned i = 0; i < a->n_listeners; i++) {
        uv_close((uv_handle_t *)&a->listeners[i], NULL);
    }
    uv_close((uv_handle_t *)&a->conns.awake, NULL);
    uv_close((uv_handle_t *)&a->flush, NULL);
    uv_close((uv_handle_t *)&a->timer, NULL);
    uv_run(&a->loop, UV_RUN_DEFAULT);
    uv_loop_close(&a->loop);
    buf_close(&a->conns.raw);
}

int talk_open(struct asker *a)
{
    open_loop(a);
    return listen_there(a);
}

void talk_run(struct asker *a)
{
    uv_timer_start(&a->timer, on_timer, 0, 0);
    uv_run(&a->loop, UV_RUN_DEFAULT);
}
