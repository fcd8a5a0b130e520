/* A source's feed: lists, replays, the history, and what a token grants. */
#include "tests/unit/follow/source_world.h"

/* ---- lists and replays --------------------------------------------------- */

static void a_replay_begins_at_the_state_of_the_follower(void **state)
{
    struct world *w = *state;
    struct peer *behind = join(w, 0, 2), *current = join(w, 1, 4),
                *unknown = join(w, 2, 99), *empty = join(w, 3, 0);

    commit(w, SHOP, 2);
    commit(w, SHOP, 0);
    commit(w, SHOP, 0);
    commit(w, SHOP, 3);
    commit(w, SHOP, 4);
    confirm(w);
    expect(behind,
           "list record:shop@2 listed part:1 part:1 entry:1>3 entry:1>4");
    expect(current, "list record:shop@4 listed");
    expect(unknown, "list record:shop@4 listed");
    expect(empty, "list record:shop@4 listed");
    commit(w, SHOP, 5);
    pass(w, 0);
    expect(behind, "entry:1>5");
    expect(empty, "entry:1>5");
}

static void the_replays_of_several_databases_keep_their_order(void **state)
{
    struct world *w = *state;
    struct peer *p;

    grant(w, "shop\nother");
    record(w, OTHER, "other", 11);
    commit(w, OTHER, 12);
    commit(w, SHOP, 2);
    commit(w, OTHER, 13);
    hello(w, p = admit(w, 0), OTHER, 11, false);
    confirm(w);
    expect(p, "");
    hello(w, p, SHOP, 1, true);
    ask(w, p, 1, true);
    pass(w, 0);
    expect(p,
           "list record:shop@1 record:other@11 listed "
           "entry:2>12 entry:1>2 entry:2>13 confirmed:1");
}

/* The source's thread can take the queue between two entries of a commit. */
static void a_list_does_not_cut_a_commit_in_two(void **state)
{
    struct world *w = *state;
    struct peer *p = join(w, 0, 1);

    push(w,
         (struct follower_item){.kind = ITEM_CONFIRMED, .moment_us = w->now_us},
         NULL);
    commit(w, SHOP, 0);
    pass(w, 0);
    commit(w, SHOP, 2);
    pass(w, 0);
    expect(p, "list record:shop@1 listed part:1 entry:1>2");
}

static void no_replay_crosses_a_new_record(void **state)
{
    struct world *w = *state;
    struct peer *live = listed(w, 0), *late = join(w, 1, 1);

    commit(w, SHOP, 2);
    record(w, SHOP, "shop", 3);
    commit(w, SHOP, 4);
    confirm(w);
    expect(live, "entry:1>2 record:shop@3 entry:1>4");
    expect(late, "list record:shop@4 listed");
}

static void a_record_is_sent_only_if_it_changes_something(void **state)
{
    struct world *w = *state;
    struct peer *p = listed(w, 0), *late = join(w, 1, 1);
    struct follower_record restricted = record_of(SHOP, "shop", 2);

    commit(w, SHOP, 2);
    record(w, SHOP, "shop", 2);
    confirm(w);
    expect(p, "entry:1>2");
    expect(late, "list record:shop@1 listed entry:1>2");
    restricted.access.mode = 0600;
    push_record(w, restricted);
    pass(w, 0);
    expect(p, "record:shop@2");
    assert_int_equal(p->last.record.access.mode, 0600);
}

static void a_list_can_have_all_databases_of_a_node(void **state)
{
    struct world *w = *state;
    struct peer *p;

    grant(w, "*");
    for (uint32_t db = OTHER; db <= DATABASES_MAX; db++) {
        record(w, db, "tenant", 1);
    }
    p = listed(w, 0);
    assert_int_equal(p->n_messages, DATABASES_MAX + 2);
}

static void set_cluster(struct world *w, struct follower_cluster cluster)
{
    push(w, (struct follower_item){.kind = ITEM_CLUSTER, .len = sizeof cluster},
         &cluster);
    confirm(w);
}

static void new_addresses_are_sent_and_a_new_cluster_ends_the_link(void **state)
{
    struct world *w = *state;
    struct peer *p = join(w, 0, 0);

    set_cluster(w, (struct follower_cluster){id_of(1), "a:1"});
    expect(p, "list record:shop@1 listed sources:a:1");
    set_cluster(w, (struct follower_cluster){id_of(1), "a:1,b:2"});
    pass(w, 0);
    expect(p, "sources:a:1,b:2");
    set_cluster(w, (struct follower_cluster){id_of(2), ""});
    assert_true(p->is_closed);
}

