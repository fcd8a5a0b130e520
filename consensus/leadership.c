/* Where leaders should be.
 *
 * Group g prefers the voter number g mod n. Whoever leads a group that prefers
 * another node hands it over once that node has kept up for a second: a few at
 * a time, later and later again after failures. A node that was given a group
 * on purpose keeps it until the preferred one has gone and come back. A node
 * that cannot write its log, since the disk is full or does not answer, leads
 * nothing, if anybody else can.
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
        g->backoff_ms = 0;
        return;
    }
    g->backoff_ms = g->backoff_ms == 0 ? BACKOFF_MS : g->backoff_ms * 2;
    if (g->backoff_ms > BACKOFF_MS_MAX) {
        g->backoff_ms = BACKOFF_MS_MAX;
    }
    g->retry_ms = now + g->backoff_ms;
    log_info("transfer_failed", "shard=%u node=%" PRIu64 " retry_ms=%u",
             g->number, g->transfer_to, g->backoff_ms);
}

static uint64_t usual_leader(const struct group *g)
{
    return g->all->n_voters == 0
               ? 0
               : placement_leader(g->number, g->all->voters, g->all->n_voters);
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
        if (!group->by_hand || m == NULL || m->leaving || m->replica) {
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

    if (to == NULL || !to->ready || core_role(g->core, to->id) != RAFT_VOTER ||
        leadership_lags(g, to->id, NEAR_ENTRIES) ||
        transfers(g->all) >= TRANSFERS_MAX) {
        return false;
    }
    g->followed_ms = groups_now(g->all);
    log_info("following_writer", "shard=%u node=%" PRIu64, g->number, to->id);
    return transfer(g, to->id) == 0;
}

static void balance(struct group *g)
{
    uint64_t now = groups_now(g->all);
    const struct member *to = groups_member(g->all, g->preferred);

    if (follow_writer(g)) {
        return;
    }

    if (!core_leads(g->core) || to == NULL || to->self ||
        core_role(g->core, to->id) != RAFT_VOTER || g->stay || !to->ready ||
        leadership_lags(g, to->id, NEAR_ENTRIES)) {
        g->near_ms = 0;
        return;
    }
    if (g->near_ms == 0) {
        g->near_ms = now;
    }
    if (now - g->near_ms >= NEAR_MS && now >= g->retry_ms &&
        transfers(g->all) < TRANSFERS_MAX) {
        (void)transfer(g, to->id);
    }
}

/* Prefers the node that is to lead the group anyway. */
static uint64_t heir(const struct group *g)
{
    const struct groups *all = g->all;
    uint64_t found = 0;

    for (unsigned i = 0; i < all->n_members; i++) {
        const struct member *m = &all->members[i];
        if (!m->self && !m->leaving && m->ready &&
            core_role(g->core, m->id) == RAFT_VOTER &&
            !leadership_lags(g, m->id, NEAR_ENTRIES) &&
            (found == 0 || m->id == g->preferred)) {
            found = m->id;
        }
    }
    return found;
}

/* A leader that leaves, or cannot store what it is asked to commit, is in
 * everybody's way. What the reserve of a full disk gave back is enough to hand
 * its groups over. That a transfer for balance has failed is no reason to wait.
 */
void leadership_hand_over(struct group *g)
{
    uint64_t to = core_leads(g->core) ? heir(g) : 0;

    if (!g->had_to) {
        g->retry_ms = g->backoff_ms = 0;
    }
    if (to != 0 && groups_now(g->all) >= g->retry_ms &&
        transfers(g->all) < DRAIN_TRANSFERS_MAX && transfer(g, to) == 0) {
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
                  "path=%s why=\"the disk does not answer: others lead until "
                  "it does\"",
                  g->options.path);
    } else {
        log_info("disk_answers", "path=%s", g->options.path);
    }
}

void leadership_tick(struct groups *g)
{
    bool unfit = !leadership_wanted(g);

    say_hangs(g);
    for (unsigned i = 0; i < g->options.shards; i++) {
        judge(g->groups[i]);
        end_stand_in(g->groups[i]);
        if (unfit) {
            leadership_hand_over(g->groups[i]);
        } else {
            balance(g->groups[i]);
        }
    }
}

bool leadership_wanted(const struct groups *g)
{
    return !store_full(g->store, NULL, 0) && !store_hangs(g->store);
}

void leadership_gained(struct group *g)
{
    const struct member *preferred = groups_member(g->all, g->preferred);
    uint64_t now = groups_now(g->all);

    /* The preferred one may have handed over because it stops. */
    g->stay = g->invited_ms != 0 && preferred != NULL && preferred->ready &&
              now - g->invited_ms <= 2 * (uint64_t)g->all->options.election_ms;
    g->invited_ms = 0;
    g->near_ms = 0;
    g->windows = 0;
    g->followed_ms = g->stay ? now : g->followed_ms;
}

/* Of this node among the voters but `gone`, from 0 on; in each group another
 * one is the first. */
static unsigned rank_without(const struct group *g, uint64_t gone)
{
    uint64_t ids[NODES_MAX];
    unsigned n = groups_voters(g->all, g->number, ids), left = 0, below = 0;

    for (unsigned i = 0; i < n; i++) {
        left += ids[i] != gone;
        below += ids[i] != gone && ids[i] < g->all->options.node_id;
    }
    return left == 0 ? 0 : (below + g->number) % left;
}

/* A process that ends closes its connections, so nobody has to wait until its
 * silence has lasted for an election timeout. A leader that lives and has lost
 * the connection alone goes on: who still hears it refuses the pre-vote, and
 * its next message is followed again. */
static void lose_leader(struct group *g, uint64_t peer)
{
    unsigned step_ms = g->all->options.election_ms / 20;

    if (g->leader == peer) {
        /* When the others have noticed it, too; and one after the other, since
         * votes that are split cost a whole timeout. */
        unsigned ms = (1 + 2 * rank_without(g, peer)) * step_ms;
        core_lose_leader(g->core, ms, ms + step_ms / 4);
    }
}

void leadership_peer_down(struct groups *g, uint64_t peer)
{
    for (unsigned i = 0; i < g->options.shards; i++) {
        struct group *group = g->groups[i];
        lose_leader(group, peer);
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
    const struct member *m = groups_member(g, peer);
    struct group *to;

    if (group >= g->options.shards || (peer != 0 && m == NULL)) {
        return ERR_NOT_FOUND;
    }
    if (m != NULL && m->replica) {
        return ERR_READONLY;
    }
    to = g->groups[group];
    prefer(to, peer);
    to->stand_in = stand_in && to->by_hand;
    to->stay = false;
    to->near_ms = to->retry_ms = 0;
    to->backoff_ms = 0;
    m = groups_member(g, to->preferred);
    if (m != NULL && core_leads(to->core) && !m->self && m->ready) {
        (void)transfer(to, m->id); /* if it fails: balance() tries again */
    }
    return 0;
}

/* ---- handing over at stop ----------------------------------------------- */

bool leadership_drain(struct groups *g)
{
    bool all_gone = true;

    if (members_ready_voters(g) <= (g->members[g->self].replica ? 0u : 1u)) {
        return true;
    }
    for (unsigned i = 0; i < g->options.shards; i++) {
        struct group *group = g->groups[i];
        uint64_t to;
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
        if (to == 0 || group->drained) {
            continue;
        }
        if (transfers(g) < DRAIN_TRANSFERS_MAX) {
            group->drained = transfer(group, to) == 0;
        }
    }
    return all_gone;
}
