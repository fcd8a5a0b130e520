/* The choice between two shards that both have a database. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/catalog/db_group.h"
#include "node/core/catalog.h"

#define NAME "a.db"

static struct group_state shards[2];
static const struct options options = {.shards = 2};
static struct node node = {.options = &options, .group = shards};
static struct machine_db states[2];

static void put(unsigned shard, uint64_t txid, bool frozen)
{
    struct machine *machine = &shards[shard].machine;
    struct machine_db *m = &states[shard];

    *m = (struct machine_db){
        .name = NAME, .position.txid = txid, .frozen = frozen};
    hash_table_put(&machine->by_uuid, &m->by_uuid,
                   hash_bytes(&m->uuid, UUID_STEM_BYTES));
    hash_table_put(&machine->by_name, &m->by_name, hash_text(NAME));
}

static int empty_shards(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 2; i++) {
        hash_table_close(&shards[i].machine.by_uuid);
        hash_table_close(&shards[i].machine.by_name);
    }
    memset(shards, 0, sizeof shards);
    return 0;
}

static void assert_located(enum db_whereabouts expected,
                           const struct machine_db *m)
{
    struct shard_match at;

    assert_int_equal(db_group_locate(&node, &states[0].uuid, &at), expected);
    assert_ptr_equal(at.m, m);
    assert_ptr_equal(catalog_lookup(&node, NAME), m);
}

static void a_higher_txid_wins_even_if_it_is_frozen(void **state)
{
    (void)state;
    put(0, 5, false);
    put(1, 7, true);
    assert_located(DB_FOUND, &states[1]);
}

static void at_one_txid_the_frozen_state_is_older(void **state)
{
    (void)state;
    put(0, 5, true);
    put(1, 5, false);
    assert_located(DB_FOUND, &states[1]);
}

static void two_equal_states_mean_a_move(void **state)
{
    (void)state;
    put(0, 5, false);
    put(1, 5, false);
    assert_located(DB_MOVING, &states[0]);
}

static void absence_from_unread_logs_is_no_drop(void **state)
{
    (void)state;
    assert_located(DB_MOVING, NULL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(a_higher_txid_wins_even_if_it_is_frozen,
                                  empty_shards),
        cmocka_unit_test_teardown(at_one_txid_the_frozen_state_is_older,
                                  empty_shards),
        cmocka_unit_test_teardown(two_equal_states_mean_a_move, empty_shards),
        cmocka_unit_test(absence_from_unread_logs_is_no_drop)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
