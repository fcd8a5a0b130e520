/* The capture of WAL writes, fed by hand, and the pages of a new database. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/bytes.h"
#include "base/err.h"
#include "vfs/capture/guest_capture.h"
#include "vfs/client/guest_new.h"

#define PAGE 512
#define PAGES_MAX 64
#define WAL_BYTES (32 + PAGES_MAX * (24 + PAGE))

/* What was proposed, and the WAL as it would be on disk. */
struct recorder {
    struct capture c;
    struct capture_answer answer;
    int refuse;
    unsigned proposals;
    uint32_t db_pages, count, last_frame;
    uint32_t numbers[PAGES_MAX];
    uint8_t firsts[PAGES_MAX]; /* first byte of each image */
    uint8_t wal[WAL_BYTES];
};

static int note_proposal(void *arg, const struct proposal *p, uint32_t frame)
{
    struct recorder *r = arg;
    uint8_t image[PAGE];

    r->proposals++;
    r->db_pages = p->db_pages;
    r->count = p->count;
    r->last_frame = frame;
    for (uint32_t i = 0; i < p->count && i < PAGES_MAX; i++) {
        r->numbers[i] = p->pages[i].number;
        if (p->pages[i].image == NULL) {
            assert_int_equal(p->read(p->arg, p->pages[i].frame, image), 0);
        }
        r->firsts[i] =
            p->pages[i].image == NULL ? image[0] : p->pages[i].image[0];
    }
    return r->refuse;
}

static int64_t frame_at(uint32_t frame)
{
    return 32 + (int64_t)(frame - 1) * (24 + PAGE);
}

static int read_wal(void *arg, uint32_t frame, uint8_t *image)
{
    struct recorder *r = arg;

    memcpy(image, r->wal + frame_at(frame) + 24, PAGE);
    return 0;
}

/* `state` names the order in which SQLite writes. */
static struct recorder *recorder_new(void **state)
{
    const enum capture_order *order = *state;
    struct recorder *r = calloc(1, sizeof *r);
    struct capture_hooks hooks = {note_proposal, read_wal, r};

    capture_init(&r->c, &hooks, *order);
    return r;
}

static void recorder_free(struct recorder *r)
{
    capture_close(&r->c);
    free(r);
}

/* A write of SQLite's, and what it makes of the file. */
static enum capture_step put(struct recorder *r, const uint8_t *bytes,
                             size_t len, int64_t offset)
{
    capture_write(&r->c, bytes, len, offset, &r->answer);
    if (r->answer.step == CAPTURE_PASS) {
        memcpy(r->wal + offset, bytes, len);
    } else if (r->answer.step == CAPTURE_JOIN) {
        memcpy(r->wal + r->answer.offset, r->answer.bytes, r->answer.len);
    }
    return r->answer.step;
}

static enum capture_step header(struct recorder *r, uint32_t frame,
                                uint32_t page, uint32_t db_pages)
{
    uint8_t bytes[24] = {0};

    put_be32(bytes, page);
    put_be32(bytes + 4, db_pages);
    return put(r, bytes, sizeof bytes, frame_at(frame));
}

static enum capture_step page(struct recorder *r, uint32_t frame, uint8_t fill)
{
    uint8_t bytes[PAGE];

    memset(bytes, fill, sizeof bytes);
    return put(r, bytes, sizeof bytes, frame_at(frame) + 24);
}

/* Both parts of a frame; the answer to the second. */
static enum capture_step both(struct recorder *r, uint32_t frame,
                              uint32_t number, uint8_t fill, uint32_t db_pages)
{
    if (r->c.order == CAPTURE_PAGE_FIRST) {
        page(r, frame, fill);
        return header(r, frame, number, db_pages);
    }
    header(r, frame, number, db_pages);
    return page(r, frame, fill);
}

static void write_frame(struct recorder *r, uint32_t frame, uint32_t number,
                        uint8_t fill)
{
    const uint8_t *written = r->wal + frame_at(frame);

    assert_int_equal(both(r, frame, number, fill, 0), CAPTURE_JOIN);
    assert_false(r->answer.commit);
    assert_int_equal(get_be32(written), number);
    assert_int_equal(written[24], fill);
    assert_int_equal(written[24 + PAGE - 1], fill);
}

