/* The members of each group follow the registry (replication/fsm/registry.h).
 *
 *   not there --> spare --> standby --near the end of the log--> voter
 *   leaving, or departed --> taken out, and said so
 *
 * The leader of a group makes one change at a time, each an entry of the log,
 * and only after an entry of its own term was applied. Whoever is merely
 * unknown is left alone: the registry that this node has read may be old. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "consensus/groups_internal.h"

#define NEAR_ENTRIES 256u
#define SAY_AGAIN_MS 1000u
#define RETRY_MS 500u
#define KEPT_MS 20000u
#define OUTCOME_MS 5000u

/* ---- the list ------------------------------------------------------------ */

static struct member *free_slot(struct groups *g)
{
    for (unsigned i = 0; i < g->n_members; i++) {
        if (g->members[i].id == 0) {
            return &g->members[i];
        }
    }
    return g->n_members < NODES_MAX ? &g->members[g->n_members++] : NULL;
}

static void set_store(struct member *m, const struct uuid *store)
{
    if (uuid_is_none(store) ||
        (m->known && uuid_equal(&m->store.store, store))) {
        return;
    }
    m->store = (struct store_peer){.node_id = m->id, .store = *store};
    m->known = true;
}

static void dial(struct groups *g, const struct groups_member *from)
{
    struct transport_peer peer = {.id = from->id, .withheld = from->withheld};

    memcpy(peer.address, from->address, sizeof peer.address);
    if (transport_add(g->transport, &peer) != 0) {
        log_error("bad_address", "node=%" PRIu64 " address=%s", from->id,
                  from->address);
    }
}

static void set_one(struct groups *g, const struct groups_member *from)
{
    struct member *m = groups_member(g, from->id);

    if (m == NULL) {
        m = free_slot(g);
        if (m == NULL) {
            return; /* the registry is bounded likewise */
        }
        memset(m, 0, sizeof *m);
        m->all = g;
        m->id = from->id;
        log_info("member", "node=%" PRIu64 " address=%s role=%s", from->id,
                 from->address, from->replica ? "replica" : "voter");
        for (unsigned i = 0; i < g->options.shards; i++) {
            group_peer_is_new(g->groups[i], (unsigned)(m - g->members));
        }
    }
    if (m->replica != from->replica || m->leaving != from->leaving) {
        m->changed_ms = groups_now(g);
    }
    m->replica = from->replica;
    m->leaving = from->leaving;
    m->last = from->last;
    m->told = from->told;
    set_store(m, &from->store);
    if (!m->self) {
        dial(g, from);
    }
}

static bool is_listed(const struct groups_member *list, unsigned n, uint64_t id)
{
    for (unsigned i = 0; i < n; i++) {
        if (list[i].id == id) {
            return true;
        }
    }
    return false;
}

static void drop(struct groups *g, struct member *m)
{
    log_info("member_gone", "node=%" PRIu64, m->id);
    transport_remove(g->transport, m->id);
    if (m->up) {
        members_down(g, m->id);
    }
    memset(m, 0, sizeof *m);
    m->all = g;
}

static int by_value(const void *a, const void *b)
{
    const uint64_t *x = a, *y = b;

    return (*x > *y) - (*x < *y);
}

static void prefer_leaders(struct groups *g)
{
    g->n_voters = 0;
    for (unsigned i = 0; i < g->n_members; i++) {
        const struct member *m = &g->members[i];
        if (m->id != 0 && !m->replica && !m->leaving && !m->told) {
            g->voters[g->n_voters++] = m->id;
        }
    }
    qsort(g->voters, g->n_voters, sizeof *g->voters, by_value);
    leadership_prefer_again(g);
}

void groups_set_members(struct groups *g, const struct groups_member *list,
                        unsigned n, const struct departed *departed,
                        unsigned n_departed)
{
    if (g->state > GROUPS_DRAINING) {
        return;
    }
    g->registry_read = true;
    /* The new members may need the slots of the former ones. */
    for (unsigned i = 0; i < g->n_members; i++) {
        struct member *m = &g->members[i];
        if (m->id != 0 && !m->self && !is_listed(list, n, m->id)) {
            drop(g, m);
        }
    }
    for (unsigned i = 0; i < n; i++) {
        set_one(g, &list[i]);
    }
    if (n_departed > 0) {
        memcpy(g->departed, departed, n_departed * sizeof *departed);
    }
    g->n_departed = n_departed;
    prefer_leaders(g);
}

void groups_add_member(struct groups *g, const struct groups_member *member)
{
    if (g->state <= GROUPS_DRAINING) {
        set_one(g, member);
    }
}

void groups_forget_member(struct groups *g, uint64_t id)
{
    struct member *m = groups_member(g, id);

    if (g->state <= GROUPS_DRAINING && m != NULL && !m->self) {
        drop(g, m);
    }
}

