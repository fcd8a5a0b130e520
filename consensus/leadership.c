/* Where leaders should be.
 *
 * Group g prefers the voter number g mod n. Whoever leads a group that prefers
 * another node hands it over once that node has kept up for a second: a few at
 * a time, later and later again after failures. A node that was given a group
 * on purpose keeps it until the preferred one has gone and come back. A node
 * that cannot write its log, since the disk is full or does not answer, leads
 * nothing, if anybody else can. The same holds for a node whose log is full,
 * because it would drop the proposals of all its shards.
 *
 * Voters that never lead are left out of that count. They still stand for
 * election, because one of them may have the newest log, and then hand over. A
 * group is not moved to a node that fails repeatedly or hears fewer members
 * than its leader does (links.h). It is moved to a node that hears more, so
 * that one broken link does not cut a member off.
 *
 * A move by hand makes another node the preferred one. That is known to whoever
 * was told, in memory only, and ends when that node is lost from sight: nodes
 * that differ in it hand a group over once too often, and nothing else. */
#include <inttypes.h>

#include "base/err.h"
#include "base/log.h"
#include "consensus/groups_internal.h"

#define TRANSFERS_MAX 2u       /* at once, to balance */
#define DRAIN_TRANSFERS_MAX 8u /* at once, when stopping */
#define NEAR_MS 1000u          /* kept up for so long */
#define NEAR_ENTRIES 64u       /* kept up: not further behind */
#define BACKOFF_MS 5000u
#define BACKOFF_MS_MAX 60000u

static unsigned transfers(const struct groups *g)
{
    unsigned n = 0;

    for (unsigned i = 0; i < g->options.shards; i++) {
        n += g->groups[i]->transferring;
    }
    return n;
}

bool leadership_lags(const struct group *g, uint64_t id, uint64_t entries)
{
    struct core_progress p;
    raft_index last = core_last(g->core);

    /* Whoever was sent a snapshot is probed until there is another entry. */
    return !core_progress(g->core, id, &p) || p.snapshot ||
           (p.probing && p.match < last) || p.match + entries < last;
}

static int transfer(struct group *g, uint64_t to)
{
    int rv;

    if (g->transferring) {
        return ERR_BUSY;
    }
    rv = core_transfer(g->core, to);
    if (rv == 0) {
        g->transferring = true;
        g->transfer_to = to;
        g->had_to = false;
    }
    return rv;
}

/* A transfer has ended: did it work? */
static void judge(struct group *g)
{
    uint64_t now = groups_now(g->all);

    if (!g->transferring || core_is_transferring(g->core)) {
        return;
    }
    g->transferring = false;
    if (!core_leads(g->core)) {
        backoff_reset(&g->backoff_ms);
        return;
    }
    g->retry_ms =
        now + backoff_next(&g->backoff_ms, BACKOFF_MS, BACKOFF_MS_MAX);
    log_info("transfer_failed", "shard=%u node=%" PRIu64 " retry_ms=%u",
             g->number, g->transfer_to, (unsigned)g->backoff_ms.delay);
}

uint64_t groups_usual_leader(const struct groups *g, unsigned group)
{
    uint64_t willing[NODES_MAX];
    unsigned n = 0;

    for (unsigned i = 0; i < g->n_voters; i++) {
        if (!groups_never_leads(g, g->voters[i])) {
            willing[n++] = g->voters[i];
        }
    }
    return n == 0 ? 0 : placement_leader(group, willing, n);
}

static uint64_t usual_leader(const struct group *g)
{
    return groups_usual_leader(g->all, g->number);
}

/* Returns true if a transfer to `m` can succeed now. */
static bool can_take(const struct group *g, const struct member *m)
{
    return m != NULL && !m->self && !m->leaving && m->ready &&
           core_role(g->core, m->id) == RAFT_VOTER &&
           !leadership_lags(g, m->id, NEAR_ENTRIES);
}

/* Returns true if `m` would be at least as good a leader as this node. */
static bool is_suitable(const struct member *m)
{
    return !m->never_leads && !links_is_unfit(m) && !links_on_probation(m) &&
           !links_hears_fewer(m);
}

/* Returns the best member to take the group over, or NULL. */
static const struct member *heir(const struct group *g)
{
    const struct member *found = NULL;
    unsigned best = 0;

    for (unsigned i = 0; i < g->all->n_members; i++) {
        const struct member *m = &g->all->members[i];
        unsigned score = 1u + 16u * !links_is_unfit(m) + 8u * is_suitable(m) +
                         4u * !links_hears_fewer(m) + 2u * !m->never_leads +
                         (m->id == g->preferred);
        if (score > best && can_take(g, m)) {
            best = score;
            found = m;
        }
    }
    return found;
}

