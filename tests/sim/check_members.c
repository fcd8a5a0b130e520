/* What must hold of who belongs to a group.
 *
 * A configuration is an entry of the log. A leader writes one only when the one
 * before is committed and something of its own term is; it differs by one
 * server, so that any two majorities have a node in common; who is new does not
 * vote, and who is promoted has the log. Who was elected was given a majority
 * of votes by the voters of its own log, and knows the committed configuration.
 * Nobody listens to a node that has forgotten what it voted, as long as a group
 * has it. */
#include <inttypes.h>
#include <string.h>
#include <xxhash.h>

#include "consensus/groups_internal.h"
#include "node/core/group_state.h"
#include "replication/fsm/registry.h"
#include "tests/sim/check.h"
#include "wire/raft_message.h"

#define NEAR_ENTRIES 256u /* as consensus/membership.c */

/* ---- configurations ------------------------------------------------------ */

/* Every node is looked at after every event, and most have the same. */
static bool decode(const void *bytes, size_t len, struct conf *out)
{
    static struct {
        uint8_t bytes[256], role[SIM_NODES_MAX];
        size_t len;
    } known[4];
    static unsigned next;
    struct raft_configuration c;

    for (unsigned i = 0; i < 4 && len > 0; i++) {
        if (len == known[i].len && memcmp(bytes, known[i].bytes, len) == 0) {
            memcpy(out->role, known[i].role, sizeof out->role);
            return true;
        }
    }
    if (raft_conf_decode(bytes, len, &c) != 0) {
        return false;
    }
    memset(out->role, 0, sizeof out->role);
    for (unsigned i = 0; i < c.n; i++) {
        if (c.servers[i].id <= SIM_NODES_MAX) {
            out->role[c.servers[i].id - 1] = (uint8_t)(1 + c.servers[i].role);
        }
    }
    raft_configuration_close(&c);
    if (len <= sizeof known[0].bytes) {
        next = (next + 1) % 4;
        memcpy(known[next].bytes, bytes, len);
        memcpy(known[next].role, out->role, sizeof out->role);
        known[next].len = len;
    }
    return true;
}

/* The last one in a node's log before `below`. */
static bool conf_before(struct sim_node *n, unsigned group, uint64_t below,
                        struct conf *out)
{
    const struct core *c = sim_core(n, group);
    const struct store_snapshot *s = core_snapshot(c);
    raft_index index;
    const struct raft_buffer *conf = core_conf_before(c, below, &index);

    if (conf != NULL) {
        out->index = index;
        return decode(conf->base, conf->len, out);
    }
    out->index = s->conf_index;
    return s->index != 0 && s->conf_index < below &&
           decode(s->conf, s->conf_len, out);
}

static bool votes(const struct conf *c, unsigned node)
{
    return c->role[node] == 1 + RAFT_VOTER;
}

static unsigned voters(const struct conf *c, const struct conf * or)
{
    unsigned n = 0;

    for (unsigned i = 0; i < SIM_NODES_MAX; i++) {
        n += votes(c, i) || (or != NULL && votes(or, i));
    }
    return n;
}

static uint64_t disk_last(const struct disk *d, unsigned group)
{
    return d->groups[group].first + d->groups[group].n - 1;
}

/* Has the group let it go, and said so? A leader that is a moment behind in
 * group 0 may take it in again, and takes it out when it has read of it. */
static bool has_to_stay_out(struct sim *s, unsigned group, unsigned node)
{
    const struct registry *r = check_registry(s);
    const struct registered *m = r == NULL ? NULL : registry_find(r, node + 1);

    return r != NULL &&
           (m == NULL || (m->left[group / 8] >> group % 8 & 1) != 0);
}

static void check_difference(struct sim_node *n, unsigned group,
                             const struct conf *old, const struct conf *now)
{
    unsigned changes = 0;

    for (unsigned i = 0; i < SIM_NODES_MAX; i++) {
        const struct disk *d = &n->sim->nodes[i].disk;
        changes += old->role[i] != now->role[i];
        if (!votes(old, i) && votes(now, i) &&
            has_to_stay_out(n->sim, group, i)) {
            violation(n->sim, "group %u: node %u votes, which has left", group,
                      i + 1);
        }
        if (old->role[i] == 0 && votes(now, i)) {
            violation(n->sim, "group %u: node %u votes as soon as it is there",
                      group, i + 1);
        } else if (!votes(old, i) && votes(now, i) &&
                   (disk_last(d, group) < old->index ||
                    disk_last(d, group) + NEAR_ENTRIES + 1 < now->index)) {
            violation(n->sim,
                      "group %u: node %u is made a voter at %" PRIu64
                      " with a log up to %" PRIu64,
                      group, i + 1, now->index, disk_last(d, group));
        }
    }
    if (changes != 1) {
        violation(n->sim, "group %u: %u members change at once", group,
                  changes);
    }
    if (voters(old, NULL) / 2 + voters(now, NULL) / 2 + 2 <= voters(old, now)) {
        violation(n->sim, "group %u: two majorities have no node in common",
                  group);
    }
}

