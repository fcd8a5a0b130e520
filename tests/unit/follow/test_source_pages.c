/* A source's ranges of pages: their order, their turns and their refusals. */
#include "tests/unit/follow/source_world.h"

/* Each database has one fetch, whose id is the database's number. */
static struct image_message range_of(uint32_t db, uint32_t first)
{
    return (struct image_message){
        .db = id_of(db), .id = db, .first = first, .count = 10};
}

static void ask_pages(struct world *w, struct peer *p, uint32_t db,
                      uint32_t first)
{
    tell(w, p,
         (struct follower_message){.type = FOLLOWER_ASK_PAGES,
                                   .image = range_of(db, first)});
}

static struct follower_range *take_range(struct world *w)
{
    struct follower_range *r;

    /* A link's turn can come in the step after another link's answer. */
    pass(w, 0);
    r = follower_queue_take_range(&w->queue);
    assert_non_null(r);
    return r;
}

static void expect_no_range(struct world *w)
{
    pass(w, 0);
    assert_null(follower_queue_take_range(&w->queue));
}

static void return_range(struct world *w, struct follower_range *r, int rv,
                         uint32_t covered)
{
    r->rv = rv;
    r->answer = r->ask;
    r->answer.count = covered;
    push(w, (struct follower_item){.kind = ITEM_RANGE}, NULL);
    pass(w, 0);
}

static void read_range(struct world *w)
{
    struct follower_range *r = take_range(w);

    return_range(w, r, 0, r->ask.count);
}

static void pages_follow_the_commits_that_precede_their_snapshot(void **state)
{
    struct world *w = *state;
    struct peer *p = listed(w, 0);
    struct follower_range *r;

    ask_pages(w, p, SHOP, 1);
    r = take_range(w);
    push_entry(w, SHOP, 2, MEGABYTE);
    commit(w, SHOP, 3);
    return_range(w, r, 0, 10);
    pass(w, 0);
    expect(p, "entry:1>2 entry:1>3 pages:1:1+10");
    expect_no_range(w);
}

static void the_rest_of_a_range_keeps_its_hashes_and_its_place(void **state)
{
    struct world *w = *state;
    struct peer *p = listed(w, 0);
    struct follower_message m = {.type = FOLLOWER_ASK_PAGES,
                                 .image = range_of(SHOP, 1)};
    uint8_t hashes[10][sizeof(uint64_t)];
    struct follower_range *r;

    for (unsigned i = 0; i < 10; i++) {
        put_le64(hashes[i], 1 + i);
    }
    m.image.part = (const uint8_t *)hashes;
    m.image.part_len = sizeof hashes;
    tell(w, p, m);
    ask_pages(w, p, SHOP, 11);
    return_range(w, take_range(w), 0, 4);
    r = take_range(w);
    assert_int_equal(get_le64(r->ask.part), 5);
    return_range(w, r, 0, r->ask.count);
    read_range(w);
    expect(p, "pages:1:1+4 pages:1:5+6 pages:1:11+10");
}

static void the_databases_of_one_link_take_turns(void **state)
{
    struct world *w = *state;
    struct peer *p;

    grant(w, "*");
    record(w, OTHER, "other", 1);
    p = listed(w, 0);
    for (uint32_t first = 1; first <= 21; first += 10) {
        ask_pages(w, p, SHOP, first);
    }
    ask_pages(w, p, OTHER, 1);
    for (unsigned i = 0; i < 4; i++) {
        read_range(w);
    }
    expect(p, "pages:1:1+10 pages:2:1+10 pages:1:11+10 pages:1:21+10");
}

static void links_take_turns(void **state)
{
    enum { LINKS = 3 };
    struct world *w = *state;

    for (unsigned i = 0; i < LINKS; i++) {
        listed(w, i);
    }
    for (unsigned i = 0; i < 2 * LINKS; i++) {
        ask_pages(w, &w->peers[i % LINKS], SHOP, i < LINKS ? 1 : 11);
    }
    for (unsigned i = 0; i < 2 * LINKS; i++) {
        read_range(w);
        expect(&w->peers[i % LINKS],
               i < LINKS ? "pages:1:1+10" : "pages:1:11+10");
    }
}

