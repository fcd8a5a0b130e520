/* Each node decides for itself who archives a database: among the connected
 * nodes with the best offer, the one with the lowest id. Nodes report when
 * their offer or the progress changes, and ask again after a connection has
 * changed, so a successor needs no listing. If two nodes archive at once, they
 * write overlapping files of one history, which is harmless. */
#include "node/archive/internal.h"
#include "node/core/catalog.h"
#include "node/peers/candidate.h"

/* After a failure, a node leaves the database to its successor for this long.
 */
#define FAILURE_MEMORY_US 60000000u

uint64_t peers_archiver_of(const struct archiver *a, const struct tracked *t)
{
    struct candidate best = {a->node->env.node_id, t->offer};

    for (uint64_t rest = t->offering; rest != 0; rest &= rest - 1) {
        int i = __builtin_ctzll(rest);
        struct candidate peer = {
            a->peers[i], (t->good >> i & 1) != 0 ? OFFER_GOOD : OFFER_WEAK};

        if (peer.node != 0 && candidate_precedes(peer, best)) {
            best = peer;
        }
    }
    return best.offer != OFFER_NONE ? best.node : 0;
}

void peers_report(struct archiver *a, const struct tracked *t, bool asks,
                  uint64_t overdue)
{
    if (a->stopped) {
        return;
    }
    (void)archived_encode(&(struct archived){.db = t->uuid,
                                             .place = t->place,
                                             .overdue = overdue,
                                             .offer = t->offer,
                                             .branch = t->branch,
                                             .asks = asks,
                                             .known = t->known,
                                             .progress = t->progress},
                          peer_batch_next(&a->reports));
    archiver_wake_at(a, 0);
}

/* Returns the index of that id in a->peers, or NODES_MAX. */
static unsigned find_peer(const struct archiver *a, uint64_t id)
{
    unsigned i = 0;

    while (i < NODES_MAX && a->peers[i] != id) {
        i++;
    }
    return i;
}

void peers_ask(struct archiver *a, struct tracked *t)
{
    if (t->epoch != a->node->peer_epoch) {
        t->epoch = a->node->peer_epoch;
        t->offering = t->good = 0;
    }
    peers_report(a, t, true, 0);
}

/* An idle database is not visited. It asks when it is next behind. */
void archiver_peer(struct node *n, uint64_t peer, bool up)
{
    struct archiver *a = n->archiver;
    struct list *l, *before;
    uint64_t others = UINT64_MAX;

    if (a == NULL || a->stopped) {
        return;
    }
    if (!up && find_peer(a, peer) < NODES_MAX) {
        others ^= UINT64_C(1) << find_peer(a, peer);
        a->peers[find_peer(a, peer)] = 0;
    }
    /* Going backwards leaves those that have waited longest in front. */
    for (l = a->behind.prev; l != &a->behind; l = before) {
        struct tracked *t = LIST_ENTRY(l, struct tracked, behind_link);
        before = l->prev;
        t->epoch = a->node->peer_epoch;
        t->offering &= others;
        t->good &= others;
        if (up) {
            peers_ask(a, t);
        }
        tracked_review(a, t);
    }
}

static void take_report(struct archiver *a, struct tracked *t, uint64_t bit,
                        const struct archived *r)
{
    uint64_t now = archiver_now_us(a);
    bool known = r->known && r->branch >= t->branch;

    if (r->branch > t->branch) {
        tracked_set_branch(a, t, r->branch);
    }
    if (known && r->progress.full_ms > t->progress.full_ms) {
        t->wants_full = false;
    }
    t->offering =
        r->offer != OFFER_NONE ? t->offering | bit : t->offering & ~bit;
    t->good = r->offer == OFFER_GOOD ? t->good | bit : t->good & ~bit;
    if (known && (schedule_merge(&t->progress, &r->progress) || !t->known)) {
        t->known = t->from_peer = a->relieved = true;
        if (now - t->failed_us >= FAILURE_MEMORY_US) {
            t->failed_us = 0;
        }
        tracked_advanced(a, t, now);
        upkeep_confirm(a, t);
    }
    if (r->overdue > t->stamps.upto + 1 && !tracked_is_behind(t)) {
        t->failed_us = now; /* This node does not receive the log. */
    }
    if (t->upload != NULL && task_is_stuck(&t->upload->task)) {
        t->failed_us = now; /* The weak offer lets another node take over. */
    }
    tracked_review(a, t);
    if (r->asks) {
        peers_report(a, t, false, 0);
    }
}

void archiver_heard(struct node *n, uint64_t peer, const void *payload,
                    size_t len)
{
    struct archiver *a = n->archiver;
    unsigned index;

    if (a == NULL || a->stopped || len % ARCHIVED_BYTES != 0) {
        return;
    }
    index = find_peer(a, peer);
    index = index < NODES_MAX ? index : find_peer(a, 0);
    for (size_t at = 0; index < NODES_MAX && at < len; at += ARCHIVED_BYTES) {
        struct archived r;
        struct database *db;
        if (archived_decode((const uint8_t *)payload + at, &r) != 0) {
            return;
        }
        a->peers[index] = peer;
        db = catalog_find_uuid(n, &r.db);
        if (db != NULL && db->archive != NULL && db->archive->name != NULL &&
            db->archive->place == r.place) {
            take_report(a, db->archive, UINT64_C(1) << index, &r);
        }
    }
}
