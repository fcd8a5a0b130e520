/* The registry of group 0 and this node: who asks to join or is to leave, and
 * what follows here when it changes.
 *
 * Everything that is proposed may be lost: it is said again whenever something
 * happens that could have to do with it, and is harmless when repeated. */
#include "node/cluster/membership.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "node/cluster/address_cache.h"
#include "node/cluster/locator.h"
#include "node/cluster/rejoin.h"
#include "node/core/catalog.h"
#include "node/core/members.h"
#include "node/directory/aliases.h"
#include "node/hosting/singleton_commands.h"
#include "node/peers/reports.h"
#include "node/sessions/server.h"
#include "replication/fsm/registry.h"

/* A node that follows group 0 reads a new member within this time. */
#define TOLD_US 3000000u

static const struct registry *registry_of(const struct node *n)
{
    return &n->group[0].machine.registry;
}

static int propose(struct node *n, enum members_action action, unsigned group,
                   const struct member_info *members, unsigned count)
{
    struct entry_members e = {.action = action, .group = group, .n = count};
    struct buf out;

    buf_init(&out, PACKET_BYTES_MAX);
    (void)entry_encode_members(&e, members, &out);
    return propose_entry(&n->env, 0, &out);
}

int membership_set(struct node *n, const struct member_info *member)
{
    return propose(n, MEMBERS_SET, 0, member, 1);
}

/* ---- what this node has to say ------------------------------------------- */

/* The first leader writes down who is there from the beginning. */
static void found(struct node *n)
{
    struct member_info list[NODES_MAX];

    memset(list, 0, sizeof list);
    for (unsigned i = 0; i < n->n_members; i++) {
        list[i].id = n->members[i].id;
        list[i].store = n->members[i].store;
        list[i].replica = n->members[i].replica;
        snprintf(list[i].address, ADDRESS_MAX, "%s", n->members[i].address);
        if (list[i].id == n->env.node_id) {
            list[i].store = groups_store(n->groups);
        }
    }
    (void)propose(n, MEMBERS_FOUND, 0, list, n->n_members);
}

/* Our store, and where we are now. */
static void introduce(struct node *n, const struct registered *self)
{
    struct member_info m = self->info;
    struct uuid store = groups_store(n->groups);

    if (uuid_equal(&m.store, &store) &&
        strcmp(m.address, n->options->advertise) == 0) {
        return;
    }
    m.store = store;
    snprintf(m.address, sizeof m.address, "%s", n->options->advertise);
    (void)membership_set(n, &m);
}

void membership_step(struct node *n)
{
    const struct registry *r = registry_of(n);
    struct uuid cluster = groups_cluster(n->groups);
    const struct registered *self = registry_find(r, n->env.node_id);

    if (!n->group[0].caught_up || uuid_is_none(&cluster)) {
        return;
    }
    if (r->n == 0) {
        if (groups_leader(n->groups, 0) == n->env.node_id) {
            found(n);
        }
    } else if (self != NULL && !self->leaving) {
        introduce(n, self);
    }
}

void membership_left(struct node *n, unsigned group, uint64_t id)
{
    const struct registered *m = registry_find(registry_of(n), id);

    if (m != NULL && m->leaving) {
        FAILPOINT("member.left");
        (void)propose(n, MEMBERS_LEFT, group, &m->info, 1);
    }
}

/* ---- what others ask ----------------------------------------------------- */

/* Also those who are leaving: one of them may lead, and then nobody else can
 * bring the log. */
static void fill_answer(const struct node *n, struct join_answer *a)
{
    const struct registry *r = registry_of(n);

    memset(a, 0, sizeof *a);
    a->cluster = groups_cluster(n->groups);
    a->shards = n->options->shards;
    for (unsigned i = 0; i < r->n; i++) {
        a->members[a->n++] = r->members[i].info;
    }
}

static bool same_place(const struct member_info *a, const struct member_info *b)
{
    return strcmp(a->address, b->address) == 0 && a->replica == b->replica;
}

bool membership_join(struct node *n, const struct member_info *who,
                     struct buf *out, char *why, size_t size)
{
    const struct registry *r = registry_of(n);
    const struct registered *m = registry_find(r, who->id);
    static struct join_answer answer;

