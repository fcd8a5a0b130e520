/* The chain buffer, used as the node and its sessions use it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "tests/seeds.h"
#include "vfs/shared/chain_buffer.h"
#include "vfs/shared/turn_word.h"

#define SEED_TXID 100u
#define LARGE_PAGE 65536u

struct fixture {
    struct chain_buffer buffer;
    struct chain_pages pages;
    uint32_t records, page_size;
    uint64_t txid;
    struct session_chain chain; /* This is the result of the last read. */
    void *memory;
};

/* Starts a chain whose record number `index` holds page 1. Every byte of an
 * image is the lowest byte of its transaction's txid. */
static void seed(struct fixture *f, uint32_t index, uint32_t page_size)
{
    static const uint8_t numbers[4] = {1};
    const struct session_chain chain = {
        .link = {.db = {{5}}, .token = {1, 2, 3, 4}, .txid = SEED_TXID},
        .page_size = page_size,
        .db_pages = 500,
        .count = 1,
        .numbers = numbers,
        .images = f->pages.images};

    memset(f->pages.images, SEED_TXID, page_size);
    chain_buffer_seed(&f->buffer, index, &chain);
    chain_buffer_advance(&f->buffer, SEED_TXID - 1, 777);
    f->records = (index + 1) & TURN_RECORDS_MASK;
    f->page_size = page_size;
    f->txid = SEED_TXID;
}

static int setup(void **state)
{
    struct fixture *f = aligned_alloc(_Alignof(struct fixture), sizeof *f);

    *state = memset(f, 0, sizeof *f);
    seed(f, 0, 512);
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    free(f->memory);
    free(f);
    return 0;
}

/* Appends a transaction that writes `count` pages from number `first` on. */
static bool append(struct fixture *f, uint32_t first, uint32_t count)
{
    struct chain_record r = {.txid = f->txid + 1,
                             .sequence = 9,
                             .session = 8,
                             .db_pages = 501,
                             .count = count};

    if (!chain_buffer_append(&f->buffer, f->records, f->page_size, &r)) {
        return false;
    }
    memset(f->pages.images, (uint8_t)r.txid, f->page_size);
    for (uint32_t i = 0; i < count; i++) {
        chain_buffer_put(&f->buffer, f->page_size, r.first + i, first + i,
                         f->pages.images);
    }
    f->records = (f->records + 1) & TURN_RECORDS_MASK;
    f->txid++;
    return true;
}

static bool read_chain(struct fixture *f)
{
    free(f->memory);
    f->memory = chain_buffer_read(&f->buffer, f->records, &f->chain);
    return f->memory != NULL;
}

static bool get_last(struct fixture *f, struct chain_record *r)
{
    return chain_buffer_get(&f->buffer, f->records - 1, f->page_size, r,
                            &f->pages);
}

static void assert_written_by(const struct fixture *f, uint32_t number,
                              uint64_t txid)
{
    const struct session_chain *c = &f->chain;
    size_t i = 0;

    while (i < c->count && get_le32(c->numbers + 4 * i) != number) {
        i++;
    }
    assert_true(i < c->count);
    assert_int_equal(c->images[i * c->page_size], (uint8_t)txid);
    assert_int_equal(c->images[(i + 1) * c->page_size - 1], (uint8_t)txid);
}

static void the_layout_is_the_documented_one(void **state)
{
    (void)state;
    assert_int_equal(offsetof(struct slot_page, turn_start), 208);
    assert_int_equal(offsetof(struct slot_page, turn), 216);
    assert_int_equal(turn_ticket(3, 5), 0x3a0000005);
    assert_int_equal(sizeof(struct chain_record), 32);
    assert_int_equal(offsetof(struct chain_buffer, records), 48);
    assert_int_equal(offsetof(struct chain_buffer, numbers), 2096);
    assert_int_equal(offsetof(struct chain_buffer, images), 2624);
    assert_int_equal(sizeof(struct chain_buffer), 2624 + 512 * 1024);
}

