#include "node/cluster/survey.h"

#include <stdio.h>

#include "consensus/transport/listeners.h"
#include "node/core/work.h"

static const struct conn_timing timing = {.greet_ms = 2000,
                                          .dead_ms = 3000,
                                          .drain_ms = 1000};

/* ---- rounds -------------------------------------------------------------- */

static void end_question(struct survey *s)
{
    if (--s->open == 0 && !s->stopped) {
        s->events->round_ended(s);
    }
}

static void dial(struct survey *s, struct sockaddr_storage *at, bool plain)
{
    struct conn *conn;

    if (!s->stopped &&
        conn_dial(&s->conns, at, s->patience_ms, plain, &conn) == 0) {
        conn->user = at;
        s->open++;
    }
}

static unsigned place_of(const struct survey *s, const struct conn *conn)
{
    const struct sockaddr_storage *at = conn->user;

    return (unsigned)(at - s->places.at);
}

static void look_up(uv_work_t *work)
{
    struct survey *s = work->data;

    peer_addresses_find(s->names, NULL, &s->places);
}

static void on_looked_up(uv_work_t *work, int status)
{
    struct survey *s = work->data;

    (void)status; /* The lookup is never cancelled. */
    for (unsigned i = 0; i < s->places.n; i++) {
        dial(s, &s->places.at[i], false);
    }
    end_question(s);
}

static void begin_round(uv_timer_t *timer)
{
    struct survey *s = timer->data;

    s->round++;
    s->reached = 0;
    s->open = 1; /* The lookup counts as a question. */
    if (s->secrets != NULL) {
        secrets_look(s->secrets);
    }
    work_queue(&s->loop, &s->lookup, look_up, on_looked_up);
}

void survey_again(struct survey *s, unsigned ms)
{
    if (s->open == 0 && !s->stopped) {
        uv_timer_start(&s->timer, begin_round, ms, 0);
    }
}

/* ---- connections --------------------------------------------------------- */

static void on_connected(struct conn *conn)
{
    struct survey *s = conn->set->data;

    s->reached |= UINT64_C(1) << place_of(s, conn);
    s->events->ask(s, conn, place_of(s, conn));
}

static void on_packet(struct conn *conn, const struct packet *packet)
{
    struct survey *s = conn->set->data;

    if (!s->stopped && conn->dialled) {
        s->events->answered(s, conn, packet);
        conn_close(conn);
        end_question(s);
    } else if (!s->stopped && s->events->asked(s, conn, packet)) {
        conn_drain(conn, timing.drain_ms);
    } else {
        conn_close(conn);
    }
}

static void on_lost(struct conn *conn, int code, const char *why)
{
    struct survey *s = conn->set->data;

    if (!conn->dialled) {
        return;
    }
    if (conn->secured || (s->reached >> place_of(s, conn) & 1) != 0) {
        s->events->failed(s, conn, code, why);
    }
    if (conn->secured && s->plain_fallback && secrets_take_plain(s->secrets)) {
        dial(s, conn->user, true);
    }
    end_question(s);
}

static const struct conn_events events = {.connected = on_connected,
                                          .packet = on_packet,
                                          .lost = on_lost};

static void on_connection(uv_stream_t *listener, int status)
{
    struct survey *s = listener->data;
    struct conn *conn;

    if (status == 0 && conn_accept(&s->conns, listener, &conn) == 0 &&
        s->conns.count > 4 * NODES_MAX) {
        conn_close(conn);
    }
}

void survey_describe(const struct packet *answer, char *text, size_t size)
{
    size_t len = answer->len < size - 1 ? answer->len : size - 1;

    if (answer->kind != PACKET_REFUSED) {
        snprintf(text, size,
                 "the cluster has not agreed yet. Check that a majority of its "
                 "voters is running");
        return;
    }
    for (size_t i = 0; i < len; i++) {
        uint8_t c = answer->payload[i];
        text[i] = c >= ' ' && c <= '~' ? (char)c : '?';
    }
    text[len] = '\0';
}

/* ---- the loop ------------------------------------------------------------ */

static void on_prepare(uv_prepare_t *prepare)
{
    struct survey *s = prepare->data;

    conn_set_flush(&s->conns);
}

static void on_gone(struct conn_set *set)
{
    (void)set;
}

void survey_open(struct survey *s)
{
    uv_loop_init(&s->loop);
    s->conns = (struct conn_set){.loop = &s->loop,
                                 .data = s,
                                 .events = &events,
                                 .timing = timing,
                                 .secrets = s->secrets,
                                 .gone = on_gone};
    buf_init(&s->conns.raw, CONN_READ_BYTES);
    list_init(&s->conns.all);
    list_init(&s->conns.unsent);
    uv_idle_init(&s->loop, &s->conns.awake);
    uv_prepare_init(&s->loop, &s->flush);
    uv_timer_init(&s->loop, &s->timer);
    s->conns.awake.data = s->flush.data = s->timer.data = s->lookup.data = s;
    uv_prepare_start(&s->flush, on_prepare);
}

int survey_listen(struct survey *s, const char *bind)
{
    int fds[ADDRESS_FOUND_MAX];
    unsigned n = 0;
    int rv = listeners_open(bind, fds, &n);

    for (unsigned i = 0; i < n; i++) {
        uv_tcp_t *l = &s->listeners[s->n_listeners++];
        uv_tcp_init(&s->loop, l);
        l->data = s;
        uv_tcp_open(l, fds[i]);
        uv_listen((uv_stream_t *)l, SOMAXCONN, on_connection);
    }
    return rv;
}

void survey_run(struct survey *s)
{
    survey_again(s, 0);
    uv_run(&s->loop, UV_RUN_DEFAULT);
}

void survey_stop(struct survey *s)
{
    s->stopped = true;
    uv_stop(&s->loop);
}

void survey_close(struct survey *s)
{
    struct list *all = &s->conns.all;

    s->stopped = true;
    for (struct list *l = all->next; l != all; l = l->next) {
        conn_close(LIST_ENTRY(l, struct conn, link));
    }
    for (unsigned i = 0; i < s->n_listeners; i++) {
        uv_close((uv_handle_t *)&s->listeners[i], NULL);
    }
    uv_close((uv_handle_t *)&s->conns.awake, NULL);
    uv_close((uv_handle_t *)&s->flush, NULL);
    uv_close((uv_handle_t *)&s->timer, NULL);
    uv_run(&s->loop, UV_RUN_DEFAULT);
    uv_loop_close(&s->loop);
    buf_close(&s->conns.raw);
}
