/* Sends all messages other than AppendEntries, in FIFO order.
 *
 * A vote must be on disk before it is sent, and a term must be on disk before
 * any message of that term is sent. C-Raft itself delays the answer to an
 * append until the entries are reported as stored. */

#include "base/out_of_memory.h"
#include "consensus/event/server.h"
#include "wire/raft_message.h"

struct held {
    struct list link;
    struct raft_message message;
    uint64_t need; /* number of the store's write that must be durable */
};

static bool is_durable(const struct core *c, uint64_t write)
{
    return write <= store_durable(c->host->options.store);
}

/* Sends the last stored snapshot, which is filled in as late as possible. */
static void emit_snapshot(struct core *c, struct raft_message *m)
{
    const struct core_host_options *o = &c->host->options;
    const struct store_snapshot *s = &c->snapshot;
    struct raft_install_snapshot *p = &m->install_snapshot;

    if (!core_leads(c) || p->term != raft_current_term(&c->raft) ||
        s->index < p->last_index ||
        raft_conf_decode(s->conf, s->conf_len, &p->conf) != 0) {
        return; /* C-Raft repeats the request if necessary. */
    }
    p->last_index = s->index;
    p->last_term = s->term;
    p->conf_index = s->conf_index;
    p->data.base = s->data;
    p->data.len = s->data_len;
    o->send(o->data, m->server_id, c->options.group, m);
    raft_configuration_close(&p->conf);
    flow_snapshot(c, m->server_id, s->index);
}

static void emit(struct core *c, struct raft_message *m)
{
    const struct core_host_options *o = &c->host->options;

    if (m->type == RAFT_INSTALL_SNAPSHOT) {
        emit_snapshot(c, m);
    } else {
        o->send(o->data, m->server_id, c->options.group, m);
    }
}

/* A leader announces a new commit index with an empty message. The answer would
 * repeat an earlier acknowledgement and wake the leader needlessly. Heartbeats,
 * which do not advance the commit index, are answered. */
static bool is_redundant_answer(struct core *c,
                                const struct raft_append_entries_result *r)
{
    if (r->rejected != 0) {
        return false;
    }
    if (c->empty_append && raft_commit_index(&c->raft) > c->commit_before &&
        c->acked_term == r->term && r->last_log_index <= c->acked) {
        return true;
    }
    if (c->acked_term != r->term) {
        c->acked_term = r->term;
        c->acked = 0;
    }
    if (r->last_log_index > c->acked) {
        c->acked = r->last_log_index;
    }
    return false;
}

void send_message(struct core *c, struct raft_message *m)
{
    struct held *h;

    if (m->server_id == c->host->options.node_id ||
        (m->type == RAFT_APPEND_ENTRIES_RESULT &&
         is_redundant_answer(c, &m->append_entries_result))) {
        return;
    }
    if (list_empty(&c->held) && is_durable(c, c->meta_write)) {
        emit(c, m);
        return;
    }
    h = must_alloc(sizeof *h);
    h->message = *m;
    h->need = c->meta_write;
    list_push(&c->held, &h->link);
}

void send_held(struct core *c)
{
    struct list *link;

    while ((link = list_first(&c->held)) != NULL) {
        struct held *h = LIST_ENTRY(link, struct held, link);
        if (!is_durable(c, h->need)) {
            break;
        }
        list_remove(link);
        emit(c, &h->message);
        free(h);
    }
    flow_pump(c);
}

void send_cancel(struct core *c)
{
    struct list *link;

    while ((link = list_pop(&c->held)) != NULL) {
        free(LIST_ENTRY(link, struct held, link));
    }
}