static void the_newest_image_of_each_page_wins(void **state)
{
    struct fixture *f = *state;

    assert_true(append(f, 2, 3) && append(f, 3, 1) && read_chain(f));
    assert_int_equal(f->chain.count, 4);
    assert_written_by(f, 1, SEED_TXID);
    assert_written_by(f, 2, SEED_TXID + 1);
    assert_written_by(f, 3, SEED_TXID + 2);
    assert_written_by(f, 4, SEED_TXID + 1);
    assert_int_equal(f->chain.link.txid, SEED_TXID + 2);
    assert_int_equal(f->chain.link.sure_txid, SEED_TXID - 1);
    assert_int_equal(f->chain.link.token.session, 8);
    assert_int_equal(f->chain.link.token.sequence, 9);
    assert_int_equal(f->chain.db_pages, 501);
    assert_int_equal(f->chain.until_us, 777);
}

static void pages_that_the_file_has_are_left_out(void **state)
{
    struct fixture *f = *state;

    assert_true(append(f, 2, 1));
    chain_buffer_advance(&f->buffer, SEED_TXID, 0);
    assert_true(read_chain(f));
    assert_int_equal(f->chain.count, 1);
    chain_buffer_advance(&f->buffer, f->txid, 0);
    assert_true(read_chain(f));
    assert_int_equal(f->chain.count, 0);
    assert_int_equal(f->chain.link.sure_txid, f->txid - 1);
}

static void a_seed_hides_the_records_of_a_failed_chain(void **state)
{
    struct fixture *f = *state;

    assert_true(append(f, 2, 1) && append(f, 3, 1) && append(f, 4, 1));
    seed(f, f->records, 512);
    assert_true(read_chain(f));
    assert_int_equal(f->chain.count, 1);
    assert_written_by(f, 1, SEED_TXID);
}

static void both_rings_and_the_count_of_records_wrap_around(void **state)
{
    struct fixture *f = *state;
    struct chain_record r;

    seed(f, TURN_RECORDS_MASK - CHAIN_BUFFER_RECORDS, 512);
    assert_true(append(f, 2, 3));
    for (uint32_t i = 1; i < 3 * CHAIN_BUFFER_RECORDS; i++) {
        chain_buffer_advance(&f->buffer, f->txid - 1, 0);
        assert_true(append(f, 2 + i, 3) && read_chain(f) && get_last(f, &r));
        assert_int_equal(f->chain.count, 4);
        assert_written_by(f, 1 + i, f->txid - 1);
        assert_int_equal(r.txid, f->txid);
        for (size_t n = 0; n < 3; n++) {
            assert_written_by(f, 2 + i + (uint32_t)n, f->txid);
            assert_int_equal(get_le32(f->pages.numbers + 4 * n), 2 + i + n);
            assert_int_equal(f->pages.images[512 * n], (uint8_t)f->txid);
        }
    }
}

static void fill_ring(struct fixture *f, uint32_t page_size, uint32_t slots)
{
    seed(f, 0, page_size);
    assert_true(append(f, 2, slots / 2 - 1) && append(f, 2, slots / 2 - 1));
    assert_false(append(f, 2, 2));
    assert_true(append(f, 2, 1));
    assert_false(append(f, 2, 1));
    assert_true(read_chain(f));
    assert_written_by(f, 1, SEED_TXID);
    chain_buffer_advance(&f->buffer, SEED_TXID, 0);
    assert_false(append(f, 2, 2));
    assert_true(append(f, 2, 1));
}

static void a_full_ring_refuses_until_the_file_advances(void **state)
{
    fill_ring(*state, 512, CHAIN_BUFFER_PAGES);
    fill_ring(*state, LARGE_PAGE, CHAIN_BUFFER_BYTES / LARGE_PAGE);
}

