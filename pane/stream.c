/* Server-sent events: the status document when a client connects, and again
 * whenever it has changed. Clients with the same selection share one document.
 * A client that has received everything is suspended, so it costs
 * nothing. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "pane/answer.h"
#include "pane/document.h"
#include "pane/server_internal.h"

#define STREAMS_MAX 32u
#define TICK_MS 500u
/* With many databases, ticks are further apart than TICK_MS, so that they take
 * at most this fraction of the loop's time. */
#define TIME_SHARE 20u
#define QUIET_TICKS 20u /* then a comment: is the listener still there? */
#define BLOCK_BYTES 4096u

/* One event, as it is sent. */
struct news {
    unsigned users;
    size_t len;
    char *compared; /* the document without what always changes */
    char text[];
};

struct stream {
    struct list link; /* in pane->streams */
    struct pane *pane;
    struct MHD_Connection *connection;
    struct selection selection;
    struct news *latest;  /* This is the last document that was queued. */
    struct news *current; /* This is the document of the present tick. */
    unsigned quiet_ticks;
    struct news *sending;
    size_t sent;
    bool suspended;
    bool left; /* the client has closed the connection */
};

static void let_go(struct news *n)
{
    if (n != NULL && --n->users == 0) {
        free(n->compared);
        free(n);
    }
}

/* ---- what is sent -------------------------------------------------------- */

/* Without the clocks, and without the bytes that heartbeats move. */
static char *comparable(json_t *document)
{
    json_t *peer, *database, *copy, *sink;
    size_t i, k;

    json_object_del(json_object_get(document, "node"), "uptime_seconds");
    json_array_foreach(json_object_get(document, "peers"), i, peer)
    {
        json_object_del(peer, "silent_seconds");
        json_object_del(peer, "lag_seconds");
        json_object_del(peer, "sent_bytes");
        json_object_del(peer, "received_bytes");
    }
    json_array_foreach(json_object_get(document, "databases"), i, database)
    {
        json_object_del(database, "lag_seconds");
        json_array_foreach(json_object_get(database, "copies"), k, copy)
        {
            json_object_del(copy, "lag_seconds");
        }
    }
    json_array_foreach(json_object_get(document, "sinks"), i, sink)
    {
        json_object_del(sink, "behind_seconds");
    }
    return json_dumps(document, JSON_COMPACT);
}

static struct news *news_of(const char *before, const char *text,
                            const char *after)
{
    size_t size = strlen(before) + strlen(text) + strlen(after) + 1;
    struct news *n = malloc(sizeof *n + size);

    if (n != NULL) {
        *n = (struct news){.users = 1, .len = size - 1};
        snprintf(n->text, size, "%s%s%s", before, text, after);
    }
    return n;
}

static struct news *look(const struct stream *s)
{
    json_t *document = document_status(s->pane->options.source, &s->selection);
    char *text =
        document == NULL
            ? NULL
            : json_dumps(document, JSON_COMPACT | JSON_REAL_PRECISION(12));
    struct news *n = NULL;

    if (text != NULL) {
        n = news_of("retry: 1000\nevent: status\ndata: ", text, "\n\n");
    }
    if (n != NULL) {
        n->compared = comparable(document);
    }
    free(text);
    json_decref(document);
    return n;
}

static bool differ(const struct news *a, const struct news *b)
{
    return a == NULL || b == NULL || a->compared == NULL ||
           b->compared == NULL || strcmp(a->compared, b->compared) != 0;
}

/* ---- the streams --------------------------------------------------------- */

static void send_to(struct stream *s, struct news *n)
{
    s->quiet_ticks = 0;
    n->users++;
    s->sending = n;
    s->sent = 0;
    if (s->suspended) {
        s->suspended = false;
        MHD_resume_connection(s->connection);
    }
}

/* Returns this tick's document for `s`, which an earlier stream may have. */
static struct news *current_news(const struct stream *s)
{
    for (struct list *l = s->pane->streams.next; l != &s->link; l = l->next) {
        struct stream *other = LIST_ENTRY(l, struct stream, link);
        if (other->current != NULL &&
            selection_equal(&other->selection, &s->selection)) {
            other->current->users++;
            return other->current;
        }
    }
    return look(s);
}

/* A slow client is skipped until it has received the previous event. */
static void update(struct stream *s)
{
    struct news *sign;

    if (s->sending != NULL) {
        return;
    }
    s->current = current_news(s);
    if (s->current != NULL && differ(s->current, s->latest)) {
        let_go(s->latest);
        s->latest = s->current;
        s->latest->users++;
        send_to(s, s->latest);
    } else if (++s->quiet_ticks >= QUIET_TICKS &&
               (sign = news_of(":", " ", "\n\n")) != NULL) {
        send_to(s, sign);
        let_go(sign);
    }
}

