/* Loads a server from the store, starts it, and shuts it down. */
#include <string.h>

#include "base/err.h"
#include "base/out_of_memory.h"
#include "consensus/event/server.h"

/* A snapshot that a peer has not installed is sent again after this time. */
#define INSTALL_MS 3000u

struct core_host *core_host_new(const struct core_host_options *options)
{
    struct core_host *host = must_alloc(sizeof *host);

    host->options = *options;
    host->random = (uv_hrtime() ^ options->node_id * 0x9e3779b97f4a7c15u) | 1;
    return host;
}

void core_host_free(struct core_host *host)
{
    free(host);
}

struct core *core_new(struct core_host *host,
                      const struct core_options *options)
{
    const struct core_host_options *o = &host->options;
    struct core *c = must_alloc(sizeof *c);

    c->host = host;
    c->options = *options;
    c->own_first = UINT64_MAX;
    c->clock = c->seen = uv_now(o->loop);
    list_init(&c->held);
    entries_init(&c->log, 1);
    raft_configuration_init(&c->members);
    if (raft_init(&c->raft, NULL, NULL, o->node_id, "node") != 0) {
        out_of_memory(sizeof c->raft);
    }
    c->raft.tracer = NULL; /* The default tracer formats every message. */
    raft_seed(&c->raft, clock_random(host, 0, UINT32_MAX));
    raft_set_heartbeat_timeout(&c->raft, o->heartbeat_ms);
    raft_set_election_timeout(&c->raft, o->election_ms);
    raft_set_install_snapshot_timeout(&c->raft, INSTALL_MS);
    raft_set_max_inflight_entries(&c->raft, INT32_MAX); /* see flow.c */
    raft_set_pre_vote(&c->raft, true);
    return c;
}

/* Takes ownership of the log that was loaded from disk. */
static void take_log(struct core *c, struct store_group *from)
{
    c->term = from->term;
    c->vote = from->vote;
    c->snapshot = from->snapshot;
    entries_init(&c->log, from->first);
    for (size_t i = 0; i < from->n; i++) {
        struct raft_entry *e = &from->entries[i];
        struct payload *p = payload_new(e->buf.base, e->buf.len);
        e->batch = p;
        entries_append(&c->log, e);
        payload_unref(p);
    }
    c->stored = entries_last(&c->log);
    raft_free(from->entries);
    core_read_members(c);
}

int core_load(struct core *c, char *why, size_t why_size)
{
    struct store_group loaded;
    int rv = store_load(c->host->options.store, c->options.group, &loaded, why,
                        why_size);

    if (rv == 0) {
        take_log(c, &loaded);
    }
    return rv;
}

void core_begin(struct core *c, const struct raft_buffer *conf)
{
    struct store_group begun = {.term = 1, .first = 1};
    struct raft_entry *first;

    if (conf->len > 0) {
        first = must_alloc(sizeof *first);
        first->term = 1;
        first->type = RAFT_CHANGE;
        first->buf.len = conf->len;
        first->buf.base = must_alloc(conf->len);
        memcpy(first->buf.base, conf->base, conf->len);
        begun.entries = first;
        begun.n = 1;
    }
    take_log(c, &begun);
}

/* Passes copies of the entries, because C-Raft frees them on failure. */
static int start(struct core *c)
{
    size_t n = c->log.n;
    struct raft_entry *entries = must_alloc((n + 1) * sizeof *entries);
    struct raft_snapshot_metadata metadata;
    struct raft_event event = {.type = RAFT_START};
    raft_id self = c->host->options.node_id;
    int rv;

    if (n > 0) {
        memcpy(entries, entries_at(&c->log, c->log.first), n * sizeof *entries);
    }
    for (size_t i = 0; i < n; i++) {
        entries[i].batch = NULL;
    }
    event.start.term = c->term;
    event.start.voted_for = c->vote;
    event.start.start_index = c->log.first;
    event.start.entries = entries;
    event.start.n_entries = (unsigned)n;
    if (c->snapshot.index > 0) {
        snapshot_metadata(&c->snapshot, &metadata);
        event.start.metadata = &metadata;
    }
    /* The library elects an only voter as it starts, unless it does not find
     * its own id in the configuration. */
    c->raft.id = repair_may_stand(c) ? self : UINT64_MAX;
    rv = core_step(c, &event);
    c->raft.id = self;
    if (rv != 0) {
        return ERR_CORRUPT;
    }
    free(entries);
    return 0;
}

int core_start(struct core *c)
{
    const struct store_snapshot *s = &c->snapshot;
    int rv;

    if (s->index > 0) {
        rv = c->options.restore(c->options.data, s->data, s->data_len);
        if (rv != 0) {
            return rv;
        }
    }
    c->applied = s->index;
    c->members_told = s->conf_index;
    c->started = true;
    core_keep_vote(c, repair_begin(c), 0);
    if (repair_may_stand(c) && rules_lead_alone(c)) {
        core_keep_vote(c, c->term + 1, c->host->options.node_id);
    }
    rv = start(c);
    core_turn(c);
    return rv;
}

void core_close(struct core *c)
{
    c->closing = true;
    c->own_first = UINT64_MAX;
    snapshot_cancel(c);
    send_cancel(c);
    raft_close(&c->raft, NULL);
    if (c->writes == 0) {
        c->options.closed(c->options.data);
    }
}

void core_free(struct core *c)
{
    entries_close(&c->log);
    snapshot_forget(&c->snapshot);
    raft_configuration_close(&c->members);
    free(c);
}
