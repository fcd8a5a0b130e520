/* A joining node gets the id after the highest that was ever used. If two nodes
 * are given the same id at once, the registry accepts the first, and the other
 * node asks again.
 *
 * A host that lost its disk returns with a new Raft directory and its old
 * address. The former member at that address is removed first, as if an
 * operator had removed it. A copied configuration advertises that address too,
 * so the removal begins only when the newcomer has answered there. */
#include "node/cluster/admission.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/log.h"
#include "consensus/view.h"
#include "node/cluster/membership.h"
#include "node/core/group_state.h"
#include "node/core/members.h"
#include "replication/fsm/registry.h"
#include "wire/packet.h"

#define SILENT_MS 10000u

static int introduce(const struct node *n, struct buf *out)
{
    struct meet m = {.id = n->env.node_id,
                     .store = groups_store(n->groups),
                     .cluster = groups_cluster(n->groups),
                     .role = n->env.replica ? MEET_REPLICA : MEET_VOTER,
                     .expect = n->env.voters > 0 ? n->env.voters : 1,
                     .shards = n->options->shards};

    snprintf(m.address, sizeof m.address, "%s", n->options->advertise);
    store_set_add(&m.seen, &m.store);
    /* This node has started, so all initial members have made their promise. */
    for (unsigned i = 0; uuid_is_none(&m.cluster) && i < n->n_members; i++) {
        if (uuid_is_none(&n->members[i].store)) {
            /* -bootstrap does not give the ids of the Raft directories. */
            m.promised.n = 0;
            break;
        }
        store_set_add(&m.promised, &n->members[i].store);
    }
    return meet_encode(&m, out);
}

static uint64_t silent_ms(const struct node *n, uint64_t id)
{
    struct peer_status view;

    groups_view_peer(n->groups, id, &view);
    return id == n->env.node_id || view.connected ? 0
           : view.heard                           ? view.silent_ms
                        : (clock_us() - n->started_us) / 1000u;
}

static const struct registered *member_at(const struct node *n,
                                          const char *address)
{
    const struct registry *r = &n->group[0].machine.registry;

    for (unsigned i = 0; i < r->n; i++) {
        if (strcmp(r->members[i].info.address, address) == 0) {
            return &r->members[i];
        }
    }
    return NULL;
}

void admission_reached(struct node *n, const struct meet *who)
{
    const struct registered *m = member_at(n, who->address);
    char why[TEXT_MAX];

    if (m == NULL || m->leaving || who->id != 0 ||
        silent_ms(n, m->info.id) < SILENT_MS ||
        membership_remove(n, m->info.id, why, sizeof why) != 0) {
        return;
    }
    log_warn("replacing",
             "node=%" PRIu64
             " address=%s why=\"its host returned with a new Raft directory\"",
             m->info.id, who->address);
}

/* Returns true if no member has the newcomer's address. Otherwise `why` names
 * the member and says what happens next. */
static bool is_free(struct node *n, const struct meet *who, char *why,
                    size_t size)
{
    const struct registered *m = member_at(n, who->address);
    uint64_t id;

    if (m == NULL) {
        return true;
    }
    id = m->info.id;
    if (m->leaving) {
        snprintf(why, size,
                 "node %" PRIu64 ", which was at %s, is being removed", id,
                 who->address);
    } else if (member_reached(n, id)) {
        snprintf(why, size,
                 "%s belongs to node %" PRIu64
                 ", which is running. Give this host its own address in "
                 "-advertise",
                 who->address, id);
    } else if (silent_ms(n, id) < SILENT_MS) {
        snprintf(why, size,
                 "%s belongs to node %" PRIu64
                 ", which was running a moment ago. It can be replaced "
                 "after %u s of silence",
                 who->address, id, SILENT_MS / 1000);
    } else if (membership_check_majority(n, id, why, size) == 0) {
        groups_identify(n->groups, who->address, &who->store);
        snprintf(why, size,
                 "%s belongs to node %" PRIu64
                 ", which is replaced once the cluster has reached this node "
                 "there. If this takes long, check -advertise, DNS and the "
                 "firewall",
                 who->address, id);
    }
    return false;
}

static uint64_t next_id(const struct registry *r)
{
    uint64_t last = 0;

    for (unsigned i = 0; i < r->n; i++) {
        last = r->members[i].info.id > last ? r->members[i].info.id : last;
    }
    for (unsigned i = 0; i < r->n_departed; i++) {
        last = r->departed[i].id > last ? r->departed[i].id : last;
    }
    return last + 1;
}

/* Returns true if the node joins as a replica. Unless it asks for a role, it
 * does so if no vote is vacant and the cluster has its -expect voters. */
static bool joins_as_replica(const struct registry *r, const struct meet *who)
{
    return who->role == MEET_REPLICA ||
           (who->role == MEET_ANY && r->vacancies == 0 &&
            registry_voters(r) >= who->expect);
}

/* Sets the id and role in `m` from the member that has this Raft directory, or
 * chooses them for a new member. */
static bool assign_member(struct node *n, const struct meet *who,
                          struct member_info *m, char *why, size_t size)
{
    const struct registry *r = &n->group[0].machine.registry;

    for (unsigned i = 0; i < r->n; i++) {
        if (uuid_equal(&r->members[i].info.store, &who->store)) {
            m->id = r->members[i].info.id;
            m->replica = r->members[i].info.replica;
            return true;
        }
    }
    for (unsigned i = 0; i < r->n_departed; i++) {
        if (uuid_equal(&r->departed[i].store, &who->store)) {
            m->id = r->departed[i].id; /* membership_join() refuses this id. */
            return true;
        }
    }
    if (who->promised.n > 0) {
        snprintf(why, size,
                 "the node at %s has begun to create another cluster. To join "
                 "this one, it needs an empty -raft-path",
                 who->address);
        return false;
    }
    m->id = next_id(r);
    m->replica = joins_as_replica(r, who);
    if (m->id > INT64_MAX) {
        snprintf(why, size, "no node id is left: remove node %" PRIu64,
                 INT64_MAX);
        return false;
    }
    return is_free(n, who, why, size);
}

uint8_t admission_answer(struct node *n, const struct meet *who,
                         struct buf *out, char *why, size_t size)
{
    struct uuid cluster = groups_cluster(n->groups);
    struct member_info m = {.store = who->store};

    if (!who->asks || uuid_is_none(&cluster)) {
        return introduce(n, out) == 0 ? PACKET_MEET : PACKET_JOINED;
    }
    if (!n->group[0].caught_up || n->group[0].machine.registry.n == 0 ||
        !groups_quorum_fresh(n->groups, 0)) {
        return PACKET_JOINED; /* An empty answer makes the node ask again. */
    }
    snprintf(m.address, sizeof m.address, "%s", who->address);
    return assign_member(n, who, &m, why, size) &&
                   membership_join(n, &m, out, why, size)
               ? PACKET_JOINED
               : PACKET_REFUSED;
}
