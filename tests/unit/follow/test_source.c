/* The five rules of follow/source.c, and the messages that a source refuses. */
#include "tests/unit/follow/source_world.h"

/* ---- 1. when a link ends ------------------------------------------------- */

static void a_revocation_closes_the_link_before_the_next_commit(void **state)
{
    struct world *w = *state;
    struct peer *p = listed(w, 0), *late = &w->peers[1];

    revoke_all(w);
    commit(w, SHOP, 2);
    pass(w, 0);
    expect(p, "refused");
    expect_refusal(p, FOLLOWER_REVOKED);
    assert_null(follower_source_token(&w->source, TOKEN));
    assert_false(follower_source_admit(&w->source, &late->link, TOKEN));
    expect_refusal(late, FOLLOWER_REVOKED);
}

static void a_source_without_confirmations_stops_after_four_seconds(
    void **state)
{
    struct world *w = *state;
    struct peer *p = listed(w, 0);

    pass(w, 4 * SECOND - 1);
    assert_false(p->is_closed);
    pass(w, 1);
    expect_refusal(p, FOLLOWER_NO_MAJORITY);
}

static void a_link_lasts_as_long_as_single_bytes_arrive(void **state)
{
    struct world *w = *state;
    struct peer *p = admit(w, 0);

    for (unsigned i = 0; i < 10; i++) {
        w->now_us += FOLLOWER_STALL_US - 1;
        confirm(w);
        assert_false(p->is_closed);
        p->received_bytes++;
        pass(w, 0);
    }
    w->now_us += FOLLOWER_STALL_US;
    confirm(w);
    assert_true(p->is_closed);
}

/* ---- 2. the first message ------------------------------------------------ */

static void a_link_gets_nothing_before_its_admission_is_confirmed(void **state)
{
    struct world *w = *state;
    struct peer *p = join(w, 0, 0);

    ask(w, p, 1, true);
    confirm_at(w, w->now_us - 1);
    expect(p, "");
    assert_int_equal(follower_queue_wanted(&w->queue), w->now_us);
    confirm(w);
    expect(p, "list record:shop@1 listed confirmed:1");
}

/* The follower had the state 1 twice, and has the second one. */
static void a_lagging_source_does_not_take_a_follower_back(void **state)
{
    struct world *w = *state;
    struct peer *p;

    commit(w, SHOP, 2);
    confirm(w);
    p = join(w, 0, 1);
    pass(w, 100 * MS);
    commit(w, SHOP, 1);
    commit(w, SHOP, 3);
    confirm(w);
    expect(p, "list record:shop@1 listed entry:1>3");
}

/* ---- 3. stalled followers ------------------------------------------------ */

static void a_stalled_link_continues_where_it_has_stopped(void **state)
{
    struct world *w = *state;
    struct peer *p = listed(w, 0);

    p->is_stalled = true;
    commit(w, SHOP, 2);
    commit(w, SHOP, 3);
    pass(w, 0);
    expect(p, "entry:1>2");
    p->unsent_bytes = 0;
    pass(w, 0);
    expect(p, "entry:1>3");
}

static void stalled_followers_share_their_memory_and_delay_no_small_commit(
    void **state)
{
    struct world *w = *state;
    struct peer *healthy;
    size_t unsent = 0;

    for (unsigned i = 0; i < 200; i++) {
        listed(w, i)->is_stalled = true;
    }
    push_entry(w, SHOP, 2, MEGABYTE);
    healthy = listed(w, 200);
    push_entry(w, SHOP, 3, 8000);
    pass(w, 0);
    for (unsigned i = 0; i < 200; i++) {
        unsent += w->peers[i].unsent_bytes;
    }
    assert_in_range(unsent, 60 * MEGABYTE, FOLLOWER_UNSENT_BYTES_MAX);
    expect(healthy, "entry:1>3");

    expect(&w->peers[100], "");
    for (unsigned i = 0; i < 100; i++) {
        follower_source_remove(&w->source, &w->peers[i].link);
    }
    pass(w, 0);
    expect(&w->peers[100], "entry:1>2");
}

