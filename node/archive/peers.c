/* Each node decides for itself which node archives a database: among the
 * connected nodes with the best offer, the one with the lowest id. If two nodes
 * archive at once, they write overlapping files of one history, which is
 * harmless. Nodes also announce each record, so that their peers read it. */
#include "node/archive/peers.h"

#include "base/invariant.h"
#include "node/archive/state.h"
#include "node/core/send.h"
#include "node/peers/candidate.h"
#include "wire/extension.h"

#define BATCH_BYTES 65536u

static bool uses_archive(const struct archiver *a, const struct archive_peer *p)
{
    return p->id != 0 && p->place.url == a->url_hash;
}

/* A node that cannot reach the index comes after all that can. */
static unsigned rank(enum archive_offer offer, bool is_failing)
{
    return offer == OFFER_NONE ? 0 : is_failing ? 1 : offer + 1;
}

uint64_t peers_archiver_of(const struct archiver *a, const struct tracked *t)
{
    struct candidate best = {a->node->env.node_id,
                             rank(t->offer, a->announced.is_failing)};

    ASSERT((t->good & ~t->offering) == 0);
    for (uint64_t rest = t->offering; rest != 0; rest &= rest - 1) {
        int i = __builtin_ctzll(rest);
        struct candidate peer = {
            a->peers[i].id,
            rank((t->good >> i & 1) != 0 ? OFFER_GOOD : OFFER_WEAK,
                 a->peers[i].place.is_failing)};

        ASSERT(peer.node != 0);
        if (candidate_precedes(peer, best)) {
            best = peer;
        }
    }
    return best.offer != 0 ? best.node : 0;
}

bool peers_is_first(const struct archiver *a)
{
    for (unsigned i = 0; i < NODES_MAX; i++) {
        const struct archive_peer *p = &a->peers[i];

        if (uses_archive(a, p) && !p->place.is_failing &&
            p->id < a->node->env.node_id) {
            return false;
        }
    }
    return true;
}

bool peers_any_failing(const struct archiver *a)
{
    for (unsigned i = 0; i < NODES_MAX; i++) {
        if (a->peers[i].place.is_failing) {
            return true;
        }
    }
    return false;
}

bool peers_vouch_for(const struct archiver *a, const struct index_header *h)
{
    for (unsigned i = 0; h->number != 0 && i < NODES_MAX; i++) {
        if (a->peers[i].place.checksum == h->checksum) {
            return true;
        }
    }
    return false;
}

bool peers_are_awaited(const struct archiver *a)
{
    for (unsigned i = 0; i < NODES_MAX; i++) {
        const struct archive_peer *p = &a->peers[i];

        if (p->id != 0 && !uses_archive(a, p) &&
            archiver_now_us(a) < p->met_us + SECOND_US) {
            return true;
        }
    }
    return false;
}

uint64_t peers_timeline(const struct archiver *a)
{
    struct archive_place newest = {0};

    for (unsigned i = 0; i < NODES_MAX; i++) {
        const struct archive_peer *p = &a->peers[i];

        if (p->place.timeline != 0 && p->place.depth >= newest.depth) {
            newest = p->place;
        }
    }
    return newest.timeline;
}

void peers_check_shared(struct archiver *a)
{
    const struct index_header *h = &a->indexer.table.header;

    for (unsigned i = 0; archiver_has_directory(a) && i < NODES_MAX; i++) {
        const struct archive_peer *p = &a->peers[i];

        if (!uses_archive(a, p) || p->place.timeline != h->timeline ||
            p->place.number < h->number || p->place.checksum == h->checksum) {
            a->unseen_peers &= ~(UINT64_C(1) << i);
        } else if (p->moved_us < a->indexer.started_us) {
            a->unseen_peers |= UINT64_C(1) << i;
        }
    }
}

/* ---- sending ------------------------------------------------------------- */

static struct archive_place own_place(const struct archiver *a)
{
    const struct indexer *k = &a->indexer;
    const struct index_header *h = &k->table.header;
    struct archive_place place = {
        .url = a->url_hash,
        .is_failing = k->failures > 0 || tasks_are_stuck(&a->tasks)};

    if (!k->wants_survey &&
        (k->standing == STANDING_OWNER || k->standing == STANDING_HEIR)) {
        place.timeline = h->timeline;
        place.depth = h->depth;
        place.number = h->number;
        place.checksum = h->checksum;
    }
    return place;
}

void peers_send(struct archiver *a)
{
    struct archive_place place = own_place(a);
    struct buf out;

    if (a->reports.len == 0 && place.url == a->announced.url &&
        place.checksum == a->announced.checksum &&
        place.is_failing == a->announced.is_failing) {
        return;
    }
    a->announced = place;
    buf_init(&out, PACKET_BYTES_MAX);
    (void)extension_begin(EXTENSION_ARCHIVE, &out);
    (void)archive_place_encode(&place, &out);
    if (a->reports.len > 0) {
        (void)buf_append(&out, a->reports.data, a->reports.len);
    }
    for (unsigned i = 0; out.err == 0 && i < NODES_MAX; i++) {
        uint64_t id = a->peers[i].id;

        if (id != 0) {
            send_to_node(a->node, id, MESSAGE_EXTENSION, 0, &out);
        }
    }
    buf_close(&out);
    buf_reset(&a->reports);
}

void peers_report(struct archiver *a, const struct tracked *t, bool asks,
                  uint64_t overdue)
{
    int64_t since_ms = tracked_seen_since(t, t->row);
    bool reads_index = !a->indexer.wants_survey && a->indexer.failures == 0 &&
                       a->indexer.standing == STANDING_OWNER;
    const struct archived report = {
        .db = t->uuid,
        .overdue = overdue,
        .point = t->row != NULL ? t->row->progress.point : 0,
        .since_ms = since_ms != INT64_MAX ? since_ms : 0,
        .offer = t->offer,
        .asks = asks,
        .state = row_newest_state(reads_index ? t->row : NULL)};

    if (a->stopped) {
        return;
    }
    if (a->reports.len >= BATCH_BYTES) {
        peers_send(a);
    }
    (void)archived_encode(&report, &a->reports);
    timing_wake_at(a, 0);
}
