/* The followers, sources and connections of a run (followers.h).
 *
 * Each group has a relay and one more follower, which dials a node or that
 * relay at random. A connection delivers in order, after a random delay. While
 * faults happen, connections break or fall silent, followers are killed or lose
 * power, and tokens are revoked and created again, a third with -by-name. The
 * run's other faults drop, rename and replace the databases, and make sources
 * lag.
 *
 * The simulated databases are tiny, so answers are limited to a few pages and
 * small commits already count as large. */
#include "tests/sim/followers.h"

#include <openssl/rand.h>
#include <string.h>
#include <sys/param.h>

#include "base/err.h"
#include "base/out_of_memory.h"
#include "follow/source.h"
#include "node/follow/followers.h"
#include "node/follow/member.h"
#include "node/follow/relay.h"
#include "pane/follow_tokens.h"
#include "tests/sim/check.h"
#include "tests/sim/wrap.h"

#define FOLLOWERS (2 * SIM_DBS) /* The first SIM_DBS are the relays. */
#define LARGE_BYTES 2048u
#define ANSWER_PAGES_MAX 6u
#define TICK_US (100 * MS)
#define SETTLE_US (30 * SECOND)

struct sim_source {
    bool is_up;
    uint64_t step_us; /* The next step is due then, or it is 0. */
    struct follower_queue queue;
    struct follower_source source;
    struct sim_node *node; /* Either this or `relay` is NULL. */
    struct follower_member member;
    struct sim_follower *relay;
};

/* It lives until the end of the run, so that messages can name it. */
struct connection {
    struct connection *older;
    struct sim_follower *follower;
    struct sim_source *source;
    uint64_t token_id;
    struct follower_link link;
    uint64_t received_bytes; /* By the source. */
    enum { LINK_NEW, LINK_ADMITTED, LINK_CLOSED } state;
    bool is_silent; /* All messages are lost. */
    uint64_t
        arrive_us[2]; /* The last message in each direction arrives then. */
};

struct sim_follower {
    unsigned group;
    struct follower follower;
    struct memory_file file;
    struct connection *connection; /* It is NULL while the follower waits. */
    uint64_t heard_us;
    struct sim_source *only; /* If this is set, the follower dials no other. */
    struct sim_source *source; /* It is NULL unless this is a relay. */
    size_t position;           /* See check_follower_file(). */
    /* A power loss leaves this content, which had that position. */
    struct file_state synced;
    size_t synced_position;
};

struct sim_followers {
    struct sim_source sources[SIM_NODES_MAX + SIM_DBS];
    struct sim_follower all[FOLLOWERS];
    struct connection *connections;
    /* The operator's request for each group, and the life of its node. */
    struct order {
        struct sim_node *node;
        uint64_t life, since_us;
        struct pane_token_request request;
    } orders[SIM_DBS];
    uint64_t ended[SIM_DBS]; /* A follower has reported this token's end. */
};

/* A message without bytes is the end of the connection. */
struct message {
    struct connection *connection;
    bool to_source;
    size_t len;
    uint8_t bytes[];
};

static void step_follower(struct sim *s, struct sim_follower *f);

/* ---- what replaces the product's ----------------------------------------- */

WRAP(int, RAND_bytes, (unsigned char *out, int len));
WRAP(struct follower_view, follower_queue_watch,
     (struct follower_queue *, const char *name));
WRAP(bool, follower_queue_token,
     (struct follower_queue *, uint64_t id, struct follower_token *));
WRAP(int, image_source_read,
     (struct image_source *, uint32_t, uint32_t, const uint8_t *, uint32_t,
      uint32_t *, uint8_t *, struct image_found *));

int sim_RAND_bytes(unsigned char *out, int len)
{
    draw_bytes(sim_now, out, (size_t)len);
    return 1;
}

/* The mutant takes its stream for confirmed at all times. */
struct follower_view sim_follower_queue_watch(struct follower_queue *q,
                                              const char *name)
{
    struct follower_view view = real_follower_queue_watch(q, name);

    if (sim_now->plan.mutant == MUTANT_SERVE_UNCONFIRMED) {
        view.confirmed_us = sim_now->now_us + sim_now->spin_us;
    }
    return view;
}

/* The mutant treats every token as one of -by-name. */
bool sim_follower_queue_token(struct follower_queue *q, uint64_t id,
                              struct follower_token *out)
{
    bool is_found = real_follower_queue_token(q, id, out);

    if (is_found && sim_now->plan.mutant == MUTANT_NO_TENURES) {
        out->tenure = TENURE_ANY;
    }
    return is_found;
}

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

static uint64_t now_us(void *data)
{
    (void)data;
    return sim_now->now_us + sim_now->spin_us;
}

/* ---- connections --------------------------------------------------------- */

