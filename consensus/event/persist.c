/* Writes the entries, term and vote of an update to disk. The writes are queued
 * in order, and each completion is an event. */
#include <assert.h>

#include "base/out_of_memory.h"
#include "consensus/event/server.h"

uint64_t core_write(struct core *c, struct store_write *write)
{
    write->group = c->options.group;
    c->writes++;
    return store_push(c->host->options.store, write);
}

void core_written(struct core *c)
{
    c->writes--;
    if (c->closing) {
        if (c->writes == 0) {
            c->options.closed(c->options.data);
        }
        return;
    }
    send_held(c);
    core_turn(c);
}

/* A write whose completion need not be reported to C-Raft. */
struct plain {
    struct store_write write;
    struct core *core;
};

static void plain_done(struct store_write *write)
{
    struct plain *p = write->data;
    struct core *c = p->core;

    free(p);
    core_written(c);
}

static struct store_write *plain_write(struct core *c,
                                       enum store_write_kind kind)
{
    struct plain *p = must_alloc(sizeof *p);

    p->core = c;
    p->write.kind = kind;
    p->write.done = plain_done;
    p->write.data = p;
    return &p->write;
}

void core_keep_vote(struct core *c, raft_term term, raft_id vote)
{
    struct store_write *w;

    if (term == c->term && (vote == 0 || vote == c->vote)) {
        return; /* A vote is never withdrawn within its term. */
    }
    assert(term > c->term || (term == c->term && c->vote == 0));
    c->term = term;
    c->vote = vote;
    w = plain_write(c, STORE_META);
    w->term = term;
    w->vote = vote;
    c->meta_write = core_write(c, w);
}

struct append {
    struct store_write write;
    struct core *core;
    struct raft_entry entries[];
};

/* Returns how many of the written entries are still in the log. */
static unsigned still_there(const struct core *c, const struct append *a)
{
    unsigned n = 0;

    while (n < a->write.n &&
           core_term_of(c, a->write.index + n) == a->entries[n].term) {
        n++;
    }
    return n;
}

static void append_done(struct store_write *write)
{
    struct append *a = write->data;
    struct core *c = a->core;
    raft_index last = write->index + still_there(c, a) - 1;
    struct raft_event event = {.type = RAFT_PERSISTED_ENTRIES,
                               .persisted_entries = {last}};

    for (unsigned i = 0; i < write->n; i++) {
        payload_unref(a->entries[i].batch);
    }
    free(a);
    if (!c->closing && !c->failed && !c->installing && last > c->stored) {
        c->stored = last;
        core_step(c, &event);
        core_commit_early(c);
        rules_accept(c);
    }
    core_written(c);
}

static void cut(struct core *c, raft_index index)
{
    struct store_write *w;

    if (index > entries_last(&c->log)) {
        return;
    }
    assert(index > c->applied);
    entries_cut(&c->log, index);
    c->stored = c->stored < index ? c->stored : index - 1;
    w = plain_write(c, STORE_TRUNCATE);
    w->index = index;
    core_write(c, w);
}

/* Returns a reference to the payload that holds the entry from now on. */
static struct payload *payload_of(const struct core *c,
                                  const struct raft_entry *e)
{
    if (c->submitting) {
        return e->batch;
    }
    return e->batch == c->token ? payload_ref(c->payload)
                                : payload_new(e->batch, e->buf.len);
}

static void append(struct core *c, const struct raft_update *u)
{
    const struct raft_entry *from = u->entries.batch;
    unsigned n = u->entries.n;
    struct append *a = must_alloc(sizeof *a + n * sizeof a->entries[0]);
    bool members = c->members_index >= u->entries.index;

    cut(c, u->entries.index);
    for (unsigned i = 0; i < n; i++) {
        a->entries[i] = from[i];
        /* The write owns this reference. */
        a->entries[i].batch = payload_of(c, &from[i]);
        entries_append(&c->log, &a->entries[i]);
        members = members || from[i].type == RAFT_CHANGE;
    }
    if (!c->submitting && from[0].batch == c->token) {
        raft_free(c->token);
    }
    a->core = c;
    a->write = (struct store_write){.kind = STORE_APPEND,
                                    .index = u->entries.index,
                                    .entries = a->entries,
                                    .n = n,
                                    .done = append_done,
                                    .data = a};
    core_write(c, &a->write);
    if (members) {
        core_read_members(c);
    }
}

void core_persist(struct core *c, struct raft_update *u)
{
    if ((u->flags & (RAFT_UPDATE_CURRENT_TERM | RAFT_UPDATE_VOTED_FOR)) != 0) {
        core_keep_vote(c, raft_current_term(&c->raft),
                       raft_voted_for(&c->raft));
    }
    if ((u->flags & RAFT_UPDATE_ENTRIES) != 0) {
        append(c, u);
    }
    if ((u->flags & RAFT_UPDATE_SNAPSHOT) != 0) {
        snapshot_received(c, u);
    }
}
