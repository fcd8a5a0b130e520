/* The slot word between a session and its node, and between two processes. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "vfs/shared/slot_word.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#define ME 7u
#define OTHER 8u

static struct position base; /* of an offer */

struct fixture {
    char folder[64];
    char path[96];
    int fd;
    struct slot_page *page;
};

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);

    snprintf(f->folder, sizeof f->folder, "/tmp/marmot-slot-XXXXXX");
    if (mkdtemp(f->folder) == NULL) {
        return -1;
    }
    snprintf(f->path, sizeof f->path, "%s/slot", f->folder);
    f->fd = slot_page_open(f->path, true, &f->page);
    if (f->fd >= 0) {
        slot_allow(f->page, 100);
    }
    *state = f;
    return f->fd < 0 ? -1 : 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    slot_page_close(f->fd, f->page);
    unlink(f->path);
    rmdir(f->folder);
    free(f);
    return 0;
}

static void a_slot_that_is_left_is_kept_and_can_be_taken_again(void **state)
{
    struct fixture *f = *state;

    slot_grant(f->page, ME);
    assert_false(slot_is_kept(f->page, ME));
    assert_false(slot_leave(f->page, ME, true));
    assert_true(slot_is_kept(f->page, ME));
    assert_int_equal(slot_state_of(f->page, ME), SLOT_KEPT);
    assert_int_equal(slot_state_of(f->page, OTHER), SLOT_FREE);
    assert_false(slot_retake(f->page, OTHER, 1, &base));
    assert_true(slot_retake(f->page, ME, 1, &base));
    assert_false(slot_retake(f->page, ME, 1, &base));
    assert_int_equal(slot_state_of(f->page, ME), SLOT_OWNED);
}

static void a_slot_is_kept_for_a_time_only(void **state)
{
    struct fixture *f = *state;

    slot_grant(f->page, ME);
    slot_leave(f->page, ME, true);
    assert_false(slot_retake(f->page, ME, 100, &base));
    slot_allow(f->page, 200);
    assert_true(slot_retake(f->page, ME, 199, &base));
}

static void sessions_rest_until_the_time_or_the_node_says_so(void **state)
{
    struct fixture *f = *state;

    assert_false(slot_rests(f->page, 0));
    slot_rest(f->page, clock_us() + 60000000);
    assert_true(slot_rests(f->page, 0));
    slot_rest(f->page, 0);
    assert_false(slot_rests(f->page, 0));
    slot_rest(f->page, clock_us());
    assert_false(slot_rests(f->page, 0));
    slot_rest(f->page, clock_us() + 60000000);
    assert_false(slot_is_new(f->page, 0));
    slot_be_new(f->page, clock_us() + 60000000);
    assert_true(slot_is_new(f->page, 0));
    assert_false(slot_confirms(f->page, 77));
    slot_reset(f->page, 77); /* a node that starts */
    assert_false(slot_rests(f->page, 0));
    assert_false(slot_is_new(f->page, 0));
    assert_true(slot_confirms(f->page, 77));
    assert_false(slot_confirms(f->page, 76));
}

static void an_offered_slot_is_taken_at_the_position_and_told_when_left(
    void **state)
{
    const struct position at = {7, 8};
    struct fixture *f = *state;

    slot_offer(f->page, ME, &at);
    assert_true(slot_is_kept(f->page, ME));
    assert_int_equal(slot_state_of(f->page, ME), SLOT_OFFERED);
    assert_true(slot_is_anothers(f->page, OTHER));
    assert_false(slot_is_anothers(f->page, ME));
    assert_false(slot_retake(f->page, OTHER, 1, &base));
    assert_true(slot_retake(f->page, ME, 1, &base));
    assert_true(position_equal(&base, &at));
    assert_true(slot_leave(f->page, ME, true)); /* somebody may wait */
    slot_offer(f->page, ME, &at);
    assert_int_equal(slot_take_back(f->page, ME), SLOT_TAKEN);
    assert_false(slot_retake(f->page, ME, 1, &base));
}