    if (!n->group[0].caught_up || r->n == 0) {
        return true; /* in a moment */
    }
    if (registry_is_gone(r, who->id, &who->store)) {
        snprintf(why, size,
                 "node %" PRIu64
                 " was removed from this cluster; start it with an empty "
                 "-raft-path",
                 who->id);
        return false;
    }
    if (m != NULL && !m->leaving && !uuid_equal(&m->info.store, &who->store)) {
        snprintf(why, size,
                 "node %" PRIu64
                 " is a member with another store, at %s: take another "
                 "-node-id, or remove it first (marmot remove %" PRIu64 ")",
                 who->id, m->info.address, who->id);
        return false;
    }
    if (m == NULL && r->n == NODES_MAX) {
        snprintf(why, size,
                 "the cluster has %d members, which is the limit. To remove "
                 "the replicas that are down, run marmot remove -down-for 10m "
                 "on a voter",
                 NODES_MAX);
        return false;
    }
    if (m != NULL && who->replica &&
        !registry_may_leave(r, who->id, why, size)) {
        return false; /* it has asked to vote before */
    }
    if (m == NULL || m->leaving || !same_place(&m->info, who)) {
        (void)membership_set(n, who);
        return true;
    }
    fill_answer(n, &answer);
    return join_answer_encode(&answer, out) == 0;
}

/* It has come, or come back, and does not know yet who votes now. */
static bool still_learns(const struct node *n)
{
    uint64_t ids[NODES_MAX];

    for (unsigned i = 0; i < n->options->shards; i++) {
        if (groups_voters(n->groups, i, ids) == 0 ||
            (!n->group[i].caught_up && groups_leader(n->groups, i) != 0)) {
            return true;
        }
    }
    return false;
}

int membership_check_majority(struct node *n, uint64_t id, char *why,
                              size_t size)
{
    int rv = groups_check_loss(n->groups, id, why, size);

    return rv != 0 && still_learns(n) ? ERR_BUSY : rv;
}

/* An even number of voters is a step in moving a vote or in shrinking the
 * cluster. A removal that ends it is final, unless it is that of a lost node.
 */
static bool leaves_no_vacancy(const struct node *n, uint64_t id)
{
    return registry_voters(registry_of(n)) % 2 == 0 && member_reached(n, id);
}

int membership_remove(struct node *n, uint64_t id, char *why, size_t size)
{
    const struct registered *m = registry_find(registry_of(n), id);
    int rv;

    if (m == NULL && member_find(n, id) != NULL) {
        snprintf(why, size,
                 "this node does not know its cluster yet: ask it "
                 "again in a moment");
        return ERR_BUSY;
    }
    if (!registry_may_leave(registry_of(n), id, why, size)) {
        return m == NULL ? ERR_NOT_FOUND : ERR_READONLY;
    }
    if (id == n->env.node_id) {
        snprintf(why, size,
                 "a node cannot remove itself. Ask another node, on its host "
                 "or with -pane");
        return ERR_READONLY;
    }
    rv = membership_check_majority(n, id, why, size);
    if (rv != 0) {
        return rv;
    }
    assert(m != NULL); /* or it might not leave */
    if (m->leaving) {
        return 0;
    }
    rv = groups_check_quorum(n->groups, 0, why, size);
    if (rv == 0) {
        rv = singleton_evacuate(n, id, why, size);
    }
    if (rv != 0) {
        return rv;
    }
    rv =
        propose(n, MEMBERS_LEAVE,
                leaves_no_vacancy(n, id) ? MEMBERS_NO_VACANCY : 0, &m->info, 1);
    if (rv != 0) {
        snprintf(why, size, "%s; ask again when shard 0 has a leader",
                 err_str(rv));
    }
    return rv;
}

static int by_id(const void *a, const void *b)
{
    const uint64_t *x = a, *y = b;

    return (*x > *y) - (*x < *y);
}

/* ---- what follows -------------------------------------------------------- */

/* What a peer said of a member counts until this node has read it. One whose
 * store it does not know yet may come with any. */
static bool is_read(struct node *n, const struct member_info *told)
{
    const struct groups_member *m = member_find(n, told->id);

    return registry_is_gone(registry_of(n), told->id, &told->store) ||
           (m != NULL && !m->told &&
            (uuid_is_none(&m->store) || uuid_equal(&m->store, &told->store)));
}

/* Those who were told, among those who are known. */
static void list_told(struct node *n)
{
    unsigned kept = 0;

    for (unsigned i = 0; i < n->membership->n_told; i++) {
        const struct member_info from = n->membership->told[i];
        struct groups_member *m = member_find(n, from.id);
        if (is_read(n, &from) || (m == NULL && n->n_members == NODES_MAX)) {
            continue;
        }
        if (m == NULL) {
            m = &n->members[n->n_members++];
            memset(m, 0, sizeof *m);
        }
        m->id = from.id;
        m->store = from.store;
        m->replica = from.replica;
        m->told = true;
        memcpy(m->address, from.address, sizeof m->address);
        m->withheld = locator_withholds(n, m);
        n->membership->told[kept++] = from;
    }
    n->membership->n_told = kept;
}

