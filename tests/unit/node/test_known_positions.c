/* Where a file stands when only the node's own log, which may end in entries
 * that were never committed, can tell. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/copy/known_positions.h"
#include "node/core/group_state.h"
#include "node/node.h"
#include "replication/fsm/silent_events.h"
#include "tests/unit/replication/place.h"
#include "tests/unit/wire/old_entries.h"
#include "wire/snapshot.h"

static const struct uuid uuid = {{7}};

struct own_log {
    struct place p;
    struct group_state group;
    struct position at; /* the last one that was accepted */
    struct buf snapshot;
    struct piece entries[32];
    size_t count;
    uint64_t moves, adoptions;
};

static int setup(void **state)
{
    struct own_log *o = place_new(sizeof *o);

    o->p.m.uuid = uuid;
    o->p.db.m = &o->p.m;
    o->p.db.caught_up = false; /* A snapshot comes before the log is read. */
    list_init(&o->group.known_positions);
    buf_init(&o->snapshot, PACKET_BYTES_MAX);
    *state = o;
    return 0;
}

static void drop_entries(struct own_log *o)
{
    while (o->count > 0) {
        piece_drop(o->entries[--o->count]);
    }
}

static int teardown(void **state)
{
    struct own_log *o = *state;

    drop_entries(o);
    buf_close(&o->snapshot);
    known_positions_forget(&o->group);
    return place_teardown(state);
}

static void add(struct own_log *o, int rv, struct buf *bytes)
{
    assert_int_equal(rv, 0);
    assert_true(o->count < sizeof o->entries / sizeof *o->entries);
    o->entries[o->count++] = piece_keep(piece_of(bytes->data, bytes->len));
    buf_close(bytes);
}

static void enrolled(struct own_log *o, uint64_t sum)
{
    struct entry_enroll e = {.name = "main",
                             .db = uuid,
                             .node = 1,
                             .page_size = 512,
                             .pages = PLACE_PAGES,
                             .checksum = sum};
    struct buf out;

    buf_init(&out, PACKET_BYTES_MAX);
    add(o, entry_encode_enroll(&e, &out), &out);
}

/* An entry upon `base`, without pages of its own. */
static struct position proposed(struct own_log *o, const struct position *base,
                                uint64_t session, uint64_t sum)
{
    struct entry_txn e = {.db = uuid,
                          .base = *base,
                          .token = {1, 2, session, 3},
                          .db_pages = PLACE_PAGES,
                          .checksum = sum,
                          .pages = {.page_size = 512}};
    struct buf out;

    buf_init(&out, PACKET_BYTES_MAX);
    add(o, entry_encode_txn(ENTRY_TXN, &e, NULL, NULL, &out), &out);
    return position_next(&e.base, &e.token, e.db_pages, e.checksum);
}

static struct position accepted(struct own_log *o, uint64_t sum)
{
    o->at = proposed(o, &o->at, o->at.txid, sum);
    return o->at;
}

static void assert_at(const struct own_log *o, const struct position *p)
{
    assert_true(o->p.db.copy.located);
    assert_int_equal(o->p.db.copy.at.position.txid, p->txid);
    assert_true(position_equal(&o->p.db.copy.at.position, p));
}

static void place_from_start(struct own_log *o, uint64_t sum)
{
    known_positions_forget(&o->group);
    known_positions_load(&o->group, piece_of(o->snapshot.data, o->snapshot.len),
                         o->entries, o->count);
    place_scan(&o->p, sum);
    o->p.db.copy_rw.located = false;
    known_positions_place(&o->group, &o->p.db);
}

static void a_state_of_the_own_log_is_found(void **state)
{
    struct own_log *o = *state;
    struct position p;

    enrolled(o, 100);
    accepted(o, 101);
    p = accepted(o, 102);
    accepted(o, 103);
    place_from_start(o, 102);
    assert_at(o, &p);
    o->p.db.caught_up = true; /* The committed log ends before that state. */
    place_from_start(o, 102);
    assert_false(o->p.db.copy.located);
}

/* A fence upon 102 was in the log behind the transaction that came first: it
 * never happened, but has the checksum of its base. */
