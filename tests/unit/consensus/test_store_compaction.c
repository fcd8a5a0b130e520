/* Compaction of entries that are only in store.ring. The snapshot in store.db
 * is then newer than the rows and the term there. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "consensus/store/recover.h"
#include "consensus/store/store_internal.h"
#include "tests/unit/consensus/store_files.h"

#define ROWS "SELECT count(*) FROM log WHERE grp = 1 AND idx > 1"

static void compact(struct fixture *f, uint64_t index, uint64_t term,
                    uint64_t first)
{
    struct item *item = new_item(f, STORE_SNAPSHOT, 1);
    struct store_snapshot snapshot = {.index = index,
                                      .term = term,
                                      .conf_index = 1,
                                      .conf = f->folder,
                                      .conf_len = 1,
                                      .data = f->folder,
                                      .data_len = 1};

    item->write.index = first;
    item->write.snapshot = &snapshot;
    store_push(f->store, &item->write);
    sync_all(f);
}

/* Each entry gets a record of its own. */
static void append(struct fixture *f, uint64_t first, uint64_t last,
                   uint64_t term)
{
    for (uint64_t i = first; i <= last; i++) {
        push_append(f, 1, i, term, 100);
        sync_all(f);
    }
}

/* Shard 1 has a snapshot at `snapshot`, and `n` entries of `term`. */
static void assert_log(struct fixture *f, uint64_t snapshot, uint64_t first,
                       size_t n, uint64_t term)
{
    struct store_group g = load(f, 1);

    assert_int_equal(g.snapshot.index, snapshot);
    assert_int_equal(g.first, first);
    assert_int_equal(g.n, n);
    assert_int_equal(g.term, term);
    for (size_t i = 0; i < g.n; i++) {
        assert_int_equal(g.entries[i].term, term);
        assert_int_equal(*(uint8_t *)g.entries[i].buf.base, (first + i) & 0xff);
    }
    store_group_free(&g);
}

static void append_and_compact(struct fixture *f)
{
    push_meta(f, 1, 5, 2);
    append(f, 2, 30, 5);
    push_append(f, 1, 31, 5, 100); /* The snapshot divides this queue. */
    compact(f, 25, 5, 21);
}

static void compacted_entries_never_become_rows(void **state)
{
    struct fixture *f = *state;

    write_and_die(f, append_and_compact);
    assert_int_equal(ask(f, "SELECT idx FROM snapshots"), 25);
    assert_int_equal(ask(f, ROWS), 0);
    assert_log(f, 25, 21, 11, 5);
    assert_int_equal(repair_term(f), 0);
    assert_int_equal(ask(f, ROWS), 11);
    assert_int_equal(ask(f, "SELECT max(id) FROM log"), SHARDS + 11);
}

#define LAPS_LAST (5 * RING_BLOCKS_MIN / 2)

static void compact_for_laps(struct fixture *f)
{
    push_meta(f, 1, 5, 2);
    for (uint64_t last = 256; last <= LAPS_LAST; last += 256) {
        append(f, last == 256 ? 2 : last - 255, last, 5);
        compact(f, last, 5, last - 9);
    }
}

static void the_log_is_whole_after_several_laps(void **state)
{
    write_and_die(*state, compact_for_laps);
    assert_true(ask(*state, "SELECT value FROM node WHERE key = 'ring'") >
                RING_BLOCKS_MIN);
    assert_log(*state, LAPS_LAST, LAPS_LAST - 9, 10, 5);
    assert_int_equal(repair_term(*state), 0);
}

#define BULK_BYTES (100u << 10) /* Two such entries fill a record. */

static void append_bulk(struct fixture *f, uint64_t first, uint64_t last)
{
    for (uint64_t i = first; i <= last; i++) {
        push_append(f, 1, i, 1, BULK_BYTES);
    }
    sync_all(f);
}

/* Runs the store's idle timer, and the work that it starts. */
static void pause_writing(struct fixture *f)
{
    assert_true(uv_is_active((uv_handle_t *)&f->store->idle));
    uv_sleep((unsigned)uv_timer_get_due_in(&f->store->idle) + 1);
    uv_run(&f->loop, UV_RUN_NOWAIT);
    while (f->store->file_worker.busy) {
        uv_run(&f->loop, UV_RUN_ONCE);
    }
}