static void commit(struct recorder *r, uint32_t frame, uint32_t number,
                   uint8_t fill, uint32_t db_pages)
{
    assert_int_equal(both(r, frame, number, fill, db_pages), CAPTURE_JOIN);
    assert_true(r->answer.commit);
}

static void header_and_page_are_written_together(void **state)
{
    struct recorder *r = recorder_new(state);

    capture_lock(&r->c, PAGE);
    commit(r, 5, 3, 'x', 9);
    assert_int_equal(r->answer.len, 24 + PAGE);
    assert_int_equal(r->answer.offset, frame_at(5));
    assert_int_equal(get_be32(r->answer.bytes), 3);
    assert_int_equal(r->answer.bytes[24], 'x');
    assert_int_equal(r->last_frame, 5);
    assert_true(capture_unlock(&r->c));
    recorder_free(r);
}

static void the_last_frame_of_a_page_counts(void **state)
{
    struct recorder *r = recorder_new(state);

    capture_lock(&r->c, PAGE);
    write_frame(r, 1, 7, 'a');
    write_frame(r, 2, 2, 'b');
    assert_int_equal(page(r, 2, 'B'), CAPTURE_PASS); /* in place */
    write_frame(r, 3, 9, 'c');                       /* beyond the new size */
    commit(r, 4, 7, 'A', 8);
    assert_int_equal(r->count, 2);
    assert_int_equal(r->db_pages, 8);
    assert_int_equal(r->numbers[0], 2);
    assert_int_equal(r->firsts[0], 'B');
    assert_int_equal(r->numbers[1], 7);
    assert_int_equal(r->firsts[1], 'A');
    recorder_free(r);
}

static void a_lower_frame_takes_back_what_came_after_it(void **state)
{
    struct recorder *r = recorder_new(state);

    capture_lock(&r->c, PAGE);
    write_frame(r, 1, 1, 'a');
    write_frame(r, 2, 2, 'b');
    write_frame(r, 3, 3, 'c');
    write_frame(r, 2, 4, 'd');
    commit(r, 3, 5, 'e', 5);
    assert_int_equal(r->count, 3);
    assert_int_equal(r->numbers[0], 1);
    assert_int_equal(r->numbers[1], 4);
    assert_int_equal(r->numbers[2], 5);
    recorder_free(r);
}

/* With either order one part comes twice and the other once: a page in place,
 * and, after ROLLBACK TO, another frame at the same number. */
static void a_page_in_place_may_be_taken_back_at_once(void **state)
{
    struct recorder *r = recorder_new(state);

    capture_lock(&r->c, PAGE);
    write_frame(r, 1, 1, 'a');
    write_frame(r, 2, 2, 'b');
    write_frame(r, 3, 3, 'c');
    assert_int_equal(page(r, 2, 'B'), CAPTURE_PASS);
    write_frame(r, 2, 4, 'd');
    assert_int_equal(page(r, 1, 'A'), CAPTURE_PASS);
    commit(r, 3, 5, 'e', 5);
    assert_int_equal(r->count, 3);
    assert_int_equal(r->firsts[0], 'A');
    assert_int_equal(r->numbers[1], 4);
    assert_int_equal(r->firsts[1], 'd');
    assert_int_equal(r->numbers[2], 5);
    recorder_free(r);
}

static void a_commit_frame_may_take_back_others(void **state)
{
    struct recorder *r = recorder_new(state);

    r->c.buffered_max = 2 * PAGE; /* the images are in the WAL only */
    capture_lock(&r->c, PAGE);
    write_frame(r, 1, 1, 'a');
    write_frame(r, 2, 2, 'b');
    write_frame(r, 3, 3, 'c');
    commit(r, 2, 4, 'd', 4);
    assert_int_equal(r->last_frame, 2);
    assert_int_equal(r->count, 2);
    assert_int_equal(r->firsts[0], 'a');
    assert_int_equal(r->firsts[1], 'd');
    recorder_free(r);
}