static void end_tick(struct stream *s)
{
    let_go(s->current);
    s->current = NULL;
}

static void on_tick(uv_timer_t *timer)
{
    struct pane *p = timer->data;
    uint64_t start_us = clock_us(), pause_ms;

    for (struct list *l = p->streams.next; l != &p->streams; l = l->next) {
        update(LIST_ENTRY(l, struct stream, link));
    }
    for (struct list *l = p->streams.next; l != &p->streams; l = l->next) {
        end_tick(LIST_ENTRY(l, struct stream, link));
    }
    pause_ms = (clock_us() - start_us) * TIME_SHARE / 1000;
    uv_timer_start(timer, on_tick, pause_ms > TICK_MS ? pause_ms : TICK_MS, 0);
    server_run(p);
}

/* The library asks for more. */
static ssize_t on_more(void *cls, uint64_t position, char *out, size_t max)
{
    struct stream *s = cls;
    size_t len;

    (void)position;
    if (s->pane->stopping || s->left) {
        return MHD_CONTENT_READER_END_OF_STREAM;
    }
    if (s->sending == NULL) {
        s->suspended = true;
        MHD_suspend_connection(s->connection);
        return 0;
    }
    len = s->sending->len - s->sent;
    len = len < max ? len : max;
    memcpy(out, s->sending->text + s->sent, len);
    s->sent += len;
    if (s->sent == s->sending->len) {
        let_go(s->sending);
        s->sending = NULL;
    }
    return (ssize_t)len;
}

static void on_end(void *cls)
{
    struct stream *s = cls;
    struct pane *p = s->pane;

    list_remove(&s->link);
    let_go(s->sending);
    let_go(s->latest);
    free(s);
    if (--p->n_streams == 0) {
        uv_timer_stop(&p->tick);
    }
}

static struct stream *stream_new(struct pane *p, struct MHD_Connection *c,
                                 const struct selection *selection)
{
    struct stream *s = calloc(1, sizeof *s);

    if (s == NULL) {
        return NULL;
    }
    s->pane = p;
    s->connection = c;
    s->selection = *selection;
    list_push(&p->streams, &s->link);
    if (p->n_streams++ == 0) {
        uv_timer_start(&p->tick, on_tick, TICK_MS, 0);
    }
    update(s);
    end_tick(s);
    return s;
}

/* Ends the streams whose clients have gone, and counts the others. */
static unsigned count_listeners(struct pane *p)
{
    unsigned n = 0;

    for (struct list *l = p->streams.next; l != &p->streams; l = l->next) {
        struct stream *s = LIST_ENTRY(l, struct stream, link);
        s->left = s->left || waiter_client_left(s->connection);
        n += !s->left;
        if (s->left && s->suspended) {
            s->suspended = false;
            MHD_resume_connection(s->connection);
            server_run_soon(p);
        }
    }
    return n;
}

enum MHD_Result stream_open(struct pane *p, struct MHD_Connection *c,
                            const struct selection *selection)
{
    struct MHD_Response *r;
    struct stream *s;

    if (count_listeners(p) >= STREAMS_MAX) {
        return answer_error(c, MHD_HTTP_SERVICE_UNAVAILABLE,
                            "the limit of event streams is reached");
    }
    s = stream_new(p, c, selection);
    if (s == NULL) {
        return MHD_NO;
    }
    r = MHD_create_response_from_callback(MHD_SIZE_UNKNOWN, BLOCK_BYTES,
                                          on_more, s, on_end);
    if (r == NULL) {
        on_end(s);
        return MHD_NO;
    }
    MHD_add_response_header(r, "Content-Type", "text/event-stream");
    MHD_add_response_header(r, "X-Accel-Buffering", "no"); /* for nginx */
    return answer_response(c, MHD_HTTP_OK, r);
}

void stream_init(struct pane *p)
{
    list_init(&p->streams);
    uv_timer_init(p->options.loop, &p->tick);
    p->tick.data = p;
    p->handles++;
}

void stream_stop(struct pane *p)
{
    for (struct list *l = p->streams.next; l != &p->streams; l = l->next) {
        struct stream *s = LIST_ENTRY(l, struct stream, link);
        if (s->suspended) {
            s->suspended = false;
            MHD_resume_connection(s->connection);
        }
    }
    uv_timer_stop(&p->tick);
}
