/* The epoch of a shard, and the entries that are stamped with it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/err.h"
#include "tests/unit/replication/machine_world.h"
#include "wire/provisional.h"
#include "wire/snapshot.h"

static void raise_epoch(struct world *w, uint64_t least)
{
    struct buf out;

    buf_init(&out, PACKET_BYTES_MAX);
    entry_encode_epoch(&(struct entry_epoch){uuid_of(9), least}, &out);
    apply(w, &out);
}

/* Closes `plain`. */
static void apply_stamped(struct world *w, struct buf *plain, uint64_t stamp)
{
    struct buf out;

    buf_init(&out, PACKET_BYTES_MAX);
    entry_encode_stamped(plain->data, plain->len, stamp, &out);
    buf_close(plain);
    apply(w, &out);
}

static bool accepts(struct world *w, struct machine_db *db, uint64_t stamp)
{
    struct entry_txn e = {.db = db->uuid,
                          .base = db->position,
                          .token = token_of(db->position.txid + 1),
                          .db_pages = db->pages,
                          .pages = {.page_size = db->page_size}};
    struct buf out;

    buf_init(&out, PACKET_BYTES_MAX);
    entry_encode_txn(ENTRY_TXN, &e, NULL, NULL, &out);
    apply_stamped(w, &out, stamp);
    return db->position.txid > e.base.txid;
}

static void a_transaction_needs_the_present_epoch_or_no_stamp(void **state)
{
    struct world *w = *state;
    struct machine_db *db = enroll(w, "main", 1);

    raise_epoch(w, 1);
    put_txn(w, db, db->position, 1, 0);
    assert_true(accepts(w, db, 2));
    raise_epoch(w, 1);
    assert_false(accepts(w, db, 2));
    assert_int_equal(w->verdict, VERDICT_STALE);
    assert_true(accepts(w, db, 3));
    raise_epoch(w, 7);
    assert_false(accepts(w, db, 6));
    assert_true(accepts(w, db, 7));
}

static void the_first_epoch_ends_the_provisional_stamp(void **state)
{
    struct world *w = *state;
    struct machine_db *db = enroll(w, "main", 1);

    put_txn(w, db, db->position, 1, 0);
    assert_true(accepts(w, db, STAMP_PROVISIONAL));
    raise_epoch(w, 0);
    assert_false(accepts(w, db, STAMP_PROVISIONAL));
    assert_int_equal(w->verdict, VERDICT_STALE);
}

static void a_provisional_stamp_adds_no_field_and_no_version(void **state)
{
    static const uint8_t plain[] = {0x93, ENTRY_TXN, 1, 9};
    static const uint8_t stamped[] = {0x93, ENTRY_TXN, 0xcc, 1, 9};
    struct buf out;

    (void)state;
    buf_init(&out, PACKET_BYTES_MAX);
    entry_encode_stamped(plain, sizeof plain, STAMP_PROVISIONAL, &out);
    assert_int_equal(out.len, sizeof stamped);
    assert_memory_equal(out.data, stamped, sizeof stamped);
    buf_close(&out);
}

static void a_stale_command_gets_no_verdict(void **state)
{
    struct world *w = *state;
    struct entry_change drop = {.action = CHANGE_DROP,
                                .token = uuid_of(5),
                                .node = 1,
                                .name = "main",
                                .db = enroll(w, "main", 1)->uuid};
    struct buf out;

    raise_epoch(w, 2);
    buf_init(&out, PACKET_BYTES_MAX);
    entry_encode_change(&drop, &out);
    apply_stamped(w, &out, 1);
    assert_non_null(machine_find(&w->machine, "main"));
    assert_int_equal(catalog_verdict_of(&w->machine.catalog, &drop.token), 0);
}

static void a_snapshot_keeps_the_epoch(void **state)
{
    struct world *w = *state, other;
    struct buf out;

    raise_epoch(w, 5);
    buf_init(&out, SNAPSHOT_BYTES_MAX);
    assert_int_equal(machine_snapshot(&w->machine, &out), 0);
    world_init(&other);
    assert_int_equal(machine_restore(&other.machine, out.data, out.len), 0);
    assert_int_equal(other.machine.epoch, 5);
    machine_close(&other.machine);
    buf_close(&out);
}

static void other_entries_and_the_epoch_0_are_no_stamps(void **state)
{
    static const uint8_t zero[] = {0x93, ENTRY_TXN, ENTRY_VERSION_STAMPED, 0};
    static const uint8_t part[] = {0x93, ENTRY_PART, ENTRY_VERSION_STAMPED, 1};
    static const uint8_t plain[] = {0x92, ENTRY_PART, ENTRY_VERSION};
    struct entry e;
    struct buf out;

    (void)state;
    assert_int_equal(entry_decode(zero, sizeof zero, &e), ERR_CORRUPT);
    assert_int_equal(entry_decode(part, sizeof part, &e), ERR_VERSION);
    buf_init(&out, PACKET_BYTES_MAX);
    assert_int_equal(entry_encode_stamped(plain, sizeof plain, 1, &out),
                     ERR_CORRUPT);
    buf_close(&out);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_transaction_needs_the_present_epoch_or_no_stamp),
        TEST(the_first_epoch_ends_the_provisional_stamp),
        TEST(a_provisional_stamp_adds_no_field_and_no_version),
        TEST(a_stale_command_gets_no_verdict),
        TEST(a_snapshot_keeps_the_epoch),
        TEST(other_entries_and_the_epoch_0_are_no_stamps),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
