/* Snapshots are small descriptions of the state. They have the same form in
 * memory as in the store.
 *
 *   taken or received --settle()--> waits --core_settled--> stored
 *     --> the log is compacted, or the peer's state is restored
 *
 * A received snapshot replaces the whole log. The log is removed from memory at
 * once, and from disk when the snapshot is stored. */
#include <string.h>

#include "base/err.h"
#include "base/out_of_memory.h"
#include "consensus/event/server.h"
#include "wire/raft_message.h"

void snapshot_forget(struct store_snapshot *s)
{
    free(s->conf);
    free(s->data);
    memset(s, 0, sizeof *s);
}

void snapshot_metadata(const struct store_snapshot *s,
                       struct raft_snapshot_metadata *out)
{
    out->index = s->index;
    out->term = s->term;
    out->configuration_index = s->conf_index;
    if (raft_conf_decode(s->conf, s->conf_len, &out->configuration) != 0) {
        raft_configuration_init(&out->configuration);
    }
}

static void *copy_of(const void *bytes, size_t len)
{
    void *copy = must_alloc(len + 1);

    if (len > 0) {
        memcpy(copy, bytes, len);
    }
    return copy;
}

static void take_place(struct core *c, struct putting *p)
{
    snapshot_forget(&c->snapshot);
    c->snapshot = p->snapshot;
    c->putting = NULL;
}

/* ---- taken --------------------------------------------------------------- */

static void taken(struct store_write *write)
{
    struct putting *p = write->data;
    struct core *c = p->core;
    struct raft_event event = {.type = RAFT_SNAPSHOT};

    take_place(c, p);
    if (!c->closing && !c->failed) {
        entries_forget(&c->log, write->index);
        snapshot_metadata(&c->snapshot, &event.snapshot.metadata);
        event.snapshot.trailing =
            (unsigned)(c->snapshot.index + 1 - write->index);
        core_step(c, &event);
    }
    free(p);
    core_written(c);
}

/* Copies the configuration in effect at the applied `index`, from the log or
 * else from the previous snapshot. */
static void copy_conf(const struct core *c, struct store_snapshot *to,
                      raft_index index)
{
    const struct raft_entry *e =
        entries_conf_before(&c->log, index + 1, (raft_index *)&to->conf_index);

    if (e != NULL) {
        to->conf_len = e->buf.len;
        to->conf = copy_of(e->buf.base, e->buf.len);
    } else {
        to->conf_index = c->snapshot.conf_index;
        to->conf_len = c->snapshot.conf_len;
        to->conf = copy_of(c->snapshot.conf, c->snapshot.conf_len);
    }
}

void core_take_snapshot(struct core *c)
{
    struct putting *p;
    struct buf out;
    unsigned trailing = 0;
    raft_index first;

    if (!c->started || c->closing || c->failed || c->putting != NULL ||
        c->applied <= c->snapshot.index) {
        return;
    }
    buf_init(&out, SNAPSHOT_BYTES_MAX);
    if (c->options.snapshot(c->options.data, &out, &trailing) != 0) {
        buf_close(&out);
        return;
    }
    first = c->applied > trailing ? c->applied - trailing + 1 : 1;
    p = must_alloc(sizeof *p);
    p->core = c;
    p->snapshot.index = c->applied;
    p->snapshot.term = core_term_of(c, c->applied);
    copy_conf(c, &p->snapshot, c->applied);
    p->snapshot.data = buf_take(&out, &p->snapshot.data_len);
    p->write = (struct store_write){
        .kind = STORE_SNAPSHOT,
        .index = first > c->log.first ? first : c->log.first,
        .snapshot = &p->snapshot,
        .done = taken,
        .data = p};
    c->putting = p;
    c->options.settle(c->options.data, false);
}

void core_give_up_snapshot(struct core *c)
{
    if (!c->installing) {
        snapshot_cancel(c);
    }
}

/* ---- received ------------------------------------------------------------ */

static void installed(struct store_write *write)
{
    struct putting *p = write->data;
    struct core *c = p->core;
    struct raft_event event = {.type = RAFT_PERSISTED_SNAPSHOT};

    take_place(c, p);
    free(p);
    if (!c->closing && !c->failed) {
        if (c->options.restore(c->options.data, c->snapshot.data,
                               c->snapshot.data_len) != 0) {
            c->failed = true; /* The node knows of the failure already. */
        } else {
            c->installing = false;
            c->applied = c->stored = c->snapshot.index;
            c->members_told = c->snapshot.conf_index;
            core_read_members(c);
            snapshot_metadata(&c->snapshot, &event.persisted_snapshot.metadata);
            event.persisted_snapshot.last = true;
            core_step(c, &event);
        }
    }
    core_written(c);
}

static void report_unapplied(const struct core *c)
{
    const struct raft_entry *e;

    for (raft_index i = c->applied + 1; (e = entries_at(&c->log, i)) != NULL;
         i++) {
        if (e->type == RAFT_COMMAND) {
            c->options.unread(
                c->options.data,
                (struct piece){e->batch, e->buf.base, e->buf.len});
        }
    }
}

void snapshot_received(struct core *c, struct raft_update *u)
{
    struct raft_snapshot_metadata *from = &u->snapshot.metadata;
    struct putting *p = must_alloc(sizeof *p);
    struct raft_buffer conf;

    if (raft_configuration_encode(&from->configuration, &conf) != 0) {
        out_of_memory(sizeof conf);
    }
    raft_configuration_close(&from->configuration);
    p->core = c;
    p->received = true;
    p->snapshot =
        (struct store_snapshot){.index = from->index,
                                .term = from->term,
                                .conf_index = from->configuration_index,
                                .conf = conf.base,
                                .conf_len = conf.len,
                                .data = u->snapshot.chunk.base,
                                .data_len = u->snapshot.chunk.len};
    p->write = (struct store_write){.kind = STORE_SNAPSHOT,
                                    .index = from->index + 1,
                                    .snapshot = &p->snapshot,
                                    .replaces = true,
                                    .done = installed,
                                    .data = p};
    c->putting = p;
    c->installing = true;
    report_unapplied(c);
    entries_restart(&c->log, from->index + 1);
    c->stored = 0;
    c->options.settle(c->options.data, true);
}

/* ---- both ---------------------------------------------------------------- */

void core_settled(struct core *c)
{
    struct putting *p = c->putting;

    if (p != NULL && !p->pushed && !c->closing) {
        p->pushed = true;
        core_write(c, &p->write);
    }
}

void snapshot_cancel(struct core *c)
{
    struct putting *p = c->putting;

    if (p != NULL && !p->pushed) {
        c->putting = NULL;
        snapshot_forget(&p->snapshot);
        free(p);
    }
}