void check_change(struct sim_node *n, unsigned group, uint64_t index,
                  const struct raft_entry *e)
{
    const struct core *r = sim_core(n, group);
    struct conf old, now = {.index = index};
    raft_term term;

    if (index == 1 || !core_leads(r)) {
        return;
    }
    if (!conf_before(n, group, index, &old) ||
        !decode(e->buf.base, e->buf.len, &now)) {
        violation(n->sim, "group %u: a configuration upon none", group);
        return;
    }
    n->sim->report.changes++;
    trace(n->sim, n->number + 1, "change", group, index, old.index);
    term = core_term_of(r, core_commit(r));
    if (old.index > core_commit(r)) {
        violation(n->sim, "group %u: two changes of the members in flight",
                  group);
    } else if (term != 0 && term != core_term(r)) {
        violation(n->sim,
                  "group %u: node %u changes the members before anything of "
                  "its term is committed",
                  group, n->number + 1);
    }
    check_difference(n, group, &old, &now);
}

/* ---- what is committed, and in effect ------------------------------------ */

static void note_committed(struct sim_node *n, unsigned group,
                           const struct conf *conf)
{
    struct check *c = n->sim->check;

    if (conf->index <= c->confs[group].index) {
        return;
    }
    c->confs[group] = *conf;
    c->conf_terms[group] = core_term(sim_core(n, group));
    for (unsigned i = 0; i < SIM_NODES_MAX; i++) {
        c->stale[i][group] = c->stale[i][group] && conf->role[i] != 0;
    }
}

static void check_in_effect(struct sim_node *n, unsigned group,
                            const struct conf *last)
{
    for (unsigned i = 0; i < SIM_NODES_MAX; i++) {
        if (last->role[i] != 1 + core_role(sim_core(n, group), i + 1)) {
            violation(n->sim,
                      "node %u group %u: the configuration at %" PRIu64
                      " of its log is not the one it goes by",
                      n->number + 1, group, last->index);
            return;
        }
    }
}

/* Searches the log only if it has changed since the last turn. */
static const struct log_seen *look_at_log(struct sim_node *n, unsigned group)
{
    const struct core *r = sim_core(n, group);
    struct log_seen *seen = &n->sim->check->seen[n->number][group];
    const uint64_t key[LOG_SEEN_KEYS] = {
        n->life,        core_snapshot(r)->index,
        core_commit(r), core_stored(r),
        core_last(r),   core_term_of(r, core_last(r))};
    struct conf committed;

    if (memcmp(key, seen->key, sizeof key) != 0) {
        memcpy(seen->key, key, sizeof key);
        if (conf_before(n, group, core_commit(r) + 1, &committed)) {
            note_committed(n, group, &committed);
        }
        seen->is_stored = core_stored(r) == core_last(r) &&
                          conf_before(n, group, core_last(r) + 1, &seen->last);
    }
    return seen;
}

void check_members(struct sim_node *n)
{
    for (unsigned i = 0; i < SIM_SHARDS && n->node.groups != NULL; i++) {
        const struct core *r = sim_core(n, i);
        const struct log_seen *seen;
        if (!n->node.groups->booted || core_is_installing(r) ||
            n->node.groups->state > GROUPS_DRAINING) {
            continue;
        }
        seen = look_at_log(n, i);
        if (seen->is_stored) {
            check_in_effect(n, i, &seen->last);
        }
    }
}

/* ---- votes --------------------------------------------------------------- */

/* By a node, whichever its store was; or by a store. */
static uint64_t vote_key(unsigned node, unsigned group, uint64_t term,
                         const struct uuid *store)
{
    uint64_t name[3] = {node, group, term};

    return store == NULL ? XXH3_64bits(name, sizeof name)
                         : XXH3_64bits_withSeed(name, sizeof name,
                                                XXH3_64bits(store->b, 16));
}

void check_voted(struct sim_node *n, unsigned group, uint64_t term,
                 uint64_t vote)
{
    struct map *votes = &n->sim->check->votes;
    uint64_t *known;
    bool is_new;

    if (vote == 0) {
        return;
    }
    known = map_at(votes, vote_key(n->number, group, term, &n->disk.id.store),
                   &is_new);
    if (!is_new && *known != vote && !n->sim->plan.quiet) {
        violation(n->sim,
                  "node %u votes for nodes %" PRIu64 " and %" PRIu64
                  " in term %" PRIu64 " of group %u",
                  n->number + 1, *known, vote, term, group);
    }
    *known = vote;
    *map_at(votes, vote_key(n->number, group, term, NULL), &is_new) = vote;
}