/* ---- the history --------------------------------------------------------- */

static void commit_megabytes(struct world *w, uint32_t db, uint32_t first,
                             uint32_t last)
{
    for (uint32_t next = first; next <= last; next++) {
        push_entry(w, db, next, 1000000);
        pass(w, 0);
        assert_true(w->source.history.bytes <= FOLLOWER_QUEUE_BYTES);
    }
}

static void the_oldest_commits_leave_a_full_history(void **state)
{
    struct world *w = *state;
    struct peer *early, *late;

    commit_megabytes(w, SHOP, 2, 18);
    early = join(w, 0, 1);
    late = join(w, 1, 2);
    confirm(w);
    expect(early, "list record:shop@18 listed");
    expect(late, "list record:shop@2 listed entry:1>3 entry:1>4");
}

static void a_link_that_falls_out_of_the_history_gets_a_new_list(void **state)
{
    struct world *w = *state;
    struct peer *p;

    commit(w, SHOP, 2);
    commit(w, SHOP, 3);
    p = join(w, 0, 1);
    p->is_stalled = true;
    ask(w, p, 1, true);
    confirm(w);
    expect(p, "list record:shop@1 listed entry:1>2");
    commit_megabytes(w, SHOP, 4, 20);
    expect(p, "");
    p->unsent_bytes = 0;
    pass(w, 0);
    commit(w, SHOP, 21);
    pass(w, 0);
    expect(p, "list record:shop@20 listed confirmed:1 entry:1>21");
}

static void many_small_commits_fill_the_history_too(void **state)
{
    struct world *w = *state;
    struct peer *p = listed(w, 0);

    for (uint32_t next = 2; next <= 65538; next++) {
        commit(w, SHOP, next);
    }
    pass(w, 0);
    expect(p, "list record:shop@65538 listed");
}

static void a_commit_without_its_first_part_is_not_replayed(void **state)
{
    struct world *w = *state;
    struct peer *p;

    record(w, OTHER, "other", 1);
    push_entry(w, SHOP, 0, 1000000);
    commit(w, SHOP, 2);
    commit_megabytes(w, OTHER, 2, 17);
    p = join(w, 0, 1);
    confirm(w);
    expect(p, "list record:shop@2 listed");
}

static void the_owner_learns_when_the_queue_is_full(void **state)
{
    struct world *w = *state;

    for (uint32_t next = 2; next < 17; next++) {
        push_entry(w, SHOP, next, MEGABYTE);
    }
    assert_true(follower_queue_has_space(&w->queue, MEGABYTE / 2));
    assert_false(follower_queue_has_space(&w->queue, MEGABYTE));
    pass(w, 0);
    assert_true(follower_queue_has_space(&w->queue, FOLLOWER_QUEUE_BYTES));
}

/* ---- what a token grants ------------------------------------------------- */

static void nothing_of_another_database_arrives(void **state)
{
    struct world *w = *state;
    struct peer *p;

    record(w, OTHER, "shop2", 11);
    commit(w, OTHER, 12);
    hello(w, p = admit(w, 0), OTHER, 11, true);
    confirm(w);
    record(w, THIRD, "eu/shop", 21);
    commit(w, THIRD, 0);
    commit(w, THIRD, 22);
    record(w, THIRD, "us/shop", 22);
    drop(w, OTHER, true);
    commit(w, SHOP, 2);
    pass(w, 0);
    expect(p, "list record:shop@1 listed entry:1>2");
}

/* The source takes all items at once, so the database's present record differs
 * from the one that decides. */
static void a_rename_across_a_pattern_is_a_creation_or_a_deletion(void **state)
{
    struct world *w = *state;
    struct peer *p;

    grant(w, "eu/*");
    p = listed(w, 0);
    commit(w, SHOP, 2);
    record(w, SHOP, "eu/a", 2);
    commit(w, SHOP, 3);
    record(w, SHOP, "eu/b", 3);
    record(w, SHOP, "us/b", 3);
    commit(w, SHOP, 4);
    record(w, SHOP, "eu/c", 4);
    drop(w, SHOP, false);
    pass(w, 0);
    expect(p,
           "record:eu/a@2 entry:1>3 record:eu/b@3 gone:1 record:eu/c@4 gone:1");
}