static void images_beyond_the_bound_are_read_back(void **state)
{
    struct recorder *r = recorder_new(state);

    r->c.buffered_max = 3 * PAGE;
    capture_lock(&r->c, PAGE);
    for (uint32_t i = 1; i <= 20; i++) {
        write_frame(r, i, i, (uint8_t)i);
    }
    assert_int_equal(page(r, 2, 'X'), CAPTURE_PASS);
    write_frame(r, 20, 30, 'Y');
    commit(r, 21, 3, 'Z', 30);
    assert_int_equal(r->count, 20);
    assert_int_equal(r->firsts[0], 1);
    assert_int_equal(r->firsts[1], 'X');
    assert_int_equal(r->firsts[2], 'Z');
    assert_int_equal(r->numbers[19], 30);
    assert_int_equal(r->firsts[19], 'Y');
    recorder_free(r);
}

static void a_refused_transaction_is_not_written(void **state)
{
    struct recorder *r = recorder_new(state);

    r->refuse = ERR_CONFLICT;
    capture_lock(&r->c, PAGE);
    assert_int_equal(both(r, 1, 1, 'a', 1), CAPTURE_FAIL);
    assert_true(r->answer.commit);
    assert_int_equal(r->answer.err, ERR_CONFLICT);
    for (size_t i = 0; i < WAL_BYTES; i++) {
        assert_int_equal(r->wal[i], 0);
    }
    assert_int_equal(header(r, 1, 1, 1), CAPTURE_FAIL);
    assert_int_equal(page(r, 1, 'a'), CAPTURE_FAIL);
    assert_int_equal(r->proposals, 1);
    assert_false(capture_unlock(&r->c));
    recorder_free(r);
}

static void after_acceptance_everything_passes(void **state)
{
    struct recorder *r = recorder_new(state);

    capture_lock(&r->c, PAGE);
    commit(r, 1, 1, 'a', 1);
    assert_int_equal(header(r, 1, 1, 1), CAPTURE_PASS);
    assert_int_equal(page(r, 2, 'p'), CAPTURE_PASS);
    assert_int_equal(r->proposals, 1);
    recorder_free(r);
}

static void a_write_without_the_lock_fails(void **state)
{
    struct recorder *r = recorder_new(state);

    assert_int_equal(header(r, 1, 1, 1), CAPTURE_FAIL);
    capture_lock(&r->c, PAGE);
    capture_unlock(&r->c);
    assert_int_equal(page(r, 1, 'a'), CAPTURE_FAIL);
    recorder_free(r);
}

static void writes_that_fit_no_frame_fail(void **state)
{
    static const uint8_t bytes[PAGE];
    struct recorder *r = recorder_new(state);

    capture_lock(&r->c, PAGE);
    capture_write(&r->c, bytes, 24, frame_at(2) + 1, &r->answer);
    assert_int_equal(r->answer.step, CAPTURE_FAIL);
    capture_write(&r->c, bytes, 100, frame_at(1) + 24, &r->answer);
    assert_int_equal(r->answer.step, CAPTURE_FAIL);
    write_frame(r, 4, 1, 'a');
    assert_int_equal(both(r, 3, 1, 'b', 0), CAPTURE_FAIL); /* not its own */
    assert_int_equal(both(r, 6, 1, 'b', 0), CAPTURE_FAIL); /* leaves a gap */
    capture_lock(&r->c, 0);
    assert_int_equal(both(r, 1, 1, 'b', 0), CAPTURE_FAIL); /* no page size */
    recorder_free(r);
}

static void parts_in_the_other_order_fail(void **state)
{
    struct recorder *r = recorder_new(state);
    bool page_first = r->c.order == CAPTURE_PAGE_FIRST;

    capture_lock(&r->c, PAGE);
    assert_int_equal(page_first ? header(r, 1, 1, 0) : page(r, 1, 'a'),
                     CAPTURE_FAIL);
    write_frame(r, 1, 1, 'a');
    assert_int_equal(page_first ? header(r, 2, 1, 0) : page(r, 2, 'b'),
                     CAPTURE_FAIL);
    assert_int_equal(r->proposals, 0);
    recorder_free(r);
}