void check_elected(struct sim_node *n, unsigned group, uint64_t term)
{
    const struct check *c = n->sim->check;
    struct conf conf;
    unsigned n_votes = 0;

    if (!conf_before(n, group, UINT64_MAX, &conf)) {
        violation(n->sim, "node %u leads group %u, which has no members",
                  n->number + 1, group);
        return;
    }
    for (unsigned i = 0; i < SIM_NODES_MAX; i++) {
        n_votes += votes(&conf, i) &&
                   (i == n->number ||
                    map_get(&c->votes, vote_key(i, group, term, NULL)) ==
                        n->number + 1);
    }
    if (!votes(&conf, n->number) || n_votes <= voters(&conf, NULL) / 2) {
        violation(n->sim,
                  "node %u leads group %u in term %" PRIu64
                  " by %u votes of %u",
                  n->number + 1, group, term, n_votes, voters(&conf, NULL));
    }
    /* A delayed vote can still elect the leader of an earlier term. */
    if (conf.index < c->confs[group].index && term >= c->conf_terms[group]) {
        violation(n->sim,
                  "node %u leads group %u with the members of %" PRIu64
                  ", those of %" PRIu64 " are committed",
                  n->number + 1, group, conf.index, c->confs[group].index);
    }
}

/* ---- stores that are lost ------------------------------------------------ */

void check_wiped(struct sim_node *n)
{
    struct check *c = n->sim->check;

    for (unsigned i = 0; i < SIM_SHARDS; i++) {
        c->stale[n->number][i] = c->confs[i].role[n->number] != 0;
    }
}

void check_listens(struct sim_node *n, const struct sim_node *peer)
{
    for (unsigned i = 0; i < SIM_SHARDS; i++) {
        if (n->sim->check->stale[peer->number][i]) {
            violation(n->sim,
                      "node %u listens to node %u, which has forgotten what it "
                      "voted in group %u",
                      n->number + 1, peer->number + 1, i);
        }
    }
}

/* ---- where it leads ------------------------------------------------------ */

const struct registry *check_registry(struct sim *s)
{
    const struct sim_node *best = NULL;

    for (unsigned i = 0; i < s->n_nodes; i++) {
        const struct sim_node *n = &s->nodes[i];
        if (n->alive && !n->dying &&
            (best == NULL || n->applied[0] > best->applied[0])) {
            best = n;
        }
    }
    return best == NULL ? NULL : &best->node.group[0].machine.registry;
}

static const struct sim_node *leader_of(struct sim *s, unsigned group)
{
    const struct sim_node *best = NULL;

    for (unsigned i = 0; i < s->n_nodes; i++) {
        const struct sim_node *n = &s->nodes[i];
        if (n->alive && n->leads[group] != 0 &&
            (best == NULL || n->leads[group] > best->leads[group])) {
            best = n;
        }
    }
    return best;
}

static bool follows(const struct registry *r, const struct core *core)
{
    for (unsigned i = 0; i < SIM_NODES_MAX; i++) {
        const struct registered *m = registry_find(r, i + 1);
        int should = m == NULL         ? -1
                     : m->info.replica ? RAFT_STANDBY
                                       : RAFT_VOTER;
        if (core_role(core, i + 1) != should || (m != NULL && m->leaving)) {
            return false;
        }
    }
    return !core_is_changing(core);
}

bool check_followed(struct sim *s)
{
    const struct registry *r = check_registry(s);

    for (unsigned i = 0; i < SIM_SHARDS; i++) {
        const struct sim_node *leader = leader_of(s, i);
        if (r == NULL || leader == NULL || leader->node.groups == NULL ||
            !follows(r, leader->node.groups->groups[i]->core)) {
            return false;
        }
    }
    return true;
}

unsigned check_shard_voters(struct sim *s, unsigned group)
{
    struct conf newest = {0}, conf;

    for (unsigned i = 0; i < SIM_NODES_MAX; i++) {
        struct sim_node *n = &s->nodes[i];

        if (sim_core(n, group) != NULL &&
            conf_before(n, group, UINT64_MAX, &conf) &&
            conf.index > newest.index) {
            newest = conf;
        }
    }
    return newest.index != 0 ? voters(&newest, NULL) : check_voters(s);
}

unsigned check_voters(struct sim *s)
{
    const struct registry *r = check_registry(s);
    unsigned n = 0;

    for (unsigned i = 0; r != NULL && i < r->n; i++) {
        n += !r->members[i].info.replica && !r->members[i].leaving;
    }
    return n;
}