static void append_bulk_with_a_pause(struct fixture *f)
{
    append_bulk(f, 2, 8);
    assert_int_equal(store_syncs(f->store), 4);
    assert_true(f->store->bulk_until_ms > 0);
    f->store->bulk_until_ms = UINT64_MAX; /* The test may be slow. */
    pause_writing(f);
    append_bulk(f, 9, 15);
    compact(f, 15, 1, 14);
}

static void bulk_data_stays_in_the_ring_until_it_is_compacted(void **state)
{
    write_and_die(*state, append_bulk_with_a_pause);
    assert_int_equal(ask(*state, ROWS), 0);
    assert_log(*state, 15, 14, 2, 1);
}

static void bulk_data_leaves_the_ring_when_no_more_follows(void **state)
{
    struct fixture *f = *state;

    open_store(f);
    append_bulk(f, 2, 8);
    f->store->bulk_until_ms = 0;
    pause_writing(f);
    assert_int_equal(ring_waiting(&f->store->db.ring), 0);
}

static void a_long_queue_is_one_transaction(void **state)
{
    struct fixture *f = *state;

    open_store(f);
    append_bulk(f, 2, 12);
    assert_int_equal(store_syncs(f->store), 1);
    assert_int_equal(f->store->db.ring.last, 0);
}

/* The entries 2 to 30 of term 2 become rows. */
static void write_rows(struct fixture *f)
{
    open_store(f);
    push_meta(f, 1, 2, 3);
    append(f, 2, 30, 2);
    close_store(f);
}

/* Entry N is in block N - 9 of the ring. */
static void replace_rows_and_compact(struct fixture *f)
{
    push_meta(f, 1, 5, 2);
    push_truncate(f, 1, 10);
    append(f, 10, 28, 5);
    compact(f, 25, 5, 21);
}

static void the_ring_replaces_stale_rows(void **state)
{
    write_rows(*state);
    write_and_die(*state, replace_rows_and_compact);
    assert_int_equal(ask(*state, "SELECT term FROM log WHERE idx = 25"), 2);
    assert_log(*state, 25, 21, 8, 5);
    assert_int_equal(repair_term(*state), 0);
}

static void assert_only_the_snapshot_is_left(struct fixture *f)
{
    assert_in_range(repair_term(f), 6, STORE_UNREPAIRABLE - 1);
    assert_log(f, 25, 26, 0, 5);
}

static void a_snapshot_outlasts_a_corrupt_ring(void **state)
{
    write_and_die(*state, append_and_compact);
    overwrite(*state, "store.ring", 0);
    assert_only_the_snapshot_is_left(*state);
}

static void stale_rows_are_discarded_with_a_corrupt_ring(void **state)
{
    write_rows(*state);
    write_and_die(*state, replace_rows_and_compact);
    overwrite(*state, "store.ring", RING_BLOCK);
    assert_only_the_snapshot_is_left(*state);
}

static void stale_rows_are_discarded_with_lost_transactions(void **state)
{
    write_rows(*state);
    write_and_die(*state, replace_rows_and_compact);
    (void)ask(*state, "UPDATE node SET value = 1 WHERE key = 'commits'");
    assert_only_the_snapshot_is_left(*state);
}

static void entries_that_end_before_the_snapshot_are_discarded(void **state)
{
    write_rows(*state);
    write_and_die(*state, replace_rows_and_compact);
    overwrite(*state, "store.ring", (25 - 9) * RING_BLOCK);
    assert_only_the_snapshot_is_left(*state);
}

static void entries_that_reach_the_snapshot_are_salvaged(void **state)
{
    write_rows(*state);
    write_and_die(*state, replace_rows_and_compact);
    overwrite(*state, "store.ring", (27 - 9) * RING_BLOCK);
    assert_int_not_equal(repair_term(*state), 0);
    assert_log(*state, 25, 21, 6, 5);
}

