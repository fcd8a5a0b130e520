/* A leader's lease table that records the messages it sends. */
#ifndef TESTS_UNIT_REPLICATION_LEASE_TABLE_FIXTURE_H
#define TESTS_UNIT_REPLICATION_LEASE_TABLE_FIXTURE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/err.h"
#include "replication/lease/lease_table.h"

enum { TERM = 7, VALID = 8000, OUTLIVED = 9000 };

static const struct uuid db = {{1}};
static char said[256]; /* "G1 R1 G2 ": grants and recalls by node */
static struct lease_message granted;
static uint64_t now;

static inline void on_send(void *data, uint64_t node, enum message_kind kind,
                           struct lease_message *l)
{
    (void)data;
    snprintf(said + strlen(said), sizeof said - strlen(said), "%c%d ",
             kind == MESSAGE_LEASE_GRANT ? 'G' : 'R', (int)node);
    if (kind == MESSAGE_LEASE_GRANT) {
        granted = *l;
    }
}

static inline int setup(void **state)
{
    static struct lease_table t;

    said[0] = '\0';
    now = 1000000;
    lease_table_init(&t, NULL, on_send);
    lease_table_begin(&t, TERM, now);
    t.known = true;
    *state = &t;
    return 0;
}

static inline int teardown(void **state)
{
    lease_table_clear(*state);
    return 0;
}

/* What was said since the last call. */
static inline const char *heard(void)
{
    static char text[sizeof said];

    memcpy(text, said, sizeof said);
    said[0] = '\0';
    return text;
}

static inline void step(struct lease_table *t)
{
    lease_table_step(t, now, VALID);
}

static inline void ask_as(struct lease_table *t, uint64_t node, uint64_t epoch)
{
    struct lease_message l = {.db = db, .epoch = epoch, .stamp = now + node};

    assert_int_equal(lease_table_ask(t, node, &l, now), 0);
    step(t);
}

static inline void ask(struct lease_table *t, uint64_t node)
{
    ask_as(t, node, 0);
}

static inline void give_back(struct lease_table *t, uint64_t node)
{
    lease_table_release(
        t, node, &(struct lease_message){.db = db, .epoch = granted.epoch});
    step(t);
}

static inline uint64_t holder(const struct lease_table *t)
{
    return lease_table_holder(t, &db, now);
}

#endif
