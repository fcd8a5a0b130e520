/* A container's disk may disappear with it, so a node with -exec delivers its
 * events before it stops, or else exits with an error. */
#include <inttypes.h>

#include "base/log.h"
#include "node/changes/capture.h"
#include "node/changes/publish.h"
#include "node/core/catalog.h"
#include "node/core/wake.h"

/* The node gives up this long after the stop began, unless a receiver has
 * acknowledged awaited events within STALL_US. */
#define DRAIN_US 25000000u
#define STALL_US 5000000u

struct undelivered {
    uint64_t transactions; /* This is the sum over all receivers. */
    const char *db;        /* This is one of the databases, or NULL. */
};

static void add(struct undelivered *u, const char *db, uint64_t safe,
                uint64_t last)
{
    if (safe < last) {
        u->transactions += last - safe;
        u->db = db;
    }
}

static struct undelivered find_undelivered(struct node *n)
{
    const struct publishing *all = publishing(n);
    struct undelivered u = {0};

    for_each_database (db, n) {
        const struct capture *c = db->capture;
        for (unsigned i = 0; c != NULL && i < all->n_receivers; i++) {
            const struct publisher *p =
                publish_find(n, &c->of, all->receivers[i].hash);
            add(&u, c->name, p != NULL ? p->safe : 0,
                c->end_txid != 0 ? c->end_txid : c->drain_txid);
        }
    }
    for (struct list *l = all->awake.next; l != &all->awake; l = l->next) {
        const struct publisher *p = LIST_ENTRY(l, struct publisher, awake);
        if (p->backlog != NULL) {
            add(&u, p->name, p->safe, p->backlog->shown.last);
        }
    }
    return u;
}

/* Later commits of other nodes do not delay the stop. A failing publisher tries
 * again at once, because its receiver may have recovered. */
static void begin(struct node *n)
{
    struct publishing *all = publishing(n);

    all->drain.state = DRAIN_WAITING;
    for_each_database (db, n) {
        if (db->capture != NULL && db->m != NULL) {
            db->capture->drain_txid = db->m->position.txid;
        }
    }
    for (struct list *l = all->awake.next; l != &all->awake; l = l->next) {
        struct publisher *p = LIST_ENTRY(l, struct publisher, awake);
        p->not_before_us = p->delay_us = 0;
        if (p->handover.failures > 0) {
            publish_close_sink(p);
        }
    }
}

void publish_step_drain(struct node *n)
{
    struct publish_drain *d = &publishing(n)->drain;
    uint64_t now = n->env.now_us(n);
    struct undelivered u;

    if (d->state != DRAIN_WAITING) {
        return;
    }
    u = find_undelivered(n);
    d->progress_us = u.transactions < d->transactions ? now : d->progress_us;
    d->transactions = u.transactions;
    if (u.db != NULL) {
        if (now < n->stop_at_us - DRAIN_TRANSACTIONS_US + DRAIN_US ||
            now < d->progress_us + STALL_US) {
            return;
        }
        log_error("publish_incomplete",
                  "db=%s transactions=%" PRIu64
                  " why=\"a receiver has not acknowledged the last events. "
                  "Keep this node's volume, and start it again when the "
                  "receiver is available\"",
                  u.db, u.transactions);
        node_note_ending(n, ENDING_FAILURE);
    }
    d->state = DRAIN_DONE;
    node_wake(n, NULL);
}

bool changes_drain(struct node *n)
{
    if (n->options->publish.n == 0 || n->options->exec[0] == '\0' ||
        node_exit_status(n) != 0 || n->groups == NULL) {
        return true;
    }
    publish_open(n);
    if (publishing(n)->drain.state == DRAIN_NONE) {
        begin(n);
        publish_step_drain(n);
    }
    return publishing(n)->drain.state == DRAIN_DONE;
}
