/* The entry points through which the rest of the node informs the archiver
 * (archiver.c defines the terms). They do no I/O on the archive. They update
 * the archiver's state and set its timer.
 *
 * - The logs report commits, enrollments, renames and drops, which update the
 *   tracked databases (tracked.c). A change of the catalog also schedules a
 *   record. The working node with the lowest id goes first, and the others wait
 *   longer.
 * - Each step of a database advances its restore, reviews its entry in the
 *   backlog, and abandons its upload if the database is leaving the node.
 * - A peer sends its place, followed by reports with its offers. A newer record
 *   of the same timeline causes a poll, and a deeper timeline causes a survey.
 *   Messages about an archive with another URL are ignored. */
#include <sys/param.h>

#include "node/archive/backlog.h"
#include "node/archive/container_lease.h"
#include "node/archive/former_names.h"
#include "node/archive/rows.h"
#include "node/archive/wanted.h"
#include "node/core/catalog.h"
#include "replication/commit/slot.h"

/* Returns NULL if the node does not write an archive. */
static struct archiver *writer_of(const struct node *n)
{
    struct archiver *a = n->archiver;

    return a != NULL && !a->stopped && a->url[0] != '\0' ? a : NULL;
}

/* ---- the logs ------------------------------------------------------------ */

static void note_catalog_change(struct archiver *a)
{
    timing_record_by(a, archiver_now_us(a) +
                            MIN(timing_interval_us(a), SECOND_US) +
                            (peers_is_first(a) ? 0 : PEER_PATIENCE_US));
    if (a->indexer.wants_survey) {
        timing_wake_at(a, 0);
    }
}

void archiver_changed(const struct group_state *g, const struct machine_db *m)
{
    struct archiver *a = writer_of(g->node);
    struct tracked *t = a != NULL ? tracked_update(a, g, m, NULL) : NULL;

    if (g->node->archiver != NULL) {
        former_names_add(g->node->archiver, m->name);
        wanted_enrolled(g->node->archiver, m, t);
    }
    if (t != NULL) {
        if (t->row == NULL && a->indexer.table.count > 0) {
            rows_find(a, t);
        }
        note_catalog_change(a);
    }
}

void archiver_accepted(const struct group_state *g, const struct machine_db *m,
                       const struct machine_accept *accept)
{
    struct archiver *a = writer_of(g->node);

    if (a != NULL && tracked_update(a, g, m, accept)->row == NULL) {
        note_catalog_change(a);
    }
}

void archiver_unlocated(const struct group_state *g, const struct machine_db *m)
{
    struct archiver *a = writer_of(g->node);

    if (a != NULL && tracked_find(a, &m->uuid) != NULL) {
        note_catalog_change(a);
    }
}

void archiver_leader_changed(const struct group_state *g, uint64_t leader)
{
    struct archiver *a = writer_of(g->node);

    if (a != NULL) {
        tracked_note_leader(a, g, leader);
    }
}

void archiver_dropped(const struct group_state *g, const struct machine_db *m,
                      bool is_logged)
{
    struct archiver *a = writer_of(g->node);
    struct tracked *t = a != NULL ? tracked_find(a, &m->uuid) : NULL;

    if (t == NULL) {
        return;
    }
    tracked_drop(a, g, m, is_logged);
    if (t->upload != NULL) {
        upload_abandon(t->upload);
    }
    backlog_review(a, t);
    note_catalog_change(a);
}

/* A receiver of change events may have rows that the recovery has lost. The
 * first transaction sends it a gap, so an idle database needs an empty one. */
static bool owes_gap(const struct archiver *a, const struct database *db)
{
    return db->m != NULL && db->m->position.txid == 0 && db->m->pages > 1 &&
           db->copy.state == DB_READY && db->caught_up && !a->node->stopping &&
           (a->node->options->publish.n > 0 || a->has_publishing_peer) &&
           !container_lease_follows_clean_stop();
}

void archiver_step(struct node *n, struct database *db)
{
    struct archiver *a = writer_of(n);
    struct tracked *t;

    if (n->archiver != NULL && n->archiver->options->restore) {
        auto_restore_step(n->archiver, db);
        slot_commit_empty(db,
                          !copy_is_leaving(db) && owes_gap(n->archiver, db));
    }
    if (a == NULL) {
        return;
    }
    for (unsigned i = 0; copy_is_leaving(db) && i < UPLOADS_MAX; i++) {
        if (a->uploads[i].request.db == db) {
            upload_abandon(&a->uploads[i]);
        }
    }
    t = tracked_find(a, db->m != NULL ? &db->m->uuid : &db->follows);
    if (t != NULL) {
        backlog_review(a, t);
    }
}