static void on_message(struct sim *s, void *data);

/* `m` is NULL for the end of the connection. */
static void post(struct connection *c, bool to_source,
                 const struct follower_message *m)
{
    struct sim *s = sim_now;
    uint64_t *arrive_us = &c->arrive_us[to_source];
    uint64_t delay_us =
        draw(s, s->faulty && chance(s, 1, 50) ? SECOND : 5 * MS);
    struct message *message;
    struct buf out;

    if (c->is_silent) {
        return;
    }
    buf_init(&out, FOLLOWER_ANSWER_BYTES_MAX);
    if (m != NULL) {
        follower_message_encode(m, &out);
    }
    *arrive_us = MAX(*arrive_us, s->now_us + delay_us);
    message = sim_after(s, *arrive_us - s->now_us, on_message,
                        sizeof *message + out.len);
    *message = (struct message){c, to_source, out.len};
    if (m != NULL) {
        memcpy(message->bytes, out.data, out.len);
    }
    buf_close(&out);
}

static void disconnect(struct sim_follower *f)
{
    if (f->connection != NULL) {
        post(f->connection, true, NULL);
    }
    f->connection = NULL;
    follower_disconnected(&f->follower);
}

/* ---- sources ------------------------------------------------------------- */

static void send_to_follower(struct follower_link *link,
                             const struct follower_message *m)
{
    struct connection *c = LIST_ENTRY(link, struct connection, link);

    if (c->source->node != NULL && c->source->node->mute) {
        return;
    }
    if (m->state.pages != 0) {
        check_follower_served(sim_now, c->token_id,
                              link->admitted_us - sim_now->spin_us);
        check_follower_granted(sim_now, c->follower->group, c->token_id,
                               m->state.checksum);
    } else if (m->refusal == FOLLOWER_ENDED) {
        check_follower_ended(sim_now, c->follower->group, c->token_id);
    }
    post(c, false, m);
}