/* Returns a member that hears more members than this node, or NULL. One that
 * never leads is taken only if there is no other. */
static const struct member *better_connected(const struct group *g)
{
    const struct member *found = NULL;

    for (unsigned i = 0; i < g->all->n_members; i++) {
        const struct member *m = &g->all->members[i];
        if (links_hears_more(m) && can_take(g, m) && !links_is_unfit(m) &&
            !links_on_probation(m) && (found == NULL || found->never_leads)) {
            found = m;
        }
    }
    return found;
}

static void prefer(struct group *g, uint64_t id)
{
    uint64_t usual = usual_leader(g);

    g->preferred = id == 0 ? usual : id;
    g->by_hand = g->preferred != usual;
    g->stand_in = false;
}

void leadership_prefer_again(struct groups *g)
{
    for (unsigned i = 0; i < g->options.shards; i++) {
        struct group *group = g->groups[i];
        const struct member *m = groups_member(g, group->preferred);
        if (!group->by_hand || m == NULL || m->leaving || m->replica ||
            m->never_leads) {
            prefer(group, 0);
        }
    }
}

static void end_stand_in(struct group *g)
{
    const struct member *usual;

    if (g->stand_in) {
        usual = groups_member(g->all, usual_leader(g));
        if (usual == NULL || usual->self || usual->ready) {
            prefer(g, 0);
        }
    }
}

/* Who gets it keeps it, as from any other transfer. */
static bool follow_writer(struct group *g)
{
    const struct member *to =
        core_leads(g->core) ? follow_writer_next(g) : NULL;

    if (!can_take(g, to) || !is_suitable(to) ||
        transfers(g->all) >= TRANSFERS_MAX) {
        return false;
    }
    g->followed_ms = groups_now(g->all);
    log_info("following_writer", "shard=%u node=%" PRIu64, g->number, to->id);
    return transfer(g, to->id) == 0;
}

static bool may_move(const struct group *g)
{
    return core_leads(g->core) && !g->transferring &&
           groups_now(g->all) >= g->retry_ms &&
           transfers(g->all) < TRANSFERS_MAX;
}

static bool follow_links(struct group *g)
{
    const struct member *to = may_move(g) ? better_connected(g) : NULL;

    if (to == NULL) {
        return false;
    }
    log_info("following_links",
             "shard=%u node=%" PRIu64
             " why=\"it reaches members that this node does not\"",
             g->number, to->id);
    return transfer(g, to->id) == 0;
}

/* A node that never leads passes on what it has won. */
static bool pass_on(struct group *g)
{
    const struct groups *all = g->all;
    const struct member *to =
        all->members[all->self].never_leads && may_move(g) ? heir(g) : NULL;

    return to != NULL && is_suitable(to) && transfer(g, to->id) == 0;
}

static void balance(struct group *g)
{
    uint64_t now = groups_now(g->all);
    const struct member *to = groups_member(g->all, g->preferred);

    if (follow_links(g) || pass_on(g) || follow_writer(g)) {
        return;
    }

    if (g->stay || !can_take(g, to) || !is_suitable(to)) {
        g->near_ms = 0;
        return;
    }
    if (g->near_ms == 0) {
        g->near_ms = now;
    }
    if (now - g->near_ms >= NEAR_MS && may_move(g)) {
        (void)transfer(g, to->id);
    }
}

/* A leader that leaves, or cannot store what it is asked to commit, is in
 * everybody's way. What the reserve of a full disk gave back is enough to hand
 * its groups over. That a transfer for balance has failed is no reason to wait.
 */
void leadership_hand_over(struct group *g)
{
    const struct member *to = heir(g);

    if (!g->had_to) {
        g->retry_ms = 0;
        backoff_reset(&g->backoff_ms);
    }
    if (to != NULL && groups_now(g->all) >= g->retry_ms &&
        transfers(g->all) < DRAIN_TRANSFERS_MAX && transfer(g, to->id) == 0) {
        g->had_to = true;
    }
}

static void say_hangs(struct groups *g)
{
    if (store_hangs(g->store) == g->hangs) {
        return;
    }
    g->hangs = !g->hangs;
    if (g->hangs) {
        log_error("disk_hangs",
                  "path=%s why=\"the disk does not respond; other nodes lead "
                  "until it does\"",
                  g->options.path);
    } else {
        log_info("disk_answers", "path=%s", g->options.path);
    }
}

