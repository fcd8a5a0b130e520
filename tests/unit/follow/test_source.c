/* A source and its queue, under a fake clock and without a network. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/out_of_memory.h"
#include "follow/source.h"

#define MS 1000u
#define TOKEN 7u
#define PEERS (FOLLOWER_LINKS_MAX + 1)

enum { A = 0xa, B = 0xb, C = 0xc };

struct peer {
    struct follower_link link;
    struct follower_message last; /* Its body is not valid. */
    size_t unsent_bytes;
    uint64_t received_bytes;
    unsigned answers; /* The number of messages with a state. */
    bool is_stalled, is_closed;
};

struct world {
    uint64_t now_us;
    struct follower_queue queue;
    struct follower_stream *stream;
    struct follower_source source;
    struct peer peers[PEERS];
    /* The owner's thread calls this when the source next reads the clock. */
    struct follower_state (*interrupt)(struct world *w);
};

static uint64_t now_us(void *world)
{
    struct world *w = world;

    if (w->interrupt != NULL) {
        w->interrupt(w);
        w->interrupt = NULL;
    }
    return w->now_us;
}

static void send_message(struct follower_link *link,
                         const struct follower_message *m)
{
    struct peer *p = LIST_ENTRY(link, struct peer, link);

    assert_true(FOLLOWER_HEAD_BYTES + m->len <= FOLLOWER_ANSWER_BYTES_MAX);
    p->last = *m;
    p->answers += m->state.pages != 0;
    p->unsent_bytes += p->is_stalled ? m->len : 0;
}

static size_t unsent_bytes(const struct follower_link *link)
{
    return LIST_ENTRY(link, struct peer, link)->unsent_bytes;
}

static uint64_t received_bytes(const struct follower_link *link)
{
    return LIST_ENTRY(link, struct peer, link)->received_bytes;
}

static void close_link(struct follower_link *link)
{
    LIST_ENTRY(link, struct peer, link)->is_closed = true;
}

static void ignore(void *data)
{
    (void)data;
}

static struct follower_state state_of(uint64_t checksum)
{
    return (struct follower_state){1, 0, checksum, 4096, 1, TENURE_INITIAL};
}

/* The database has the state A, and the queue has no commit. */
static int set_up(void **state)
{
    struct world *w = *state = must_alloc(sizeof *w);
    const struct follower_source_env env = {
        w, now_us, send_message, unsent_bytes, received_bytes, close_link};
    struct follower_token token = {.id = TOKEN, .database = "shop"};
    const struct follower_state first = state_of(A);

    w->now_us = 1000 * MS;
    follower_queue_init(&w->queue, &(struct follower_wakes){w, ignore, ignore});
    follower_queue_set_tokens(&w->queue,
                              &(struct follower_tokens){1, 1, &token});
    w->stream = follower_queue_find(&w->queue, "shop");
    follower_queue_restart(&w->queue, w->stream, &first);
    follower_source_init(&w->source, &env, &w->queue, FOLLOWER_LINKS_MAX);
    return 0;
}

static int tear_down(void **state)
{
    struct world *w = *state;

    follower_source_close(&w->source);
    follower_queue_close(&w->queue);
    free(w);
    return 0;
}

static void append(struct world *w, enum follower_message_type type,
                   uint64_t checksum, size_t len)
{
    static const uint8_t body[FOLLOWER_BODY_BYTES_MAX];

    follower_queue_append(
        &w->queue, w->stream,
        &(struct follower_message){.type = type,
                                   .state = state_of(checksum),
                                   .body = body,
                                   .len = len});
}

static void commit(struct world *w, uint64_t checksum, size_t len)
{
    append(w, FOLLOWER_COMMITS, checksum, len);
}

static void pass(struct world *w, uint64_t us)
{
    w->now_us += us;
    follower_source_step(&w->source);
}

static void confirm(struct world *w)
{
    follower_queue_confirm(&w->queue, w->stream, w->now_us);
    pass(w, 0);
}

static void tell(struct world *w, struct peer *p, struct follower_message m)
{
    struct buf out;

    buf_init(&out, FOLLOWER_ANSWER_BYTES_MAX);
    follower_message_encode(&m, &out);
    p->last.type = 0;
    p->received_bytes += out.len;
    follower_source_receive(&w->source, &p->link, out.data, out.len);
    buf_close(&out);
}

static void ask(struct world *w, struct peer *p, uint64_t after)
{
    tell(w, p,
         (struct follower_message){.type = FOLLOWER_ASK_COMMITS,
                                   .after = after});
}

