#include <inttypes.h>
#include <stdio.h>

#include "base/addresses.h"
#include "base/err.h"
#include "base/forward_ports.h"
#include "base/version.h"
#include "consensus/groups_internal.h"

/* Of a busy machine, beyond two heartbeats. */
#define GRACE_MS 100u

static bool is_silent(const struct groups *g, const struct member *m)
{
    return transport_silent_ms(g->transport, m->id) >
           2 * (uint64_t)g->options.heartbeat_ms + GRACE_MS;
}

static bool heard_lately(const struct groups *g, const struct member *m)
{
    return m->ready && !is_silent(g, m);
}

static bool votes(const struct groups *g, unsigned group,
                  const struct member *m)
{
    return m->id != 0 && core_role(g->groups[group]->core, m->id) == RAFT_VOTER;
}

static unsigned voters_heard(const struct groups *g, unsigned group)
{
    unsigned n = 0;

    for (unsigned i = 0; i < g->n_members; i++) {
        const struct member *m = &g->members[i];
        n += votes(g, group, m) && (m->self || heard_lately(g, m));
    }
    return n;
}

static unsigned voters(const struct groups *g, unsigned group)
{
    uint64_t ids[NODES_MAX];

    return core_voters(g->groups[group]->core, ids, NODES_MAX);
}

unsigned groups_voters(const struct groups *g, unsigned group, uint64_t *ids)
{
    return core_voters(g->groups[group]->core, ids, NODES_MAX);
}

bool groups_has_server(const struct groups *g, unsigned group, uint64_t id)
{
    return core_role(g->groups[group]->core, id) >= 0;
}

bool groups_is_majority_with(const struct groups *g, unsigned group,
                             uint64_t peer)
{
    return core_commits_in_pairs(g->groups[group]->core, peer);
}

uint64_t groups_members_age_us(const struct groups *g, unsigned group)
{
    return core_members_age_us(g->groups[group]->core);
}

bool groups_term_is_stored(const struct groups *g, unsigned group)
{
    return core_term_is_stored(g->groups[group]->core);
}

bool groups_is_connected(const struct groups *g, uint64_t id)
{
    for (unsigned i = 0; i < g->n_members; i++) {
        if (g->members[i].id == id) {
            return g->members[i].self || g->members[i].ready;
        }
    }
    return false;
}

void groups_peer_ip(const struct groups *g, uint64_t id, char out[ADDRESS_MAX])
{
    const struct member *m = groups_peek_member(g, id);

    (void)address_split(m != NULL && m->ready ? m->advertised : "", out);
    if (!endpoint_ip_valid(out) || endpoint_ip_is_any(out)) {
        (void)address_split(transport_remote(g->transport, id), out);
    }
}

uint64_t groups_silent_ms(const struct groups *g, uint64_t id)
{
    return id != g->options.node_id && groups_is_connected(g, id)
               ? transport_silent_ms(g->transport, id)
               : 0;
}

/* Returns true if a majority of the voters other than `without` is connected. A
 * connection that stays silent is closed within seconds. */
static bool majority_is_connected(const struct groups *g, unsigned group,
                                  uint64_t without)
{
    unsigned all = voters(g, group), n = 0;

    all -= core_role(g->groups[group]->core, without) == RAFT_VOTER;
    for (unsigned i = 0; i < g->n_members; i++) {
        const struct member *m = &g->members[i];
        n += m->id != without && votes(g, group, m) && (m->self || m->ready);
    }
    return n > all / 2;
}

bool quorum_is_connected(const struct group *g)
{
    return majority_is_connected(g->all, g->number, 0);
}

bool quorum_can_spare(const struct group *g, uint64_t id)
{
    const struct groups *all = g->all;
    const struct member *leaver = groups_peek_member(all, id);
    uint64_t age_ms =
        leaver == NULL ? UINT64_MAX : groups_now(all) - leaver->changed_ms;
    unsigned heard = 0;

    if (core_role(g->core, id) != RAFT_VOTER) {
        return true;
    }
    for (unsigned i = 0; i < all->n_members; i++) {
        const struct member *m = &all->members[i];
        heard +=
            m->id != id && votes(all, g->number, m) &&
            (m->self || (heard_lately(all, m) &&
                         transport_silent_ms(all->transport, m->id) < age_ms));
    }
    return heard > (voters(all, g->number) - 1) / 2;
}

/* Returns the error for a majority that does not answer. */
static int error_of_silence(const struct groups *g, unsigned group,
                            uint64_t without)
{
    return majority_is_connected(g, group, without) ? ERR_BUSY : ERR_NO_LEADER;
}

