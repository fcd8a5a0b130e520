/* A source and its queue, under a fake clock and without a network. The test
 * is the queue's owner, and it also plays the followers.
 *
 * A database is known by a small number, and a state by its checksum, which is
 * also its txid. Each follower notes what it receives as a line of text:
 *
 *   "list record:NAME@STATE listed entry:DB>STATE part:DB gone:DB ..." */
#ifndef TESTS_FOLLOW_SOURCE_WORLD_H
#define TESTS_FOLLOW_SOURCE_WORLD_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/out_of_memory.h"
#include "follow/source.h"

#define MS 1000u
#define SECOND (1000u * MS)
#define MEGABYTE (1u << 20)
#define TOKEN 7u
#define PEERS (FOLLOWER_LINKS_MAX + 1)

enum { SHOP = 1, OTHER, THIRD };

struct peer {
    struct follower_link link;
    char received[512]; /* It omits ALIVE, and whatever does not fit. */
    struct follower_message last; /* Its pointers are not valid. */
    unsigned n_messages;
    size_t unsent_bytes;
    uint64_t received_bytes;
    bool is_stalled, is_closed;
};

struct world {
    uint64_t now_us;
    unsigned source_wakes;
    struct follower_queue queue;
    struct follower_source source;
    struct peer peers[PEERS];
};

/* The source does not decode entries, so a body begins with this instead. */
struct fake_entry {
    uint32_t db, state; /* The state is 0 in a part. */
};

static inline struct uuid id_of(uint32_t db)
{
    struct uuid id = {};

    put_le32(id.b, db);
    return id;
}

/* ---- the environment ----------------------------------------------------- */

static inline uint64_t now_us(void *world)
{
    return ((struct world *)world)->now_us;
}

[[gnu::format(printf, 2, 3)]] static inline void note(struct peer *p,
                                                      const char *format, ...)
{
    size_t len = strlen(p->received);
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(p->received + len, sizeof p->received - len, format,
                    arguments);
    va_end(arguments);
}

static inline void note_entry(struct peer *p, const uint8_t *body)
{
    struct fake_entry e;

    memcpy(&e, body, sizeof e);
    if (e.state == 0) {
        note(p, " part:%u", e.db);
    } else {
        note(p, " entry:%u>%u", e.db, e.state);
    }
}

static inline void note_message(struct peer *p,
                                const struct follower_message *m)
{
    switch (m->type) {
    case FOLLOWER_LIST:
    case FOLLOWER_LISTED:
        note(p, m->type == FOLLOWER_LIST ? " list" : " listed");
        break;
    case FOLLOWER_RECORD:
        note(p, " record:%s@%u", m->record.name,
             (unsigned)m->record.version.checksum);
        break;
    case FOLLOWER_ENTRY:
        note_entry(p, m->body);
        break;
    case FOLLOWER_GONE:
        note(p, m->flag ? " replaced:%u" : " gone:%u", get_le32(m->id.b));
        break;
    case FOLLOWER_CONFIRMED:
        note(p, m->flag ? " ended:%u" : " confirmed:%u", (unsigned)m->number);
        break;
    case FOLLOWER_PAGES:
        note(p, " pages:%u:%u+%u", get_le32(m->image.db.b), m->image.first,
             m->image.count);
        break;
    case FOLLOWER_NO_PAGES:
        note(p, " no-pages:%u", get_le32(m->image.db.b));
        break;
    case FOLLOWER_SOURCES:
        note(p, " sources:%.*s", (int)m->len, (const char *)m->body);
        break;
    case FOLLOWER_REFUSED:
        note(p, " refused");
        break;
    default:
        assert_int_equal(m->type, FOLLOWER_ALIVE);
    }
}

static inline void send_message(struct follower_link *link,
                                const struct follower_message *m)
{
    struct peer *p = LIST_ENTRY(link, struct peer, link);

    assert_false(p->is_closed);
    note_message(p, m);
    p->last = *m;
    p->n_messages++;
    p->unsent_bytes += p->is_stalled ? m->len + m->image.part_len : 0;
}

static inline size_t unsent_bytes(const struct follower_link *link)
{
    return LIST_ENTRY(link, struct peer, link)->unsent_bytes;
}

static inline uint64_t received_bytes(const struct follower_link *link)
{
    return LIST_ENTRY(link, struct peer, link)->received_bytes;
}

static inline void close_link(struct follower_link *link)
{
    LIST_ENTRY(link, struct peer, link)->is_closed = true;
}

static inline void wake_owner(void * /*world*/)
{
}

static inline void wake_source(void *world)
{
    ((struct world *)world)->source_wakes++;
}

/* ---- the owner ----------------------------------------------------------- */

static inline void push(struct world *w, struct follower_item item,
                        const void *body)
{
    follower_queue_push(&w->queue, &item, body);
}

static inline struct follower_version version_of(uint32_t state)
{
    return (struct follower_version){{state, state}, state, 1};
}

static inline struct follower_record record_of(uint32_t db, const char *path,
                                               uint32_t state)
{
    struct follower_record r = {
        .db = id_of(db), .version = version_of(state), .page_size = 4096};

    (void)snprintf(r.name, sizeof r.name, "%s", path);
    (void)snprintf(r.path, sizeof r.path, "%s", path);
    return r;
}