static void a_kept_slot_is_taken_back_once(void **state)
{
    struct fixture *f = *state;

    slot_grant(f->page, ME);
    slot_leave(f->page, ME, true);
    assert_int_equal(slot_take_back(f->page, ME), SLOT_TAKEN);
    assert_int_equal(slot_take_back(f->page, ME), SLOT_LEFT);
    assert_false(slot_retake(f->page, ME, 1, &base));
}

static void a_wanted_slot_is_freed_and_told(void **state)
{
    struct fixture *f = *state;

    slot_grant(f->page, ME);
    assert_int_equal(slot_take_back(f->page, ME), SLOT_HELD);
    assert_int_equal(slot_take_back(f->page, ME), SLOT_HELD);
    assert_int_equal(slot_state_of(f->page, ME), SLOT_OWNED);
    assert_true(slot_leave(f->page, ME, true));
    assert_false(slot_leave(f->page, ME, true));
    assert_int_equal(slot_state_of(f->page, ME), SLOT_FREE);
}

static void without_keep_it_is_freed_and_told(void **state)
{
    struct fixture *f = *state;

    slot_grant(f->page, ME);
    assert_true(slot_leave(f->page, ME, false));
    assert_false(slot_retake(f->page, ME, 1, &base));
}

static void what_another_session_has_is_left_alone(void **state)
{
    struct fixture *f = *state;

    slot_grant(f->page, OTHER);
    assert_false(slot_leave(f->page, ME, true));
    assert_int_equal(slot_take_back(f->page, ME), SLOT_LEFT);
    assert_int_equal(slot_state_of(f->page, OTHER), SLOT_OWNED);
}

static void a_record_names_its_transaction(void **state)
{
    struct fixture *f = *state;
    struct wal_state in = {.frame = 12, .cksum = {3, 4}}, out;

    slot_record(f->page, 5, &in);
    assert_false(slot_recorded(f->page, 4, &out));
    assert_true(slot_recorded(f->page, 5, &out));
    assert_int_equal(out.frame, 12);
    assert_int_equal(out.cksum[1], 4);
}

static void a_file_that_is_too_short_is_refused(void **state)
{
    struct fixture *f = *state;
    struct slot_page *page;

    assert_int_equal(truncate(f->path, 100), 0);
    assert_int_equal(slot_page_open(f->path, false, &page), -EINVAL);
    unlink(f->path);
    assert_int_equal(slot_page_open(f->path, false, &page), -ENOENT);
}

/* A process that holds the byte of session ME until it is told to end. */
static pid_t live(const struct fixture *f, int *tell)
{
    int ready[2], end[2];
    char byte;
    pid_t pid;

    assert_int_equal(pipe(ready) + pipe(end), 0);
    pid = fork();
    if (pid == 0) {
        struct slot_page *page;
        int fd = slot_page_open(f->path, false, &page);
        close(end[1]);
        if (fd < 0 || slot_session_begin(fd, ME) != 0 ||
            write(ready[1], "", 1) != 1 || read(end[0], &byte, 1) > 0) {
            _exit(1);
        }
        _exit(0);
    }
    close(ready[1]);
    close(end[0]);
    assert_int_equal(read(ready[0], &byte, 1), 1);
    close(ready[0]);
    *tell = end[1];
    return pid;
}

static void a_session_lives_as_long_as_its_process(void **state)
{
    struct fixture *f = *state;
    int tell;
    pid_t pid = live(f, &tell);

    assert_true(slot_session_lives(f->fd, ME));
    assert_false(slot_session_lives(f->fd, OTHER));
    close(tell);
    waitpid(pid, NULL, 0);
    assert_false(slot_session_lives(f->fd, ME));
}

/* The session keeps leaving and taking; the node keeps taking it back and
 * granting it. Whoever has it is alone: a plain counter loses nothing. */
