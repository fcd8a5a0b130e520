/* Who writes when: several connections, the queue in the node, stale reads. */
#include <unistd.h>

#include "base/clock.h"
#include "tests/unit/vfs/guest_fixture.h"

#define SETUP "CREATE TABLE t(a INTEGER); INSERT INTO t VALUES (0)"

static void a_read_that_grew_old_cannot_become_a_write(void **state)
{
    struct fixture *f = fixture_new(SETUP);
    sqlite3 *a = open_managed(f);
    sqlite3 *b = open_managed(f);

    (void)state;
    must(a, "BEGIN; SELECT * FROM t");
    must(b, "UPDATE t SET a = 1");
    assert_int_equal(try_sql(a, "UPDATE t SET a = 2"), SQLITE_BUSY_SNAPSHOT);
    must(a, "ROLLBACK");
    settle(a);
    assert_int_equal(f->node.unlocks[UNLOCK_STALE], 1);
    must(a, "UPDATE t SET a = a + 1");
    assert_int_equal(number_of(b, "SELECT a FROM t"), 2);
    assert_same_bytes(f);
    sqlite3_close(a);
    sqlite3_close(b);
    fixture_free(f);
}

static void a_rolled_back_transaction_proposes_nothing(void **state)
{
    struct fixture *f = fixture_new(SETUP);
    sqlite3 *db = open_managed(f);

    (void)state;
    must(db, "PRAGMA cache_size = 3");
    must(db, "BEGIN; UPDATE t SET a = 5");
    must(db,
         "WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n "
         "WHERE i < 3000) INSERT INTO t SELECT i FROM n; ROLLBACK");
    must(db, "BEGIN IMMEDIATE; COMMIT");
    settle(db);
    assert_int_equal(f->node.proposals, 0);
    assert_int_equal(f->node.unlocks[UNLOCK_NOTHING], 2);
    assert_int_equal(number_of(db, "SELECT a FROM t"), 0);
    sqlite3_close(db);
    assert_same_bytes(f);
    fixture_free(f);
}

/* The first attempt of a connection may take FIRST_LOCK_WAIT_MS, which leaves
 * little margin for a busy machine. One of ten must be in time. */
static void a_writer_without_patience_is_busy_at_once(void **state)
{
    struct fixture *f = fixture_new(SETUP);
    sqlite3 *a = open_managed(f);
    sqlite3 *b = NULL;
    uint64_t took_ms = UINT64_MAX;

    (void)state;
    must(a, "BEGIN IMMEDIATE");
    for (int i = 0; i < 10 && took_ms > 500; i++) {
        uint64_t start;

        sqlite3_close(b);
        b = open_managed(f);
        sqlite3_busy_timeout(b, 0);
        start = clock_ms();
        assert_int_equal(try_sql(b, "BEGIN IMMEDIATE"), SQLITE_BUSY);
        took_ms = clock_ms() - start;
    }
    assert_in_range(took_ms, 0, 500);
    must(a, "COMMIT");
    must(b, "UPDATE t SET a = 1");
    sqlite3_close(a);
    sqlite3_close(b);
    fixture_free(f);
}

struct holder {
    sqlite3 *db;
    unsigned hold_ms;
    const unsigned
        *parks; /* not before somebody waits; NULL: does not matter */
};

static void *commit_later(void *arg)
{
    struct holder *h = arg;

    usleep(h->hold_ms * 1000);
    while (h->parks != NULL &&
           __atomic_load_n(h->parks, __ATOMIC_RELAXED) == 0) {
        usleep(1000);
    }
    must(h->db, "COMMIT");
    return NULL;
}

/* `b` writes once the holder has committed. */
static void wait_for_a_turn(struct holder *h, sqlite3 *b)
{
    uint64_t start = clock_ms();
    pthread_t thread;

    must(h->db, "BEGIN IMMEDIATE; UPDATE t SET a = a + 1");
    pthread_create(&thread, NULL, commit_later, h);
    must(b, "UPDATE t SET a = a + 1");
    assert_in_range(clock_ms() - start, h->hold_ms - 10, 19000);
    pthread_join(thread, NULL);
    settle(b);
}