static void first_parts_without_the_second_fail(void **state)
{
    struct recorder *r = recorder_new(state);
    bool page_first = r->c.order == CAPTURE_PAGE_FIRST;

    capture_lock(&r->c, PAGE);
    assert_int_equal(page_first ? page(r, 1, 'a') : header(r, 1, 1, 0),
                     CAPTURE_HELD);
    assert_int_equal(page_first ? page(r, 2, 'b') : header(r, 2, 2, 0),
                     CAPTURE_FAIL);
    recorder_free(r);
}

static void a_new_log_brings_its_page_size(void **state)
{
    uint8_t wal_header[32] = {0};
    struct recorder *r = recorder_new(state);

    capture_lock(&r->c, 0);
    put_be32(wal_header + 8, PAGE);
    capture_write(&r->c, wal_header, sizeof wal_header, 0, &r->answer);
    assert_int_equal(r->answer.step, CAPTURE_PASS);
    commit(r, 1, 1, 'a', 1);
    assert_int_equal(r->count, 1);
    recorder_free(r);
}

static void frames_without_a_checksum_are_remembered(void **state)
{
    uint8_t bytes[24] = {0};
    struct recorder *r = recorder_new(state);

    capture_lock(&r->c, PAGE);
    put_be32(bytes, 1);
    bytes[23] = 1; /* a checksum */
    if (r->c.order == CAPTURE_PAGE_FIRST) {
        page(r, 1, 'a');
    }
    put(r, bytes, sizeof bytes, frame_at(1));
    if (r->c.order == CAPTURE_HEADER_FIRST) {
        page(r, 1, 'a');
    }
    write_frame(r, 2, 2, 'a');
    assert_false(capture_unsummed(&r->c, 0));
    assert_false(capture_unsummed(&r->c, 1));
    assert_true(capture_unsummed(&r->c, 2));
    assert_true(capture_unsummed(&r->c, 99));
    assert_int_equal(capture_last(&r->c), 2);
    if (r->c.order == CAPTURE_PAGE_FIRST) { /* ROLLBACK TO replaces frame 2. */
        page(r, 2, 'b');
    }
    put(r, bytes, sizeof bytes, frame_at(2));
    if (r->c.order == CAPTURE_HEADER_FIRST) {
        page(r, 2, 'b');
    }
    assert_false(capture_unsummed(&r->c, 99));
    recorder_free(r);
}

static int check_many_pages(void *arg, const struct proposal *p, uint32_t frame)
{
    *(uint32_t *)arg = p->count;
    for (uint32_t i = 0; i < p->count; i++) {
        assert_int_equal(p->pages[i].number, i + 1);
        assert_int_equal(p->pages[i].frame, frame - i);
        assert_true((p->pages[i].image != NULL) == (i == 0));
    }
    return 0;
}

/* The frames are discarded, so this needs no disk space. */
static void a_transaction_may_exceed_one_gib(void **state)
{
    static const uint8_t image[65536];
    const uint32_t count = 16500;
    uint32_t proposed = 0;
    struct capture_hooks hooks = {check_many_pages, NULL, &proposed};
    struct capture_answer answer;
    struct capture c;

    (void)state;
    capture_init(&c, &hooks, CAPTURE_HEADER_FIRST);
    capture_lock(&c, sizeof image);
    for (uint32_t i = 0; i < count; i++) {
        int64_t offset = (int64_t)wal_frame_offset(sizeof image, 100000 + i);
        uint8_t bytes[24] = {0};

        put_be32(bytes, count - i);
        put_be32(bytes + 4, i + 1 == count ? count : 0);
        capture_write(&c, bytes, sizeof bytes, offset, &answer);
        capture_write(&c, image, sizeof image, offset + 24, &answer);
        assert_int_equal(answer.step, CAPTURE_JOIN);
    }
    assert_int_equal(proposed, count);
    capture_close(&c);
}

