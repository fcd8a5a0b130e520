/* The size of store.ring, and the ring of fixed size that format 3 has. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <sys/syscall.h>

#include "consensus/store/store_internal.h"
#include "tests/unit/consensus/store_files.h"

#define MIB ((off_t)1 << 20)

/* If this is not 0, the disk has no space for a larger ring. */
static off_t space;

ssize_t pwrite(int fd, const void *bytes, size_t len, off_t at)
{
    if (space != 0 && at + (off_t)len > space) {
        errno = ENOSPC;
        return -1;
    }
    return syscall(SYS_pwrite64, fd, bytes, len, at);
}

static off_t ring_size(const struct fixture *f)
{
    char path[128];
    struct stat st;

    path_of(f, "store.ring", path);
    assert_int_equal(stat(path, &st), 0);
    return st.st_size;
}

static void append_one(struct fixture *f)
{
    push_append(f, 1, 2, 1, 100);
}

static void assert_only_the_ring_has_it(struct fixture *f)
{
    struct store_group g;

    assert_int_equal(ask(f, "SELECT count(*) FROM log WHERE grp = 1"), 1);
    g = load(f, 1);
    assert_int_equal(g.n, 2);
    store_group_free(&g);
    assert_int_equal(repair_term(f), 0);
}

static void the_size_follows_the_limit_of_the_logs(void **state)
{
    static const off_t sizes[][2] = {{1, 8}, {5, 10}, {500, 64}, {16, 32}};
    struct fixture *f = *state;

    for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++) {
        f->options.log_bytes = (uint64_t)(sizes[i][0] * MIB);
        open_store(f);
        close_store(f);
        assert_int_equal(ring_size(f), sizes[i][1] * MIB);
    }
}

/* The entries lie beyond the end of the smaller ring. */
static void append_ten_mib(struct fixture *f)
{
    f->store->full_until_ms = UINT64_MAX; /* This prevents housekeeping. */
    for (uint64_t i = 2; i < 22; i++) {
        push_append(f, 1, i, 1, MIB / 2);
        sync_all(f);
    }
    f->store->full_until_ms = 0;
}

static void a_ring_is_read_in_the_size_that_it_was_written_in(void **state)
{
    struct fixture *f = *state;

    f->options.log_bytes = 16 * MIB;
    write_and_die(f, append_ten_mib);
    assert_int_equal(ask(f, "SELECT count(*) FROM log WHERE grp = 1"), 1);
    f->options.log_bytes = MIB;
    open_store(f);
    close_store(f);
    assert_int_equal(ask(f, "SELECT count(*) FROM log WHERE grp = 1"), 21);
}

static void a_ring_that_cannot_grow_stays_small(void **state)
{
    struct fixture *f = *state;

    open_store(f);
    close_store(f);
    f->options.log_bytes = 16 * MIB;
    space = 12 * MIB;
    write_and_die(f, append_one);
    space = 0;
    assert_int_equal(ring_size(f), 8 * MIB);
    assert_only_the_ring_has_it(f);
}

/* A batch that copies a full ring first takes longer than others. */
static void copying_the_ring_is_not_taken_for_a_hang(void **state)
{
    struct fixture *f = *state;

    f->options.log_bytes = 16 * MIB;
    open_store(f);
    append_ten_mib(f);
    store_push(f->store, &new_item(f, STORE_CLUSTER, 0)->write);
    assert_false(store_submit(f->store));
    assert_in_range(f->store->file_worker.bytes, 10 * MIB, 11 * MIB);
    f->store->file_worker.begun_us -= 2000000;
    assert_true(store_hangs(f->store));
    sync_all(f);
}

/* ---- format 3 ------------------------------------------------------------ */

/* Writes a record with one entry as the releases up to 0.4.0 do, and returns
 * the block of the next record. */
static uint64_t put_record(int fd, struct record_place place, uint64_t index,
                           size_t blocks)
{
    static uint8_t data[32 * 4096], record[32 * 4096];
    size_t len = blocks * 4096;
    struct raft_entry entry = {
        .term = 1,
        .type = RAFT_COMMAND,
        .buf = {data, len - RECORD_HEADER_BYTES - RECORD_WRITE_BYTES}};
    struct store_write w = {.kind = STORE_APPEND,
                            .group = 1,
                            .index = index,
                            .entries = &entry,
                            .n = 1};
    uint64_t next = place.block + blocks;
    struct list writes;

    memset(data, (int)index, len);
    list_init(&writes);
    list_push(&writes, &w.link);
    assert_int_equal(record_encode(&place, &writes, record), len);
    assert_int_equal(
        pwrite(fd, record, len, (off_t)(place.block % 2048 * 4096)), len);
    return next % 2048 > 2048 - 32 ? next + 2048 - next % 2048 : next;
}

/* store.db has the entries up to 1, whose record is in the second lap. Entry 5
 * begins 41 blocks before the end of that lap, and entry 6 in the next lap. */
static void leave_format_3(struct fixture *f)
{
    struct record_place place = {.block = 2 * 2048 - 41 - 3 * 32 - 1};
    char path[128], sql[80];
    int fd;

    open_store(f);
    place.starts = store_identity(f->store)->starts;
    close_store(f);
    snprintf(sql, sizeof sql, "UPDATE node SET value = %d WHERE key = 'ring'",
             (int)place.block);
    (void)ask(f, sql);
    (void)ask(f, "PRAGMA user_version = 3");
    path_of(f, "store.ring", path);
    fd = open(path, O_WRONLY);
    for (uint64_t index = 1; index <= 9; index++) {
        place.block = put_record(fd, place, index, index == 1 ? 1 : 32);
    }
    assert_int_equal(place.block, 2 * 2048 + 4 * 32);
    close(fd);
}

static void assert_format_3_is_whole(struct fixture *f)
{
    struct store_group g;

    f->options.log_bytes = 16 * MIB;
    g = load(f, 1);
    assert_int_equal(repair_term(f), 0);
    assert_int_equal(g.n, 9);
    for (size_t i = 1; i < g.n; i++) {
        const uint8_t *data = g.entries[i].buf.base;
        assert_int_equal(data[g.entries[i].buf.len - 1], i + 1);
    }
    store_group_free(&g);
}

static void a_killed_node_of_format_3_opens_whole(void **state)
{
    leave_format_3(*state);
    (void)ask(*state, "DELETE FROM node WHERE key = 'ring_blocks'");
    assert_format_3_is_whole(*state);
}

/* An earlier release leaves the key as it is after a rollback. */
static void format_3_ignores_the_size_of_a_later_ring(void **state)
{
    struct fixture *f = *state;

    f->options.log_bytes = 16 * MIB;
    leave_format_3(f);
    assert_format_3_is_whole(f);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_size_follows_the_limit_of_the_logs),
        TEST(a_ring_is_read_in_the_size_that_it_was_written_in),
        TEST(a_ring_that_cannot_grow_stays_small),
        TEST(copying_the_ring_is_not_taken_for_a_hang),
        TEST(a_killed_node_of_format_3_opens_whole),
        TEST(format_3_ignores_the_size_of_a_later_ring),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