static void a_long_backlog_takes_several_steps_without_a_pause(void **state)
{
    struct world *w = *state;
    struct peer *p = listed(w, 0);

    push_entry(w, SHOP, 2, MEGABYTE);
    commit(w, SHOP, 3);
    assert_int_equal(follower_source_step(&w->source), 1);
    expect(p, "entry:1>2");
    assert_true(follower_source_step(&w->source) > 100 * MS);
    expect(p, "entry:1>3");
}

/* ---- 4. confirmations ---------------------------------------------------- */

static void one_confirmation_answers_all_links_after_their_commits(void **state)
{
    struct world *w = *state;
    struct peer *fast = listed(w, 0), *slow = listed(w, 1);

    w->now_us++;
    ask(w, fast, 10, false);
    ask(w, slow, 20, false);
    commit(w, SHOP, 2);
    push_entry(w, SHOP, 3, MEGABYTE);
    commit(w, SHOP, 4);
    slow->unsent_bytes = 1;
    confirm(w);
    expect(fast, "entry:1>2 entry:1>3");
    expect(slow, "");
    slow->unsent_bytes = 0;
    pass(w, 0);
    pass(w, 0);
    expect(fast, "entry:1>4 confirmed:10");
    expect(slow, "entry:1>2 entry:1>3 entry:1>4 confirmed:20");
}

static void a_confirmation_answers_only_the_questions_before_it(void **state)
{
    struct world *w = *state;
    struct peer *p = listed(w, 0);
    uint64_t between_us;

    w->now_us++;
    ask(w, p, 1, true);
    between_us = ++w->now_us;
    for (uint64_t number = 2; number <= 4; number++) {
        w->now_us++;
        ask(w, p, number, true);
    }
    pass(w, 0);
    expect(p, "");
    confirm_at(w, between_us);
    pass(w, 0);
    expect(p, "confirmed:1");
    confirm(w);
    confirm(w);
    expect(p, "confirmed:4");
}

static uint64_t time_to_next_request(struct world *w)
{
    uint64_t before_us = follower_queue_wanted(&w->queue);

    for (unsigned i = 0; follower_queue_wanted(&w->queue) == before_us; i++) {
        assert_true(i < 2000);
        w->now_us += MS;
        confirm(w);
    }
    return follower_queue_wanted(&w->queue) - before_us;
}

static void the_pause_between_confirmations_depends_on_who_waits(void **state)
{
    struct world *w = *state;
    struct peer *p = listed(w, 0);

    assert_int_equal(time_to_next_request(w), SECOND);
    w->now_us += MS;
    ask(w, p, 1, false);
    assert_int_equal(time_to_next_request(w), 250 * MS);
    w->now_us += MS;
    ask(w, p, 2, true);
    assert_int_equal(time_to_next_request(w), 2 * MS);
}

static void an_answer_says_that_the_token_has_ended(void **state)
{
    struct world *w = *state;
    struct peer *p = listed(w, 0);

    drop(w, SHOP, false);
    set_token(w, (struct follower_token){
                     .id = TOKEN, .names = "shop", .has_ended = true});
    ask(w, p, 1, false);
    confirm(w);
    expect(p, "gone:1 ended:1");
}

/* ---- 5. signs of life ---------------------------------------------------- */

static void a_follower_hears_from_the_source_while_its_hello_arrives(
    void **state)
{
    struct world *w = *state;
    struct peer *p = admit(w, 0);

    for (unsigned second = 1; second <= 60; second++) {
        p->received_bytes += 500;
        w->now_us += SECOND;
        confirm(w);
        pass(w, 0);
        assert_int_equal(p->n_messages, second);
    }
    expect(p, "");
}

static void a_source_without_followers_sleeps_through_small_commits(
    void **state)
{
    struct world *w = *state;

    assert_int_equal(follower_source_step(&w->source), 0);
    w->source_wakes = 0;
    commit(w, SHOP, 2);
    assert_int_equal(w->source_wakes, 0);
    push_entry(w, SHOP, 3, MEGABYTE);
    assert_int_equal(w->source_wakes, 1);

    listed(w, 0);
    w->source_wakes = 0;
    commit(w, SHOP, 4);
    commit(w, SHOP, 5);
    assert_int_equal(w->source_wakes, 1);
}

