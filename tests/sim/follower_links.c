/* The sources of a run, and the connections to them (followers.h).
 *
 * A connection delivers in order, after a random delay. While faults happen,
 * some connections are slow, and any can break or fall silent.
 *
 * The simulated databases are tiny, so answers are limited to a few pages. */
#include <string.h>
#include <sys/param.h>

#include "base/out_of_memory.h"
#include "node/follow/upstream.h"
#include "tests/sim/followers_internal.h"
#include "tests/sim/wrap.h"

#define ANSWER_PAGES_MAX 6u

/* It lives until the end of the run, so that messages can name it. */
struct connection {
    struct connection *older;
    struct sim_follower *follower;
    struct sim_source *source;
    uint64_t token_id;
    struct follower_link link;
    uint64_t received_bytes; /* The source has received so much. */
    enum { LINK_NEW, LINK_ADMITTED, LINK_CLOSED } state;
    bool has_list;
    bool is_silent;        /* All messages are lost. */
    struct rate downlink;  /* The source's socket is full while this is busy. */
    uint64_t arrive_us[2]; /* The last message in each direction comes then. */
};

/* A message without bytes is the end of the connection. */
struct message {
    struct connection *connection;
    bool to_source;
    size_t len;
    uint8_t bytes[];
};

WRAP(int, image_source_read,
     (struct image_source *, uint32_t, uint32_t, const uint8_t *, uint32_t,
      uint32_t *, uint8_t *, struct image_found *));

/* NOLINTNEXTLINE(readability-function-size): eight parameters */
int sim_image_source_read(struct image_source *source, uint32_t first,
                          uint32_t count, const uint8_t *have, uint32_t max,
                          uint32_t *numbers, uint8_t *images,
                          struct image_found *found)
{
    if (sim_now->plan.followers) {
        max = MIN(max, ANSWER_PAGES_MAX);
    }
    return real_image_source_read(source, first, count, have, max, numbers,
                                  images, found);
}

/* ---- the wire ------------------------------------------------------------ */

static void on_message(struct sim *s, void *data);

/* `m` is NULL for the end of the connection. */
static void post(struct connection *c, bool to_source,
                 const struct follower_message *m)
{
    struct sim *s = sim_now;
    uint64_t *arrive_us = &c->arrive_us[to_source], sent_us = s->now_us;
    bool is_late = followers_are_faulty(s) && chance(s, 1, 50);
    struct rate *rate = &c->downlink;
    struct message *message;
    struct buf out;

    if (c->is_silent) {
        return;
    }
    buf_init(&out, PACKET_BYTES_MAX);
    if (m != NULL) {
        follower_message_encode(m, &out);
    }
    if (!to_source && rate->bytes_per_s != 0) {
        sent_us = rate->free_us =
            MAX(rate->free_us, sent_us) + out.len * SECOND / rate->bytes_per_s;
    }
    sent_us += draw(s, is_late ? SECOND : 5 * MS);
    *arrive_us = MAX(*arrive_us, sent_us);
    message = sim_after(s, *arrive_us - s->now_us, on_message,
                        sizeof *message + out.len);
    *message = (struct message){c, to_source, out.len};
    if (m != NULL) {
        memcpy(message->bytes, out.data, out.len);
    }
    buf_close(&out);
}

/* ---- sources ------------------------------------------------------------- */

static bool is_running(const struct sim_source *source)
{
    return source->owner != NULL && !source->owner->mute &&
           !source->owner->dying;
}

static void step_source_after(struct sim_source *source, uint64_t us);

static void on_source_step(struct sim *s, void *data)
{
    struct sim_source *source = *(struct sim_source **)data;
    uint64_t delay_us;

    if (!is_running(source) || source->step_us != s->now_us) {
        return;
    }
    if (s->plan.mutant == MUTANT_SERVE_UNCONFIRMED) {
        source->source.confirmed_us = s->now_us;
    }
    source->step_us = 0;
    delay_us = follower_source_step(&source->source);
    if (delay_us != 0) {
        step_source_after(source, delay_us);
    }
}