static void ask_pages(struct world *w, struct peer *p)
{
    tell(w, p,
         (struct follower_message){.type = FOLLOWER_ASK_PAGES, .first = 1});
}

static struct peer *join(struct world *w, unsigned i)
{
    w->now_us++;
    assert_true(follower_source_admit(&w->source, &w->peers[i].link, TOKEN));
    return &w->peers[i];
}

static void assert_refused(const struct peer *p, enum follower_refusal why)
{
    assert_int_equal(p->last.type, FOLLOWER_REFUSED);
    assert_int_equal(p->last.refusal, why);
    assert_true(p->is_closed);
}

static void a_source_that_lacks_the_second_a_of_a_b_a_does_not_send_b(
    void **state)
{
    struct world *w = *state;
    struct peer *p;

    commit(w, B, 10);
    confirm(w);
    ask(w, p = join(w, 0), A);
    pass(w, 100 * MS);
    assert_int_equal(p->last.type, 0);
    commit(w, A, 20);
    commit(w, C, 40);
    confirm(w);
    assert_int_equal(p->last.state.checksum, C);
    assert_int_equal(p->last.len, 40);
}

static void a_wait_ends_with_a_commit_a_hurry_or_after_a_second(void **state)
{
    struct world *w = *state;
    struct peer *p = join(w, 0);

    ask(w, p, A);
    confirm(w);
    pass(w, 500 * MS);
    assert_int_equal(p->last.type, 0);
    pass(w, 500 * MS);
    assert_int_equal(p->last.type, FOLLOWER_COMMITS);
    assert_int_equal(p->last.confirmed_us, 0);

    ask(w, p, A);
    commit(w, B, 10);
    pass(w, 0);
    assert_int_equal(p->last.state.checksum, B);
    assert_int_equal(p->last.confirmed_us, -1000000);

    ask(w, p, B);
    pass(w, 10 * MS);
    tell(w, p, (struct follower_message){.type = FOLLOWER_HURRY});
    pass(w, 0);
    assert_int_equal(w->stream->wanted_us, w->now_us);
    assert_int_equal(p->last.type, 0);
    confirm(w);
    assert_int_equal(p->last.confirmed_us, 10 * MS);
}

static void an_answer_that_ends_before_the_newest_commit_is_unconfirmed(
    void **state)
{
    struct world *w = *state;
    struct peer *p = join(w, 0);

    commit(w, B, FOLLOWER_BODY_BYTES_MAX);
    commit(w, C, 1);
    ask(w, p, A);
    confirm(w);
    assert_int_equal(p->last.state.checksum, B);
    assert_int_equal(p->last.confirmed_us, FOLLOWER_UNCONFIRMED);
}

static void pages_after_a_large_commit_wait_for_the_file(void **state)
{
    struct world *w = *state;
    struct peer *p = join(w, 0);

    confirm(w);
    append(w, FOLLOWER_LARGE_COMMIT, B, 1);
    commit(w, C, 10);
    ask(w, p, A);
    pass(w, MS);
    assert_int_equal(p->last.type, FOLLOWER_LARGE_COMMIT);
    assert_int_equal(p->last.state.checksum, B);
    ask_pages(w, p);
    pass(w, MS);
    assert_null(follower_queue_take_range(&w->queue));
    confirm(w);
    assert_non_null(follower_queue_take_range(&w->queue));
}

static void the_oldest_commits_leave_a_full_queue(void **state)
{
    struct world *w = *state;
    struct peer *early = join(w, 0), *late = join(w, 1);

    for (uint64_t sum = 100; sum < 117; sum++) {
        commit(w, sum, 1000000);
        assert_true(w->queue.bytes <= FOLLOWER_QUEUE_BYTES);
    }
    ask(w, early, A);
    ask(w, late, 100);
    confirm(w);
    assert_int_equal(early->last.type, FOLLOWER_GAP);
    assert_int_equal(late->last.state.checksum, 101);
}

static void the_follower_after_the_thousandth_is_refused(void **state)
{
    struct world *w = *state;
    struct peer *extra = &w->peers[FOLLOWER_LINKS_MAX];

    for (unsigned i = 0; i < FOLLOWER_LINKS_MAX; i++) {
        join(w, i);
    }
    assert_false(follower_source_admit(&w->source, &extra->link, TOKEN));
    assert_refused(extra, FOLLOWER_SOURCE_FULL);
    follower_source_remove(&w->source, &w->peers[0].link);
    join(w, FOLLOWER_LINKS_MAX);
}