static size_t unsent_bytes(const struct follower_link *link)
{
    (void)link;
    return 0;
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

static void step_source_after(struct sim_source *source, uint64_t us);

static void on_source_step(struct sim *s, void *data)
{
    struct sim_source *source = *(struct sim_source **)data;
    uint64_t delay_us;

    if (source->is_up && source->step_us == s->now_us) {
        source->step_us = 0;
        delay_us = follower_source_step(&source->source);
        if (delay_us != 0) {
            step_source_after(source, delay_us);
        }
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

static void on_owner_wake(struct sim *s, void *data)
{
    struct sim_source *source = *(struct sim_source **)data;

    if (source->is_up && source->relay != NULL) {
        step_follower(s, source->relay);
    } else if (source->is_up && !source->node->dying) {
        follower_member_wake(&source->member);
        node_turn_soon(source->node);
    }
}

static void wake_owner(void *source)
{
    *(void **)sim_after(sim_now, draw(sim_now, 2 * MS), on_owner_wake,
                        sizeof source) = source;
}

static void open_source(struct sim_source *source)
{
    const struct follower_wakes wakes = {source, wake_owner, wake_source};
    const struct follower_source_env env = {source,           now_us,
                                            send_to_follower, unsent_bytes,
                                            received_bytes,   close_link};

    source->is_up = true;
    source->step_us = 0;
    follower_queue_init(&source->queue, &wakes);
    follower_source_init(&source->source, &env, &source->queue,
                         FOLLOWER_LINKS_MAX);
}

static void close_source(struct sim_source *source)
{
    source->is_up = false;
    follower_source_close(&source->source);
    follower_queue_close(&source->queue);
}

void followers_node_boot(struct sim_node *n)
{
    if (n->sim->followers != NULL && !n->witness) {
        struct sim_source *source = &n->sim->followers->sources[n->number];

        source->node = n;
        open_source(source);
        follower_member_init(&source->member, &n->node, &source->queue);
        source->member.body.max = LARGE_BYTES;
    }
}

void followers_node_bury(struct sim_node *n)
{
    if (n->node.followers != NULL) {
        follower_member_close(n->node.followers);
        close_source(&n->sim->followers->sources[n->number]);
    }
}

static void source_receive(struct connection *c, const struct message *m)
{
    struct follower_source *source = &c->source->source;

    if (c->state == LINK_NEW && (!c->source->is_up || m->len == 0)) {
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

static void send_to_source(void *follower, const struct follower_message *m)
{
    post(((struct sim_follower *)follower)->connection, true, m);
}

static void step_follower(struct sim *s, struct sim_follower *f)
{
    struct follower_queue *q = f->source == NULL ? NULL : &f->source->queue;

    if (q != NULL) {
        struct follower_range *r;

        follower_relay_step(q, &f->follower);
        r = f->follower.is_sweeping ? NULL : follower_queue_take_range(q);
        if (r != NULL) {
            r->state = f->follower.state;
            memory_file_read(&f->file, 1 + (uint32_t)draw(s, ANSWER_PAGES_MAX),
                             r);
            follower_queue_return_range(q);
        }
    }
    follower_step(&f->follower);
}

static void check_file(struct sim *s, struct sim_follower *f)
{
    uint64_t confirmed_us = f->follower.confirmed_us;

    if (f->file.visible.state.pages > 0) {
        check_follower_file(s, f->group, file_sum(&f->file.visible.state),
                            confirmed_us - MIN(confirmed_us, s->spin_us),
                            &f->position);
    }
    if (chance(s, 1, 20)) {
        f->synced = f->file.visible.state;
        f->synced_position = f->position;
    }
}

static void take_end(struct sim *s, struct sim_follower *f)
{
    if (f->connection->token_id == check_follower_token(s, f->group)) {
        s->report.ended_tokens +=
            s->followers->ended[f->group] != f->connection->token_id;
        s->followers->ended[f->group] = f->connection->token_id;
    }
    if (f->source != NULL) {
        follower_relay_refuse(&f->source->queue, FOLLOWER_ENDED);
    }
}

static void follower_take(struct sim *s, struct sim_follower *f,
                          const struct message *message)
{
    const struct follower before = f->follower;
    struct follower_message m = {.type = FOLLOWER_REFUSED};
    int rv = message->len == 0
                 ? 0
                 : follower_message_decode(message->bytes, message->len, &m);

    if (rv == 0 && m.type == FOLLOWER_REFUSED) {
        if (m.refusal == FOLLOWER_ENDED) {
            take_end(s, f);
        }
        disconnect(f);
        return;
    }
    rv = rv != 0 ? rv : follower_receive(&f->follower, &m);
    if (rv != 0) {
        violation(s, "a follower of %s rejects an answer: %s",
                  sim_places[f->group], err_str(rv));
        return;
    }
    if (f->source != NULL && m.type == FOLLOWER_COMMITS &&
        !before.is_sweeping) {
        follower_relay_append(&f->source->queue, before.state.checksum, &m);
    }
    trace(s, 0, "follower", f->group, m.type, m.state.txid);
    f->heard_us = s->now_us;
    s->report.followed += m.type == FOLLOWER_COMMITS && m.len > 0;
    s->report.sweeps += f->follower.sweeps - before.sweeps;
    check_file(s, f);
    step_follower(s, f);
}

static void on_message(struct sim *s, void *data)
{
    const struct message *m = data;
    struct connection *c = m->connection;

    if (m->to_source) {
        source_receive(c, m);
    } else if (c->follower->connection == c) {
        follower_take(s, c->follower, m);
    }
}

/* Some followers keep trying the token that they had before. */
static void connect_somewhere(struct sim *s, struct sim_follower *f)
{
    struct sim_followers *w = s->followers;
    struct follower_token token = {.id = check_follower_token(s, f->group)};
    struct connection *c;

    for (c = w->connections; c != NULL && c->follower != f; c = c->older) {
    }
    if (c != NULL && (token.id == 0 || chance(s, 1, 2))) {
        token.id = c->token_id;
    }
    if (token.id == 0) {
        return;
    }
    snprintf(token.database, sizeof token.database, "%s", sim_places[f->group]);
    if (f->source != NULL) {
        follower_relay_set_token(&f->source->queue, &token);
    }
    f->connection = c = must_alloc(sizeof *c);
    *c = (struct connection){.older = w->connections,
                             .follower = f,
                             .source = f->source == NULL && chance(s, 1, 3)
                                           ? w->all[f->group].source
                                           : &w->sources[draw(s, s->n_nodes)],
                             .token_id = token.id};
    c->source = f->only != NULL ? f->only : c->source;
    w->connections = c;
    f->heard_us = s->now_us;
    follower_connected(&f->follower);
    step_follower(s, f);
}

static void restart(struct sim *s, struct sim_follower *f, bool power)
{
    disconnect(f);
    follower_reset(&f->follower);
    if (f->source != NULL) {
        close_source(f->source);
        open_source(f->source);
    }
    if (power) {
        memory_file_set(&f->file, &f->synced);
        f->position = f->synced_position;
    }
    trace(s, 0, "follower_restart", f->group, power, 0);
}

void followers_restart_at(struct sim_node *n)
{
    struct sim_followers *w = n->sim->followers;

    w->all[SIM_DBS].only = &w->sources[n->number];
    restart(n->sim, &w->all[SIM_DBS], false);
}

static void tick_follower(struct sim *s, struct sim_follower *f)
{
    if (f->connection == NULL) {
        connect_somewhere(s, f);
    } else if (s->now_us >= f->heard_us + FOLLOWER_SILENCE_MS * MS ||
               (s->faulty && chance(s, 1, 30))) {
        disconnect(f);
    } else if (s->faulty && chance(s, 1, 60)) {
        restart(s, f, chance(s, 1, 2));
    } else if (s->faulty && chance(s, 1, 200)) {
        f->connection->is_silent = true;
    } else if (chance(s, 1, 10)) {
        follower_want(&f->follower, now_us(NULL));
        step_follower(s, f);
    }
}

/* ---- the operator -------------------------------------------------------- */

/* While faults happen, an ended token stays long enough to meet the next
 * database. */
static bool wants_change(struct sim *s, unsigned group, uint64_t live)
{
    return live == 0 ||
           (s->faulty ? chance(s, 1, 80) : live == s->followers->ended[group]);
}

static void tick_tokens(struct sim *s, unsigned group)
{
    struct order *o = &s->followers->orders[group];
    uint64_t live = check_follower_token(s, group);
    char why[TEXT_MAX];

    if (o->node == NULL && wants_change(s, group, live)) {
        o->node = &s->nodes[draw(s, s->n_nodes)];
        o->life = o->node->life;
        o->request = (struct pane_token_request){
            .action = live != 0 ? PANE_TOKEN_REVOKE : PANE_TOKEN_CREATE,
            .label = sim_places[group],
            .database = sim_places[group],
            .from = "source",
            .by_name = chance(s, 1, 3)};
        o->since_us = s->now_us;
    }
    if (o->node == NULL) {
        return;
    }
    if (o->life != o->node->life || !node_listens(o->node) ||
        chance(s, 1, 50)) {
        o->node = NULL;
        return;
    }
    node_turn_soon(o->node);
    if (followers_token_step(&o->node->node, &o->request, why, sizeof why) !=
        ERR_BUSY) {
        o->node = NULL;
    } else if (o->request.action == PANE_TOKEN_CREATE && o->request.id != 0) {
        check_follower_requested(s, o->request.id, o->since_us);
    }
}

static void on_tick(struct sim *s, void *data)
{
    (void)data;
    for (unsigned i = 0; i < SIM_DBS; i++) {
        tick_tokens(s, i);
    }
    for (unsigned i = 0; i < FOLLOWERS; i++) {
        tick_follower(s, &s->followers->all[i]);
    }
    sim_after(s, TICK_US, on_tick, 0);
}

/* ---- a run --------------------------------------------------------------- */

void followers_world_new(struct sim *s)
{
    if (!s->plan.followers) {
        return;
    }
    s->follower_check = follower_check_new();
    s->followers = must_alloc(sizeof *s->followers);
    for (unsigned i = 0; i < FOLLOWERS; i++) {
        struct sim_follower *f = &s->followers->all[i];
        const struct follower_env env = {f, now_us, send_to_source,
                                         &memory_storage, &f->file};

        f->group = i % SIM_DBS;
        follower_init(&f->follower, &env);
        if (i < SIM_DBS) {
            f->source = &s->followers->sources[SIM_NODES_MAX + i];
            f->source->relay = f;
            open_source(f->source);
        }
    }
    sim_after(s, TICK_US, on_tick, 0);
}

void followers_world_free(struct sim *s)
{
    struct sim_followers *w = s->followers;

    if (w == NULL) {
        return;
    }
    for (struct sim_follower *f = w->all; f < w->all + FOLLOWERS; f++) {
        follower_reset(&f->follower);
        memory_file_close(&f->file);
        if (f->source != NULL) {
            close_source(f->source);
        }
    }
    while (w->connections != NULL) {
        struct connection *c = w->connections;

        w->connections = c->older;
        free(c);
    }
    follower_check_free(s->follower_check);
    free(w);
}

static const struct sim_follower *find_behind(const struct sim *s,
                                              uint64_t since_us)
{
    const struct sim_follower *all = s->followers->all;

    for (const struct sim_follower *f = all; f < all + FOLLOWERS; f++) {
        const struct model_db *m = check_follower_database(s, f->group);

        if (m != NULL && (f->follower.confirmed_us < since_us ||
                          file_sum(&f->file.visible.state) != m->now.sum)) {
            return f;
        }
    }
    return NULL;
}

void followers_settle(struct sim *s)
{
    uint64_t since_us = now_us(NULL), until_us = s->now_us + SETTLE_US;
    const struct sim_follower *behind;

    while (s->followers != NULL &&
           (behind = find_behind(s, since_us)) != NULL &&
           sim_pass(s, TICK_US)) {
        if (s->now_us > until_us) {
            violation(s, "all is well, and yet a follower of %s stays behind",
                      sim_places[behind->group]);
        }
    }
}
