/* The end of a log that nobody has said is committed, and the snapshot that
 * takes its place. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "replication/copy/file_position.h"
#include "replication/copy/log_tail.h"
#include "tests/unit/replication/place.h"

static const struct uuid uuid = {{7}};

struct own_log {
    struct place p;
    struct list unread;
    struct position at; /* behind the last one that was written */
};

static int setup(void **state)
{
    struct own_log *o = place_new(sizeof *o);

    o->p.m.uuid = uuid;
    o->p.m.page_size = 512;
    o->at = (struct position){5, 55};
    list_init(&o->unread);
    o->p.db.m = &o->p.m;
    file_position_applied(&o->p.db, &o->at, 100, PLACE_PAGES);
    *state = o;
    return 0;
}

static int teardown(void **state)
{
    struct own_log *o = *state;

    log_tail_forget(&o->unread);
    return place_teardown(state);
}

static void add(struct own_log *o, enum entry_kind kind, struct entry_txn e)
{
    static const uint8_t image[512];
    const uint32_t number = 1;
    struct buf out;

    e.db = uuid;
    e.db_pages = kind == ENTRY_TXN ? PLACE_PAGES : 0;
    e.pages.page_size = 512;
    e.pages.count = 1;
    buf_init(&out, PACKET_BYTES_MAX);
    assert_int_equal(entry_encode_txn(kind, &e, &number, image, &out), 0);
    log_tail_add(&o->unread, piece_of(out.data, out.len));
    buf_close(&out);
}

static struct token token_of(uint64_t sequence)
{
    return (struct token){1, 2, 3, sequence};
}

/* A transaction upon the last one, which has `parts` before it. */
static void write_one(struct own_log *o, uint64_t sequence, uint32_t parts)
{
    struct entry_txn e = {.base = o->at,
                          .token = token_of(sequence),
                          .checksum = 100 + sequence,
                          .parts = parts};

    add(o, ENTRY_TXN, e);
    o->at = position_next(&e.base, &e.token, PLACE_PAGES, e.checksum);
}

static unsigned pending(const struct own_log *o)
{
    const struct list *all = &o->p.db.copy.pending;
    unsigned n = 0;

    for (const struct list *l = all->next; l != all; l = l->next) {
        n++;
    }
    return n;
}

/* The group is there, says the snapshot. Returns how many are to be applied. */
static unsigned follow(struct own_log *o, struct position there)
{
    o->p.m.position = there;
    log_tail_follow(&o->unread, &o->p.db);
    return pending(o);
}

static void what_leads_to_the_snapshot_is_applied(void **state)
{
    struct own_log *o = *state;
    struct position there;

    write_one(o, 1, 0);
    write_one(o, 2, 0);
    there = o->at;
    write_one(o, 3, 0); /* which was never committed */
    assert_int_equal(follow(o, there), 2);
    file_position_jumped(&o->p.db);
    assert_int_equal(pending(o), 2);
    assert_false(file_position_behind(&o->p.db));
}

static void a_tail_that_misses_the_snapshot_is_not_applied(void **state)
{
    struct own_log *o = *state;
    struct position there;

    write_one(o, 1, 0);
    write_one(o, 2, 0);
    there = o->at;
    there.hash++;
    assert_int_equal(follow(o, there), 0);
    there = (struct position){there.txid + 1, 99};
    assert_int_equal(follow(o, there), 0);
    file_position_jumped(&o->p.db);
    assert_true(file_position_behind(&o->p.db));
}

static void what_came_too_late_is_passed_over(void **state)
{
    struct own_log *o = *state;
    struct position base = o->at;

    write_one(o, 1, 0);
    add(o, ENTRY_TXN,
        (struct entry_txn){.base = base, .token = token_of(9), .checksum = 9});
    write_one(o, 2, 0);
    assert_int_equal(follow(o, o->at), 2);
}

/* A database rejects transactions while it is frozen for a move, and the other
 * shard can then refuse the move. */
static void a_transaction_rejected_during_a_move_is_skipped(void **state)
{
    struct own_log *o = *state;
    struct position base;

    write_one(o, 1, 0);
    base = o->at;
    write_one(o, 2, 0);
    o->at = base;
    write_one(o, 3, 0);
    write_one(o, 4, 0);
    assert_int_equal(follow(o, o->at), 3);
}

static void repeated_transactions_do_not_lose_their_parts(void **state)
{
    struct own_log *o = *state;
    struct position base = o->at;

    write_one(o, 1, 0);
    add(o, ENTRY_PART, (struct entry_txn){.base = o->at, .token = token_of(2)});
    write_one(o, 2, 1);
    o->at = base;
    write_one(o, 1, 0);
    write_one(o, 2, 1);
    assert_int_equal(follow(o, o->at), 2);
}

static void a_large_one_comes_with_its_parts(void **state)
{
    struct own_log *o = *state;

    add(o, ENTRY_PART, (struct entry_txn){.base = o->at, .token = token_of(1)});
    write_one(o, 1, 1);
    assert_int_equal(follow(o, o->at), 1);
    assert_int_equal(
        LIST_ENTRY(list_first(&o->p.db.copy.pending), struct pending, link)
            ->n_entries,
        2);
}

static void what_waits_to_be_applied_goes_on(void **state)
{
    struct own_log *o = *state;
    struct position there;

    write_one(o, 1, 0);
    there = o->at;
    assert_int_equal(follow(o, there), 1);
    write_one(o, 2, 0);
    assert_int_equal(follow(o, o->at), 2);
}

#define T(test) cmocka_unit_test_setup_teardown(test, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(what_leads_to_the_snapshot_is_applied),
        T(a_tail_that_misses_the_snapshot_is_not_applied),
        T(what_came_too_late_is_passed_over),
        T(a_transaction_rejected_during_a_move_is_skipped),
        T(repeated_transactions_do_not_lose_their_parts),
        T(a_large_one_comes_with_its_parts),
        T(what_waits_to_be_applied_goes_on),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
