/* Read transactions that keep a node from resetting the WAL. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/copy/consistent_read.h"
#include "node/copy/db_state.h"
#include "replication/database.h"
#include "tests/sim/cluster/calm.h"

/* Node B has no writer, so it also appends the stream in batches. */
static void a_reader_that_never_ends_stops_no_writer(void **state)
{
    struct sim *s = cluster(3, 5);

    (void)state;
    fault_reader(file_of(s, A));
    write_on(s, A, 600);
    assert_int_equal(s->report.file_faults[FAULT_READER], 1);
    reader_end(file_of(s, A));
    write_on(s, A, 600);
    finish(s, B);
}

static void begin_reading(struct sim *s, struct program *reader)
{
    assert_true(program_open(reader, file_of(s, B), false));
    (void)program_begin_read(reader);
}

/* The readers outlast the writer's own breaks, so the node has to pause it. */
static void overlapping_readers_do_not_keep_the_wal_growing(void **state)
{
    struct sim *s = cluster(3, 5);
    const struct database *db = node_db(&s->nodes[B], 0);
    struct guest *writer = s->nodes[A].guests[0];
    uint32_t frames = 0, longest = 0, backfilled;
    struct program readers[2] = {0};
    unsigned older = 0;

    (void)state;
    begin_reading(s, &readers[0]);
    begin_reading(s, &readers[1]);
    while (frames >= longest && frames < 20000) {
        longest = frames;
        if (guest_is_idle(writer)) {
            guest_ask(writer);
        }
        pass(s, 20 * MS);
        apply_frames(db->apply, &frames, &backfilled);
        if (frames != longest || db->wal_limit->until_us != 0) {
            program_close(&readers[older]);
            begin_reading(s, &readers[older]);
            older = 1 - older;
        }
    }
    assert_in_range(longest, 8000, 18000);
    program_close(&readers[0]);
    program_close(&readers[1]);
    finish(s, A);
}

static void on_opened(struct consistent_read *r)
{
    (void)r;
}

static void on_closed(struct consistent_read *r, int rv)
{
    (void)r;
    assert_int_equal(rv, 0);
}

/* Writes on node A for a moment, and returns the length of its WAL. */
static uint32_t write_unpaused(struct sim *s)
{
    const struct database *db = node_db(&s->nodes[A], 0);
    struct guest *writer = s->nodes[A].guests[0];

    if (guest_is_idle(writer)) {
        guest_ask(writer);
    }
    pass(s, MS);
    assert_int_equal(db->wal_limit->until_us, 0);
    assert_true(db->wal.frames < 30000);
    return db->wal.frames;
}

static void the_backlog_of_a_long_copy_pauses_no_writer(void **state)
{
    struct sim *s = cluster(1, 5);
    struct consistent_read copy = {.opened = on_opened, .closed = on_closed};

    (void)state;
    consistent_read_begin(&s->nodes[A].node, node_db(&s->nodes[A], 0), &copy);
    pass(s, 4 * SECOND);
    while (write_unpaused(s) < 13000) {
    }
    consistent_read_end(&copy);
    while (write_unpaused(s) >= 13000) {
    }
    finish(s, A);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_reader_that_never_ends_stops_no_writer),
        cmocka_unit_test(overlapping_readers_do_not_keep_the_wal_growing),
        cmocka_unit_test(the_backlog_of_a_long_copy_pauses_no_writer),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
