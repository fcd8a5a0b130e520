/* Images, the side that has the database: one consistent read per transfer,
 * pages on request, so that the receiver sets the pace and nothing piles up.
 *
 * Every page has its hash in a copy of the node's table, made when the read
 * begins: of a range that the asker has already, nothing is read at all. A page
 * whose bytes do not match is damage of ours, and is not sent.
 *
 * A transfer has files of its own and does not touch db->apply once it has
 * begun: the local copy may be replaced meanwhile. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "node/copy/consistent_read.h"
#include "node/core/send.h"
#include "node/node.h"
#include "node/transfer/images.h"
#include "node/transfer/transfers.h"
#include "replication/database.h"
#include "replication/fsm/state_machine.h"
#include "vfs/file/image/image_source.h"

#define READERS_MAX 8u    /* per database: each holds a read mark */
#define IDLE_US 10000000u /* the receiver is gone */

#define ALIVE_US 1000000u /* an answer waits for its turn (-image-rate) */

struct transfer {
    struct list link;            /* in db->image_asks */
    struct consistent_read read; /* Its source is NULL until it is granted. */
    struct uuid uuid;
    uint64_t peer, id;
    uint64_t used_us, spoke_us;
    /* the request being worked on */

    uint32_t first, count; /* still to be answered; count 0: none */
    uint8_t *hashes;       /* of the asker's pages; NULL: it has none */
    const uint8_t *have;   /* those from `first` on */
    unsigned parts;        /* so many answers may follow */
    uint32_t pages_wanted; /* The asker's limit for one answer, or 0. */
    uint32_t pages_max;    /* in one answer */
    struct image_found found;
    struct buf part;
};

static struct transfer *find(struct database *db, uint64_t peer, uint64_t id)
{
    for (struct list *l = db->image_asks.next; l != &db->image_asks;
         l = l->next) {
        struct transfer *t = LIST_ENTRY(l, struct transfer, link);
        if (t->peer == peer && t->id == id) {
            return t;
        }
    }
    return NULL;
}

static struct transfer *transfer_of(struct consistent_read *r)
{
    return LIST_ENTRY(r, struct transfer, read);
}

static void on_closed(struct consistent_read *r, int rv)
{
    struct transfer *t = transfer_of(r);

    (void)rv; /* The receiver times out and asks another node. */
    list_remove(&t->link);
    buf_close(&t->part);
    free(t->hashes);
    free(t);
}

static void on_opened(struct consistent_read *r)
{
    struct transfer *t = transfer_of(r);
    struct image_message m = {.db = t->uuid,
                              .id = t->id,
                              .position = r->version.position,
                              .checksum = r->version.checksum,
                              .page_size = r->page_size,
                              .pages = r->version.pages};

    t->used_us = db_now(r->db);
    send_image_message(r->node, t->peer, MESSAGE_IMAGE_BEGIN, r->db->group, &m);
    log_info("image_sending", "db=%s node=%" PRIu64 " pages=%u", r->db->name,
             t->peer, m.pages);
}

static void send_no(struct node *n, struct database *db, uint64_t peer,
                    uint64_t id)
{
    struct image_message m = {.id = id};

    if (db->m != NULL) {
        m.db = db->m->uuid;
    }
    send_image_message(n, peer, MESSAGE_IMAGE_NO, db->group, &m);
}

void image_send_ask(struct node *n, struct database *db, uint64_t peer,
                    const struct image_message *m)
{
    struct transfer *t;

    if (db->copy.state != DB_READY || copy_is_leaving(db) ||
        list_length(&db->image_asks) >= READERS_MAX) {
        send_no(n, db, peer, m->id);
        return;
    }
    t = must_alloc(sizeof *t);
    t->uuid = db->m->uuid;
    t->peer = peer;
    t->id = m->id;
    t->read.opened = on_opened;
    t->read.closed = on_closed;
    t->read.check_first = 1;
    t->read.check_count = UINT32_MAX;
    buf_init(&t->part, PACKET_BYTES_MAX);
    list_push(&db->image_asks, &t->link);
    consistent_read_begin(n, db, &t->read);
}

/* ---- pages --------------------------------------------------------------- */

static int read_pages(struct transfer *t, uint32_t *numbers, uint8_t *images)
{
    struct entry_txn e = {.db = t->uuid,
                          .base = t->read.version.position,
                          .pages = {.page_size = t->read.page_size}};
    int rv = image_source_read(t->read.source, t->first, t->count, t->have,
                               t->pages_max, numbers, images, &t->found);

    if (rv != 0 || t->found.count == 0) {
        return rv;
    }
    e.pages.count = t->found.count;
    return entry_encode_txn(ENTRY_PART, &e, numbers, images, &t->part);
}

static int run_answer(struct consistent_read *r)
{
    struct transfer *t = transfer_of(r);
    uint32_t *numbers = malloc(t->pages_max * sizeof *numbers);
    uint8_t *images = malloc((size_t)t->pages_max * r->page_size);
    int rv;

    buf_reset(&t->part);
    rv = numbers == NULL || images == NULL ? ERR_FULL
                                           : read_pages(t, numbers, images);
    free(numbers);
    free(images);
    return rv;
}

