/* Files of lines: what a crash leaves, what becomes too much, and another
 * history. */
#include "node/changes/event_log.h"

#include <inttypes.h>
#include <stdio.h>

#include "tests/unit/vfs/databases.h"

#define HISTORY "0123456789abcdef"

struct world {
    char folder[PATH_MAX], dir[PATH_MAX];
    struct event_log lines;
};

static int setup(void **state)
{
    struct world *w = calloc(1, sizeof *w);

    make_folder(w->folder);
    join(w->dir, w->folder, "shop");
    assert_int_equal(event_log_open(&w->lines, w->dir, HISTORY, 1u << 30), 0);
    *state = w;
    return 0;
}

static int teardown(void **state)
{
    struct world *w = *state;

    event_log_close(&w->lines);
    drop_folder(w->folder);
    free(w);
    return 0;
}

static void again(struct world *w, const char *history, uint64_t keep)
{
    event_log_close(&w->lines);
    assert_int_equal(event_log_open(&w->lines, w->dir, history, keep), 0);
}

/* A transaction of `rows` lines, of which only `told` are written. */
static void append(struct world *w, uint64_t txid, uint32_t rows, uint32_t told)
{
    assert_int_equal(event_log_begin(&w->lines, txid), 0);
    for (uint32_t i = 0; i < told; i++) {
        const struct rows_source source = {
            "shop", w->lines.history, txid, i, rows, 1, false, 0};
        assert_int_equal(rows_json_none(&source, &w->lines.out), 0);
    }
    assert_int_equal(event_log_sync(&w->lines, txid), 0);
}

static unsigned count_lines(const struct world *w, uint64_t first)
{
    char path[PATH_MAX + 40];
    unsigned n = 0;
    FILE *f;
    int c;

    snprintf(path, sizeof path, "%s/" EVENT_LOG_NAME, w->dir, first);
    f = fopen(path, "r");
    if (f == NULL) {
        return 0;
    }
    while ((c = fgetc(f)) != EOF) {
        n += c == '\n';
    }
    fclose(f);
    return n;
}

static void the_event_log_continues_after_a_stop(void **state)
{
    struct world *w = *state;

    assert_int_equal(w->lines.last, 0);
    append(w, 5, 2, 2);
    append(w, 6, 1, 1);
    again(w, HISTORY, 1u << 30);
    assert_int_equal(w->lines.last, 6);
    append(w, 7, 1, 1);
    assert_int_equal(count_lines(w, 5), 4);
}

static void half_a_transaction_is_cut_off(void **state)
{
    struct world *w = *state;
    char path[PATH_MAX + 40];
    FILE *f;

    append(w, 5, 2, 2);
    append(w, 6, 3, 2); /* the third one was never written, */
    snprintf(path, sizeof path, "%s/" EVENT_LOG_NAME, w->dir, (uint64_t)5);
    f = fopen(path, "a");
    fputs("{\"op\":\"c\",\"txid\":6,", f); /* or not all of it */
    fclose(f);
    again(w, HISTORY, 1u << 30);
    assert_int_equal(w->lines.last, 5);
    assert_int_equal(count_lines(w, 5), 2);
    append(w, 6, 3, 3);
    assert_int_equal(count_lines(w, 5), 5);
}

static void a_file_with_nothing_whole_goes(void **state)
{
    struct world *w = *state;

    append(w, 5, 2, 1);
    again(w, HISTORY, 1u << 30);
    assert_int_equal(w->lines.last, 0);
    assert_int_equal(count_lines(w, 5), 0);
}

static void what_is_taken_back_may_be_told_anew(void **state)
{
    struct world *w = *state;

    again(w, HISTORY, 4096); /* in files of 1024 bytes or a little more */
    for (uint64_t txid = 5; txid <= 17; txid++) {
        append(w, txid, 2, 2);
    }
    assert_true(w->lines.first > 10);
    assert_int_equal(event_log_cut(&w->lines, 17), 0);
    assert_int_equal(w->lines.last, 17);
    assert_int_equal(event_log_cut(&w->lines, 7), 0);
    assert_int_equal(w->lines.last, 7);
    assert_int_equal(count_lines(w, 5), 6);
    append(w, 30, 1, 1);
    assert_int_equal(count_lines(w, 5), 7);
    again(w, HISTORY, 1u << 30);
    assert_int_equal(w->lines.last, 30);
    assert_int_equal(event_log_cut(&w->lines, 4), 0);
    assert_int_equal(w->lines.last, 0);
    assert_int_equal(w->lines.bytes, 0);
    append(w, 5, 1, 1);
    assert_int_equal(count_lines(w, 5), 1);
}

static void what_failed_leaves_no_trace(void **state)
{
    struct world *w = *state;

    append(w, 5, 1, 1);
    assert_int_equal(event_log_begin(&w->lines, 6), 0);
    assert_int_equal(buf_append(&w->lines.out, "x", 1), 0);
    event_log_abort(&w->lines);
    append(w, 6, 1, 1);
    assert_int_equal(count_lines(w, 5), 2);
    again(w, HISTORY, 1u << 30);
    assert_int_equal(w->lines.last, 6);
}

static void the_oldest_files_go(void **state)
{
    struct world *w = *state;
    uint64_t oldest;

    again(w, HISTORY, 4096); /* in files of 1024 bytes or a little more */
    for (uint64_t txid = 1; txid <= 100; txid++) {
        append(w, txid, 1, 1);
        assert_true(w->lines.bytes <= 4096 + 1200);
    }
    assert_int_equal(count_lines(w, 1), 0);
    oldest = w->lines.oldest;
    assert_true(count_lines(w, oldest) > 0);
    again(w, HISTORY, 4096);
    assert_int_equal(w->lines.last, 100);
    assert_int_equal(w->lines.oldest, oldest);
}

static void another_history_begins_anew(void **state)
{
    struct world *w = *state;
    char aside[PATH_MAX + 40];

    append(w, 5, 1, 1);
    again(w, "00000000000000ff", 1u << 30);
    assert_int_equal(w->lines.last, 0);
    append(w, 3, 1, 1);
    assert_int_equal(count_lines(w, 5), 0);
    snprintf(aside, sizeof aside, "%s." HISTORY ".1", w->dir);
    assert_int_equal(access(aside, F_OK), 0);
}

int main(void)
{
#define T(test) cmocka_unit_test_setup_teardown(test, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(the_event_log_continues_after_a_stop),
        T(half_a_transaction_is_cut_off),
        T(a_file_with_nothing_whole_goes),
        T(what_is_taken_back_may_be_told_anew),
        T(what_failed_leaves_no_trace),
        T(the_oldest_files_go),
        T(another_history_begins_anew),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
