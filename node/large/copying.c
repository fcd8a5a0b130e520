/* Copies parts files between nodes.
 *
 * Every node reports its files to all others. A node copies a file that is
 * being proposed if it votes or hosts the database, and any file that one of
 * its pending transactions lacks. It has one request under way, whose size
 * follows the speed of the link, so that other packets do not wait long. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/out_of_memory.h"
#include "node/core/catalog.h"
#include "node/core/group_state.h"
#include "node/core/work.h"
#include "node/large/large_internal.h"
#include "wire/node_message.h"

#define ASK_BYTES_MIN (32u << 10)
/* A request grows after a quicker answer, and shrinks after a slower one. */
#define QUICK_US 300000u
#define SLOW_US 800000u

/* ---- answering ----------------------------------------------------------- */

struct read_job {
    uv_work_t work;
    struct large_txn *txn;
    uint64_t peer, offset;
    size_t len;
    struct buf message;
    int rv;
};

static void run_read(uv_work_t *work)
{
    struct read_job *j = work->data;
    uint8_t *data = must_grow(NULL, j->len);
    const struct parts_message m = {.kind = PARTS_DATA,
                                    .id = j->txn->file.id,
                                    .offset = j->offset,
                                    .data = data,
                                    .len = j->len};

    j->rv = parts_file_read(&j->txn->file, j->offset, data, j->len);
    j->rv = j->rv != 0 ? j->rv : parts_message_encode(&m, &j->message);
    free(data);
}

/* A failed read may pass, so the file stays. The peer then tries another. */
static void read_done(uv_work_t *work, int status)
{
    struct read_job *j = work->data;
    struct large_txn *t = j->txn;

    (void)status;
    t->jobs--;
    if (j->rv == 0 && large_may_work(t->node)) {
        t->used_us = large_now(t);
        (void)groups_send_bulk(t->node->groups, j->peer, MESSAGE_EXTENSION, 0,
                               t->file.id.key, payload_take(&j->message));
    }
    buf_close(&j->message);
    free(j);
}

static void on_ask(struct large_txn *t, uint64_t peer,
                   const struct parts_message *m)
{
    struct read_job *j;

    if (m->offset >= t->bytes || m->size == 0) {
        return;
    }
    j = must_alloc(sizeof *j);
    j->work.data = j;
    j->txn = t;
    j->peer = peer;
    j->offset = m->offset;
    j->len = MIN(m->size, t->bytes - m->offset);
    buf_init(&j->message, PACKET_BYTES_MAX);
    t->jobs++;
    work_queue(t->node->loop, &j->work, run_read, read_done);
}

/* ---- receiving ----------------------------------------------------------- */

static void continue_copy(struct large_txn *t)
{
    if (t->source.size != 0 && t->received == t->source.size) {
        large_seal(t);
    }
    large_ask(t);
}

static void adjust_request(struct large_txn *t)
{
    uint64_t us = large_now(t) - t->source.asked_us;

    if (us < QUICK_US) {
        t->source.ask_bytes =
            MIN(2 * t->source.ask_bytes, PARTS_DATA_BYTES_MAX);
    } else if (us > SLOW_US) {
        t->source.ask_bytes = MAX(t->source.ask_bytes / 2, ASK_BYTES_MIN);
    }
    t->source.asked_us = 0;
}

static void on_data(struct large_txn *t, const struct parts_message *m)
{
    if (t->proposer != NULL || t->state != PARTS_WRITING || t->is_sealed ||
        m->offset != t->received || m->len == 0) {
        return;
    }
    adjust_request(t);
    t->used_us = large_now(t);
    large_append(
        t,
        payload_new(memcpy(must_grow(NULL, m->len), m->data, m->len), m->len),
        false);
    continue_copy(t);
}

static bool is_voter(const struct node *n, unsigned shard)
{
    uint64_t ids[NODES_MAX];
    unsigned voters = groups_voters(n->groups, shard, ids);

    while (voters > 0 && ids[voters - 1] != n->env.node_id) {
        voters--;
    }
    return voters > 0;
}

/* Returns true if the sender has, or is going to have, a file that this node
 * needs. A file that nobody proposes is not spread. */
static bool is_wanted(struct node *n, const struct parts_message *m)
{
    struct shard_match found = shard_search(n, &m->id.db, NULL);
    struct database *db;
    const struct pending *p = large_pending(n, &m->id, &db);

    if (m->state != PARTS_COMPLETE &&
        !(m->state == PARTS_WRITING && m->is_proposer)) {
        return false;
    }
    if (p != NULL) {
        return pending_lacks_parts(p);
    }
    return m->is_proposer && found.m != NULL &&
           found.m->position.txid < m->id.txid &&
           (found.m->local != NULL || is_voter(n, found.shard->group));
}

/* A request without an answer is repeated, unless the answer may be queued. */
static bool is_unanswered(const struct large_txn *t)
{
    return t->source.asked_us != 0 &&
           large_now(t) - t->source.asked_us >= REPORT_VALID_US &&
           !groups_is_congested(t->node->groups, t->source.node);
}

static void note_source(struct large_txn *t, uint64_t peer,
                        const struct parts_message *m)
{
    uint64_t now = large_now(t);

    if (is_unanswered(t) || now - t->source.heard_us >= REPORT_VALID_US ||
        t->source.node == 0) {
        t->source.node = peer;
        t->source.asked_us = 0;
    }
    if (peer == t->source.node) {
        t->source.heard_us = t->used_us = now;
        t->source.bytes = m->offset;
        t->source.size = MAX(t->source.size, m->size);
        t->apply_bytes = MAX(t->apply_bytes, m->apply_bytes);
        continue_copy(t);
    }
}

static void on_report(struct node *n, struct large_txn *t, uint64_t peer,
                      const struct parts_message *m)
{
    if (t != NULL && t->proposer != NULL) {
        large_note_progress(t, peer, m);
    } else if (t != NULL && m->state == PARTS_ABORTED) {
        if (large_delete_file(t)) {
            large_free(t);
        }
    } else if (t != NULL && t->state == PARTS_FAILED && m->is_proposer) {
        t->used_us = large_now(t); /* The proposer must keep hearing of it. */
    } else if ((t == NULL || t->state == PARTS_WRITING) && is_wanted(n, m)) {
        note_source(t != NULL ? t : large_new(n, &m->id), peer, m);
    }
}

void large_receive(struct node *n, uint64_t peer, const void *body, size_t len)
{
    struct parts_message m;
    struct large_txn *t;

    if (!large_may_work(n) || parts_message_decode(body, len, &m) != 0) {
        return;
    }
    t = large_find(n, &m.id);
    if (m.kind == PARTS_REPORT) {
        on_report(n, t, peer, &m);
    } else if (t != NULL && m.kind == PARTS_ASK) {
        on_ask(t, peer, &m);
    } else if (t != NULL) {
        on_data(t, &m);
    }
}
