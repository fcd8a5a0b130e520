/* Who belongs to the cluster, at the start of a node: before it has read the
 * registry, it goes by what it knew last, by what the cluster tells who joins,
 * or by the flags. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/err.h"
#include "base/log.h"
#include "node/cluster/discovery.h"
#include "node/cluster/join.h"
#include "node/cluster/membership.h"
#include "node/cluster/rejoin.h"
#include "node/core/members.h"

/* Where the flags say that others are: what is known here is old when all have
 * moved meanwhile. -join does not say who is where: the transport finds out. */
static void take_other_addresses(struct node *n)
{
    const struct options *o = n->options;
    char copy[sizeof o->join], *rest = copy, *one;

    for (unsigned i = 0; i < o->n_members; i++) {
        struct groups_member *m = member_find(n, o->members[i].id);
        if (m != NULL && strcmp(m->address, o->members[i].address) != 0) {
            memcpy(m->other, o->members[i].address, ADDRESS_MAX);
        }
    }
    snprintf(copy, sizeof copy, "%s", o->join);
    for (unsigned i = 0; i < n->n_members;) {
        struct groups_member *m = &n->members[i++];
        if (m->id == o->node_id) {
            continue;
        }
        while ((one = strsep(&rest, ",")) != NULL && *one == '\0') {
        }
        if (one == NULL) {
            return;
        }
        snprintf(m->other, ADDRESS_MAX, "%s", one);
    }
}

static void take_members(struct node *n)
{
    const struct roster *r = n->roster;
    const struct options *o = n->options;

    n->n_members = r->n > 0 ? r->n : o->n_members;
    for (unsigned i = 0; i < n->n_members; i++) {
        struct groups_member *m = &n->members[i];
        if (r->n > 0) {
            m->id = r->members[i].id;
            m->store = r->members[i].store;
            m->replica = r->members[i].replica;
            memcpy(m->address, r->members[i].address, ADDRESS_MAX);
        } else {
            m->id = o->members[i].id;
            m->replica = o->members[i].replica;
            memcpy(m->address, o->members[i].address, ADDRESS_MAX);
        }
    }
    if (r->n > 0) {
        take_other_addresses(n);
    }
}

static bool is_listed(const struct roster *r, uint64_t id)
{
    for (unsigned i = 0; i < r->n; i++) {
        if (r->members[i].id == id) {
            return true;
        }
    }
    return false;
}

/* -peers: the number comes with the members. */
static int take_number(struct options *o, const struct roster *r, char *why,
                       size_t size)
{
    for (unsigned i = 0; i < r->n; i++) {
        if (uuid_equal(&r->members[i].store, &r->store)) {
            o->node_id = r->members[i].id;
            return 0;
        }
    }
    snprintf(why, size,
             "the node in -raft-path %s was removed from its cluster. To join "
             "again, start it with an empty -raft-path",
             o->raft_path);
    return ERR_MISMATCH;
}

static int find_by_peers(struct options *o, struct roster *r, char *why,
                         size_t size)
{
    int rv = rejoin_is_due(o, r) ? rejoin_reset(o, r, why, size) : 0;

    if (rv == 0 && r->n == 0) {
        rv = discovery_run(o, r, why, size);
    }
    return rv == 0 ? take_number(o, r, why, size) : rv;
}

static bool is_founder(const struct options *o, const struct roster *r)
{
    static struct roster promise;
    char ignored[1024];

    return roster_read_promise(o->raft_path, &promise, ignored,
                               sizeof ignored) == 0 &&
           uuid_equal(&promise.store, &r->store);
}

/* Who the others are: as this node knew them last, as the cluster tells, or as
 * the flags name them. */
int membership_find(struct node *n, char *why, size_t size)
{
    struct options *o = &n->own_options;
    int rv = roster_read(o->raft_path, n->roster, why, size);
    unsigned stored, first;

    if (rv != 0 && rv != ERR_NOT_FOUND) {
        return rv;
    }
    if (o->peers[0] != '\0') {
        rv = find_by_peers(o, n->roster, why, size);
        if (rv != 0) {
            return rv;
        }
    } else if (n->roster->joining && o->join[0] == '\0') {
        snprintf(why, size,
                 "this node had begun to join a cluster: start it with -join "
                 "again, or with an empty -raft-path (now %s)",
                 o->raft_path);
        return ERR_MISMATCH;
    }
    if ((rv == ERR_NOT_FOUND || n->roster->joining) && n->roster->n == 0 &&
        o->join[0] != '\0') {
        rv = join_cluster(o, n->roster, why, size);
        if (rv != 0) {
            return rv;
        }
    }
    if (n->roster->n > 0) {
        /* The store counts: the list may be older. */
        stored = groups_stored(o->raft_path, &first);
        if (stored == 0) {
            stored = first = n->roster->shards;
        }
        if (o->shards_given && o->shards != stored && o->shards != first &&
            o->peers[0] == '\0') { /* the command for every host stays */
            snprintf(why, size,
                     "the cluster has %u shards and this start says -shards "
                     "%u; more are added by marmot shards N",
                     stored, o->shards);
            return ERR_MISMATCH;
        }
        if (o->shards_given && o->shards != stored) {
            log_warn("shards",
                     "why=\"the cluster has %u shards; -shards %u applies only "
                     "to the first start\"",
                     stored, o->shards);
        }
        o->shards = stored;
        if (!is_listed(n->roster, o->node_id)) {
            snprintf(why, size,
                     "the cluster of -raft-path %s has no node %" PRIu64
                     ": was it another -node-id before? One that was removed "
                     "from its cluster needs an empty -raft-path and -join to "
                     "come back",
                     o->raft_path, o->node_id);
            return ERR_MISMATCH;
        }
    }
    n->founds = is_founder(o, n->roster);
    n->joins = n->roster->joining;
    take_members(n);
    return 0;
}
