/* What goes to the peers and comes from them, by kind. */
#include <assert.h>
#include <inttypes.h>
#include <string.h>

#include "base/err.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "consensus/groups_internal.h"
#include "consensus/unanimous.h"
#include "wire/raft_message.h"

#define FULL_PAUSE_MS 10000u

/* An entry must fit into one packet, beside the message around it. */
#define ENTRY_BYTES_MAX (PACKET_BYTES_MAX - 4096u)

/* Returns the size of the entries or the snapshot in a message. */
static size_t data_bytes(const struct raft_message *m)
{
    size_t bytes = 0;

    if (m->type == RAFT_INSTALL_SNAPSHOT) {
        bytes = m->install_snapshot.data.len;
    } else if (m->type == RAFT_APPEND_ENTRIES) {
        for (unsigned i = 0; i < m->append_entries.n_entries; i++) {
            bytes += m->append_entries.entries[i].buf.len;
        }
    }
    return bytes;
}

static void queue_raft(struct member *m, unsigned group,
                       const struct raft_message *message)
{
    struct buf out;

    buf_init(&out, PACKET_BYTES_MAX);
    raft_message_encode(message, &out);
    if (out.err == 0) {
        struct payload *payload = payload_take(&out);
        (void)bulk_send(m, bulk_log_stream(group), payload);
        payload_unref(payload);
    }
    buf_close(&out);
}

void packets_send_raft(void *data, uint64_t peer, unsigned group,
                       const struct raft_message *message)
{
    struct groups *g = data;
    struct member *m = groups_member(g, peer);
    size_t bytes = data_bytes(message);
    struct buf *out;

    if (m == NULL || !m->ready ||
        (out = transport_queue(g->transport, peer)) == NULL) {
        return;
    }
    if (bytes == 0 || bulk_may_pass(m, bulk_log_stream(group), bytes)) {
        size_t begin = packet_begin(out, PACKET_RAFT, group);
        raft_message_encode(message, out);
        packet_end(out, begin);
        transport_queued(g->transport, peer);
        bulk_note_sent(m, bytes);
    } else {
        queue_raft(m, group, message);
    }
    m->sent_ms = groups_now(g);
    group_note_sent(g->groups[group], (unsigned)(m - g->members), message);
}

/* Would so many bytes more be beyond the bound of the logs? */
static bool is_full(const struct groups *g, size_t more)
{
    return groups_log_bytes(g) + more > g->options.log_bytes_max;
}

static void take_proposal(struct groups *g, const struct member *from,
                          const struct packet *p)
{
    uint64_t peer = from->id;
    struct group *group = g->groups[p->group];
    void *copy;

    if (!core_leads(group->core) || p->len == 0) {
        return; /* the origin proposes again when it hears who leads */
    }
    /* The shard could no longer get the content that such an entry names. */
    if (from->leaving && core_role(group->core, peer) < 0) {
        return;
    }
    if (is_full(g, p->len)) {
        if (log_once_per(&g->full_log, groups_now(g), FULL_PAUSE_MS)) {
            log_warn("log_full",
                     "node=%" PRIu64 " bytes=%" PRIu64
                     " why=\"its proposals are dropped, because the log is "
                     "full and cannot be compacted yet\"",
                     peer, groups_log_bytes(g));
        }
        return;
    }
    copy = must_alloc(p->len);
    memcpy(copy, p->payload, p->len);
    intake_add(group, (unsigned)(from - g->members), payload_new(copy, p->len));
}

static void take_raft(struct groups *g, uint64_t peer, const struct packet *p)
{
    struct raft_message m;
    int rv;

    memset(&m, 0, sizeof m);
    rv = raft_message_decode(p->payload, p->len, &m);
    if (rv != 0) {
        log_warn("bad_message", "node=%" PRIu64 " shard=%u why=\"%s\"", peer,
                 p->group, err_str(rv));
        return;
    }
    m.server_id = peer;
    group_recv(g->groups[p->group], &m);
}

