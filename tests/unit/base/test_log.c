#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/log.h"

#define TEXT_BYTES 400000

/* A pipe in the place of stderr. */
struct reader {
    int saved, end;
    char *text;
    size_t len;
};

static int begin(void **state)
{
    struct reader *r = calloc(1, sizeof *r);
    int ends[2];

    if (r == NULL || pipe(ends) != 0 ||
        (r->text = calloc(1, TEXT_BYTES)) == NULL) {
        return -1;
    }
    r->saved = dup(STDERR_FILENO);
    r->end = ends[0];
    dup2(ends[1], STDERR_FILENO);
    close(ends[1]);
    log_never_wait();
    *state = r;
    return 0;
}

static int end(void **state)
{
    struct reader *r = *state;

    dup2(r->saved, STDERR_FILENO);
    close(r->saved);
    if (r->end >= 0) {
        close(r->end);
    }
    log_finish(10000);
    free(r->text);
    free(r);
    return 0;
}

/* Reads until `text` has come; 10 s without anything are a failure. */
static void read_until(struct reader *r, const char *text)
{
    struct pollfd p = {.fd = r->end, .events = POLLIN};

    while (strstr(r->text, text) == NULL) {
        ssize_t n;
        assert_int_equal(poll(&p, 1, 10000), 1);
        n = read(r->end, r->text + r->len, TEXT_BYTES - r->len - 1);
        assert_true(n > 0);
        r->len += (size_t)n;
    }
}

static unsigned count(const char *text, const char *what)
{
    unsigned n = 0;

    while ((text = strstr(text, what)) != NULL) {
        text += strlen(what);
        n++;
    }
    return n;
}

static void a_line_is_there_at_once(void **state)
{
    struct reader *r = *state;
    char line[64] = "";

    log_info("event", "n=%d", 1);
    assert_true(read(r->end, line, sizeof line - 1) > 0);
    assert_non_null(strstr(line, " I event n=1\n"));
}

/* The pipe takes 64 KiB, as much is held, the rest is counted. */
static void nobody_waits_for_a_reader_who_does_not_read(void **state)
{
    struct reader *r = *state;
    uint64_t started = clock_us();
    unsigned lost, there;
    const char *note;

    for (unsigned i = 0; i < 5000; i++) {
        log_info("flood", "i=%u text=%050d.", i, 0);
    }
    assert_true(clock_us() - started < 5000000);
    read_until(r, "log_lost lines=");
    read_until(r, "the reader of the log was too slow\"\n");
    note = strstr(r->text, "log_lost lines=");
    assert_int_equal(sscanf(note, "log_lost lines=%u", &lost), 1);
    there = count(r->text, "flood");
    assert_true(there > 1000);
    assert_int_equal(there + lost, 5000);
    log_info("after", "n=%d", 2);
    read_until(r, "after n=2\n");
    assert_int_equal(count(r->text, "log_lost"), 1);
}

static void lines_that_were_held_come_in_order(void **state)
{
    struct reader *r = *state;
    const char *at;

    for (unsigned i = 0; i < 1000; i++) {
        log_info("row", "i=%u text=%050d.", i, 0);
    }
    read_until(r, "i=999 ");
    at = r->text;
    for (unsigned i = 0; i < 1000; i++) {
        char want[32];
        snprintf(want, sizeof want, "row i=%u ", i);
        at = strstr(at, want);
        assert_non_null(at);
    }
    assert_int_equal(count(r->text, "\n"), 1000);
}

/* No line is held for it: the next reader gets only the number of lines. */
static void a_reader_that_is_gone_costs_nothing(void **state)
{
    struct reader *r = *state;
    int ends[2];

    close(r->end);
    r->end = -1;
    for (unsigned i = 0; i < 5000; i++) {
        log_info("flood", "i=%u text=%050d.", i, 0);
    }
    log_finish(10000);

    assert_int_equal(pipe(ends), 0);
    r->end = ends[0];
    dup2(ends[1], STDERR_FILENO);
    close(ends[1]);
    log_info("after", "n=%d", 2);
    read_until(r, "after n=2\n");
    assert_non_null(strstr(r->text, "log_lost lines=5000 "));
    assert_int_equal(count(r->text, "\n"), 2);
}

static void an_event_is_one_line(void **state)
{
    struct reader *r = *state;

    log_info("event", "path=%s", "a\nb\x1b[31m");
    read_until(r, "\n");
    assert_non_null(strstr(r->text, "path=a\\nb\\x1b[31m\n"));
}

/* Whatever a desktop starts inherits the variable of its journal. */
static void only_the_journal_gets_its_prefix(void **state)
{
    struct reader *r = *state;
    char stream[64];
    struct stat st;

    setenv("JOURNAL_STREAM", "1:2", 1);
    log_info("event", "n=%d", 3);
    read_until(r, " I event n=3\n");
    assert_int_equal(fstat(STDERR_FILENO, &st), 0);
    snprintf(stream, sizeof stream, "%llu:%llu", (unsigned long long)st.st_dev,
             (unsigned long long)st.st_ino);
    setenv("JOURNAL_STREAM", stream, 1);
    log_info("event", "n=%d", 4);
    read_until(r, "\n<6>event n=4\n");
    unsetenv("JOURNAL_STREAM");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_line_is_there_at_once, begin, end),
        cmocka_unit_test_setup_teardown(
            nobody_waits_for_a_reader_who_does_not_read, begin, end),
        cmocka_unit_test_setup_teardown(lines_that_were_held_come_in_order,
                                        begin, end),
        cmocka_unit_test_setup_teardown(a_reader_that_is_gone_costs_nothing,
                                        begin, end),
        cmocka_unit_test_setup_teardown(an_event_is_one_line, begin, end),
        cmocka_unit_test_setup_teardown(only_the_journal_gets_its_prefix, begin,
                                        end),
    };

    signal(SIGPIPE, SIG_IGN);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
