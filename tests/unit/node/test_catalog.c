/* The indexes of the catalog, with 50,000 databases. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "node/core/activity.h"
#include "node/core/catalog.h"

#define MANY 50000u
#define SHARDS 64u

static struct node node;
static struct database *all;
static struct catalog_entry entries[MANY];

static int setup(void **state)
{
    (void)state;
    all = calloc(MANY, sizeof *all);
    assert_non_null(all);
    catalog_init(&node);
    for (unsigned i = 0; i < MANY; i++) {
        char name[16];
        snprintf(name, sizeof name, "t%u", i);
        database_init(&all[i], &node.env, name, i % SHARDS);
        entries[i] = (struct catalog_entry){.db = &all[i]};
        all[i].entry = &entries[i];
        free(all[i].path);
        all[i].path = all[i].name;
        all[i].health.settled = true;
        put_le32(all[i].follows.b, i + 1);
        catalog_add(&node, &all[i]);
    }
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    catalog_close(&node);
    free(all);
    return 0;
}

static void every_database_is_found_until_it_is_removed(void **state)
{
    (void)state;
    for (unsigned i = 0; i < MANY; i += 2) {
        catalog_remove(&node, &all[i]);
    }
    assert_int_equal(catalog_count(&node), MANY / 2);
    for (unsigned i = 0; i < MANY; i++) {
        const struct database *db = i % 2 == 1 ? &all[i] : NULL;
        assert_ptr_equal(catalog_find(&node, all[i].name), db);
        assert_ptr_equal(catalog_find_path(&node, all[i].path), db);
        assert_ptr_equal(catalog_find_follower(&node, &all[i].follows), db);
    }
    assert_int_equal(node.catalog->shard_counts[0], 0);
    assert_ptr_equal(catalog_next(&node, CURSOR_FILES), &all[1]);
    catalog_remove(&node, &all[3]); /* The cursor points to it. */
    assert_ptr_equal(catalog_next(&node, CURSOR_FILES), &all[5]);
}

static void a_tick_keeps_only_the_busy_databases_and_a_few_others(void **state)
{
    unsigned active = 0;

    (void)state;
    all[40000].lease.held = true;
    all[40001].health.since_us = 1;
    all[40002].entry->woken = true;
    activity_tick(&node);
    for_each_active (db, &node) {
        active++;
    }
    assert_int_equal(active, ACTIVITY_SWEEP + 3);
    activity_tick(&node);
    assert_false(list_empty(&all[40000].entry->active));
    assert_false(list_empty(&all[40001].entry->active));
    assert_true(list_empty(&all[40002].entry->active));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(every_database_is_found_until_it_is_removed),
        TEST(a_tick_keeps_only_the_busy_databases_and_a_few_others),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