/* ---- refusals ------------------------------------------------------------ */

static void the_follower_after_the_thousandth_is_refused(void **state)
{
    struct world *w = *state;
    struct peer *extra = &w->peers[FOLLOWER_LINKS_MAX];

    for (unsigned i = 0; i < FOLLOWER_LINKS_MAX; i++) {
        admit(w, i);
    }
    assert_false(follower_source_admit(&w->source, &extra->link, TOKEN));
    expect_refusal(extra, FOLLOWER_SOURCE_FULL);
    follower_source_remove(&w->source, &w->peers[0].link);
    admit(w, FOLLOWER_LINKS_MAX);
}

static void a_follower_of_protocol_version_1_is_too_old(void **state)
{
    static const uint8_t ask_commits[64] = {1, 1}, newer[64] = {3, 1};
    struct world *w = *state;
    struct peer *old = admit(w, 0), *future = admit(w, 1), *mute = admit(w, 2);

    follower_source_receive(&w->source, &old->link, ask_commits, 64);
    follower_source_receive(&w->source, &future->link, newer, 64);
    follower_source_receive(&w->source, &mute->link, ask_commits, 0);
    expect_refusal(old, FOLLOWER_TOO_OLD);
    expect_refusal(future, FOLLOWER_BAD_REQUEST);
    expect_refusal(mute, FOLLOWER_BAD_REQUEST);
}

static void a_message_out_of_turn_closes_the_link(void **state)
{
    struct world *w = *state;
    struct peer *twice = join(w, 0, 0), *early = join(w, 1, 0),
                *answering = admit(w, 2);

    hello(w, twice, SHOP, 1, true);
    tell(w, early,
         (struct follower_message){
             .type = FOLLOWER_ASK_PAGES,
             .image = {.db = id_of(SHOP), .first = 1, .count = 1}});
    tell(w, answering, (struct follower_message){.type = FOLLOWER_LISTED});
    expect_refusal(twice, FOLLOWER_BAD_REQUEST);
    expect_refusal(early, FOLLOWER_BAD_REQUEST);
    expect_refusal(answering, FOLLOWER_BAD_REQUEST);
}

static void a_hello_has_at_most_the_databases_of_one_node(void **state)
{
    static const struct follower_state states[FOLLOWER_HELLO_STATES];
    struct world *w = *state;
    struct peer *p = admit(w, 0);

    for (unsigned i = 0; i < DATABASES_MAX / FOLLOWER_HELLO_STATES; i++) {
        tell(w, p,
             (struct follower_message){.type = FOLLOWER_HELLO,
                                       .body = (const uint8_t *)states,
                                       .len = sizeof states});
    }
    assert_false(p->is_closed);
    hello(w, p, SHOP, 1, true);
    expect_refusal(p, FOLLOWER_BAD_REQUEST);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_revocation_closes_the_link_before_the_next_commit),
        TEST(a_source_without_confirmations_stops_after_four_seconds),
        TEST(a_link_lasts_as_long_as_single_bytes_arrive),
        TEST(a_link_gets_nothing_before_its_admission_is_confirmed),
        TEST(a_lagging_source_does_not_take_a_follower_back),
        TEST(a_stalled_link_continues_where_it_has_stopped),
        TEST(stalled_followers_share_their_memory_and_delay_no_small_commit),
        TEST(a_long_backlog_takes_several_steps_without_a_pause),
        TEST(one_confirmation_answers_all_links_after_their_commits),
        TEST(a_confirmation_answers_only_the_questions_before_it),
        TEST(the_pause_between_confirmations_depends_on_who_waits),
        TEST(an_answer_says_that_the_token_has_ended),
        TEST(a_follower_hears_from_the_source_while_its_hello_arrives),
        TEST(a_source_without_followers_sleeps_through_small_commits),
        TEST(the_follower_after_the_thousandth_is_refused),
        TEST(a_follower_of_protocol_version_1_is_too_old),
        TEST(a_message_out_of_turn_closes_the_link),
        TEST(a_hello_has_at_most_the_databases_of_one_node),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