bool groups_quorum_fresh(const struct groups *g, unsigned group)
{
    uint64_t leader = g->groups[group]->leader;
    const struct member *m;

    if (leader == 0) {
        return false;
    }
    if (leader == g->options.node_id) {
        return voters_heard(g, group) > voters(g, group) / 2;
    }
    m = groups_peek_member(g, leader);
    if (m == NULL || !heard_lately(g, m)) {
        return false;
    }
    /* A replica starts no election, so it still names a leader that has stepped
     * down. Silence alone proves nothing, because its link may be slow. */
    return !core_leader_is_overdue(g->groups[group]->core) ||
           (voters_heard(g, group) > voters(g, group) / 2 &&
            !links_lacks_majority(m));
}

static const char *label(const struct groups *g, uint64_t id,
                         char out[NODE_LABEL_BYTES])
{
    return address_label(
        id, g->transport == NULL ? NULL : transport_address(g->transport, id),
        out);
}

static size_t describe(const struct groups *g, const struct member *m,
                       char *out, size_t size)
{
    char name[NODE_LABEL_BYTES];
    uint64_t silent;
    int n;

    if (g->transport == NULL) {
        return 0;
    }
    silent = transport_silent_ms(g->transport, m->id);
    label(g, m->id, name);
    if (m->too_old) {
        n = snprintf(out, size, ", %s runs version " VERSION_TOO_OLD, name);
    } else if (m->refused[0] != '\0' && !m->ready) {
        n = snprintf(out, size, ", %s refuses this node: %s", name, m->refused);
    } else if (silent == UINT64_MAX) {
        n = snprintf(out, size,
                     ", %s has not connected since this node started", name);
    } else if (!is_silent(g, m)) {
        n = snprintf(out, size, ", %s is not connected", name);
    } else {
        n = snprintf(out, size, ", %s silent for %" PRIu64 ".%" PRIu64 " s",
                     name, silent / 1000, silent % 1000 / 100);
    }
    return n < 0 ? 0 : (size_t)n;
}

void groups_why_no_quorum(const struct groups *g, unsigned group, char *out,
                          size_t size)
{
    unsigned heard = voters_heard(g, group), all = voters(g, group);
    uint64_t leader = g->groups[group]->leader;
    const char *what =
        heard <= all / 2 ? "no quorum"
        : leader == 0    ? "no leader"
        : leader == g->options.node_id || groups_quorum_fresh(g, group)
            ? "quorum"
            : "leader out of reach";
    size_t used;
    int n = snprintf(out, size, "%s: %u of %u reachable", what, heard, all);

    used = n < 0 ? 0 : (size_t)n;
    for (unsigned i = 0; i < g->n_members && used < size; i++) {
        const struct member *m = &g->members[i];
        if (!m->self && votes(g, group, m) && !heard_lately(g, m)) {
            used += describe(g, m, out + used, size - used);
        }
    }
}

int groups_check_quorum(const struct groups *g, unsigned group, char *why,
                        size_t size)
{
    if (groups_quorum_fresh(g, group)) {
        return 0;
    }
    groups_why_no_quorum(g, group, why, size);
    return error_of_silence(g, group, 0);
}

static void say_lost(const struct groups *g, unsigned group, uint64_t id,
                     unsigned heard, unsigned all, char *why, size_t size)
{
    char name[NODE_LABEL_BYTES];
    size_t used;
    int n = snprintf(why, size,
                     "without %s there is no majority: %u of %u voters of "
                     "shard %u reachable",
                     label(g, id, name), heard, all, group);

    used = n < 0 ? 0 : (size_t)n;
    for (unsigned i = 0; i < g->n_members && used < size; i++) {
        const struct member *m = &g->members[i];
        if (!m->self && m->id != id && votes(g, group, m) &&
            !heard_lately(g, m)) {
            used += describe(g, m, why + used, size - used);
        }
    }
}

/* Nobody leaves, and nothing else changes, without the present majority. */
static bool can_change(const struct groups *g, unsigned group, uint64_t id,
                       char *why, size_t size)
{
    unsigned heard = voters_heard(g, group), all = voters(g, group);
    char name[NODE_LABEL_BYTES];

    if (heard <= all / 2) {
        snprintf(why, size,
                 "only %u of %u voters are reachable, and a removal needs a "
                 "majority. Start another voter first, which may be %s itself. "
                 "If they are lost permanently, use marmot recover",
                 heard, all, label(g, id, name));
    }
    return heard > all / 2;
}

int groups_check_loss(const struct groups *g, uint64_t id, char *why,
                      size_t size)
{
    for (unsigned i = 0; i < g->options.shards; i++) {
        if (!can_change(g, i, id, why, size)) {
            return error_of_silence(g, i, 0);
        }
        bool member = core_role(g->groups[i]->core, id) == RAFT_VOTER;
        unsigned all = voters(g, i) - member, heard = voters_heard(g, i);
        for (unsigned k = 0; member && k < g->n_members; k++) {
            const struct member *m = &g->members[k];
            heard -= m->id == id && (m->self || heard_lately(g, m));
        }
        if (all > 0 && heard <= all / 2) {
            say_lost(g, i, id, heard, all, why, size);
            return error_of_silence(g, i, id);
        }
    }
    return 0;
}
