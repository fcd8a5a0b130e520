/* What goes together to a receiver of -publish. */
#include "changes/sinks/feed.h"

#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#define SENT_MAX 8u

struct sent {
    unsigned n;
    struct {
        unsigned lines;
        uint64_t txid;
    } all[SENT_MAX];
};

static int note(void *data, const char *lines, size_t len, uint64_t txid)
{
    struct sent *s = data;
    unsigned n = 0;

    assert_true(s->n < SENT_MAX);
    for (size_t i = 0; i < len; i++) {
        n += lines[i] == '\n';
    }
    s->all[s->n].lines = n;
    s->all[s->n++].txid = txid;
    return 0;
}

/* A transaction whose lines have `bytes` and some more each. */
static void put(FILE *f, uint64_t txid, unsigned rows, size_t bytes)
{
    char *text = calloc(1, bytes + 1);

    memset(text, 'x', bytes);
    for (unsigned i = 0; i < rows; i++) {
        fprintf(
            f,
            "{\"op\":\"none\",\"%s\":1,\"source\":{\"db\":\"shop\",\"txid\":%u,"
            "\"row\":%u,\"rows\":%u,\"history\":\"0123456789abcdef\"}}\n",
            text, (unsigned)txid, i, rows);
    }
    free(text);
}

/* As standard input; what it prints goes nowhere. */
static void feed(FILE *f, struct sent *sent)
{
    struct feed feed = {.data = sent, .send = note};
    int in = dup(STDIN_FILENO), out = dup(STDOUT_FILENO);
    int nowhere = open("/dev/null", O_WRONLY | O_CLOEXEC);

    rewind(f);
    fflush(stdout);
    dup2(fileno(f), STDIN_FILENO);
    dup2(nowhere, STDOUT_FILENO);
    assert_int_equal(feed_run(&feed), 0);
    dup2(in, STDIN_FILENO);
    dup2(out, STDOUT_FILENO);
    close(in);
    close(out);
    close(nowhere);
    fclose(f);
}

static void short_transactions_go_together(void **state)
{
    struct sent sent = {0};
    FILE *f = tmpfile();

    (void)state;
    put(f, 1, 3, 10);
    put(f, 2, 2, 10);
    feed(f, &sent);
    assert_int_equal(sent.n, 1);
    assert_int_equal(sent.all[0].lines, 5);
    assert_int_equal(sent.all[0].txid, 2);
}

/* Any number of bytes may be in one transaction, but not in memory. */
static void a_large_transaction_goes_in_parts(void **state)
{
    struct sent sent = {0};
    FILE *f = tmpfile();

    (void)state;
    put(f, 1, 3, 9 << 20);
    feed(f, &sent);
    assert_int_equal(sent.n, 2);
    assert_int_equal(sent.all[0].lines, 2);
    assert_int_equal(sent.all[0].txid, 0);
    assert_int_equal(sent.all[1].lines, 1);
    assert_int_equal(sent.all[1].txid, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(short_transactions_go_together),
        cmocka_unit_test(a_large_transaction_goes_in_parts),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
