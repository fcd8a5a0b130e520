/* Who may connect.
 *
 * A voter that forgot its votes or its log can lose acknowledged commits. So
 * every store has a uuid and counts how often it was opened, and each node
 * remembers, durably, the uuid and the highest count that it met for every
 * other node: a wiped store comes with another uuid, a copy or an old backup
 * with a count that is lower, or with the count of a start that was another, or
 * it hears of one (starts.h). Until that memory is durable for this start of
 * the peer, nothing of the peer is listened to. */
#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/err.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "base/status.h"
#include "base/version.h"
#include "consensus/groups_internal.h"
#include "consensus/store/starts.h"
#include "consensus/unanimous.h"
#include "wire/features.h"

#define REFUSED_PAUSE_MS 10000u

/* ---- who is there -------------------------------------------------------- */

static const struct uuid *store_named(const struct groups *g, uint64_t id)
{
    const struct groups_member *m = g->options.members;

    while (m->id != id) {
        m++; /* it is from this list */
    }
    return &m->store;
}

void members_load(struct groups *g)
{
    for (unsigned i = 0; i < g->n_members; i++) {
        struct member *m = &g->members[i];
        const struct uuid *store = store_named(g, m->id);
        m->known = store_peer(g->store, m->id, &m->store);
        m->recorded = m->store;
        if (!uuid_is_none(store) &&
            (!m->known || !uuid_equal(&m->store.store, store))) {
            m->store = (struct store_peer){.node_id = m->id, .store = *store};
            m->known = true; /* it came back under the same id */
        }
    }
}

void members_ping(struct groups *g)
{
    uint64_t now = groups_now(g);

    for (unsigned i = 0; i < g->n_members; i++) {
        struct member *m = &g->members[i];
        if (m->up && now - m->sent_ms >= (uint64_t)PING_MS * links_stretch(m)) {
            m->sent_ms = now;
            transport_send(g->transport, m->id, PACKET_PING, 0, NULL, 0);
        }
    }
}

bool groups_is_connected_at(const struct groups *g, uint64_t id,
                            const char *address)
{
    const struct member *m = groups_peek_member(g, id);

    return m != NULL && m->ready && strcmp(m->advertised, address) == 0;
}

uint64_t groups_features(const struct groups *g, uint64_t id)
{
    for (unsigned i = 0; i < g->n_members; i++) {
        const struct member *m = &g->members[i];
        if (m->id == id && (m->self || m->ready)) {
            return m->self ? features_supported() : m->features;
        }
    }
    return 0;
}

void groups_add_features(struct groups *g, uint64_t id, uint64_t features)
{
    struct member *m = groups_member(g, id);

    if (m != NULL) {
        m->features |= features;
    }
}

/* ---- hello -------------------------------------------------------------- */

void members_hello(void *data, uint64_t peer, struct hello *out)
{
    struct groups *g = data;
    const struct member *m = groups_member(g, peer);

    memset(out, 0, sizeof *out);
    out->version_min = WIRE_VERSION_MIN;
    out->version_max = version_release();
    out->cluster = g->identity.cluster;
    out->store = g->identity.store;
    out->starts = g->identity.starts;
    out->node_id = g->options.node_id;
    out->shards = g->options.shards;
    out->role = g->members[g->self].replica ? ROLE_REPLICA : ROLE_VOTER;
    out->features = (features_supported() & FEATURES_IN_HELLO) |
                    HELLO_STANDING |
                    (g->members[g->self].never_leads ? HELLO_NEVER_LEADS : 0) |
                    (g->options.write_through ? HELLO_WRITE_THROUGH : 0);
    if (m != NULL && m->known) {
        out->features |= starts_remembered(&m->store.store, m->store.starts);
    }
    snprintf(out->advertise, sizeof out->advertise, "%s",
             g->options.advertise == NULL ? "" : g->options.advertise);
    snprintf(out->members, sizeof out->members, "%s", g->members_text);
}

