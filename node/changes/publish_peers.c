/* Exchanges MESSAGE_PUBLISHERS with the other nodes. */
#include <sys/param.h>

#include "node/changes/publish.h"
#include "node/core/catalog.h"
#include "node/peers/batch.h"
#include "node/peers/candidate.h"
#include "wire/publishers.h"

/* A publisher that waits for a backlog reports the complement of its URL's
 * hash. */
#define HELD(hash) (~(hash))

void publish_note_finished(const struct publisher *p)
{
    struct receiver *r = p->receiver;

    r->finished[r->n_finished++ % FINISHED_MAX] =
        (struct finished){.db = p->db, .txid = p->safe};
}

static void ask_finished(struct publishing *all,
                         const struct publisher_told *told)
{
    for (unsigned i = 0; i < all->n_receivers; i++) {
        struct receiver *r = &all->receivers[i];
        for (uint64_t k = 0;
             r->hash == told->url && k < MIN(r->n_finished, FINISHED_MAX);
             k++) {
            struct finished *f = &r->finished[k];
            f->asked |= f->txid > told->txid && uuid_equal(&f->db, &told->db);
        }
    }
}

static void report_finished(struct receiver *r, struct peer_batch *batch)
{
    for (uint64_t i = 0; i < MIN(r->n_finished, FINISHED_MAX); i++) {
        struct finished *f = &r->finished[i];
        if (f->asked) {
            const struct publisher_told told = {f->db, r->hash, f->txid, false};
            (void)publisher_encode(&told, peer_batch_next(batch));
            f->asked = false;
        }
    }
}

/* A publisher that lacks events (`hole`) is not reported, except once when it
 * is new. That first report wakes the publishers on the other nodes. */
void publish_report(struct node *n)
{
    struct list *awake = &publishing(n)->awake;
    struct peer_batch batch;

    peer_batch_init(&batch, n, MESSAGE_PUBLISHERS);
    for (struct list *l = awake->next; l != awake; l = l->next) {
        struct publisher *p = LIST_ENTRY(l, struct publisher, awake);
        bool held = publish_first_in_line(p) != p;
        const struct publisher_told told = {p->db,
                                            held ? HELD(p->hash) : p->hash,
                                            p->begun ? p->safe : 0, p->leads};
        if ((p->hole == 0 || !p->announced) &&
            (held || !p->handover.declines)) {
            (void)publisher_encode(&told, peer_batch_next(&batch));
            p->announced = true;
        }
    }
    for (unsigned i = 0; i < publishing(n)->n_receivers; i++) {
        report_finished(&publishing(n)->receivers[i], &batch);
    }
    peer_batch_send(&batch);
    peer_batch_close(&batch);
}

void changes_heard(struct node *n, uint64_t peer, const void *payload,
                   size_t len)
{
    int count = publishers_count(payload, len);
    bool precedes = candidate_precedes((struct candidate){peer, 1},
                                       (struct candidate){n->env.node_id, 1});

    for (int i = 0; publishing(n) != NULL && i < count; i++) {
        struct publisher_told told;
        struct publisher *p;
        publisher_decode(payload, (unsigned)i, &told);
        p = publish_find(n, &told.db, HELD(told.url));
        if (p != NULL) {
            p->held_until_us = n->env.now_us(n) + SILENT_US;
        }
        p = publish_find(n, &told.db, told.url);
        if (p == NULL) {
            ask_finished(publishing(n), &told);
            continue;
        }
        if (!precedes || told.txid < p->safe) {
            publish_keep_awake(p); /* The peer must hear from this node. */
        }
        publish_note_offer(p);
        if (told.txid > 0) {
            publish_is_safe(p, told.txid);
        }
        if (told.active) {
            p->other = peer;
            p->other_us = n->env.now_us(n);
        } else if (p->other == peer) {
            p->other = 0;
        }
        if (precedes) {
            p->lower_us = n->env.now_us(n);
            if (told.active) {
                publish_stop(p);
            }
        }
    }
}