/* A member with another Raft directory is a new member with the same id. */
static void forget_former_members(struct node *n)
{
    for (unsigned i = 0; i < n->n_members; i++) {
        const struct groups_member *m = &n->members[i];
        const struct registered *now = registry_find(registry_of(n), m->id);

        if (now == NULL ? !m->told
                        : !uuid_is_none(&m->store) &&
                              !uuid_equal(&m->store, &now->info.store)) {
            reports_forget(n, m->id);
        }
    }
}

static void list_members(struct node *n)
{
    const struct registry *r = registry_of(n);

    forget_former_members(n);
    n->n_members = r->n;
    n->env.voters = 0;
    for (unsigned i = 0; i < r->n; i++) {
        const struct registered *from = &r->members[i];
        struct groups_member *m = &n->members[i];
        m->id = from->info.id;
        m->store = from->info.store;
        m->replica = from->info.replica;
        m->leaving = from->leaving;
        m->told = false;
        m->last = registry_only_group_0(from, n->options->shards);
        memcpy(m->address, from->info.address, sizeof m->address);
        m->withheld = locator_withholds(n, m);
        if (!m->replica && !m->leaving) {
            n->voter_ids[n->env.voters++] = m->id;
        }
    }
    qsort(n->voter_ids, n->env.voters, sizeof *n->voter_ids, by_id);
    list_told(n);
}

static void write_roster(struct node *n)
{
    static struct roster r;

    memset(&r, 0, sizeof r);
    r.cluster = groups_cluster(n->groups);
    r.store = groups_store(n->groups);
    r.shards = n->options->shards;
    for (unsigned i = 0; i < n->n_members; i++) {
        struct member_info *m = &r.members[r.n++];
        m->id = n->members[i].id;
        m->store = n->members[i].store;
        m->replica = n->members[i].replica;
        memcpy(m->address, n->members[i].address, sizeof m->address);
        r.withheld |= (uint64_t)n->members[i].withheld << i;
    }
    if (memcmp(&r, &n->membership->written, sizeof r) == 0) {
        return;
    }
    n->membership->written = r;
    if (roster_write(n->options->raft_path, &r) != 0) {
        memset(&n->membership->written, 0, sizeof n->membership->written);
        log_warn("members_file",
                 "path=%s why=\"cannot be written, so the next start may use "
                 "outdated addresses\"",
                 n->options->raft_path);
        return;
    }
    roster_remove_promise(n->options->raft_path); /* it is kept */
}

static void look_at_self(struct node *n)
{
    const struct registered *self =
        registry_find(registry_of(n), n->env.node_id);
    bool out = self == NULL || self->leaving;

    if (out && !n->removed) {
        log_error("removed",
                  "node=%" PRIu64
                  " why=\"this node is being removed from the cluster. Stop it "
                  "afterwards. To join again, start it with %s\"",
                  n->env.node_id, options_rejoin_advice(n->options));
    }
    n->removed = out;
    if (self != NULL && self->info.replica != n->env.replica) {
        log_info("role_changed", "node=%" PRIu64 " role=%s", n->env.node_id,
                 self->info.replica ? "replica" : "voter");
        n->env.replica = self->info.replica;
        server_publish_role(n);
    }
}

void membership_release(struct node *n)
{
    for (unsigned i = 0; i < n->n_members; i++) {
        struct groups_member *m = &n->members[i];
        if (m->withheld && !locator_withholds(n, m)) {
            m->withheld = false;
            groups_add_member(n->groups, m);
        }
    }
    membership_changed(n);
}

void membership_changed(struct node *n)
{
    const struct registry *r = registry_of(n);

    if (!n->group[0].caught_up || r->n == 0) {
        return; /* what is read now may be long ago */
    }
    list_members(n);
    look_at_self(n);
    rejoin_check_registry(n);
    groups_set_members(n->groups, n->members, n->n_members, r->departed,
                       r->n_departed);
    write_roster(n);
    address_cache_refresh(n);
    membership_step(n);
    for (unsigned i = 0; i < r->n; i++) {
        membership_tell(n, r->members[i].info.id);
    }
    for_each_database (db, n) {
        node_wake(n, db);
    }
}

/* ---- what members tell each other ----------------------------------------
 *
 * A node that was away may not know, or not let in, the very one that leads
 * group 0 by now, and so never read who belongs to the cluster. Somebody whom
 * it does know tells it.
 *
 * After all have been down, the very one may be needed before anybody can read
 * that again. So they tell whom they knew, and that counts for those of whom
 * the other one knows nothing at all. */

static void fill_known(const struct node *n, struct join_answer *a)
{
    memset(a, 0, sizeof *a);
    a->cluster = groups_cluster(n->groups);
    a->shards = n->options->shards;
    for (unsigned i = 0; i < n->n_members; i++) {
        const struct groups_member *m = &n->members[i];
        struct member_info *to = &a->members[a->n++];
        to->id = m->id;
        to->store = m->store;
        to->replica = m->replica;
        memcpy(to->address, m->address, sizeof to->address);
    }
}