static bool can_write_log(const struct groups *g)
{
    return !store_full(g->store, NULL, 0) && !store_hangs(g->store);
}

/* The margin is larger than any one proposal. */
static bool is_log_full(const struct groups *g)
{
    return groups_log_bytes(g) > g->options.log_bytes_max / 64 * 63;
}

/* The logs of all nodes can be full together, and a transfer then only delays
 * the proposals that still fit. */
static bool has_fit_heir(const struct group *g)
{
    const struct member *to = heir(g);

    return to != NULL && !links_is_unfit(to);
}

void leadership_tick(struct groups *g)
{
    bool cannot_write = !can_write_log(g), full = is_log_full(g);

    say_hangs(g);
    for (unsigned i = 0; i < g->options.shards; i++) {
        judge(g->groups[i]);
        end_stand_in(g->groups[i]);
        if (cannot_write || (full && has_fit_heir(g->groups[i]))) {
            leadership_hand_over(g->groups[i]);
        } else {
            balance(g->groups[i]);
        }
    }
}

bool leadership_wanted(const struct groups *g)
{
    return can_write_log(g) && !is_log_full(g);
}

void leadership_gained(struct group *g)
{
    const struct member *preferred = groups_member(g->all, g->preferred);
    uint64_t now = groups_now(g->all);

    /* The preferred one may have handed over because it stops. */
    g->stay = g->invited_ms != 0 && preferred != NULL && preferred->ready &&
              is_suitable(preferred) &&
              now - g->invited_ms <= 2 * (uint64_t)g->all->options.election_ms;
    g->invited_ms = 0;
    g->near_ms = 0;
    g->windows = 0;
    g->followed_ms = g->stay ? now : g->followed_ms;
}

void leadership_peer_down(struct groups *g, uint64_t peer)
{
    for (unsigned i = 0; i < g->options.shards; i++) {
        struct group *group = g->groups[i];
        succession_peer_down(group, peer);
        if (group->preferred != peer) {
            continue;
        }
        group->stay = false;
        if (group->by_hand) {
            prefer(group, 0);
        }
    }
}

int groups_transfer(struct groups *g, unsigned group, uint64_t peer)
{
    if (group >= g->options.shards) {
        return ERR_NOT_FOUND;
    }
    if (!core_leads(g->groups[group]->core)) {
        return ERR_NOT_LEADER;
    }
    return transfer(g->groups[group], peer);
}

int groups_prefer(struct groups *g, unsigned group, uint64_t peer,
                  bool stand_in)
{
    struct member *m = groups_member(g, peer);
    struct group *to;

    if (group >= g->options.shards || (peer != 0 && m == NULL)) {
        return ERR_NOT_FOUND;
    }
    if (m != NULL && (m->replica || m->never_leads)) {
        return ERR_READONLY;
    }
    to = g->groups[group];
    prefer(to, peer);
    to->stand_in = stand_in && to->by_hand;
    to->stay = false;
    to->near_ms = to->retry_ms = 0;
    backoff_reset(&to->backoff_ms);
    m = groups_member(g, to->preferred);
    if (m != NULL) {
        links_forgive(m);
    }
    if (m != NULL && core_leads(to->core) && !m->self && m->ready) {
        (void)transfer(to, m->id); /* if it fails: balance() tries again */
    }
    return 0;
}

/* ---- handing over at stop ----------------------------------------------- */

bool leadership_drain(struct groups *g)
{
    bool all_gone = true;

    links_tick(g); /* No peer must hand a group back to this node. */
    if (members_ready_voters(g) <= (g->members[g->self].replica ? 0u : 1u)) {
        return true;
    }
    for (unsigned i = 0; i < g->options.shards; i++) {
        struct group *group = g->groups[i];
        const struct member *to;
        judge(group);
        if (!core_leads(group->core)) {
            /* Not before the new leader is known: it may have failed. */
            all_gone =
                all_gone && (group->transfer_to == 0 || group->leader != 0);
            continue;
        }
        /* Handed over once and given back: the others stop as well. */
        if (group->drained && !group->transferring) {
            continue;
        }
        all_gone = false;
        to = heir(group);
        if (to == NULL || group->drained) {
            continue;
        }
        if (transfers(g) < DRAIN_TRANSFERS_MAX) {
            group->drained = transfer(group, to->id) == 0;
        }
    }
    return all_gone;
}
