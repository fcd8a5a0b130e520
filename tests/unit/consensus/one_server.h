/* One server of a group on the event core, whose disk, network and clock are
 * worked by hand. */
#ifndef TESTS_CONSENSUS_ONE_SERVER_H
#define TESTS_CONSENSUS_ONE_SERVER_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>
#include <string.h>

#include "base/out_of_memory.h"
#include "tests/unit/consensus/rules_off.h"
#include "wire/raft_message.h"

#define UNUSED __attribute__((unused))
#define SENT_MAX 512
#define ENTRIES_MAX 8
#define HEARTBEAT 100
#define ELECTION 1000

/* An entry: a command, or a configuration such as "1V2V3s" (voter, standby, x
 * for spare). */
struct made {
    raft_term term;
    const char *conf;
};

struct sent {
    struct raft_message m; /* without what it points to */
    unsigned confs;        /* configurations among its entries */
};

struct bench {
    uv_loop_t loop; /* its time only */
    struct core_host *host;
    struct core *core;
    unsigned off;
    /* found on the disk */
    raft_term term;
    const struct made *log;
    unsigned n_log;
    /* since then */
    struct sent sent[SENT_MAX];
    unsigned n_sent, applied, timeouts;
    struct list writes;
    uint64_t pushed, durable;
    bool closed, hold; /* snapshots are not settled */
};

static struct bench *bench; /* the store's calls have no way to it */

static unsigned rules_off(void)
{
    return bench->off;
}

/* ---- the store ----------------------------------------------------------- */

static struct raft_buffer conf_of(const char *text)
{
    struct raft_configuration conf;
    struct raft_buffer buf;

    raft_configuration_init(&conf);
    for (; *text != '\0'; text += 2) {
        char name[2] = {text[0], '\0'};
        raft_configuration_add(&conf, (raft_id)(text[0] - '0'), name,
                               text[1] == 'V'   ? RAFT_VOTER
                               : text[1] == 's' ? RAFT_STANDBY
                                                : RAFT_SPARE);
    }
    assert_int_equal(raft_configuration_encode(&conf, &buf), 0);
    raft_configuration_close(&conf);
    return buf;
}

static void make_entry(struct raft_entry *e, const struct made *from)
{
    e->term = from->term;
    e->type = from->conf == NULL ? RAFT_COMMAND : RAFT_CHANGE;
    if (from->conf != NULL) {
        e->buf = conf_of(from->conf);
    } else {
        e->buf.base = must_alloc(8);
        e->buf.len = 8;
    }
}

int store_load(struct store *s, uint32_t group, struct store_group *out,
               char *why, size_t why_size)
{
    (void)s;
    (void)group;
    (void)why;
    (void)why_size;
    memset(out, 0, sizeof *out);
    out->term = bench->term;
    out->first = 1;
    out->n = bench->n_log;
    out->entries = must_alloc((out->n + 1) * sizeof *out->entries);
    for (unsigned i = 0; i < out->n; i++) {
        make_entry(&out->entries[i], &bench->log[i]);
    }
    return 0;
}

uint64_t store_push(struct store *s, struct store_write *write)
{
    (void)s;
    write->sequence = ++bench->pushed;
    list_push(&bench->writes, &write->link);
    return write->sequence;
}

uint64_t store_durable(const struct store *s)
{
    (void)s;
    return bench->durable;
}

/* All that was written is on the disk. */
static void sync_all(struct bench *b)
{
    struct list *link;

    while ((link = list_pop(&b->writes)) != NULL) {
        struct store_write *w = LIST_ENTRY(link, struct store_write, link);
        b->durable = w->sequence;
        w->done(w);
    }
}

/* ---- callbacks ----------------------------------------------------------- */

static void on_send(void *data, uint64_t peer, unsigned group,
                    const struct raft_message *m)
{
    struct bench *b = data;
    struct sent *s = &b->sent[b->n_sent++];

    (void)peer;
    (void)group;
    assert_true(b->n_sent < SENT_MAX);
    *s = (struct sent){.m = *m};
    for (unsigned i = 0;
         m->type == RAFT_APPEND_ENTRIES && i < m->append_entries.n_entries;
         i++) {
        s->confs += m->append_entries.entries[i].type == RAFT_CHANGE;
    }
}

static void on_fatal(void *data, const char *why)
{
    const struct bench *b = data;

    if (b->off != 0) {
        abort(); /* it went wrong, as it should */
    }
    fail_msg("%s", why);
}

static void on_apply(void *data, uint64_t index, struct piece entry)
{
    struct bench *b = data;

    (void)index;
    (void)entry;
    b->applied++;
}

static int on_snapshot(void *data, struct buf *out, unsigned *trailing)
{
    (void)data;
    *trailing = 1;
    return buf_append(out, "state", 5);
}

static int on_restore(void *data, const void *bytes, size_t len)
{
    (void)data;
    (void)bytes;
    (void)len;
    return 0;
}

static void on_settle(void *data, bool received)
{
    struct bench *b = data;

    (void)received;
    if (!b->hold) {
        core_settled(b->core);
    }
}