static void step_source_after(struct sim_source *source, uint64_t us)
{
    if (source->step_us == 0 || sim_now->now_us + us < source->step_us) {
        source->step_us = sim_now->now_us + us;
        *(struct sim_source **)sim_after(sim_now, us, on_source_step,
                                         sizeof(void *)) = source;
    }
}

static void wake_source(void *source)
{
    step_source_after(source, 1 + draw(sim_now, 2 * MS));
}

static void on_owner_wake(struct sim * /*s*/, void *data)
{
    struct sim_source *source = *(struct sim_source **)data;

    if (is_running(source) && !source->owner->ended) {
        follower_member_wake(&source->member);
        node_turn_soon(source->owner);
    }
}

static void wake_owner(void *source)
{
    *(void **)sim_after(sim_now, draw(sim_now, 2 * MS), on_owner_wake,
                        sizeof source) = source;
}

static void count_message(struct connection *c, enum follower_message_type type)
{
    uint64_t *counts = sim_now->report.followers;

    counts[COUNT_ENTRIES] += type == FOLLOWER_ENTRY;
    counts[COUNT_RANGES] += type == FOLLOWER_PAGES;
    counts[COUNT_RELAYED] += c->source->owner->is_follower &&
                             (type == FOLLOWER_ENTRY || type == FOLLOWER_PAGES);
    counts[COUNT_DEPARTURES] += type == FOLLOWER_GONE;
    counts[COUNT_OVERFLOWS] += type == FOLLOWER_LIST && c->has_list;
    c->has_list |= type == FOLLOWER_LIST;
}

static void send_to_follower(struct follower_link *link,
                             const struct follower_message *m)
{
    struct connection *c = LIST_ENTRY(link, struct connection, link);

    if (is_running(c->source)) {
        check_follower_message(sim_now, c->token_id, link->admitted_us, m);
        count_message(c, m->type);
        post(c, false, m);
    }
}

static uint64_t now_us(void * /*data*/)
{
    return sim_now->now_us;
}

static size_t unsent_bytes(const struct follower_link *link)
{
    const struct rate *r = &LIST_ENTRY(link, struct connection, link)->downlink;

    return r->free_us <= sim_now->now_us
               ? 0
               : 1 + (r->free_us - sim_now->now_us) * r->bytes_per_s / SECOND;
}

static uint64_t received_bytes(const struct follower_link *link)
{
    return LIST_ENTRY(link, struct connection, link)->received_bytes;
}

static void close_link(struct follower_link *link)
{
    struct connection *c = LIST_ENTRY(link, struct connection, link);

    c->state = LINK_CLOSED;
    post(c, false, NULL);
}

void source_open(struct sim_source *source, struct sim_node *owner)
{
    const struct follower_wakes wakes = {source, wake_owner, wake_source};
    const struct follower_source_env env = {source,           now_us,
                                            send_to_follower, unsent_bytes,
                                            received_bytes,   close_link};

    source->owner = owner;
    source->step_us = 0;
    follower_queue_init(&source->queue, &wakes);
    follower_source_init(&source->source, &env, &source->queue,
                         FOLLOWER_LINKS_MAX);
    follower_member_init(&source->member, &owner->node, &source->queue);
    source->member.commit_bytes_max = owner->sim->followers->commit_bytes_max;
}

void source_close(struct sim_source *source)
{
    follower_member_close(&source->member);
    follower_source_close(&source->source);
    follower_queue_close(&source->queue);
    source->owner = NULL;
}

static void source_receive(struct connection *c, const struct message *m)
{
    struct follower_source *source = &c->source->source;

    if (c->state == LINK_NEW && (!is_running(c->source) || m->len == 0)) {
        close_link(&c->link);
    } else if (c->state == LINK_NEW) {
        c->state = LINK_ADMITTED;
        follower_source_admit(source, &c->link, c->token_id);
    }
    if (c->state == LINK_ADMITTED && m->len == 0) {
        c->state = LINK_CLOSED;
        follower_source_remove(source, &c->link);
    } else if (c->state == LINK_ADMITTED) {
        c->received_bytes += m->len;
        follower_source_receive(source, &c->link, m->bytes, m->len);
        wake_source(c->source);
    }
}