static inline void push_record(struct world *w, struct follower_record r)
{
    push(w,
         (struct follower_item){
             .kind = ITEM_RECORD, .db = r.db, .len = sizeof r},
         &r);
}

static inline void record(struct world *w, uint32_t db, const char *path,
                          uint32_t state)
{
    push_record(w, record_of(db, path, state));
}

/* With the state 0, it pushes a part of a commit. */
static inline void push_entry(struct world *w, uint32_t db, uint32_t state,
                              size_t len)
{
    static uint8_t body[MEGABYTE];

    memcpy(body, &(struct fake_entry){db, state}, sizeof(struct fake_entry));
    push(w,
         (struct follower_item){.kind = ITEM_ENTRY,
                                .flag = state != 0,
                                .db = id_of(db),
                                .after = version_of(state),
                                .len = len},
         body);
}

static inline void commit(struct world *w, uint32_t db, uint32_t state)
{
    push_entry(w, db, state, sizeof(struct fake_entry));
}

static inline void drop(struct world *w, uint32_t db, bool is_replaced)
{
    push(w,
         (struct follower_item){
             .kind = ITEM_GONE, .flag = is_replaced, .db = id_of(db)},
         NULL);
}

static inline void set_token(struct world *w, struct follower_token token)
{
    push(w, (struct follower_item){.kind = ITEM_TOKENS, .len = sizeof token},
         &token);
}

static inline void grant(struct world *w, const char *names)
{
    struct follower_token token = {.id = TOKEN};

    (void)snprintf(token.names, sizeof token.names, "%s", names);
    set_token(w, token);
}

static inline void revoke_all(struct world *w)
{
    push(w, (struct follower_item){.kind = ITEM_TOKENS}, NULL);
}

static inline void pass(struct world *w, uint64_t us)
{
    w->now_us += us;
    follower_source_step(&w->source);
}

static inline void confirm_at(struct world *w, uint64_t moment_us)
{
    push(w,
         (struct follower_item){.kind = ITEM_CONFIRMED, .moment_us = moment_us},
         NULL);
    pass(w, 0);
}

static inline void confirm(struct world *w)
{
    confirm_at(w, w->now_us);
}

/* ---- the followers ------------------------------------------------------- */

static inline void tell(struct world *w, struct peer *p,
                        struct follower_message m)
{
    struct buf out;

    buf_init(&out, PACKET_BYTES_MAX);
    assert_int_equal(follower_message_encode(&m, &out), 0);
    p->received_bytes += out.len;
    follower_source_receive(&w->source, &p->link, out.data, out.len);
    buf_close(&out);
}

static inline void hello(struct world *w, struct peer *p, uint32_t db,
                         uint32_t state, bool is_last)
{
    struct follower_state s = {.db = id_of(db)};

    put_le64(s.checksum, state);
    tell(w, p,
         (struct follower_message){.type = FOLLOWER_HELLO,
                                   .flag = is_last,
                                   .body = (const uint8_t *)&s,
                                   .len = state != 0 ? sizeof s : 0});
}

static inline void ask(struct world *w, struct peer *p, uint64_t number,
                       bool is_urgent)
{
    tell(w, p,
         (struct follower_message){
             .type = FOLLOWER_ASK, .flag = is_urgent, .number = number});
}

static inline struct peer *admit(struct world *w, unsigned i)
{
    w->now_us++;
    assert_true(follower_source_admit(&w->source, &w->peers[i].link, TOKEN));
    return &w->peers[i];
}

/* The follower has this state of SHOP, or nothing if it is 0. */
static inline struct peer *join(struct world *w, unsigned i, uint32_t state)
{
    struct peer *p = admit(w, i);

    hello(w, p, SHOP, state, true);
    return p;
}

/* Returns a follower that has had its list. */
static inline struct peer *listed(struct world *w, unsigned i)
{
    struct peer *p = join(w, i, 0);

    confirm(w);
    assert_int_equal(p->last.type, FOLLOWER_LISTED);
    p->received[0] = '\0';
    return p;
}

/* Compares all that has arrived since the last call. */
static inline void expect(struct peer *p, const char *messages)
{
    assert_string_equal(p->received + (p->received[0] == ' '), messages);
    p->received[0] = '\0';
}

static inline void expect_refusal(const struct peer *p,
                                  enum follower_refusal why)
{
    assert_int_equal(p->last.type, FOLLOWER_REFUSED);
    assert_int_equal(p->last.number, why);
    assert_true(p->is_closed);
}

/* The token grants "shop", which has the state 1. */
static inline int set_up(void **state)
{
    struct world *w = *state = must_alloc(sizeof *w);
    const struct follower_source_env env = {
        w, now_us, send_message, unsent_bytes, received_bytes, close_link};

    w->now_us = 100 * SECOND;
    follower_queue_init(&w->queue,
                        &(struct follower_wakes){w, wake_owner, wake_source});
    follower_source_init(&w->source, &env, &w->queue, FOLLOWER_LINKS_MAX);
    grant(w, "shop");
    record(w, SHOP, "shop", 1);
    return 0;
}

static inline int tear_down(void **state)
{
    struct world *w = *state;

    follower_source_close(&w->source);
    follower_queue_close(&w->queue);
    free(w);
    return 0;
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

#endif