/* Says no, for members_accept. */
static bool refuse(char *why, size_t size, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

static bool refuse(char *why, size_t size, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    vsnprintf(why, size, format, args);
    va_end(args);
    return false;
}

static bool same_plan(const struct groups *g, const struct hello *peer,
                      char *why, size_t size)
{
    if (!uuid_is_none(&g->identity.cluster) && !uuid_is_none(&peer->cluster) &&
        !uuid_equal(&g->identity.cluster, &peer->cluster)) {
        return refuse(why, size,
                      "node %" PRIu64
                      " belongs to another cluster; correct its -bootstrap or "
                      "its -raft-path",
                      peer->node_id);
    }
    /* In a cluster that has begun, one of us has not heard yet of more. */
    if (peer->shards != g->options.shards &&
        (uuid_is_none(&g->identity.cluster) ||
         !uuid_equal(&g->identity.cluster, &peer->cluster))) {
        return refuse(why, size,
                      "node %" PRIu64
                      " has -shards %u, here it is %u; they "
                      "must be equal",
                      peer->node_id, peer->shards, g->options.shards);
    }
    if (peer->members[0] == '\0' || g->members_text[0] == '\0' ||
        (!uuid_is_none(&g->identity.cluster) &&
         uuid_equal(&g->identity.cluster, &peer->cluster))) {
        return true; /* who belongs to it is in the log */
    }
    if (strcmp(peer->members, g->members_text) != 0) {
        return refuse(why, size,
                      "node %" PRIu64
                      " names the members %s, here they are %s; correct "
                      "-bootstrap",
                      peer->node_id, peer->members, g->members_text);
    }
    return true;
}

/* The store here is the one that is in the way. */
static bool refuse_ourselves(struct member *m, char *why, size_t size)
{
    m->old_ms = groups_now(m->all);
    return refuse(why, size,
                  "node %" PRIu64 " " REFUSAL_OF_ITSELF REFUSAL_OLD_COPY,
                  m->all->options.node_id);
}

/* See unanimous.c: one of us has not gone on with the old copies yet. */
static bool same_beginning(struct member *m, const struct hello *peer,
                           char *why, size_t size)
{
    if (groups_was_cluster(m->all, &peer->cluster)) {
        return refuse(why, size, "node %" PRIu64 " " REFUSAL_OLD_COPY, m->id);
    }
    return !unanimous_stands_back(m->all) || refuse_ourselves(m, why, size);
}

static bool same_store(struct groups *g, struct member *m,
                       const struct hello *peer, char *why, size_t size)
{
    if (!m->known) {
        return true;
    }
    if (!uuid_equal(&m->store.store, &peer->store)) {
        return refuse(why, size,
                      "node %" PRIu64 " " REFUSAL_OTHER_STORE
                      "; its votes are gone: start "
                      "it with the -raft-path that it had, or remove and add "
                      "it again (marmot remove, empty its -raft-path, restart "
                      "with -join or -peers)",
                      m->id);
    }
    if (starts_are_older(peer->starts, m->store.starts)) {
        m->old_ms = groups_now(g);
        return refuse(why, size,
                      "node %" PRIu64 " " REFUSAL_OLD_COPY " (start %" PRIu64
                      " after start %" PRIu64 ")",
                      m->id, store_start_count(peer->starts),
                      store_start_count(m->store.starts));
    }
    if (starts_were_others(&g->identity, peer->features)) {
        members_refused(g, m->id, "this node " REFUSAL_OLD_COPY);
        return refuse_ourselves(m, why, size);
    }
    return true;
}

static bool was_removed(const struct groups *g, uint64_t id,
                        const struct uuid *store)
{
    for (unsigned i = 0; i < g->n_departed; i++) {
        if (g->departed[i].id == id &&
            uuid_equal(&g->departed[i].store, store)) {
            return true;
        }
    }
    return false;
}

void members_stranger(void *data, const struct hello *peer, char *why,
                      size_t size)
{
    const struct groups *g = data;

    if (!was_removed(g, peer->node_id, &peer->store)) {
        if (uuid_equal(&peer->cluster, &g->identity.cluster)) {
            unanimous_note_stranger(data);
        }
    } else {
        (void)refuse(why, size,
                     "node %" PRIu64 " " REFUSAL_REMOVED
                     "; to take part again it "
                     "needs an empty -raft-path and -join or -peers",
                     peer->node_id);
    }
}

/* An old peer would accept this node's votes and entries, and then stop at the
 * first entry that it cannot read. One node that is upgraded by mistake could
 * thus stop a whole cluster. */
static bool accept_release(struct member *m, const struct hello *peer,
                           char *why, size_t size)
{
    bool too_old = peer->version_max != WIRE_VERSION_MAX &&
                   release_is_too_old(peer->version_max);

    m->too_old = too_old && !m->up; /* It can be a second process. */
    return !too_old ||
           refuse(why, size,
                  "node %" PRIu64 " runs version " VERSION_TOO_OLD
                  ", and node %" PRIu64 " needs " VERSION_OLDEST_PEER
                  " or later. " VERSION_REMEDY,
                  m->id, m->all->options.node_id);
}

bool groups_is_too_old(const struct groups *g, uint64_t id)
{
    const struct member *m = groups_peek_member(g, id);

    return m != NULL && m->too_old;
}

bool members_accept(void *data, const struct hello *peer, char *why,
                    size_t size)
{
    struct groups *g = data;
    struct member *m = groups_member(g, peer->node_id);

    if (m == NULL) {
        return refuse(why, size, "node %" PRIu64 " is not a member here",
                      peer->node_id);
    }
    if (m->self) {
        return refuse(why, size,
                      "two nodes have the id %" PRIu64
                      "; give one another "
                      "-node-id",
                      peer->node_id);
    }
    if (uuid_is_none(&peer->store) ||
        uuid_equal(&peer->store, &g->identity.store)) {
        return refuse(why, size,
                      "nodes %" PRIu64 " and %" PRIu64
                      " have copies of one store; start one with an empty "
                      "-raft-path",
                      peer->node_id, g->options.node_id);
    }
    if (!duplicates_accept(m, peer, why, size)) {
        return false;
    }
    founders_note_hello(m, peer);
    m->compares = (peer->features & HELLO_STANDING) != 0;
    return same_beginning(m, peer, why, size) &&
           same_plan(g, peer, why, size) && same_store(g, m, peer, why, size) &&
           accept_release(m, peer, why, size);
}

/* Nothing else reads the text of a refusal. */
static enum refusal decode_refusal(const char *why, bool *blames_sender)
{
    static const char *const phrases[] = {
        [REFUSED_OLD_COPY] = (REFUSAL_OLD_COPY),
        [REFUSED_OTHER_STORE] = REFUSAL_OTHER_STORE,
        [REFUSED_SUSPECTED] = REFUSAL_SUSPECTED,
        [REFUSED_DUPLICATE] = REFUSAL_DUPLICATE,
        [REFUSED_REMOVED] = REFUSAL_REMOVED};
    enum refusal reason = REFUSED_REMOVED;

    *blames_sender = strstr(why, REFUSAL_OF_ITSELF) != NULL;
    while (reason != REFUSED_OTHER && strstr(why, phrases[reason]) == NULL) {
        reason--;
    }
    return reason;
}

/* A node that is refused cannot vote or commit, so it may go on trying: the
 * others may be put right. */
void members_refused(void *data, uint64_t peer, const char *why)
{
    struct groups *g = data;
    struct member *m = groups_member(g, peer);
    uint64_t now = groups_now(g);
    bool blames_sender;
    enum refusal reason = decode_refusal(why, &blames_sender);

    if (m != NULL && reason == REFUSED_OLD_COPY) {
        m->old_ms = now;
    }
    if (m == NULL || blames_sender) {
        return; /* it is not we who are in the way */
    }
    if (m->refused[0] == '\0' || now - m->refused_ms >= REFUSED_PAUSE_MS) {
        m->refused_ms = now;
        log_error("refused", "node=%" PRIu64 " why=\"%s\"", peer, why);
    }
    if (reason == REFUSED_OLD_COPY) {
        unanimous_told_old(g);
    }
    duplicates_refused(m, reason);
    m->knows_other_store |= reason == REFUSED_OTHER_STORE;
    m->refusal = reason;
    snprintf(m->refused, sizeof m->refused, "%s", why);
}

bool groups_refused_as_removed(struct groups *g, uint64_t id)
{
    const struct member *m = groups_member(g, id);

    return m != NULL && !m->ready && m->refusal == REFUSED_REMOVED;
}

bool members_doubt_store(const struct groups *g)
{
    bool asking;

    if (!uuid_is_none(&g->identity.cluster)) {
        return false;
    }
    asking = groups_now(g) - g->boot_ms < 2 * (uint64_t)g->options.election_ms;
    for (unsigned i = 0; i < g->n_members; i++) {
        const struct member *m = &g->members[i];
        if (m->id != 0 && !m->self && !m->replica && !m->ready &&
            (asking || m->knows_other_store)) {
            return true;
        }
    }
    return false;
}

/* ---- connections -------------------------------------------------------- */

static void become_ready(struct member *m)
{
    struct groups *g = m->all;

    m->ready = true;
    m->knows_other_store = false;
    m->conflict = CONFLICT_NONE;
    m->old_ms = 0;
    m->refused[0] = '\0';
    m->refusal = REFUSED_OTHER;
    for (unsigned i = 0; i < g->options.shards; i++) {
        group_peer_is_new(g->groups[i], (unsigned)(m - g->members));
    }
    if (g->options.peer != NULL && g->state <= GROUPS_DRAINING) {
        g->options.peer(g->options.node, m->id, true);
    }
}

static bool is_recorded(const struct member *m)
{
    return uuid_equal(&m->recorded.store, &m->now.store) &&
           m->recorded.starts == m->now.starts;
}

static void admit(struct member *m)
{
    if (m->up && !m->ready && is_recorded(m)) {
        become_ready(m);
    }
}

/* The record of a peer's store is durable; it may have gone meanwhile. */
static void recorded(struct store_write *write)
{
    struct member *m = write->data;

    if (m->id == write->peer.node_id) { /* it may have been removed */
        m->recorded = write->peer;
    }
    free(write);
    admit(m);
}

static void record(struct member *m)
{
    struct store_write *write = must_alloc(sizeof *write);

    m->store = m->now;
    m->known = true;
    write->kind = STORE_PEER;
    write->peer = m->now;
    write->done = recorded;
    write->data = m;
    store_push(m->all->store, write);
}

void members_up(void *data, uint64_t peer, const struct hello *hello)
{
    struct groups *g = data;
    struct member *m = groups_member(g, peer);

    if (m == NULL) {
        return;
    }
    m->up = true;
    m->in_cluster = !uuid_is_none(&hello->cluster);
    memcpy(m->advertised, hello->advertise, sizeof m->advertised);
    m->features = hello->features & FEATURES_IN_HELLO;
    m->never_leads = (hello->features & HELLO_NEVER_LEADS) != 0;
    m->write_through = (hello->features & HELLO_WRITE_THROUGH) != 0;
    leadership_prefer_again(g);
    bulk_reset(m);
    m->sent_ms = groups_now(g);
    m->now = (struct store_peer){
        .node_id = peer, .store = hello->store, .starts = hello->starts};
    if (is_recorded(m)) {
        admit(m);
    } else if (g->state <= GROUPS_DRAINING) {
        record(m);
    }
}

void members_down(void *data, uint64_t peer)
{
    struct groups *g = data;
    struct member *m = groups_member(g, peer);
    bool was_ready;

    if (m == NULL) {
        return;
    }
    was_ready = m->ready;
    m->up = m->ready = false;
    links_reset(m);
    bulk_reset(m);
    leadership_peer_down(g, peer);
    if (was_ready && g->options.peer != NULL && g->state <= GROUPS_DRAINING) {
        g->options.peer(g->options.node, peer, false);
    }
}