static void an_entry_that_came_too_late_is_no_place(void **state)
{
    struct own_log *o = *state;
    struct position p;

    enrolled(o, 100);
    accepted(o, 101);
    p = accepted(o, 102);
    accepted(o, 103);
    proposed(o, &p, 99, 102);
    place_from_start(o, 102);
    assert_at(o, &p);
}

/* The log ends in a fence that may never have been committed. */
static void an_entry_that_changes_nothing_is_not_claimed(void **state)
{
    struct own_log *o = *state;
    struct position p;

    enrolled(o, 100);
    accepted(o, 101);
    p = accepted(o, 102);
    proposed(o, &p, 99, 102);
    place_from_start(o, 102);
    assert_at(o, &p);
}

static void a_state_that_was_never_accepted_is_not_found(void **state)
{
    struct own_log *o = *state;
    struct position p;

    enrolled(o, 100);
    p = accepted(o, 101);
    accepted(o, 102);
    proposed(o, &p, 99, 777);
    place_from_start(o, 777);
    assert_false(o->p.db.copy.located);
}

/* A snapshot brings a database that this node knew from its log only. */
static void from_the_enrolment_on_all_is_known(void **state)
{
    struct own_log *o = *state;
    struct position p;

    enrolled(o, 100);
    p = accepted(o, 101);
    place_from_start(o, 101);
    assert_at(o, &p);
}

static void frozen(struct own_log *o)
{
    struct entry_move e = {
        .db = uuid, .number = ++o->moves, .group = 2, .name = "main"};
    struct buf out;

    buf_init(&out, PACKET_BYTES_MAX);
    add(o, entry_encode_move(&e, &out), &out);
}

static void move_ended(struct own_log *o, bool is_adopted)
{
    struct entry_move e = {
        .db = uuid, .number = o->moves, .adopted = is_adopted};
    struct buf out;

    buf_init(&out, PACKET_BYTES_MAX);
    add(o, entry_encode_moved(&e, &out), &out);
}

static void a_transaction_during_a_refused_move_is_skipped(void **state)
{
    struct own_log *o = *state;
    struct position p;

    enrolled(o, 100);
    frozen(o);
    proposed(o, &o->at, 99, 777);
    move_ended(o, false);
    accepted(o, 101);
    p = accepted(o, 102);
    place_from_start(o, 102);
    assert_at(o, &p);
    place_from_start(o, 777);
    assert_false(o->p.db.copy.located);
}

static void compact(struct own_log *o)
{
    struct machine_events events = machine_silent_events(NULL);
    struct machine m;

    machine_init(&m, &events);
    for (size_t i = 0; i < o->count; i++) {
        assert_int_equal(machine_apply(&m, o->entries[i]), 0);
    }
    assert_int_equal(machine_snapshot(&m, &o->snapshot), 0);
    machine_close(&m);
    drop_entries(o);
}

/* The database need not have had that state on this node since its start. */
static void the_own_snapshot_is_a_beginning(void **state)
{
    struct own_log *o = *state;
    struct position first, second;

    enrolled(o, 100);
    first = accepted(o, 101);
    compact(o);
    second = accepted(o, 102);
    place_from_start(o, 101);
    assert_at(o, &first);
    place_from_start(o, 102);
    assert_at(o, &second);
}

/* From another group, where it is at position `txid` now. */
static void adopted(struct own_log *o, uint64_t txid, uint64_t sum)
{
    const struct entry_move e = {
        .number = ++o->adoptions, .group = 2, .adopted = true};
    struct snapshot_db s = {.name = "main",
                            .db = uuid,
                            .position = {txid, txid},
                            .page_size = 512,
                            .pages = PLACE_PAGES,
                            .checksum = sum,
                            .enrolled_by = 1,
                            .n_ring = 1};
    struct buf out;

    frozen(o);
    move_ended(o, true);
    s.ring[0].hash = txid;
    s.ring[0].token = (struct token){1, 2, 3, 4};
    buf_init(&out, PACKET_BYTES_MAX);
    add(o, entry_encode_adopt(&e, &s, &out), &out);
    o->at = s.position;
}

static void what_comes_back_from_another_group_is_known_again(void **state)
{
    struct own_log *o = *state;
    struct position p;

    enrolled(o, 100);
    accepted(o, 101);
    adopted(o, 50, 150);
    accepted(o, 151);
    adopted(o, 80, 180);
    p = accepted(o, 181);
    accepted(o, 182);
    place_from_start(o, 181);
    assert_at(o, &p);
}