static void stalled_followers_share_their_memory_and_then_leave(void **state)
{
    struct world *w = *state;
    struct peer *healthy = join(w, 200);
    size_t unsent = 0;

    commit(w, B, FOLLOWER_BODY_BYTES_MAX);
    commit(w, C, 1000);
    for (unsigned i = 0; i < 200; i++) {
        ask(w, join(w, i), A);
        w->peers[i].is_stalled = true;
    }
    ask(w, healthy, B);
    confirm(w);
    for (unsigned i = 0; i < 200; i++) {
        unsent += w->peers[i].unsent_bytes;
    }
    assert_in_range(unsent, 60u << 20, FOLLOWER_UNSENT_BYTES_MAX);
    assert_int_equal(healthy->last.state.checksum, C);

    for (unsigned second = 1; second <= 15; second++) {
        assert_false(w->peers[0].is_closed);
        w->now_us += 1000 * MS;
        confirm(w);
    }
    assert_true(w->peers[0].is_closed);
    assert_int_equal(w->peers[199].last.type, FOLLOWER_ALIVE);
    pass(w, 0);
    assert_int_equal(w->peers[100].last.state.checksum, B);
}

static void a_slow_answer_may_take_as_long_as_it_makes_progress(void **state)
{
    struct world *w = *state;
    struct peer *p = join(w, 0);

    p->is_stalled = true;
    commit(w, B, FOLLOWER_BODY_BYTES_MAX);
    ask(w, p, A);
    confirm(w);
    for (unsigned i = 0; i < 10; i++) {
        w->now_us += FOLLOWER_STALL_US - 1;
        confirm(w);
        assert_false(p->is_closed);
        tell(w, p, (struct follower_message){.type = FOLLOWER_HURRY});
        pass(w, 0);
    }
    w->now_us += FOLLOWER_STALL_US;
    confirm(w);
    assert_true(p->is_closed);
}

static void a_follower_hears_from_the_source_while_its_request_arrives(
    void **state)
{
    struct world *w = *state;
    struct peer *p = join(w, 0);

    for (unsigned second = 1; second <= 60; second++) {
        p->last.type = 0;
        p->received_bytes += 500;
        w->now_us += 1000 * MS;
        confirm(w);
        assert_int_equal(p->last.type, FOLLOWER_ALIVE);
    }
    for (unsigned second = 1; second <= 15; second++) {
        assert_false(p->is_closed);
        w->now_us += 1000 * MS;
        confirm(w);
    }
    assert_true(p->is_closed);
}

static void set_token(struct world *w, uint64_t id, uint64_t tenure)
{
    struct follower_token token = {
        .id = id, .database = "shop", .tenure = tenure};

    follower_queue_set_tokens(
        &w->queue,
        &(struct follower_tokens){w->queue.tokens.version + 1, 1, &token});
}

/* The name gets a database with the state B and another tenure. */
static struct follower_state begin_next_tenure(struct world *w)
{
    struct follower_state next = state_of(B);

    next.tenure = TENURE_GENERATED;
    follower_queue_restart(&w->queue, w->stream, &next);
    return next;
}

static struct peer *join_and_ask(struct world *w, unsigned i, uint64_t after)
{
    struct peer *p = join(w, i);

    tell(w, p,
         (struct follower_message){
             .type = FOLLOWER_ASK_COMMITS, .after = after, .release = 1003001});
    return p;
}

static void the_next_tenure_ends_all_tokens_but_those_by_name(void **state)
{
    struct world *w = *state;
    struct peer *p = join_and_ask(w, 0, A), *released = join(w, 1);

    ask(w, released, A);
    confirm(w);
    begin_next_tenure(w);
    pass(w, 0);
    assert_refused(p, FOLLOWER_ENDED);
    assert_refused(released, FOLLOWER_REVOKED);
    set_token(w, TOKEN, TENURE_ANY);
    p = join_and_ask(w, 2, B);
    confirm(w);
    pass(w, 1000 * MS);
    assert_int_equal(p->last.state.checksum, B);
}

static void a_source_that_lags_neither_serves_nor_ends_a_newer_token(
    void **state)
{
    struct world *w = *state;
    struct peer *p;

    confirm(w);
    set_token(w, TOKEN, TENURE_GENERATED);
    p = join_and_ask(w, 0, B);
    pass(w, 100 * MS);
    assert_int_equal(p->last.type, 0);
    begin_next_tenure(w);
    confirm(w);
    pass(w, 1000 * MS);
    assert_int_equal(p->last.state.checksum, B);
}

