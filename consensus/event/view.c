/* Read-only queries of a server's state. */

#include "base/clock.h"
#include "consensus/event/server.h"

/* This covers the configurations and barriers of a few elections. */
#define COMMAND_LOOK_MAX 64u

/* C-Raft's getters change nothing, but some lack a const parameter. */
static struct raft *raft_of(const struct core *c)
{
    return (struct raft *)(uintptr_t)&c->raft;
}

static bool is_in_state(const struct core *c, enum raft_state state)
{
    return c->started && !c->closing && raft_state(raft_of(c)) == state;
}

bool core_leads(const struct core *c)
{
    return is_in_state(c, RAFT_LEADER);
}

bool core_follows(const struct core *c)
{
    return is_in_state(c, RAFT_FOLLOWER);
}

raft_id core_leader(const struct core *c)
{
    const char *address;
    raft_id leader;

    if (!c->started || c->closing || c->heir != 0 ||
        (c->leader_gone && core_follows(c))) {
        return 0;
    }
    raft_leader(raft_of(c), &leader, &address);
    return leader;
}

raft_term core_term(const struct core *c)
{
    return c->started ? raft_current_term(&c->raft) : c->term;
}

raft_index core_commit(const struct core *c)
{
    return raft_commit_index(&c->raft);
}

raft_index core_applied(const struct core *c)
{
    return c->applied;
}

struct piece core_command(const struct core *c, raft_index index)
{
    const struct raft_entry *e = entries_at(&c->log, index);

    if (e == NULL || e->type != RAFT_COMMAND) {
        return (struct piece){0};
    }
    return (struct piece){e->batch, e->buf.base, e->buf.len};
}

raft_index core_first(const struct core *c)
{
    return c->log.first;
}

raft_index core_last(const struct core *c)
{
    return entries_last(&c->log);
}

raft_index core_stored(const struct core *c)
{
    return c->stored;
}

raft_term core_term_of(const struct core *c, raft_index index)
{
    const struct raft_entry *e = entries_at(&c->log, index);

    return e != NULL                    ? e->term
           : index == c->snapshot.index ? c->snapshot.term
                                        : 0;
}

raft_index core_own_first(const struct core *c)
{
    return c->own_first;
}

raft_index core_commit_heard(const struct core *c)
{
    return c->commit_heard;
}

bool core_has_command(const struct core *c)
{
    const struct raft_entry *e;
    raft_index index = c->log.first;

    if (index != 1 || core_last(c) > COMMAND_LOOK_MAX) {
        return true;
    }
    while ((e = entries_at(&c->log, index)) != NULL) {
        if (e->type == RAFT_COMMAND) {
            return true;
        }
        index++;
    }
    return false;
}

uint64_t core_bytes(const struct core *c)
{
    return c->log.bytes;
}

uint64_t core_bytes_from(const struct core *c, raft_index index)
{
    return entries_bytes_from(&c->log, index);
}

unsigned core_entries_within(const struct core *c, raft_index last,
                             uint64_t bytes)
{
    return entries_within(&c->log, last, bytes);
}

static bool awaits_snapshot(const struct core *c, raft_id id, raft_index match)
{
    for (unsigned i = 0; i < NODES_MAX; i++) {
        if (c->flows[i].id == id) {
            return match < c->flows[i].snapshot;
        }
    }
    return false;
}

bool core_progress(const struct core *c, raft_id id, struct core_progress *p)
{
    raft_index match;

    if (!core_leads(c) || raft_match_index(&c->raft, id, &match) != 0) {
        return false;
    }
    *p = (struct core_progress){.match = match,
                                .probing = match == 0,
                                .snapshot = awaits_snapshot(c, id, match)};
    return true;
}

bool core_is_transferring(const struct core *c)
{
    return core_leads(c) && (c->heir != 0 || raft_transferee(&c->raft) != 0);
}

bool core_is_changing(const struct core *c)
{
    return c->members_index > c->applied;
}

raft_index core_members_index(const struct core *c)
{
    return c->members_index;
}

uint64_t core_members_age_us(const struct core *c)
{
    return clock_us() - c->members_read_us;
}

bool core_term_is_stored(const struct core *c)
{
    return c->meta_write <= store_durable(c->host->options.store);
}

unsigned core_servers(const struct core *c, uint64_t *ids, unsigned max)
{
    unsigned n = 0;

    for (; n < c->members.n && n < max; n++) {
        ids[n] = c->members.servers[n].id;
    }
    return n;
}

unsigned core_voters(const struct core *c, uint64_t *ids, unsigned max)
{
    unsigned n = 0;

    for (unsigned i = 0; i < c->members.n && n < max; i++) {
        if (c->members.servers[i].role == RAFT_VOTER) {
            ids[n++] = c->members.servers[i].id;
        }
    }
    return n;
}

int core_role(const struct core *c, raft_id id)
{
    for (unsigned i = 0; i < c->members.n; i++) {
        if (c->members.servers[i].id == id) {
            return c->members.servers[i].role;
        }
    }
    return -1;
}

const struct store_snapshot *core_snapshot(const struct core *c)
{
    return &c->snapshot;
}

bool core_is_snapshotting(const struct core *c)
{
    return c->putting != NULL;
}

bool core_is_installing(const struct core *c)
{
    return c->installing;
}

const struct raft_buffer *core_conf_before(const struct core *c,
                                           raft_index below, raft_index *index)
{
    const struct raft_entry *e = entries_conf_before(&c->log, below, index);

    return e == NULL ? NULL : &e->buf;
}

bool core_commits_in_pairs(const struct core *c, raft_id peer)
{
    uint64_t ids[NODES_MAX];

    return !core_is_changing(c) && core_voters(c, ids, NODES_MAX) <= 3 &&
           core_role(c, c->host->options.node_id) == RAFT_VOTER &&
           core_role(c, peer) == RAFT_VOTER;
}