/* ---- a database that is being created ------------------------------------ */

static void held_pages_are_read_back_with_holes_as_zeros(void **state)
{
    struct guest_new n;
    struct proposal p;
    uint8_t image[PAGE];
    uint8_t bytes[3 * PAGE];

    (void)state;
    guest_new_init(&n);
    guest_new_begin(&n, "/tmp/new.db");
    assert_int_equal(guest_new_read(&n, bytes, 16, 0), ERR_SHORT);
    memset(image, 'a', PAGE);
    assert_int_equal(guest_new_write(&n, image, PAGE, 0), 0);
    assert_int_equal(guest_new_write(&n, image, PAGE, 2 * PAGE), 0);
    assert_int_equal(n.size, 3 * PAGE);
    assert_int_equal(guest_new_read(&n, bytes, 3 * PAGE, 0), 0);
    assert_int_equal(bytes[PAGE - 1], 'a');
    assert_int_equal(bytes[PAGE], 0);
    assert_int_equal(bytes[2 * PAGE], 'a');
    assert_int_equal(guest_new_read(&n, bytes, 16, 3 * PAGE - 8), ERR_SHORT);
    assert_int_equal(bytes[7], 'a');
    assert_int_equal(bytes[8], 0);
    assert_int_equal(guest_new_proposal(&n, &p), 0);
    assert_int_equal(p.count, 3);
    assert_int_equal(p.read(p.arg, p.pages[0].frame, image), 0);
    assert_int_equal(image[18], 2);
    assert_int_equal(p.read(p.arg, p.pages[1].frame, image), 0);
    assert_int_equal(image[0], 0);
    free((void *)(uintptr_t)p.pages);
    guest_new_truncate(&n, PAGE);
    assert_int_equal(guest_new_read(&n, bytes, PAGE, PAGE), ERR_SHORT);
    guest_new_close(&n);
}

#define LARGE_PAGE 65536

static void hold(struct guest_new *n, uint32_t number, uint8_t fill)
{
    static uint8_t image[LARGE_PAGE];

    memset(image, fill, sizeof image);
    assert_int_equal(
        guest_new_write(n, image, sizeof image, (number - 1LL) * LARGE_PAGE),
        0);
}

static uint8_t last_byte_of(const struct guest_new *n, uint32_t number)
{
    uint8_t byte;

    assert_int_equal(
        guest_new_read(n, &byte, 1, (int64_t)number * LARGE_PAGE - 1), 0);
    return byte;
}

/* The file is sparse. */
static void a_new_database_of_5_gib_is_proposed_without_its_lock_page(
    void **state)
{
    static const uint8_t image[LARGE_PAGE];
    const uint32_t last = 81920, lock_page = 16385;
    struct stat file, directory;
    struct guest_new n;
    struct proposal p;

    (void)state;
    guest_new_init(&n);
    guest_new_begin(&n, "/tmp/new.db");
    hold(&n, last, 'z');
    hold(&n, 1, 'a');
    assert_int_equal(n.head_bytes, NEW_HEAD_BYTES);
    assert_int_equal(fstat(n.tail, &file), 0);
    assert_int_equal(stat("/tmp", &directory), 0);
    assert_int_equal(file.st_dev, directory.st_dev);
    assert_int_equal(last_byte_of(&n, last), 'z');
    assert_int_equal(last_byte_of(&n, last - 1), 0);
    assert_int_equal(guest_new_proposal(&n, &p), 0);
    assert_int_equal(p.db_pages, last);
    assert_int_equal(p.count, last - 1);
    assert_int_equal(p.pages[lock_page - 2].number, lock_page - 1);
    assert_int_equal(p.pages[lock_page - 1].number, lock_page + 1);
    free((void *)(uintptr_t)p.pages);
    assert_int_equal(guest_new_write(&n, image, 512, 0), ERR_CORRUPT);
    assert_int_equal(guest_new_write(&n, image, LARGE_PAGE, 17), ERR_CORRUPT);
    guest_new_close(&n);
}

