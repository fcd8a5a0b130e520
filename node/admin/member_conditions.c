#include "node/admin/member_conditions.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "node/core/group_state.h"
#include "node/core/members.h"
#include "pane/conditions.h"
#include "replication/fsm/registry.h"

#define NAMES_MAX 8u

bool member_votes_in(const struct node *n, uint64_t id, unsigned shard)
{
    uint64_t ids[NODES_MAX];
    unsigned all = groups_voters(n->groups, shard, ids);

    for (unsigned i = 0; i < all; i++) {
        if (ids[i] == id) {
            return true;
        }
    }
    return false;
}

int member_spare_votes(const struct node *n, unsigned shard)
{
    uint64_t ids[NODES_MAX];
    unsigned all = groups_voters(n->groups, shard, ids);
    int connected = 0;

    for (unsigned i = 0; i < all; i++) {
        connected += member_reached(n, ids[i]);
    }
    return connected - (int)(all / 2 + 1);
}

/* A shard has no voters here until this node has received its configuration. */
static bool is_configured(const struct node *n, unsigned shard)
{
    uint64_t ids[NODES_MAX];

    return groups_voters(n->groups, shard, ids) > 0;
}

static int fewest_spare_votes(const struct node *n)
{
    int fewest = NODES_MAX;

    for (unsigned shard = 0; shard < n->options->shards; shard++) {
        int spare = member_spare_votes(n, shard);

        fewest = spare < fewest && is_configured(n, shard) ? spare : fewest;
    }
    return fewest;
}

/* A member that is refused for its version runs, and has its own condition. */
static bool is_down(const struct node *n, uint64_t id)
{
    return !member_reached(n, id) && !groups_is_too_old(n->groups, id);
}

/* One message covers all voters, or all replicas, that are not connected. It
 * names only the first ones, so that the remedy has space. */
static void check_connections(const struct node *n, enum condition c,
                              const char *effect, struct conditions *found)
{
    char names[TEXT_MAX / 2] = "", host[ADDRESS_MAX], more[32] = "";
    unsigned count = 0;

    for (unsigned i = 0; i < n->n_members; i++) {
        const struct groups_member *m = &n->members[i];
        size_t used = strlen(names);

        if (m->replica == (c == CONDITION_REPLICA_DOWN) && is_down(n, m->id) &&
            count++ < NAMES_MAX) {
            (void)address_split(m->address, host);
            snprintf(names + used, sizeof names - used,
                     "%snode %" PRIu64 " (%s)", count == 1 ? "" : ", ", m->id,
                     host);
        }
    }
    if (count > NAMES_MAX) {
        snprintf(more, sizeof more, " and %u more", count - NAMES_MAX);
    }
    if (count > 0) {
        conditions_add(found, c, "%s%s %s not connected%s", names, more,
                       count == 1 ? "is" : "are", effect);
    }
}

static bool awaits_vote(const struct node *n, const struct groups_member *m)
{
    for (unsigned shard = 0; shard < n->options->shards; shard++) {
        if (is_configured(n, shard) && !member_votes_in(n, m->id, shard)) {
            return !m->replica && !m->leaving;
        }
    }
    return false;
}

static void check_member(const struct node *n, const struct groups_member *m,
                         struct conditions *found)
{
    char label[NODE_LABEL_BYTES];

    if (member_reached(n, m->id) && awaits_vote(n, m)) {
        conditions_add(found, CONDITION_VOTER_MISSING,
                       "%s does not vote in every shard yet. Let it catch up "
                       "before you stop another voter",
                       member_label(n, m->id, label));
    } else if (!member_reached(n, m->id) && m->withheld) {
        conditions_add(
            found, CONDITION_PEER_NOT_LISTED,
            "this node's address has changed, so it looks for %s only at the "
            "addresses in -peers. Start that node and list its current address "
            "there, or run marmot remove %" PRIu64,
            member_label(n, m->id, label), m->id);
    }
}

/* An odd number of voters is a complete cluster, even if it was once larger. */
static void check_size(const struct node *n, struct conditions *found)
{
    const struct registry *registry = &n->group[0].machine.registry;
    unsigned voters = registry_voters(registry);

    if (n->n_members == 1 && n->options->expect > 1) {
        conditions_add(
            found, CONDITION_VOTER_MISSING,
            "only this voter remains, so nothing is replicated. Add hosts, as "
            "with marmot token and marmot join. To keep a single node, set "
            "-expect 1");
    } else if (n->n_members == 1) {
        conditions_add(found, CONDITION_FEW_VOTERS,
                       "this cluster has one node, so nothing is replicated. "
                       "Start other nodes with -%s %s",
                       n->options->peers[0] != '\0' ? "peers" : "join",
                       n->options->advertise);
    } else if (registry->vacancies > 0 && voters % 2 == 0) {
        conditions_add(found, CONDITION_VOTER_MISSING,
                       "a voter was removed, and only %u remain. Add a node, "
                       "or use marmot demote to keep an odd number of voters",
                       voters);
    } else if (voters == 1 || voters == 2) {
        conditions_add(found, CONDITION_FEW_VOTERS,
                       "this cluster has %u voter%s, so one failure stops all "
                       "writes. Three voters tolerate one failure",
                       voters, voters == 1 ? "" : "s");
    }
}

void member_conditions(const struct node *n, struct conditions *found)
{
    int spare = fewest_spare_votes(n);

    if (spare < 0 && conditions_failing(found) == CONDITIONS) {
        conditions_add(found, CONDITION_MAJORITY_DOWN,
                       "no quorum; /health reports it after 5 s");
    }
    check_connections(
        n, CONDITION_VOTER_DOWN,
        spare == 0 ? ". If one more voter fails, writes stop" : "", found);
    check_connections(n, CONDITION_REPLICA_DOWN, "", found);
    for (unsigned i = 0; i < n->n_members; i++) {
        check_member(n, &n->members[i], found);
    }
    check_size(n, found);
    if (n->group[0].machine.registry.n == NODES_MAX) {
        conditions_add(found, CONDITION_MEMBER_LIMIT,
                       "the cluster has %d members, which is the limit, so no "
                       "node can join",
                       NODES_MAX);
    }
}