/* Who waits also asks now and then: that may come first, and needs no offer. */
static void a_patient_writer_wakes_when_its_turn_is_offered(void **state)
{
    struct fixture *f = fixture_new(SETUP);
    struct holder h = {open_managed(f), 900, &f->node.parks};
    sqlite3 *b = open_managed(f);
    unsigned turns = 0;

    (void)state;
    sqlite3_busy_timeout(b, 20000);
    while (f->node.offers == 0) {
        assert_true(turns++ < 20);
        wait_for_a_turn(&h, b);
    }
    assert_true(f->node.parks >= 1);
    assert_int_equal(number_of(b, "SELECT a FROM t"), 2 * turns);
    sqlite3_close(h.db);
    sqlite3_close(b);
    assert_same_bytes(f);
    fixture_free(f);
}

/* SQLite does not wait with it, and fails it at the first refusal. Here nobody
 * writes: the fake node's holder stands for what a node does by itself. */
static void who_has_read_may_write_when_the_node_is_ready(void **state)
{
    struct fixture *f = fixture_new(SETUP);
    struct holder h = {open_managed(f), 150, NULL};
    sqlite3 *b = open_managed(f);
    pthread_t thread;

    (void)state;
    must(b, "BEGIN");
    assert_int_equal(number_of(b, "SELECT a FROM t"), 0);
    must(h.db, "BEGIN IMMEDIATE");
    pthread_create(&thread, NULL, commit_later, &h);
    must(b, "UPDATE t SET a = a + 1");
    must(b, "COMMIT");
    pthread_join(thread, NULL);
    sqlite3_close(h.db);
    sqlite3_close(b);
    assert_same_bytes(f);
    fixture_free(f);
}

static void an_offer_that_nobody_waited_for_does_no_harm(void **state)
{
    struct fixture *f = fixture_new(SETUP);
    sqlite3 *a = open_managed(f);
    sqlite3 *b = open_managed(f);

    (void)state;
    must(a, "BEGIN IMMEDIATE");
    sqlite3_busy_timeout(b, 0);
    assert_int_equal(try_sql(b, "BEGIN IMMEDIATE"), SQLITE_BUSY);
    must(a, "COMMIT");
    settle(a);
    assert_int_equal(f->node.offers, 1);
    assert_string_equal(text_of(b, "PRAGMA marmot_position"), "0:abc");
    must(b, "UPDATE t SET a = 1");
    must(a, "UPDATE t SET a = a + 1");
    assert_int_equal(number_of(b, "SELECT a FROM t"), 2);
    sqlite3_close(a);
    sqlite3_close(b);
    fixture_free(f);
}

#define THREADS 4
#define TURNS 25

static void *count_up(void *arg)
{
    sqlite3 *db = open_managed(arg);

    sqlite3_busy_timeout(db, 30000);
    for (int i = 0; i < TURNS; i++) {
        must(db, i % 2 == 0 ? "UPDATE t SET a = a + 1"
                            : "BEGIN IMMEDIATE; UPDATE t SET a = a + 1;"
                              "COMMIT");
    }
    sqlite3_close(db);
    return NULL;
}

static void concurrent_writers_lose_no_update(void **state)
{
    struct fixture *f = fixture_new(SETUP);
    pthread_t threads[THREADS];
    sqlite3 *db;

    (void)state;
    for (int i = 0; i < THREADS; i++) {
        pthread_create(&threads[i], NULL, count_up, f);
    }
    for (int i = 0; i < THREADS; i++) {
        pthread_join(threads[i], NULL);
    }
    db = open_managed(f);
    assert_int_equal(number_of(db, "SELECT a FROM t"), THREADS * TURNS);
    assert_int_equal(f->node.txid, THREADS * TURNS);
    sqlite3_close(db);
    assert_same_bytes(f);
    fixture_free(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_read_that_grew_old_cannot_become_a_write),
        cmocka_unit_test(a_rolled_back_transaction_proposes_nothing),
        cmocka_unit_test(a_writer_without_patience_is_busy_at_once),
        cmocka_unit_test(a_patient_writer_wakes_when_its_turn_is_offered),
        cmocka_unit_test(who_has_read_may_write_when_the_node_is_ready),
        cmocka_unit_test(an_offer_that_nobody_waited_for_does_no_harm),
        cmocka_unit_test(concurrent_writers_lose_no_update),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