void archiver_permissions_changed(struct node *n, const struct database *db)
{
    struct archiver *a = writer_of(n);
    struct tracked *t =
        a != NULL && db->m != NULL ? tracked_find(a, &db->m->uuid) : NULL;

    if (t != NULL) {
        t->permissions.is_current = false;
        backlog_review(a, t);
    }
}

/* ---- the peers ----------------------------------------------------------- */

/* Returns NULL if no entry has that id. */
static struct archive_peer *find_peer(struct archiver *a, uint64_t id)
{
    for (unsigned i = 0; a != NULL && i < NODES_MAX; i++) {
        if (a->peers[i].id == id) {
            return &a->peers[i];
        }
    }
    return NULL;
}

void archiver_peer(struct node *n, uint64_t peer, bool up)
{
    struct archiver *a = writer_of(n);
    struct archive_peer *p = find_peer(a, peer);
    uint64_t others;

    p = p == NULL && up ? find_peer(a, 0) : p;
    if (p == NULL) {
        return;
    }
    *p = (struct archive_peer){.id = up ? peer : 0,
                               .met_us = archiver_now_us(a)};
    others = ~(UINT64_C(1) << (p - a->peers));
    a->unseen_peers &= others;
    for_each_tracked (t, a) {
        t->offering &= others;
        t->good &= others;
        if (up && t->offer != OFFER_NONE) {
            peers_report(a, t, false, 0);
        }
    }
    a->announced.url = 0; /* The place is announced again. */
    timing_wake_at(a, 0);
}

static void take_place(struct archiver *a, struct archive_peer *p,
                       const struct archive_place *place)
{
    struct indexer *k = &a->indexer;
    const struct index_header *h = &k->table.header;
    bool has_moved = place->checksum != p->place.checksum;

    if (place->is_failing && !p->place.is_failing) {
        for_each_tracked (t, a) {
            peers_report(a, t, false, 0);
        }
    }
    p->place = *place;
    timing_wake_at(a, 0);
    if (!has_moved || place->timeline == 0 || place->checksum == h->checksum) {
        return;
    }
    p->moved_us = archiver_now_us(a);
    if (place->timeline != h->timeline) {
        k->wants_survey |= place->depth > h->depth || h->number == 0;
    } else if (place->number >= h->number) {
        timing_poll_now(a);
    }
}

static void take_report(struct archiver *a, uint64_t bit,
                        const struct archived *r)
{
    struct tracked *t = tracked_find(a, &r->db);

    if (t == NULL) {
        return;
    }
    t->offering =
        r->offer != OFFER_NONE ? t->offering | bit : t->offering & ~bit;
    t->good = r->offer == OFFER_GOOD ? t->good | bit : t->good & ~bit;
    if (r->since_ms != 0 &&
        (r->point != t->peer_point || r->since_ms < t->peer_since_ms)) {
        t->peer_point = r->point;
        t->peer_since_ms = r->since_ms;
    }
    if (r->overdue > t->txid && list_empty(&t->behind_link)) {
        /* The peer has commits that this node lacks, so weaken the offer. */
        t->failed_us = archiver_now_us(a);
    }
    backlog_take_state(a, t, &r->state);
    backlog_review(a, t);
    if (r->asks) {
        peers_report(a, t, false, 0);
    }
}

void archiver_heard(struct node *n, uint64_t peer, const void *body, size_t len)
{
    struct archiver *a = writer_of(n);
    struct archive_peer *p = find_peer(a, peer);
    struct archive_place place;
    struct archived report;

    if (p == NULL || len < ARCHIVE_PLACE_BYTES ||
        archive_place_decode(body, &place) != 0 || place.url != a->url_hash) {
        return;
    }
    take_place(a, p, &place);
    for (size_t at = ARCHIVE_PLACE_BYTES;
         at + ARCHIVED_BYTES <= len &&
         archived_decode((const uint8_t *)body + at, &report) == 0;
         at += ARCHIVED_BYTES) {
        take_report(a, UINT64_C(1) << (p - a->peers), &report);
    }
}

void archiver_heard_publisher(struct node *n)
{
    struct archiver *a = n->archiver;

    if (a != NULL && a->options->restore && !a->has_publishing_peer) {
        a->has_publishing_peer = true;
        for_each_database (db, n) {
            if (owes_gap(a, db)) {
                db_wake(db);
            }
        }
    }
}
