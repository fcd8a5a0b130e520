/* Lines as events: from any txid on, over several files, and no further than
 * they are durable. */
#include "node/changes/reader.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/err.h"
#include "base/untimed_stat.h"
#include "node/changes/event_log.h"
#include "tests/unit/vfs/databases.h"

struct world {
    char folder[PATH_MAX], dir[PATH_MAX];
    struct event_log lines;
    struct lines_shown shown;
};

/* These replace the C library's functions, to count requests for file times. */
static unsigned timed_stats;

int stat(const char *file, struct stat *buf)
{
    timed_stats++;
    return fstatat(AT_FDCWD, file, buf, 0);
}

int fstat(int fd, struct stat *buf)
{
    timed_stats++;
    return fstatat(fd, "", buf, AT_EMPTY_PATH);
}

static int setup(void **state)
{
    struct world *w = calloc(1, sizeof *w);

    make_folder(w->folder);
    join(w->dir, w->folder, "shop");
    /* Files of 1 KiB: 8 transactions of one line or so. */
    assert_int_equal(
        event_log_open(&w->lines, w->dir, "0123456789abcdef", 4096), 0);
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

static void finish(struct world *w, uint64_t txid)
{
    assert_int_equal(event_log_sync(&w->lines, txid), 0);
    w->shown = (struct lines_shown){w->lines.last, w->lines.first,
                                    w->lines.size, w->lines.oldest};
}

static void append(struct world *w, uint64_t txid, uint32_t rows)
{
    assert_int_equal(event_log_begin(&w->lines, txid), 0);
    for (uint32_t i = 0; i < rows; i++) {
        const struct rows_source source = {
            "shop", w->lines.history, txid, i, rows, 1, false, 0};
        assert_int_equal(rows_json_none(&source, &w->lines.out), 0);
    }
    finish(w, txid);
}

/* A transaction with a line for each letter, which is the name of a table whose
 * CREATE statement has `bytes`. */
static void append_step(struct world *w, uint64_t since, uint64_t txid,
                        const char *letters, size_t bytes)
{
    uint32_t rows = (uint32_t)strlen(letters);
    char *sql = calloc(1, bytes + 1);

    memset(sql, 'x', bytes);
    assert_int_equal(event_log_begin(&w->lines, txid), 0);
    for (uint32_t i = 0; i < rows; i++) {
        char name[2] = {letters[i]};
        const struct rows_table t = {.name = name, .sql = sql};
        const struct rows_change change = {.table = {NULL, &t}};
        const struct rows_source source = {
            "shop", w->lines.history, txid, i, rows, 1, since != 0, since};
        assert_int_equal(rows_json(&change, &source, &w->lines.out), 0);
    }
    free(sql);
    finish(w, txid);
}

static void append_tables(struct world *w, uint64_t txid, const char *letters,
                          size_t bytes)
{
    append_step(w, 0, txid, letters, bytes);
}

/* "4 5 6": the ids of the events, and how many there were. */
static unsigned read_all(struct world *w, struct lines_reader *r,
                         char ids[2000])
{
    unsigned events = 0;
    size_t len = 0;
    struct buf all;
    char *at, *line;

    ids[0] = '\0';
    buf_init(&all, 4 << 20);
    do {
        buf_reset(&r->out);
        assert_int_equal(lines_reader_fill(r, &w->shown), 0);
        assert_int_equal(buf_append(&all, r->out.data, r->out.len), 0);
    } while (r->out.len > 0);
    assert_int_equal(buf_append(&all, "", 1), 0);
    for (line = strtok_r((char *)all.data, "\n", &at); line != NULL;
         line = strtok_r(NULL, "\n", &at)) {
        if (strncmp(line, "id: ", 4) == 0) {
            assert_memory_equal(line + 4, "0123456789abcdef:", 17);
            len += (size_t)snprintf(ids + len, 2000 - len, "%s%s",
                                    len ? " " : "", line + 21);
        } else {
            assert_memory_equal(line, "data: {\"op\":", 12);
            events++;
        }
    }
    buf_close(&all);
    return events;
}

static void says(struct world *w, uint64_t after, unsigned events,
                 const char *ids)
{
    struct lines_reader r;
    char found[2000];

    assert_int_equal(lines_reader_open(&r, w->dir, after), 0);
    assert_int_equal(read_all(w, &r, found), events);
    assert_string_equal(found, ids);
    lines_reader_close(&r);
}

static void a_reader_can_begin_after_any_transaction(void **state)
{
    struct world *w = *state;

    says(w, 0, 0, "");
    append(w, 1, 1);
    append(w, 2, 3);
    append(w, 3, 1);
    says(w, 0, 5, "1 2 3");
    says(w, 1, 4, "2 3");
    says(w, 2, 1, "3");
    says(w, 3, 0, "");
    says(w, 9, 0, ""); /* another node had more */
    says(w, READ_OLDEST, 5, "1 2 3");
}

static void a_reader_continues_in_the_next_file(void **state)
{
    struct world *w = *state;
    struct lines_reader r;
    char ids[2000];

    append(w, 1, 1);
    assert_int_equal(lines_reader_open(&r, w->dir, 0), 0);
    assert_int_equal(read_all(w, &r, ids), 1);
    for (uint64_t txid = 2; txid <= 20; txid++) {
        append(w, txid, 1);
    }
    assert_true(w->lines.first > 1);
    assert_int_equal(read_all(w, &r, ids), 19);
    assert_string_equal(ids,
                        "2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20");
    append(w, 21, 2);
    assert_int_equal(read_all(w, &r, ids), 2);
    assert_string_equal(ids, "21");
    lines_reader_close(&r);
}

static void what_is_not_kept_is_said(void **state)
{
    struct world *w = *state;
    struct lines_reader r, slow;
    char ids[2000];

    append(w, 1, 1);
    assert_int_equal(lines_reader_open(&slow, w->dir, 0), 0);
    assert_int_equal(read_all(w, &slow, ids), 1);
    for (uint64_t txid = 2; txid <= 100; txid++) {
        append(w, txid, 1);
    }
    assert_int_equal(lines_reader_open(&r, w->dir, 1), ERR_NOT_FOUND);
    lines_reader_close(&r);
    buf_reset(&slow.out);
    while ((slow.out.len = 0) == 0 &&
           lines_reader_fill(&slow, &w->shown) == 0) {
        assert_true(slow.out.len > 0);
    }
    assert_int_equal(lines_reader_fill(&slow, &w->shown), ERR_NOT_FOUND);
    lines_reader_close(&slow);
}

static void a_gap_is_told_as_a_line(void **state)
{
    struct world *w = *state;
    const struct rows_source source = {
        "shop", w->lines.history, 50, 0, 1, 1, true, 8};

    for (uint64_t txid = 1; txid <= 8; txid++) {
        append(w, txid, 1);
    }
    assert_int_equal(event_log_begin(&w->lines, 50), 0);
    assert_int_equal(rows_json_gap(&source, "no \"room\"", &w->lines.out), 0);
    assert_int_equal(event_log_sync(&w->lines, 50), 0);
    append(w, 51, 1);
    says(w, 7, 3, "8 50 51");
    says(w, 20, 2, "50 51");
}

static void nothing_is_shown_before_it_is_durable(void **state)
{
    struct world *w = *state;
    struct lines_shown before;

    append(w, 1, 1);
    before = w->shown;
    append(w, 2, 1);
    before.last = 2; /* the size counts */
    w->shown = before;
    says(w, 0, 1, "1");
}

/* Who goes on behind the last id has missed nothing, and gets nothing twice. */
static void some_tables_are_read_alone(void **state)
{
    struct world *w = *state;
    struct lines_reader r;
    char ids[2000];

    w->lines.keep = 1 << 22;
    append_tables(w, 1, "aba", 1);
    append_tables(w, 2, "bb", 300000);
    append_tables(w, 3, "ab", 300000);
    append(w, 4, 1);
    append_tables(w, 5, "ba", 1);
    assert_int_equal(lines_reader_open(&r, w->dir, 0), 0);
    r.tables = "A,c";
    assert_int_equal(read_all(w, &r, ids), 4);
    assert_string_equal(ids, "1 2 3 4 5");
    append_tables(w, 6, "b", 1);
    assert_int_equal(read_all(w, &r, ids), 0);
    assert_string_equal(ids, "6");
    lines_reader_close(&r);
}

/* The step tells what became of the state after 3, not of that after 5. */
static void who_comes_from_inside_of_a_step_has_a_gap(void **state)
{
    struct world *w = *state;
    struct lines_reader r;

    for (uint64_t txid = 1; txid <= 3; txid++) {
        append(w, txid, 1);
    }
    append_step(w, 3, 9, "abc", 1);
    append(w, 10, 1);
    says(w, 2, 5, "3 9 10");
    says(w, 3, 4, "9 10");
    says(w, 5, 2, "9 10");
    says(w, 9, 1, "10");
    assert_int_equal(lines_reader_open(&r, w->dir, 5), 0);
    assert_int_equal(lines_reader_fill(&r, &w->shown), 0);
    assert_int_equal(buf_append(&r.out, "", 1), 0);
    assert_non_null(strstr((char *)r.out.data, "{\"op\":\"gap\",\"why\":"));
    assert_non_null(strstr((char *)r.out.data, ",\"since\":5,\"txid\":9,"));
    lines_reader_close(&r);
}

/* Also where all before it is deleted. */
static void a_step_follows_upon_its_beginning(void **state)
{
    struct world *w = *state;

    append_step(w, 3, 9, "abc", 1);
    append(w, 10, 1);
    says(w, 3, 4, "9 10");
    says(w, 5, 2, "9 10");
    says(w, READ_OLDEST, 4, "9 10");
}

/* Programs that send lines on may not be the only ones. */
static void raw_lines_have_no_steps(void **state)
{
    struct world *w = *state;
    struct lines_reader r;
    unsigned lines = 0;
    struct buf all;

    append(w, 3, 1);
    append_step(w, 3, 9, "abc", 1);
    append(w, 10, 2);
    append_step(w, 10, 19, "abc", 1);
    assert_int_equal(lines_reader_open(&r, w->dir, 2), 0);
    r.raw = true;
    buf_init(&all, 1 << 20);
    while (r.after < 19) {
        assert_int_equal(lines_reader_fill(&r, &w->shown), 0);
        assert_int_equal(buf_append(&all, r.out.data, r.out.len), 0);
        buf_reset(&r.out);
    }
    assert_int_equal(buf_append(&all, "", 1), 0);
    for (const char *at = (char *)all.data; *at != '\0'; at++) {
        lines += *at == '\n';
    }
    assert_int_equal(lines, 5);
    assert_null(strstr((char *)all.data, "\"table\""));
    assert_non_null(strstr((char *)all.data, ",\"since\":3,\"txid\":9,"));
    assert_non_null(strstr((char *)all.data, ",\"since\":10,\"txid\":19,"));
    buf_close(&all);
    lines_reader_close(&r);
}

/* In several steps, and nothing of it twice. */
static void a_raw_line_may_be_long(void **state)
{
    struct world *w = *state;
    struct lines_reader r;
    size_t len = 0;

    w->lines.keep = 1 << 22;
    append_tables(w, 1, "ab", 300000);
    append(w, 2, 1);
    assert_int_equal(lines_reader_open(&r, w->dir, 0), 0);
    r.raw = true;
    while (r.after < 2) {
        assert_int_equal(lines_reader_fill(&r, &w->shown), 0);
        assert_in_range(r.out.len, 1, 100000);
        len += r.out.len;
        buf_reset(&r.out);
    }
    assert_int_equal(len, w->shown.size);
    lines_reader_close(&r);
}

static void a_commit_and_its_reader_ask_for_no_file_times(void **state)
{
    struct world *w = *state;
    struct lines_reader r;
    struct stat st;
    char ids[2000];

    append(w, 1, 1);
    timed_stats = 0;
    assert_int_equal(untimed_stat(w->dir, 0, &st), 0);
    if (timed_stats > 0) {
        skip(); /* This system forbids statx(). */
    }
    assert_int_equal(lines_reader_open(&r, w->dir, 0), 0);
    append(w, 2, 1);
    assert_int_equal(read_all(w, &r, ids), 2);
    lines_reader_close(&r);
    assert_int_equal(timed_stats, 0);
}

int main(void)
{
#define T(test) cmocka_unit_test_setup_teardown(test, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(a_reader_can_begin_after_any_transaction),
        T(a_reader_continues_in_the_next_file),
        T(a_commit_and_its_reader_ask_for_no_file_times),
        T(what_is_not_kept_is_said),
        T(a_gap_is_told_as_a_line),
        T(nothing_is_shown_before_it_is_durable),
        T(some_tables_are_read_alone),
        T(who_comes_from_inside_of_a_step_has_a_gap),
        T(a_step_follows_upon_its_beginning),
        T(raw_lines_have_no_steps),
        T(a_raw_line_may_be_long),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