static void dispatch(struct groups *g, struct member *m, const struct packet *p)
{
    uint64_t peer = m->id;

    if (p->kind == PACKET_STANDING) {
        unanimous_told(g, p->payload, p->len);
    } else if (p->kind == PACKET_LINK) {
        links_receive(m, p->payload, p->len);
        bulk_step(m);
    } else if (p->kind == PACKET_MARK) {
        bulk_receive_mark(m, p);
    } else if (p->kind == PACKET_ECHO) {
        bulk_receive_echo(m, p);
    } else if (p->kind == PACKET_STORED) {
        early_commit_receive(g->groups[p->group], peer, p->payload, p->len);
    } else if (p->kind == PACKET_RAFT) {
        take_raft(g, peer, p);
    } else if (p->kind == PACKET_PROPOSE) {
        take_proposal(g, m, p);
    } else if (p->kind >= PACKET_NODE && g->options.packet != NULL) {
        g->options.packet(g->options.node, peer, p->kind, p->group, p->payload,
                          p->len);
    }
}

void packets_take(void *data, uint64_t peer, const struct packet *p)
{
    struct groups *g = data;
    struct member *m = groups_member(g, peer);
    struct packet whole;
    struct buf storage;

    if (g->state > GROUPS_DRAINING || !g->booted || m == NULL || !m->ready ||
        p->kind == PACKET_PING || p->group >= g->options.shards) {
        return;
    }
    if (p->kind != PACKET_FRAGMENT) {
        dispatch(g, m, p);
    } else if (bulk_receive_fragment(m, p, &whole, &storage)) {
        dispatch(g, m, &whole);
        buf_close(&storage);
    }
}

int groups_propose(struct groups *g, unsigned group, struct payload *entry)
{
    struct group *to;
    int rv = 0;

    assert(group < g->options.shards);
    to = g->groups[group];
    if (entry->len == 0 || entry->len > ENTRY_BYTES_MAX) {
        rv = ERR_TOO_BIG;
    } else if (is_full(g, entry->len)) {
        rv = ERR_FULL;
    } else if (g->state > GROUPS_DRAINING || !g->booted) {
        rv = ERR_NO_LEADER;
    } else if (core_leads(to->core)) {
        intake_add(to, g->self, entry);
        return 0;
    } else {
        struct member *leader = groups_member(g, to->leader);
        struct stream stream = {PACKET_PROPOSE, group,
                                bulk_proposal_key(g, entry)};
        if (leader == NULL || !leader->ready ||
            bulk_send(leader, stream, entry) != 0) {
            rv = ERR_NO_LEADER;
        }
    }
    payload_idle(entry);
    payload_unref(entry);
    return rv;
}

int groups_send(struct groups *g, uint64_t peer, uint8_t kind, unsigned group,
                const void *payload, size_t len)
{
    struct member *m = groups_member(g, peer);
    int rv;

    assert(kind >= PACKET_NODE && kind <= PACKET_KIND_MAX);
    if (m == NULL || !m->ready || g->state > GROUPS_DRAINING) {
        return ERR_CLOSED;
    }
    rv = transport_send(g->transport, peer, kind, group, payload, len);
    if (rv == 0) {
        m->sent_ms = groups_now(g);
    }
    return rv;
}

int groups_send_bulk(struct groups *g, uint64_t peer, uint8_t kind,
                     unsigned group, uint64_t key, struct payload *payload)
{
    struct member *m = groups_member(g, peer);
    int rv = ERR_CLOSED;

    assert(kind >= PACKET_NODE && kind <= PACKET_KIND_MAX);
    assert(payload->len <= PACKET_BYTES_MAX);
    if (m != NULL && m->ready && g->state <= GROUPS_DRAINING) {
        rv = bulk_send(m, (struct stream){kind, group, key}, payload);
    }
    payload_unref(payload);
    return rv;
}
