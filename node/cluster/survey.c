#include "node/cluster/survey.h"

#include <stdio.h>

#include "base/escape.h"
#include "consensus/transport/listeners.h"

/* If a lookup takes longer, the round uses the previous addresses. */
#define LOOKUP_MS 1000u

/* The lookup can outlive the survey, so it has its own copy of the names. */
struct names_lookup {
    struct survey *survey;
    char names[PEER_LIST_BYTES];
    struct peer_addresses places;
};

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

static void look_up(void *job)
{
    struct names_lookup *l = job;

    peer_addresses_find(l->names, NULL, &l->places);
}

static void dial_places(struct survey *s)
{
    uv_timer_stop(&s->timer);
    if (s->has_found) {
        s->places = s->found;
    }
    s->has_found = s->awaits_lookup = false;
    for (unsigned i = 0; i < s->places.n; i++) {
        dial(s, &s->places.at[i], false);
    }
    end_question(s);
}

static void on_lookup_slow(uv_timer_t *timer)
{
    dial_places(timer->data);
}

static void on_looked_up(void *job)
{
    const struct names_lookup *l = job;
    struct survey *s = l->survey;

    s->lookup = NULL;
    s->found = l->places;
    s->has_found = true;
    if (s->awaits_lookup) {
        dial_places(s);
    }
}

static void start_lookup(struct survey *s)
{
    struct names_lookup l = {.survey = s};
    int rv;

    snprintf(l.names, sizeof l.names, "%s", s->names);
    rv = detached_start(&s->loop, &l, sizeof l, look_up, on_looked_up,
                        &s->lookup);
    if (rv != 0) {
        snprintf(l.places.why, sizeof l.places.why,
                 "cannot start a DNS lookup: %s", uv_strerror(rv));
        on_looked_up(&l);
    }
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
    s->awaits_lookup = true;
    if (s->places.n > 0) {
        uv_timer_start(&s->timer, on_lookup_slow, LOOKUP_MS, 0);
    }
    if (s->has_found) {
        dial_places(s);
    } else if (s->lookup == NULL) {
        start_lookup(s);
    }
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
    if (conn->established) {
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
    if (answer->kind != PACKET_REFUSED) {
        snprintf(text, size,
                 "the cluster has not agreed yet. Check that a majority of its "
                 "voters is running");
        return;
    }
    snprintf(text, size, "%.*s", (int)answer->len,
             (const char *)answer->payload);
    escape_text(text, size);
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
                                 .insecure = s->insecure,
                                 .gone = on_gone};
    buf_init(&s->conns.raw, CONN_READ_BYTES);
    list_init(&s->conns.all);
    list_init(&s->conns.unsent);
    uv_idle_init(&s->loop, &s->conns.awake);
    uv_prepare_init(&s->loop, &s->flush);
    uv_timer_init(&s->loop, &s->timer);
    s->conns.awake.data = s->flush.data = s->timer.data = s;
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
    if (s->lookup != NULL) {
        detached_forget(s->lookup);
    }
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