static void truncate_and_extend(const char *path, uint32_t kept)
{
    struct guest_new n;

    guest_new_init(&n);
    guest_new_begin(&n, path);
    for (uint32_t i = 1; i <= 70; i++) {
        hold(&n, i, (uint8_t)i);
    }
    assert_int_equal(guest_new_truncate(&n, (int64_t)kept * LARGE_PAGE), 0);
    hold(&n, 71, 71);
    for (uint32_t i = 1; i <= 71; i++) {
        assert_int_equal(last_byte_of(&n, i), i <= kept || i == 71 ? i : 0);
    }
    guest_new_close(&n);
}

/* The head ends with page 64. */
static void truncated_pages_do_not_return(void **state)
{
    (void)state;
    truncate_and_extend("/tmp/new.db", 0);
    for (uint32_t kept = 63; kept <= 65; kept++) {
        truncate_and_extend("/tmp/new.db", kept);
    }
}

static void pages_are_held_where_no_file_can_be_created(void **state)
{
    (void)state;
    truncate_and_extend("/dev/null/new.db", 66);
}

static void taken_pages_free_their_disk_space(void **state)
{
    static uint8_t image[LARGE_PAGE];
    struct guest_new n;
    struct stat st;

    (void)state;
    guest_new_init(&n);
    guest_new_begin(&n, "/tmp/new.db");
    for (uint32_t i = 1; i <= 270; i++) {
        hold(&n, i, (uint8_t)i);
    }
    for (uint32_t i = 1; i <= 270; i++) {
        uint32_t number = i % 270 + 1; /* Page 1 is last. */

        assert_int_equal(guest_new_take(&n, number, image), 0);
        assert_int_equal(image[LARGE_PAGE - 1], (uint8_t)number);
    }
    assert_int_equal(fstat(n.tail, &st), 0);
    assert_true(st.st_blocks * 512 < 4 << 20);
    guest_new_close(&n);
}

/* A test with SQLite as it writes up to 3.54, and since. */
#define IN_BOTH_ORDERS(test)                                \
    {#test ": header first", test, NULL, NULL, &up_to_354}, \
    {                                                       \
#test ": page first", test, NULL, NULL, &since_355  \
    }

int main(void)
{
    static enum capture_order up_to_354 = CAPTURE_HEADER_FIRST;
    static enum capture_order since_355 = CAPTURE_PAGE_FIRST;
    const struct CMUnitTest tests[] = {
        IN_BOTH_ORDERS(header_and_page_are_written_together),
        IN_BOTH_ORDERS(the_last_frame_of_a_page_counts),
        IN_BOTH_ORDERS(a_lower_frame_takes_back_what_came_after_it),
        IN_BOTH_ORDERS(a_page_in_place_may_be_taken_back_at_once),
        IN_BOTH_ORDERS(a_commit_frame_may_take_back_others),
        IN_BOTH_ORDERS(images_beyond_the_bound_are_read_back),
        IN_BOTH_ORDERS(a_refused_transaction_is_not_written),
        IN_BOTH_ORDERS(after_acceptance_everything_passes),
        IN_BOTH_ORDERS(a_write_without_the_lock_fails),
        IN_BOTH_ORDERS(writes_that_fit_no_frame_fail),
        IN_BOTH_ORDERS(parts_in_the_other_order_fail),
        IN_BOTH_ORDERS(first_parts_without_the_second_fail),
        IN_BOTH_ORDERS(a_new_log_brings_its_page_size),
        IN_BOTH_ORDERS(frames_without_a_checksum_are_remembered),
        cmocka_unit_test(held_pages_are_read_back_with_holes_as_zeros),
        cmocka_unit_test(a_transaction_may_exceed_one_gib),
        cmocka_unit_test(
            a_new_database_of_5_gib_is_proposed_without_its_lock_page),
        cmocka_unit_test(truncated_pages_do_not_return),
        cmocka_unit_test(pages_are_held_where_no_file_can_be_created),
        cmocka_unit_test(taken_pages_free_their_disk_space),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
