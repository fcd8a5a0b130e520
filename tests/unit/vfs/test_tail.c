/* A page that a transaction adds without writing it keeps the content that
 * tail_read() returned, wherever that content came from. */
#include "tests/unit/vfs/pair.h"
#include "tests/unit/vfs/write_back.h"

#include "vfs/file/apply_internal.h"
#include "vfs/file/tail.h"

enum { SIZE = 1024, SMALL = 4, HOLE = 6, LARGE = 8, OLD = 0x55 };

/* Fills the pages from `first` to the new end with `byte`. */
static void commit(struct apply *a, uint32_t first, uint32_t end, int byte)
{
    uint8_t image[SIZE];
    struct wal_state after;

    memset(image, byte, sizeof image);
    assert_int_equal(apply_begin(a, end), 0);
    for (uint32_t n = first; n <= end; n++) {
        assert_int_equal(apply_page(a, n, image), 0);
    }
    assert_int_equal(apply_commit(a, &after), 0);
}

static void assert_hole(struct apply *a, int byte)
{
    uint8_t image[SIZE];

    assert_int_equal(apply_read(a, HOLE, image), 0);
    assert_int_equal(image[SIZE - 1], byte);
}

static void grow_over_hole(struct pair *p, int byte)
{
    uint8_t image[SIZE];

    assert_int_equal(tail_read(p->a, HOLE, image), 0);
    assert_int_equal(image[SIZE - 1], byte);
    (void)apply_checkpoint(p->a);
    commit(p->a, LARGE, LARGE, 1);
    tail_thaw(p->a);
    assert_int_equal(apply_pages(p->a), LARGE);
    assert_hole(p->a, byte);
    assert_int_equal(apply_checkpoint(p->a), 0);
    assert_hole(p->a, byte);
    assert_int_equal(apply_close(p->a, false), 0);
    pair_open(p); /* This rebuilds the index from the WAL. */
    assert_hole(p->a, byte);
    assert_int_equal(write_back(p->a), 0);
    assert_hole(p->a, byte);
}

static int setup(void **state)
{
    static struct pair p;

    pair_start(&p, SIZE, 0);
    pair_open(&p);
    commit(p.a, 2, LARGE, OLD);
    *state = &p;
    return 0;
}

static int teardown(void **state)
{
    struct pair *p = *state;

    assert_int_equal(apply_close(p->a, false), 0);
    pair_end(p);
    return 0;
}

static void an_old_frame_is_kept(void **state)
{
    struct pair *p = *state;

    commit(p->a, SMALL, SMALL, 1);
    grow_over_hole(p, OLD);
}

static void a_frame_that_a_checkpoint_skipped_comes_back(void **state)
{
    struct pair *p = *state;

    commit(p->a, SMALL, SMALL, 1);
    assert_int_equal(apply_checkpoint(p->a), 0);
    assert_hole(p->a, 0);
    grow_over_hole(p, OLD);
}

static void old_content_of_the_file_is_not_truncated(void **state)
{
    struct pair *p = *state;

    assert_int_equal(write_back(p->a), 0);
    commit(p->a, SMALL, SMALL, 1);
    grow_over_hole(p, OLD);
}

static void a_truncated_page_has_zeros(void **state)
{
    struct pair *p = *state;

    commit(p->a, SMALL, SMALL, 1);
    assert_int_equal(write_back(p->a), 0);
    grow_over_hole(p, 0);
}

int main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(an_old_frame_is_kept),
        T(a_frame_that_a_checkpoint_skipped_comes_back),
        T(old_content_of_the_file_is_not_truncated),
        T(a_truncated_page_has_zeros),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