/* On to what is left of the request, if that is still to be answered. */
static void advance(struct transfer *t)
{
    uint32_t covered = t->found.covered;

    t->first += covered;
    t->count = --t->parts == 0 ? 0 : t->count - covered;
    if (t->have != NULL) {
        t->have += 8u * (size_t)covered;
    }
}

static void answer(struct transfer *t)
{
    struct image_message m = {.db = t->uuid,
                              .id = t->id,
                              .first = t->first,
                              .count = t->found.covered,
                              .part = t->part.data,
                              .part_len = t->part.len};

    FAILPOINT("image.send");
    advance(t);
    t->used_us = t->spoke_us = db_now(t->read.db);
    image_pace_spend(&t->read.node->transfers->pace, t->used_us, m.part_len);
    send_image_message(t->read.node, t->peer, MESSAGE_IMAGE_PAGES,
                       t->read.db->group, &m);
}

static void serve(struct transfer *t);

static void answer_done(struct consistent_read *r, int rv)
{
    struct transfer *t = transfer_of(r);

    if (rv == 0) {
        answer(t);
        if (t->count > 0) {
            serve(t);
        }
        return;
    }
    log_warn("image_read_failed", "db=%s why=\"%s\"", r->db->name, err_str(rv));
    send_no(r->node, r->db, t->peer, t->id);
    if (rv == ERR_MISMATCH) {
        copy_pages_corrupt(r->db, &t->found.damaged, 1);
    }
    consistent_read_end(r);
}

/* Answer (the next part of) the request now, or when it is its turn. */
static void serve(struct transfer *t)
{
    struct database *db = t->read.db;
    struct image_message alive = {.db = t->uuid, .id = t->id};
    uint64_t wait = image_pace_wait(&t->read.node->transfers->pace, db_now(db));

    if (wait == 0) {
        t->pages_max =
            image_pace_pages(&t->read.node->transfers->pace, t->read.page_size);
        if (t->pages_wanted != 0 && t->pages_wanted < t->pages_max) {
            t->pages_max = t->pages_wanted;
        }
        consistent_read_run(&t->read, run_answer, answer_done);
        return;
    }
    if (db_now(db) - t->spoke_us >= ALIVE_US) {
        t->spoke_us = db_now(db);
        send_image_message(t->read.node, t->peer, MESSAGE_IMAGE_PAGES,
                           db->group, &alive);
    }
    db_wake_after(db, wait < ALIVE_US ? wait : ALIVE_US);
}

/* A request's range and hashes; false when there is no memory for them. */
static bool note_request(struct transfer *t, const struct image_message *m)
{
    free(t->hashes);
    t->hashes = NULL;
    if (m->part_len > 0) {
        t->hashes = malloc(m->part_len);
        if (t->hashes == NULL) {
            return false;
        }
        memcpy(t->hashes, m->part, m->part_len);
    }
    t->have = t->hashes;
    t->parts = IMAGE_PARTS_MAX;
    t->pages_wanted = m->pages;
    t->first = m->first;
    t->count = m->count;
    return true;
}

void image_send_more(struct node *n, struct database *db, uint64_t peer,
                     const struct image_message *m)
{
    struct transfer *t = find(db, peer, m->id);
    uint32_t pages;

    if (t == NULL || t->read.source == NULL || t->read.ending) {
        send_no(n, db, peer, m->id);
        return;
    }
    pages = image_source_pages(t->read.source);
    t->used_us = db_now(db);
    if (t->read.working || t->count != 0 || m->count == 0 ||
        !image_message_range_valid(m) || m->first > pages ||
        m->count > pages - m->first + 1) {
        return; /* a sign of life, asked twice, or nonsense */
    }
    if (!note_request(t, m)) {
        consistent_read_end(&t->read);
        return;
    }
    serve(t);
}

void image_send_end(struct node *n, struct database *db, uint64_t peer,
                    const struct image_message *m)
{
    struct transfer *t = find(db, peer, m->id);

    (void)n;
    if (t != NULL && !t->read.ending) {
        /* A receiver also ends a transfer early, to get a newer snapshot. */
        db->stats.images_sent += t->first > t->read.version.pages;
        consistent_read_end(&t->read);
    }
}

/* ---- what is due --------------------------------------------------------- */

void image_send_step(struct database *db)
{
    struct list *l, *next;

    for (l = db->image_asks.next; l != &db->image_asks; l = next) {
        struct transfer *t = LIST_ENTRY(l, struct transfer, link);
        next = l->next;
        if (t->read.source == NULL || t->read.working) {
            continue;
        }
        if (db_now(db) - t->used_us > IDLE_US) {
            consistent_read_end(&t->read);
        } else if (t->count != 0) {
            serve(t);
        }
    }
    if (!list_empty(&db->image_asks)) {
        db_wake_after(db, ALIVE_US);
    }
}

void image_send_drop(struct node *n, struct database *db, uint64_t peer)
{
    struct list *l, *next;

    (void)n;
    for (l = db->image_asks.next; l != &db->image_asks; l = next) {
        struct transfer *t = LIST_ENTRY(l, struct transfer, link);
        next = l->next;
        if (peer == 0 || t->peer == peer) {
            consistent_read_end(&t->read);
        }
    }
}