static void a_replay_has_no_commit_from_outside_the_pattern(void **state)
{
    struct world *w = *state;
    struct peer *p;

    grant(w, "eu/*");
    commit(w, SHOP, 2);
    record(w, SHOP, "eu/shop", 2);
    p = join(w, 0, 1);
    confirm(w);
    expect(p, "list record:eu/shop@2 listed");
}

static void a_replacement_continues_a_token_for_the_name(void **state)
{
    struct world *w = *state;
    struct peer *p = listed(w, 0);

    drop(w, SHOP, true);
    record(w, OTHER, "shop", 11);
    commit(w, OTHER, 12);
    pass(w, 0);
    expect(p, "replaced:1 record:shop@11 entry:2>12");
}

static void only_a_token_by_name_reads_the_next_tenure(void **state)
{
    struct world *w = *state;
    struct peer *p = listed(w, 0), *by_name;
    struct follower_record next = record_of(OTHER, "shop", 11);

    next.tenure = TENURE_GENERATED;
    drop(w, SHOP, false);
    push_record(w, next);
    commit(w, OTHER, 12);
    pass(w, 0);
    expect(p, "gone:1");
    p = join(w, 1, 0);
    confirm(w);
    expect(p, "list listed");

    set_token(w, (struct follower_token){
                     .id = TOKEN, .names = "shop", .tenures = {TENURE_ANY}});
    by_name = join(w, 2, 0);
    confirm(w);
    expect(by_name, "list record:shop@12 listed");
}

static void a_name_matches_names_and_a_pattern_matches_paths(void **state)
{
    static const struct {
        const char *name, *path;
        uint64_t tenure;
        bool is_granted;
    } rows[] = {
        {"prices", "x/y.db", TENURE_GENERATED, true},
        {"prices", "x/y.db", TENURE_INITIAL, false},
        {"stock", "stock", TENURE_INITIAL, true},
        {"stock", "stock", TENURE_GENERATED, false},
        {"price", "prices", TENURE_GENERATED, false},
        {"a", "eu/a.db", TENURE_GENERATED, true},
        {"a", "eu/de/a.db", TENURE_INITIAL, true},
        {"a", "old/eu/a.db", TENURE_INITIAL, false},
        {"a", "europe/a.db", TENURE_INITIAL, false},
        {"a", "us/t1.db", TENURE_INITIAL, true},
        {"t1.db", "us/t12.db", TENURE_INITIAL, false},
    };
    const struct follower_token token = {
        .names = "eu/*\nprices\nt?.db\nstock",
        .tenures = {TENURE_ANY, TENURE_GENERATED, TENURE_ANY, TENURE_INITIAL}};

    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct follower_record r = record_of(SHOP, rows[i].path, 1);

        (void)snprintf(r.name, sizeof r.name, "%s", rows[i].name);
        r.tenure = rows[i].tenure;
        if (follower_token_grants(&token, &r) != rows[i].is_granted) {
            fail_msg("row %zu: %s at %s", i, r.name, r.path);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_replay_begins_at_the_state_of_the_follower),
        TEST(the_replays_of_several_databases_keep_their_order),
        TEST(a_list_does_not_cut_a_commit_in_two),
        TEST(no_replay_crosses_a_new_record),
        TEST(a_record_is_sent_only_if_it_changes_something),
        TEST(a_list_can_have_all_databases_of_a_node),
        TEST(new_addresses_are_sent_and_a_new_cluster_ends_the_link),
        TEST(the_oldest_commits_leave_a_full_history),
        TEST(a_link_that_falls_out_of_the_history_gets_a_new_list),
        TEST(many_small_commits_fill_the_history_too),
        TEST(a_commit_without_its_first_part_is_not_replayed),
        TEST(the_owner_learns_when_the_queue_is_full),
        TEST(nothing_of_another_database_arrives),
        TEST(a_rename_across_a_pattern_is_a_creation_or_a_deletion),
        TEST(a_replay_has_no_commit_from_outside_the_pattern),
        TEST(a_replacement_continues_a_token_for_the_name),
        TEST(only_a_token_by_name_reads_the_next_tenure),
        TEST(a_name_matches_names_and_a_pattern_matches_paths),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