/* No start has raised the term to the repair term before the recovery. */
static void recover_leaves_no_entry_of_a_future_term(void **state)
{
    struct recover_change change = {.last = "x", .last_len = 1};
    struct fixture *f = *state;
    struct store_group g;
    struct recover *r;
    char why[256];

    write_and_die(f, append_and_compact);
    overwrite(f, "store.ring", 0);
    assert_int_equal(recover_open(f->folder, 1, &r, why, sizeof why), 0);
    assert_int_equal(recover_alone(r, &change, why, sizeof why), 0);
    recover_close(r);
    assert_int_equal(repair_term(f), 0);
    g = load(f, 1);
    assert_int_equal(g.first + g.n - 1, 26);
    assert_int_equal(g.entries[0].term, 5);
    assert_int_equal(g.term, 5);
    store_group_free(&g);
}

/* unanimous.c relies on this. */
static void a_queue_with_a_cluster_id_is_one_transaction(void **state)
{
    struct fixture *f = *state;

    open_store(f);
    push_append(f, 1, 2, 1, 100);
    store_push(f->store, &new_item(f, STORE_PEER, 0)->write);
    store_push(f->store, &new_item(f, STORE_CLUSTER, 0)->write);
    sync_all(f);
    assert_int_equal(store_syncs(f->store), 1);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

static off_t store_bytes(const struct fixture *f)
{
    char path[128];
    struct stat db, wal;

    snprintf(path, sizeof path, "%s/store.db", f->folder);
    assert_int_equal(stat(path, &db), 0);
    snprintf(path, sizeof path, "%s/store.db-wal", f->folder);
    assert_int_equal(stat(path, &wal), 0);
    return db.st_size + wal.st_size;
}

/* The store's timer wakes the loop every second. */
static void run_until(struct fixture *f, bool is_oversize)
{
    uint64_t until_ms = uv_now(&f->loop) + 60000;

    while (f->store->file_worker.busy || f->store->db.sweep_from != 0 ||
           (f->store->shrink_at_ms != 0) != is_oversize) {
        assert_true(uv_now(&f->loop) < until_ms);
        uv_run(&f->loop, UV_RUN_ONCE);
    }
}

static void compact_a_large_transaction(struct fixture *f)
{
    open_store(f);
    for (uint64_t i = 2; i <= 70; i++) {
        push_append(f, 1, i, 1, LARGE);
    }
    append(f, 71, 75, 1);
    compact(f, 72, 1, 71);
    run_until(f, true);
    assert_true(store_bytes(f) > 69 * (off_t)LARGE);
}

static void assert_shrinks(struct fixture *f)
{
    run_until(f, false);
    assert_true(store_bytes(f) < (off_t)LARGE);
    append(f, 76, 80, 1);
    close_store(f);
    assert_log(f, 72, 71, 10, 1);
    assert_int_equal(repair_term(f), 0);
}

static void a_running_store_shrinks_after_a_large_transaction(void **state)
{
    struct fixture *f = *state;

    compact_a_large_transaction(f);
    f->store->shrink_at_ms = 1;
    assert_shrinks(f);
}

static void an_oversize_store_shrinks_after_a_start(void **state)
{
    struct fixture *f = *state;

    compact_a_large_transaction(f);
    close_store(f);
    open_store(f);
    assert_shrinks(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(compacted_entries_never_become_rows),
        TEST(the_log_is_whole_after_several_laps),
        TEST(bulk_data_stays_in_the_ring_until_it_is_compacted),
        TEST(bulk_data_leaves_the_ring_when_no_more_follows),
        TEST(a_running_store_shrinks_after_a_large_transaction),
        TEST(an_oversize_store_shrinks_after_a_start),
        TEST(a_long_queue_is_one_transaction),
        TEST(the_ring_replaces_stale_rows),
        TEST(a_snapshot_outlasts_a_corrupt_ring),
        TEST(stale_rows_are_discarded_with_a_corrupt_ring),
        TEST(stale_rows_are_discarded_with_lost_transactions),
        TEST(entries_that_end_before_the_snapshot_are_discarded),
        TEST(entries_that_reach_the_snapshot_are_salvaged),
        TEST(recover_leaves_no_entry_of_a_future_term),
        TEST(a_queue_with_a_cluster_id_is_one_transaction),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