static void a_stalled_link_gives_up_its_turn(void **state)
{
    struct world *w = *state;
    struct peer *stalled = listed(w, 0), *healthy = listed(w, 1);

    ask_pages(w, stalled, SHOP, 1);
    ask_pages(w, healthy, SHOP, 11);
    stalled->unsent_bytes = 1;
    read_range(w);
    expect(healthy, "pages:1:11+10");
    expect_no_range(w);
    stalled->unsent_bytes = 0;
    read_range(w);
    expect(stalled, "pages:1:1+10");
}

static void a_busy_owner_is_asked_again_for_one_second(void **state)
{
    struct world *w = *state;
    struct peer *p = listed(w, 0);

    ask_pages(w, p, SHOP, 1);
    ask_pages(w, p, SHOP, 11);
    return_range(w, take_range(w), ERR_BUSY, 0);
    expect_no_range(w);
    assert_in_range(follower_source_step(&w->source), MS, 10 * MS);
    w->now_us += SECOND - 10 * MS;
    return_range(w, take_range(w), ERR_BUSY, 0);
    expect(p, "");
    w->now_us += 10 * MS;
    return_range(w, take_range(w), ERR_BUSY, 0);
    expect(p, "no-pages:1");
    expect_no_range(w);
}

static void a_failed_read_drops_all_requests_of_the_fetch(void **state)
{
    struct world *w = *state;
    struct peer *p = listed(w, 0);

    ask_pages(w, p, SHOP, 1);
    ask_pages(w, p, SHOP, 11);
    return_range(w, take_range(w), ERR_MISMATCH, 10);
    expect(p, "no-pages:1");
    expect_no_range(w);
}

static void a_follower_can_cancel_a_range_that_is_being_read(void **state)
{
    struct world *w = *state;
    struct peer *p = listed(w, 0);
    struct follower_range *r;

    ask_pages(w, p, SHOP, 1);
    ask_pages(w, p, SHOP, 11);
    r = take_range(w);
    tell(w, p,
         (struct follower_message){.type = FOLLOWER_END_PAGES,
                                   .image = range_of(SHOP, 1)});
    return_range(w, r, 0, 10);
    expect(p, "");
    expect_no_range(w);
}

static void one_request_too_many_is_refused(void **state)
{
    struct world *w = *state;
    struct peer *p = listed(w, 0);

    for (uint32_t i = 0; i < FOLLOWER_RANGES_MAX; i++) {
        ask_pages(w, p, SHOP, 1);
    }
    expect(p, "");
    ask_pages(w, p, SHOP, 1);
    expect(p, "no-pages:1");
}

static void a_foreign_database_is_refused_like_an_unknown_one(void **state)
{
    struct world *w = *state;
    struct peer *p;

    record(w, OTHER, "other", 1);
    p = listed(w, 0);
    ask_pages(w, p, OTHER, 1);
    ask_pages(w, p, THIRD, 1);
    expect_no_range(w);
    expect(p, "no-pages:2 no-pages:3");
}

static void pages_that_were_read_after_a_rename_away_are_not_sent(void **state)
{
    struct world *w = *state;
    struct peer *p = listed(w, 0);
    struct follower_range *r;

    ask_pages(w, p, SHOP, 1);
    r = take_range(w);
    record(w, SHOP, "private", 1);
    return_range(w, r, 0, 10);
    expect(p, "no-pages:1 gone:1");
}

static void a_revocation_closes_a_link_whose_pages_are_being_read(void **state)
{
    struct world *w = *state;
    struct peer *p = listed(w, 0);
    struct follower_range *r;

    ask_pages(w, p, SHOP, 1);
    r = take_range(w);
    revoke_all(w);
    return_range(w, r, 0, 10);
    expect(p, "refused");
    expect_refusal(p, FOLLOWER_REVOKED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(pages_follow_the_commits_that_precede_their_snapshot),
        TEST(the_rest_of_a_range_keeps_its_hashes_and_its_place),
        TEST(the_databases_of_one_link_take_turns),
        TEST(links_take_turns),
        TEST(a_stalled_link_gives_up_its_turn),
        TEST(a_busy_owner_is_asked_again_for_one_second),
        TEST(a_failed_read_drops_all_requests_of_the_fetch),
        TEST(a_follower_can_cancel_a_range_that_is_being_read),
        TEST(one_request_too_many_is_refused),
        TEST(a_foreign_database_is_refused_like_an_unknown_one),
        TEST(pages_that_were_read_after_a_rename_away_are_not_sent),
        TEST(a_revocation_closes_a_link_whose_pages_are_being_read),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