static void an_enrollment_with_a_token_is_a_beginning(void **state)
{
    struct own_log *o = *state;
    struct entry_change e = {.action = CHANGE_ENROLL,
                             .token = uuid,
                             .node = 1,
                             .name = "main",
                             .page_size = 512,
                             .pages = PLACE_PAGES,
                             .checksum = 100};
    struct position p;
    struct buf out;

    buf_init(&out, PACKET_BYTES_MAX);
    add(o, entry_encode_change(&e, &out), &out);
    p = accepted(o, 101);
    place_from_start(o, 101);
    assert_at(o, &p);
}

/* Proposes a transaction of two parts, of which the first `sent` arrive. */
static struct position in_parts(struct own_log *o, uint32_t sent, uint64_t sum)
{
    struct entry_txn e = {.db = uuid,
                          .base = o->at,
                          .token = {1, 2, sum, 3},
                          .pages = {.page_size = 512, .count = 1}};
    static const uint8_t image[512];
    const uint32_t page = 1;
    struct buf out;

    for (e.number = 0; e.number < sent; e.number++) {
        buf_init(&out, PACKET_BYTES_MAX);
        add(o, entry_encode_txn(ENTRY_PART, &e, &page, image, &out), &out);
    }
    e.number = 0;
    e.parts = 2;
    e.db_pages = PLACE_PAGES;
    e.checksum = sum;
    buf_init(&out, PACKET_BYTES_MAX);
    add(o, entry_encode_txn(ENTRY_TXN, &e, &page, image, &out), &out);
    return position_next(&e.base, &e.token, e.db_pages, e.checksum);
}

static void a_transaction_counts_only_with_all_its_parts(void **state)
{
    struct own_log *o = *state;
    struct position p;

    enrolled(o, 100);
    (void)in_parts(o, 1, 101);
    o->at = in_parts(o, 2, 102);
    p = accepted(o, 103);
    place_from_start(o, 103);
    assert_at(o, &p);
}

static void without_a_beginning_nothing_is_known(void **state)
{
    struct own_log *o = *state;

    accepted(o, 101);
    place_from_start(o, 101);
    assert_false(o->p.db.copy.located);
}

static void an_own_import_counts_only_if_the_shard_confirms_it(void **state)
{
    struct own_log *o = *state;
    struct entry_txn e = {.db = uuid,
                          .token = {.node = 1, .sequence = ORDER_SEQUENCE},
                          .db_pages = PLACE_PAGES,
                          .checksum = 101,
                          .pages = {.page_size = 512}};
    struct position p = position_next(&e.base, &e.token, PLACE_PAGES, 101);
    struct buf out;

    enrolled(o, 100);
    buf_init(&out, PACKET_BYTES_MAX);
    add(o, entry_encode_txn(ENTRY_TXN, &e, NULL, NULL, &out), &out);
    proposed(o, &p, 7, 101); /* This fence may never have been committed. */
    o->p.env.node_id = 2;
    place_from_start(o, 101);
    assert_at(o, &p);
    o->p.env.node_id = 1;
    place_from_start(o, 101);
    assert_false(o->p.db.copy.located);
    o->p.m.ring[1].txid = 1;
    o->p.m.ring[1].hash = p.hash;
    place_from_start(o, 101);
    assert_at(o, &p);
}

#define T(test) cmocka_unit_test_setup_teardown(test, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(a_state_of_the_own_log_is_found),
        T(an_entry_that_came_too_late_is_no_place),
        T(an_entry_that_changes_nothing_is_not_claimed),
        T(a_state_that_was_never_accepted_is_not_found),
        T(from_the_enrolment_on_all_is_known),
        T(a_transaction_during_a_refused_move_is_skipped),
        T(the_own_snapshot_is_a_beginning),
        T(what_comes_back_from_another_group_is_known_again),
        T(an_enrollment_with_a_token_is_a_beginning),
        T(a_transaction_counts_only_with_all_its_parts),
        T(without_a_beginning_nothing_is_known),
        T(an_own_import_counts_only_if_the_shard_confirms_it),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