static void a_tenure_that_begins_during_a_step_is_not_sent(void **state)
{
    struct world *w = *state;
    struct peer *p = join_and_ask(w, 0, B);

    follower_queue_confirm(&w->queue, w->stream, w->now_us);
    w->interrupt = begin_next_tenure;
    pass(w, 0);
    assert_refused(p, FOLLOWER_ENDED);
}

static void return_range(struct world *w, struct follower_state read)
{
    struct follower_range *r = follower_queue_take_range(&w->queue);

    r->rv = 0;
    r->state = read;
    follower_queue_return_range(&w->queue);
    pass(w, 0);
}

static void pages_that_were_read_for_another_token_are_not_sent(void **state)
{
    struct world *w = *state;
    struct peer *p = join(w, 0);

    ask_pages(w, p);
    confirm(w);
    return_range(w, begin_next_tenure(w));
    assert_refused(p, FOLLOWER_REVOKED);
    assert_int_equal(p->answers, 0);

    set_token(w, TOKEN, TENURE_ANY);
    ask_pages(w, p = join(w, 1));
    confirm(w);
    set_token(w, TOKEN + 1, TENURE_ANY);
    return_range(w, state_of(C));
    assert_refused(p, FOLLOWER_REVOKED);
    assert_int_equal(p->answers, 0);
}

static void a_relay_reports_an_ended_token_without_a_confirmation(void **state)
{
    struct world *w = *state;
    struct peer *before = join_and_ask(w, 0, A), *after;

    set_token(w, TOKEN, TENURE_NONE);
    after = join_and_ask(w, 1, A);
    pass(w, 0);
    assert_refused(before, FOLLOWER_ENDED);
    assert_refused(after, FOLLOWER_ENDED);
}

static void a_source_without_confirmations_stops_within_five_seconds(
    void **state)
{
    struct world *w = *state;
    struct peer *p = join(w, 0);

    confirm(w);
    pass(w, 3900 * MS);
    assert_false(p->is_closed);
    pass(w, 100 * MS);
    assert_refused(p, FOLLOWER_NO_MAJORITY);
}

static void a_revocation_closes_a_link_whose_pages_are_being_read(void **state)
{
    struct world *w = *state;
    struct peer *p = join(w, 0);

    ask_pages(w, p);
    confirm(w);
    assert_non_null(follower_queue_take_range(&w->queue));
    follower_queue_set_tokens(&w->queue,
                              &(struct follower_tokens){.version = 2});
    pass(w, 0);
    follower_queue_return_range(&w->queue);
    pass(w, 0);
    assert_refused(p, FOLLOWER_REVOKED);
}

static void a_second_request_or_an_answer_closes_the_link(void **state)
{
    struct world *w = *state;
    struct peer *twice = join(w, 0), *answering = join(w, 1);

    ask(w, twice, A);
    ask(w, twice, A);
    tell(w, answering, (struct follower_message){.type = FOLLOWER_GAP});
    assert_refused(twice, FOLLOWER_BAD_REQUEST);
    assert_refused(answering, FOLLOWER_BAD_REQUEST);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_source_that_lacks_the_second_a_of_a_b_a_does_not_send_b),
        TEST(a_wait_ends_with_a_commit_a_hurry_or_after_a_second),
        TEST(an_answer_that_ends_before_the_newest_commit_is_unconfirmed),
        TEST(pages_after_a_large_commit_wait_for_the_file),
        TEST(the_oldest_commits_leave_a_full_queue),
        TEST(the_follower_after_the_thousandth_is_refused),
        TEST(stalled_followers_share_their_memory_and_then_leave),
        TEST(a_slow_answer_may_take_as_long_as_it_makes_progress),
        TEST(a_follower_hears_from_the_source_while_its_request_arrives),
        TEST(the_next_tenure_ends_all_tokens_but_those_by_name),
        TEST(a_source_that_lags_neither_serves_nor_ends_a_newer_token),
        TEST(a_tenure_that_begins_during_a_step_is_not_sent),
        TEST(pages_that_were_read_for_another_token_are_not_sent),
        TEST(a_relay_reports_an_ended_token_without_a_confirmation),
        TEST(a_source_without_confirmations_stops_within_five_seconds),
        TEST(a_revocation_closes_a_link_whose_pages_are_being_read),
        TEST(a_second_request_or_an_answer_closes_the_link),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
