/* The times of names, as a node sees them after a restart or a partition. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>

#include "node/archive/state.h"
#include "node/core/group_state.h"

#define TXID 7
#define LONG_AGO_MS 1

static uint64_t clock_us = 100 * SECOND_US;

static uint64_t now_us(void *node)
{
    (void)node;
    return clock_us;
}

static void put(struct group_state *g, struct machine_db *m)
{
    hash_table_put(&g->machine.by_uuid, &m->by_uuid,
                   hash_bytes(&m->uuid, UUID_STEM_BYTES));
}

/* Returns the time for a later rename back to the old name. */
static struct index_time rename_back(uint64_t replayed_txid)
{
    static struct group_state shards[2];
    static const struct options options = {.shards = 2};
    static struct node node = {
        .options = &options, .group = shards, .env.now_us = now_us};
    struct archiver a = {.node = &node};
    struct machine_db before = {.name = "old", .position.txid = replayed_txid};
    struct machine_db after = {.name = "new", .position.txid = TXID};
    const struct index_row row = {.name = "new"};
    struct index_time when;
    struct tracked *t;

    memset(shards, 0, sizeof shards);
    list_init(&a.tracked);
    put(&shards[1], &after);
    t = tracked_update(&a, &shards[1], &after, NULL);
    put(&shards[0], &before);
    tracked_update(&a, &shards[0], &before, NULL);
    t->renamed_ms = LONG_AGO_MS;

    shards[0].caught_up = after.frozen = true;
    before.position.txid = TXID;
    tracked_update(&a, &shards[0], &before, NULL);
    when = tracked_renamed(t, &row);

    tracked_free(&a, t);
    hash_table_close(&a.by_uuid);
    hash_table_close(&shards[0].machine.by_uuid);
    hash_table_close(&shards[1].machine.by_uuid);
    return when;
}

static void an_older_state_is_no_rename(void **state)
{
    struct index_time when = rename_back(TXID - 1);

    (void)state;
    assert_true(when.ms > LONG_AGO_MS);
    assert_int_equal(when.earliest_ms, when.ms);
}

static void renames_without_a_commit_between_have_no_time(void **state)
{
    (void)state;
    assert_int_equal(rename_back(TXID).ms, 0);
}

/* Returns the time of a drop that follows a change of the leader. */
static struct index_time drop_after_election(uint64_t us)
{
    static struct node node = {.env.now_us = now_us};
    static struct group_state shard = {.caught_up = true};
    struct archiver a = {.node = &node,
                         .indexer.bookmark.complete_ms = LONG_AGO_MS};
    const struct machine_db m = {.name = "old"};
    struct index_time when;
    struct tracked *t;

    list_init(&a.tracked);
    tracked_note_leader(&a, &shard, 1);
    clock_us += us;
    t = tracked_update(&a, &shard, &m, NULL);
    tracked_drop(&a, &shard, &m, true);
    when = t->dropped;
    tracked_free(&a, t);
    hash_table_close(&a.by_uuid);
    return when;
}

static void a_node_that_was_cut_off_records_a_period(void **state)
{
    struct index_time prompt = drop_after_election(10 * SECOND_US);

    (void)state;
    assert_int_equal(prompt.earliest_ms, prompt.ms);
    assert_int_equal(drop_after_election(0).earliest_ms, LONG_AGO_MS);
}

/* The node has learned of the name from its replayed log. */
static void a_past_name_keeps_its_unknown_beginning(void **state)
{
    const struct tracked t = {.name = "old", .began.ms = LONG_AGO_MS};
    struct archiver a = {0};

    (void)state;
    past_names_add(&a, &t, LONG_AGO_MS + 5000);
    assert_int_equal(a.past_names.count, 1);
    assert_int_equal(a.past_names.list->began.earliest_ms, 0);
    free(a.past_names.list);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_older_state_is_no_rename),
        cmocka_unit_test(renames_without_a_commit_between_have_no_time),
        cmocka_unit_test(a_node_that_was_cut_off_records_a_period),
        cmocka_unit_test(a_past_name_keeps_its_unknown_beginning),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