void groups_try_address(struct groups *g, const struct groups_member *member,
                        const char *address)
{
    struct transport_peer peer = {.id = member->id};

    if (g->state > GROUPS_DRAINING || member->id == g->options.node_id) {
        return;
    }
    snprintf(peer.address, sizeof peer.address, "%s", address);
    if (!member->withheld) {
        memcpy(peer.other, member->address, sizeof peer.other);
    }
    if (transport_add(g->transport, &peer) != 0) {
        log_error("bad_address", "node=%" PRIu64 " address=%s", peer.id,
                  address);
    }
}

void groups_found(struct groups *g, uint64_t id, const char *address)
{
    if (g->state == GROUPS_RUNNING) {
        transport_found(g->transport, id, address);
    }
}

void groups_identify(struct groups *g, const char *address,
                     const struct uuid *wanted)
{
    if (g->state == GROUPS_RUNNING) {
        transport_identify(g->transport, address, wanted);
    }
}

/* ---- one group ----------------------------------------------------------- */

static bool is_departed(const struct groups *g, uint64_t id)
{
    for (unsigned i = 0; i < g->n_departed; i++) {
        if (g->departed[i].id == id) {
            return true;
        }
    }
    return false;
}

static bool must_go(const struct group *g, uint64_t id)
{
    const struct member *m = groups_member(g->all, id);

    if (m == NULL) {
        return is_departed(g->all, id);
    }
    return m->leaving && (g->number != 0 || m->last);
}

/* Returns the first server to remove, or 0. A configuration takes effect before
 * it is committed, so one without a running majority could not be undone. */
static uint64_t to_remove(struct group *g)
{
    uint64_t ids[NODES_MAX];
    unsigned n = core_servers(g->core, ids, NODES_MAX);

    for (unsigned i = 0; i < n; i++) {
        if (must_go(g, ids[i]) && quorum_can_spare(g, ids[i])) {
            return ids[i];
        }
    }
    return 0;
}

/* It may have what nobody else has, and give it. Who is away is waited for, but
 * not for ever: it may be lost, and what it had with it. */
static bool must_stay(struct group *g, uint64_t id)
{
    const struct groups_options *o = &g->all->options;
    const struct member *m = groups_member(g->all, id);
    uint64_t now = groups_now(g->all);

    if (o->may_go == NULL || o->may_go(o->node, g->number, id)) {
        return false;
    }
    if (g->kept != id || (m != NULL && m->ready)) {
        g->kept = id;
        g->kept_ms = now;
    }
    return now - g->kept_ms < KEPT_MS;
}

/* Returns true if may_go cannot have seen all proposals of the member yet. */
static bool has_unapplied_proposals(const struct group *g, uint64_t id)
{
    const struct member *m = groups_member(g->all, id);
    unsigned slot = m == NULL ? 0 : (unsigned)(m - g->all->members);
    raft_index applied = core_applied(g->core);

    /* An index from an earlier term can lie beyond the end of the log. */
    return m != NULL &&
           ((g->proposers >> slot & 1) != 0 ||
            (applied < g->proposed[slot] && applied < core_last(g->core)));
}

/* A member can return its lease before it learns that its last proposal has
 * committed, and nothing tells it after its removal. The wait is bounded,
 * because the member may be unable to store that entry. */
static bool awaits_outcome(const struct group *g, uint64_t id)
{
    const struct member *m = groups_member(g->all, id);
    uint64_t now = groups_now(g->all), since_ms;
    unsigned slot;

    if (m == NULL || !m->ready) {
        return false;
    }
    slot = (unsigned)(m - g->all->members);
    since_ms = g->kept == id && g->kept_ms > m->changed_ms ? g->kept_ms
                                                           : m->changed_ms;
    /* The removal closes the connection, which can lose a packet in transit. */
    return now - since_ms < OUTCOME_MS &&
           (g->commit_sent[slot] < g->proposed[slot] ||
            now - m->outcome_ms <= 2 * links_round_trip_us(m) / 1000);
}

/* Returns true when something was tried. Until then others may come: who leads
 * and leaves can hand over to nobody else, perhaps. */
static bool start_removal(struct group *g, uint64_t id, int *rv)
{
    if (id == g->all->options.node_id) {
        leadership_hand_over(g); /* who takes it does it */
        return g->transferring;
    }
    if (must_stay(g, id) || has_unapplied_proposals(g, id) ||
        awaits_outcome(g, id)) {
        log_debug("member_kept", "shard=%u node=%" PRIu64, g->number, id);
        return false;
    }
    FAILPOINT("member.remove");
    log_info("member_removing", "shard=%u node=%" PRIu64, g->number, id);
    *rv = core_change(g->core, id, -1);
    return true;
}

static int start_add(struct group *g, uint64_t id)
{
    FAILPOINT("member.add");
    log_debug("member_adding", "shard=%u node=%" PRIu64, g->number, id);
    return core_change(g->core, id, RAFT_SPARE);
}