void membership_tell(struct node *n, uint64_t peer)
{
    static struct join_answer list;
    bool now = n->group[0].caught_up && registry_of(n)->n > 0;
    struct buf out;

    if (peer == n->env.node_id || n->stopping) {
        return;
    }
    if (now) {
        fill_answer(n, &list);
    } else {
        fill_known(n, &list);
    }
    if (uuid_is_none(&list.cluster)) {
        return;
    }
    buf_init(&out, PACKET_BYTES_MAX);
    if (join_answer_encode(&list, &out) == 0) {
        (void)groups_send(n->groups, peer,
                          now ? MESSAGE_MEMBERS : MESSAGE_MEMBERS_ONCE, 0,
                          out.data, out.len);
    }
    buf_close(&out);
}

/* What a peer told before the connection was ready here, too, is lost. So
 * whoever is ready last is the one whose question is answered. */
void membership_meet(struct node *n, uint64_t peer)
{
    address_cache_refresh(n);
    aliases_meet(n, peer);
    membership_tell(n, peer);
    (void)groups_send(n->groups, peer, MESSAGE_MEMBERS, 0, "", 0);
}

/* Returns the index in n->membership->told, or n->membership->n_told. */
static unsigned find_told(const struct node *n, uint64_t id)
{
    unsigned at = 0;

    while (at < n->membership->n_told && n->membership->told[at].id != id) {
        at++;
    }
    return at;
}

/* A node that was away may have a list that is full of former members, and a
 * new voter may lead group 0. It takes the place of a replica that is not
 * connected. If that is still a member, the registry brings it back. */
static void make_room_for_voter(struct node *n)
{
    for (unsigned i = 0; i < n->n_members; i++) {
        struct groups_member *m = &n->members[i];

        if (m->replica && !groups_is_connected(n->groups, m->id)) {
            unsigned at = find_told(n, m->id);

            if (at < n->membership->n_told) {
                n->membership->told[at] =
                    n->membership->told[--n->membership->n_told];
            }
            groups_forget_member(n->groups, m->id);
            memmove(m, m + 1, (--n->n_members - i) * sizeof *m);
            return;
        }
    }
}

static void note_told(struct node *n, const struct member_info *m)
{
    unsigned at;

    if (n->n_members == NODES_MAX && !m->replica &&
        member_find(n, m->id) == NULL) {
        make_room_for_voter(n);
    }

    at = find_told(n, m->id);
    if (at < NODES_MAX) {
        n->membership->told[at] = *m;
        n->membership->n_told += at == n->membership->n_told;
        n->membership->told_us = n->env.now_us(n->env.data);
    }
}

/* Where both have moved and that one leads, no log tells either of them. */
static void try_address(struct node *n, const struct member_info *told)
{
    const struct groups_member *known = member_find(n, told->id);

    if (known == NULL || n->group[0].caught_up ||
        groups_is_connected(n->groups, told->id) ||
        !uuid_equal(&known->store, &told->store) ||
        strcmp(known->address, told->address) == 0) {
        return;
    }
    groups_try_address(n->groups, known, told->address);
}

void membership_told(struct node *n, const void *bytes, size_t len, bool once)
{
    static struct join_answer list;
    struct uuid cluster = groups_cluster(n->groups);

    if (join_answer_decode(bytes, len, &list) != 0 ||
        (!uuid_is_none(&cluster) && !uuid_equal(&cluster, &list.cluster))) {
        return;
    }
    for (unsigned i = 0; i < list.n; i++) {
        const struct member_info *m = &list.members[i];
        if (m->id != n->env.node_id && !uuid_is_none(&m->store) &&
            !is_read(n, m) && !(once && member_find(n, m->id) != NULL)) {
            note_told(n, m);
            list_told(n);
        } else if (!once) {
            try_address(n, m);
        }
    }
    for (unsigned i = 0; i < n->n_members; i++) {
        if (n->members[i].told) {
            groups_add_member(n->groups, &n->members[i]);
        }
    }
}

/* A peer that was away can report a member that left so long ago that the
 * registry no longer lists it as departed. */
void membership_expire_told(struct node *n)
{
    if (n->membership->n_told > 0 && n->groups != NULL && !n->stopping &&
        n->env.now_us(n->env.data) - n->membership->told_us >= TOLD_US &&
        n->group[0].caught_up && registry_of(n)->n > 0 &&
        groups_quorum_fresh(n->groups, 0) && groups_is_level(n->groups, 0)) {
        for (unsigned i = 0; i < n->n_members; i++) {
            n->members[i].told = false;
        }
        n->membership->n_told = 0;
        membership_changed(n);
    }
}