/* ---- followers ----------------------------------------------------------- */

void link_connect(struct sim_follower *f, struct sim_source *source)
{
    struct sim *s = f->host.sim;
    struct connection *c = must_alloc(sizeof *c);

    *c = (struct connection){.older = s->followers->connections,
                             .follower = f,
                             .source = source,
                             .token_id = f->token.id};
    if (followers_are_faulty(s) && chance(s, 1, 4)) {
        c->downlink.bytes_per_s = UINT64_C(1024) << draw(s, 6);
    }
    trace(s, f->host.number + 1, "connect",
          (uint64_t)(source - s->followers->sources) + 1,
          c->downlink.bytes_per_s, 0);
    s->followers->connections = f->connection = c;
    f->heard_us = s->now_us;
    follower_feed_set_token(&f->feed, &f->token);
    follower_feed_connected(&f->feed);
}

void link_send(void *follower, const struct follower_message *m)
{
    struct sim_follower *f = follower;

    if (!f->host.mute && !f->host.dying) {
        post(f->connection, true, m);
    }
}

void link_disconnect(struct sim_follower *f)
{
    if (f->connection != NULL) {
        trace(f->host.sim, f->host.number + 1, "disconnect", 0, 0, 0);
        post(f->connection, true, NULL);
        f->connection = NULL;
        follower_feed_disconnected(&f->feed);
        node_wake(&f->host.node, NULL);
    }
}

static void follower_receive(struct sim *s, struct sim_follower *f,
                             const struct message *message)
{
    struct follower_message m = {.type = FOLLOWER_REFUSED};
    int rv = message->len == 0
                 ? 0
                 : follower_message_decode(message->bytes, message->len, &m);

    trace(s, f->host.number + 1, "feed", m.type,
          m.record.version.position.txid + m.image.position.txid, m.number);
    f->heard_us = s->now_us;
    check_follower_receives(f, &m);
    if (rv == 0 && m.type == FOLLOWER_REFUSED) {
        if (m.number == FOLLOWER_REVOKED) {
            follower_feed_set_token(&f->feed, NULL);
        }
        link_disconnect(f);
    }
    if (rv != 0 || (m.type == FOLLOWER_REFUSED
                        ? m.number >= FOLLOWER_BAD_REQUEST
                        : m.type != FOLLOWER_SOURCES &&
                              !follower_feed_receive(&f->feed, &m))) {
        violation(s, "a follower and its source disagree about message %u",
                  m.type);
    }
    node_turn_soon(&f->host);
}

static void on_message(struct sim *s, void *data)
{
    const struct message *m = data;
    struct connection *c = m->connection;

    if (m->to_source) {
        source_receive(c, m);
        return;
    }
    if (c->downlink.bytes_per_s != 0 && c->state == LINK_ADMITTED) {
        wake_source(c->source);
    }
    if (c->follower->connection == c && !c->follower->host.mute) {
        follower_receive(s, c->follower, m);
    }
}

void link_tick(struct sim_follower *f)
{
    struct sim *s = f->host.sim;
    struct connection *c = f->connection;
    const struct follower_feed *feed = &f->feed;

    /* A part of a message counts as a sign of life. */
    if (MAX(f->heard_us, c->downlink.free_us) + FOLLOWER_SILENCE_MS * MS <=
            s->now_us ||
        feed->last_refused_us >= feed->refused_us + 5 * SECOND) {
        link_disconnect(f);
    } else if (!followers_are_faulty(s)) {
        c->downlink.bytes_per_s = 0;
    } else if (chance(s, 1, 40)) {
        link_disconnect(f);
    } else if (chance(s, 1, 300)) {
        c->is_silent = true;
    }
}

void links_free(struct sim_followers *w)
{
    while (w->connections != NULL) {
        struct connection *c = w->connections;

        w->connections = c->older;
        free(c);
    }
}