static void on_changed(void *data)
{
    (void)data;
}

static void on_closed(void *data)
{
    struct bench *b = data;

    b->closed = true;
}

/* ---- life ---------------------------------------------------------------- */

static struct bench *bench_open(unsigned off, raft_id id, raft_term term,
                                const struct made *log, unsigned n)
{
    struct bench *b = must_alloc(sizeof *b);
    struct core_host_options host = {.loop = &b->loop,
                                     .node_id = id,
                                     .heartbeat_ms = HEARTBEAT,
                                     .election_ms = ELECTION,
                                     .data = b,
                                     .send = on_send,
                                     .fatal = on_fatal};
    struct core_options core = {.data = b,
                                .apply = on_apply,
                                .snapshot = on_snapshot,
                                .restore = on_restore,
                                .settle = on_settle,
                                .changed = on_changed,
                                .closed = on_closed};

    bench = b;
    b->off = off;
    b->term = term;
    b->log = log;
    b->n_log = n;
    b->loop.time = 100000;
    list_init(&b->writes);
    b->host = core_host_new(&host);
    b->core = core_new(b->host, &core);
    assert_int_equal(core_load(b->core, NULL, 0), 0);
    assert_int_equal(core_start(b->core), 0);
    sync_all(b);
    return b;
}

static void bench_close(struct bench *b)
{
    core_close(b->core);
    sync_all(b);
    assert_true(b->closed);
    core_free(b->core);
    core_host_free(b->host);
    free(b);
}

/* Ticks as the product's, with all writes done. */
static void pass(struct bench *b, unsigned ms)
{
    for (unsigned i = 0; i < ms; i += 20) {
        b->loop.time += 20;
        core_tick(b->core);
        sync_all(b);
    }
}

/* ---- messages ------------------------------------------------------------ */

/* NOLINTNEXTLINE(readability-function-size): each field is a parameter. */
static void receive_append(struct bench *b, raft_id from, raft_term term,
                           raft_index prev, raft_term prev_term,
                           raft_index commit, const struct made *log,
                           unsigned n)
{
    struct raft_message m = {.type = RAFT_APPEND_ENTRIES, .server_id = from};
    struct raft_append_entries *ae = &m.append_entries;
    struct raft_entry made;
    uint8_t *batch = must_alloc(n * 256 + 8);

    ae->term = term;
    ae->prev_log_index = prev;
    ae->prev_log_term = prev_term;
    ae->leader_commit = commit;
    ae->n_entries = n;
    ae->entries = n == 0 ? NULL : must_alloc(n * sizeof *ae->entries);
    for (unsigned i = 0; i < n; i++) {
        make_entry(&made, &log[i]);
        memcpy(batch + i * 256, made.buf.base, made.buf.len);
        raft_free(made.buf.base);
        ae->entries[i] = made;
        ae->entries[i].buf.base = batch + i * 256;
        ae->entries[i].batch = batch;
    }
    if (n == 0) {
        free(batch);
    }
    core_receive(b->core, &m);
}

static void receive_result(struct bench *b, raft_id from, raft_index rejected,
                           raft_index last)
{
    struct raft_message m = {
        .type = RAFT_APPEND_ENTRIES_RESULT,
        .server_id = from,
        .append_entries_result = {.version = 1,
                                  .term = core_term(b->core),
                                  .rejected = rejected,
                                  .last_log_index = last}};

    core_receive(b->core, &m);
}

static void receive_vote(struct bench *b, raft_id from, raft_term term,
                         raft_index last, raft_term last_term, bool pre)
{
    struct raft_message m = {.type = RAFT_REQUEST_VOTE,
                             .server_id = from,
                             .request_vote = {.version = 2,
                                              .term = term,
                                              .candidate_id = from,
                                              .last_log_index = last,
                                              .last_log_term = last_term,
                                              .pre_vote = pre}};

    core_receive(b->core, &m);
}

static void receive_granted(struct bench *b, raft_id from, raft_term term,
                            bool pre)
{
    struct raft_message m = {
        .type = RAFT_REQUEST_VOTE_RESULT,
        .server_id = from,
        .request_vote_result = {
            .version = 2, .term = term, .vote_granted = true, .pre_vote = pre}};

    core_receive(b->core, &m);
    sync_all(b);
}

/* It stands, and `by` votes for it. */
static void elect(struct bench *b, raft_id by)
{
    core_hasten(b->core, 0, 1);
    pass(b, 40);
    receive_granted(b, by, core_term(b->core) + 1, true);
    receive_granted(b, by, core_term(b->core), false);
    assert_true(core_leads(b->core));
}

/* The last message of that type; NULL: none. */
static const struct raft_message *last_sent(const struct bench *b, int type)
{
    for (unsigned i = b->n_sent; i > 0; i--) {
        if ((int)b->sent[i - 1].m.type == type) {
            return &b->sent[i - 1].m;
        }
    }
    return NULL;
}

static void propose(struct bench *b)
{
    struct payload *command = payload_new(must_alloc(8), 8);

    assert_int_equal(core_propose(b->core, &command, 1), 0);
}

#endif