static void session_and_node_never_have_it_both(void **state)
{
    struct fixture *f = *state;
    volatile uint64_t *counter = &f->page->record.txid;
    uint64_t taken = 0;
    const uint64_t rounds = 20000;
    int status;
    pid_t pid;

    slot_grant(f->page, ME);
    slot_leave(f->page, ME, true);
    pid = fork();
    if (pid == 0) {
        struct slot_page *page;
        if (slot_page_open(f->path, false, &page) < 0) {
            _exit(1);
        }
        for (uint64_t n = 0; n < rounds;) {
            while (n == rounds / 2 && *counter == n) {
                usleep(100); /* the node has had no processor so far */
            }
            if (slot_retake(page, ME, 1, &base)) {
                page->record.txid++;
                slot_leave(page, ME, true);
                n++;
            }
        }
        _exit(0);
    }
    while (waitpid(pid, &status, WNOHANG) == 0) {
        enum slot_claim got = slot_take_back(f->page, ME);
        if (got != SLOT_HELD) {
            (*counter)++;
            taken++;
            slot_grant(f->page, ME);
            slot_leave(f->page, ME, true);
        }
    }
    assert_int_equal(status, 0);
    assert_true(taken > 0);
    assert_int_equal(*counter, rounds + taken);
}

static void a_reservation_becomes_the_lock_and_stays_wanted(void **state)
{
    struct fixture *f = *state;

    slot_grant_reserved(f->page, ME, 0);
    assert_true(slot_is_anothers(f->page, OTHER));
    assert_int_equal(slot_state_of_others(f->page, OTHER), SLOT_RESERVED);
    assert_int_equal(slot_take_back(f->page, ME), SLOT_HELD);
    assert_false(slot_upgrade(f->page, OTHER));
    assert_true(slot_upgrade(f->page, ME));
    slot_expire_reservation(f->page, 5 * (uint64_t)SLOT_RESERVATION_US);
    assert_int_equal(slot_state_of_others(f->page, OTHER), SLOT_OWNED);
    assert_true(slot_leave(f->page, ME, true));
}

static void a_reservation_expires_also_where_its_deadline_wraps(void **state)
{
    struct fixture *f = *state;
    const uint64_t starts_us[] = {0, ((1ull << 23) - 300) * 1000, 1ull << 50};

    for (size_t i = 0; i < sizeof starts_us / sizeof starts_us[0]; i++) {
        uint64_t end_us = starts_us[i] + SLOT_RESERVATION_US;

        slot_grant_reserved(f->page, ME, starts_us[i]);
        slot_expire_reservation(f->page, end_us - 1000);
        assert_int_equal(slot_reservation_left_us(f->page, end_us - 1000),
                         1000);
        slot_expire_reservation(f->page, end_us + 1000);
        assert_false(slot_upgrade(f->page, ME));
        assert_int_equal(slot_take_back(f->page, ME), SLOT_TAKEN);
    }
}

static void a_reservation_can_be_shortened_but_not_extended(void **state)
{
    struct fixture *f = *state;

    slot_offer(f->page, ME, &base);
    assert_true(slot_retake_reserved(f->page, ME, 0, &base));
    slot_shorten_reservation(f->page, OTHER, 0, 0);
    assert_int_equal(slot_reservation_left_us(f->page, 0), SLOT_RESERVATION_US);
    slot_shorten_reservation(f->page, ME, 0, 5000);
    slot_shorten_reservation(f->page, ME, 0, 9000);
    assert_int_equal(slot_reservation_left_us(f->page, 0), 5000);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_slot_that_is_left_is_kept_and_can_be_taken_again),
        TEST(a_slot_is_kept_for_a_time_only),
        TEST(an_offered_slot_is_taken_at_the_position_and_told_when_left),
        TEST(sessions_rest_until_the_time_or_the_node_says_so),
        TEST(a_kept_slot_is_taken_back_once),
        TEST(a_wanted_slot_is_freed_and_told),
        TEST(without_keep_it_is_freed_and_told),
        TEST(what_another_session_has_is_left_alone),
        TEST(a_record_names_its_transaction),
        TEST(a_file_that_is_too_short_is_refused),
        TEST(a_session_lives_as_long_as_its_process),
        TEST(session_and_node_never_have_it_both),
        TEST(a_reservation_becomes_the_lock_and_stays_wanted),
        TEST(a_reservation_expires_also_where_its_deadline_wraps),
        TEST(a_reservation_can_be_shortened_but_not_extended),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