static int start_assign(struct group *g, uint64_t id, int role)
{
    FAILPOINT("member.assign");
    log_debug("member_role", "shard=%u node=%" PRIu64 " role=%d", g->number, id,
              role);
    return core_change(g->core, id, role);
}

/* A node refuses to vote until its own log lists it as a member. If it counted
 * as a voter earlier, a crash of the leader could prevent every election. */
static bool has_configuration(const struct group *g, uint64_t id)
{
    return !leadership_lags(g, id,
                            core_last(g->core) - core_members_index(g->core));
}

static bool may_vote(struct group *g, uint64_t id)
{
    const struct groups_options *o = &g->all->options;

    return groups_now(g->all) >= g->no_votes_ms &&
           !leadership_lags(g, id, NEAR_ENTRIES) && has_configuration(g, id) &&
           (o->may_vote == NULL || o->may_vote(o->node, g->number, id));
}

/* What must be done to make `m` what it should be, if anything. Returns true
 * when something was tried. */
static bool adjust(struct group *g, const struct member *m, int *rv)
{
    int role = core_role(g->core, m->id);

    if (role < 0) {
        *rv = start_add(g, m->id);
        return true;
    }
    if (role == RAFT_SPARE) {
        *rv = start_assign(g, m->id, RAFT_STANDBY);
        return true;
    }
    if (role == RAFT_VOTER && m->replica && quorum_can_spare(g, m->id)) {
        if (m->self) {
            leadership_hand_over(g);
            return g->transferring;
        }
        *rv = start_assign(g, m->id, RAFT_STANDBY);
        return true;
    }
    if (role == RAFT_STANDBY && !m->replica && m->ready && may_vote(g, m->id)) {
        *rv = start_assign(g, m->id, RAFT_VOTER);
        return true;
    }
    return false;
}

/* Has this node read what group 0 has committed? Otherwise it might take in
 * somebody who has been let go. */
static bool is_current(const struct groups *all)
{
    const struct group *g = all->groups[0];
    raft_index goal = core_leads(g->core) ? core_own_first(g->core)
                                          : core_commit_heard(g->core);

    return groups_quorum_fresh(all, 0) && core_applied(g->core) >= goal;
}

static bool may_change(const struct group *g)
{
    return core_leads(g->core) && is_current(g->all) && !g->transferring &&
           !core_is_changing(g->core) &&
           core_applied(g->core) >= core_own_first(g->core) &&
           groups_now(g->all) - g->change_ms >= RETRY_MS;
}

/* Say of each leaving member that this group no longer has it. */
static void say_left(struct group *g)
{
    struct groups *all = g->all;
    uint64_t now = groups_now(all);

    if (all->options.left == NULL || now - g->left_said_ms < SAY_AGAIN_MS) {
        return;
    }
    for (unsigned i = 0; i < all->n_members; i++) {
        const struct member *m = &all->members[i];
        if (m->id != 0 && m->leaving && core_role(g->core, m->id) < 0) {
            g->left_said_ms = now;
            all->options.left(all->options.node, g->number, m->id);
        }
    }
}

static void reconcile(struct group *g)
{
    struct groups *all = g->all;
    uint64_t leaves;
    bool tried;
    int rv = 0;

    if (!may_change(g)) {
        return;
    }
    leaves = to_remove(g);
    tried = leaves != 0 && start_removal(g, leaves, &rv);
    for (unsigned i = 0; !tried && i < all->n_members; i++) {
        const struct member *m = &all->members[i];
        tried = m->id != 0 && !m->leaving && !m->told && adjust(g, m, &rv);
    }
    if (rv != 0) {
        g->change_ms = groups_now(all);
    }
    if (leaves == 0 && !tried) {
        say_left(g);
    }
}

/* This node may see a member go before it reads in group 0 that it was to, and
 * take it in again: for as long as it believes a deposed leader of group 0. */
static void note_removal(struct group *g)
{
    uint64_t ids[NODES_MAX];
    unsigned servers = core_servers(g->core, ids, NODES_MAX);

    if (servers < g->servers) {
        g->no_votes_ms =
            groups_now(g->all) + 2 * (uint64_t)g->all->options.election_ms;
    }
    g->servers = servers;
}

/* The timer of must_stay() measures one absence during one removal. It must not
 * outlive either, or a later removal would not wait at all. */
static void expire_wait(struct group *g)
{
    const struct member *m;

    if (g->kept == 0) {
        return;
    }
    m = groups_member(g->all, g->kept);
    if (core_role(g->core, g->kept) < 0 ||
        (m != NULL && m->ready && !core_leads(g->core))) {
        g->kept = 0;
    }
}

void membership_tick(struct groups *g)
{
    for (unsigned i = 0; g->registry_read && i < g->options.shards; i++) {
        note_removal(g->groups[i]);
        expire_wait(g->groups[i]);
        reconcile(g->groups[i]);
    }
}