static void exceed_pages(struct fixture *f, uint32_t page_size, uint32_t most)
{
    struct chain_record r;

    seed(f, 0, page_size); /* The limit holds for one record. */
    assert_true(append(f, 1, most) && read_chain(f) && get_last(f, &r));
    seed(f, 0, page_size);
    assert_true(append(f, 1, most + 1));
    assert_false(get_last(f, &r));
    assert_false(read_chain(f));
    seed(f, 0, page_size); /* It also holds for all records together. */
    assert_true(append(f, 2, most - 1) && read_chain(f));
    assert_int_equal(f->chain.count, most);
    assert_true(append(f, most + 1, 1));
    assert_false(read_chain(f));
}

static void one_page_over_the_limit_is_not_read(void **state)
{
    exceed_pages(*state, 512, CHAIN_PAGES_MAX);
    exceed_pages(*state, LARGE_PAGE, CHAIN_BYTES_MAX / LARGE_PAGE);
}

static void no_turn_follows_a_chain_of_the_maximum_length(void **state)
{
    struct fixture *f = *state;

    for (unsigned length = 1; length < CHAIN_LENGTH_MAX; length++) {
        assert_true(read_chain(f));
        assert_written_by(f, 1, SEED_TXID);
        assert_true(append(f, 2, 1));
    }
    assert_false(read_chain(f));
}

static void an_invalid_page_size_is_not_read(void **state)
{
    static const uint32_t sizes[] = {0, 256, 513, 2 * LARGE_PAGE};
    struct fixture *f = *state;

    for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        f->buffer.page_size = sizes[i];
        assert_false(read_chain(f));
    }
}

static void one_notice_is_sent_until_the_node_looks(void **state)
{
    struct fixture *f = *state;

    assert_true(chain_buffer_must_notify(&f->buffer));
    assert_false(chain_buffer_must_notify(&f->buffer));
    chain_buffer_expect_notice(&f->buffer);
    assert_true(chain_buffer_must_notify(&f->buffer));
}

/* Only a few bytes change, so that many reads get past the first checks. */
static void random_bytes_keep_every_access_within_bounds(void **state)
{
    struct fixture *f = *state;
    uint8_t *bytes = (uint8_t *)&f->buffer;
    size_t span = offsetof(struct chain_buffer, records[4]);
    unsigned random = 1, rounds = seeds(5000), read = 0;

    for (unsigned i = 0; i < rounds; i++) {
        struct chain_record r;

        seed(f, 0, 512u << i % 8);
        assert_true(append(f, 2, 2) && append(f, 3, 1));
        for (unsigned n = 0; n <= i % 64; n++) {
            size_t at = (size_t)rand_r(&random) % span;
            bytes[at] = (uint8_t)rand_r(&random);
        }
        if (get_last(f, &r)) {
            assert_true(r.count <= CHAIN_PAGES_MAX);
            assert_true((uint64_t)r.count * f->page_size <= CHAIN_BYTES_MAX);
        }
        if (read_chain(f)) {
            assert_true(f->chain.count <= CHAIN_PAGES_MAX);
            assert_true(f->chain.count * f->chain.page_size <= CHAIN_BYTES_MAX);
            read++;
        }
        (void)append(f, 2, 2);
    }
    assert_in_range(read, 1, rounds - 1);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_layout_is_the_documented_one),
        TEST(the_newest_image_of_each_page_wins),
        TEST(pages_that_the_file_has_are_left_out),
        TEST(a_seed_hides_the_records_of_a_failed_chain),
        TEST(both_rings_and_the_count_of_records_wrap_around),
        TEST(a_full_ring_refuses_until_the_file_advances),
        TEST(one_page_over_the_limit_is_not_read),
        TEST(no_turn_follows_a_chain_of_the_maximum_length),
        TEST(an_invalid_page_size_is_not_read),
        TEST(one_notice_is_sent_until_the_node_looks),
        TEST(random_bytes_keep_every_access_within_bounds),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
