/* What the other nodes told of their copies: the last list of each, for each
 * group. */
#include <stdlib.h>

#include "node/copy/durable_reports.h"
#include "node/core/catalog.h"
#include "node/node.h"
#include "node/transfer/copies.h"

struct heard {
    struct heard *next;
    uint64_t node;
    unsigned n;
    struct copy_told copies[];
};

static struct heard **find(struct node *n, unsigned group, uint64_t node)
{
    struct heard **at = &n->watch.group[group].heard;

    while (*at != NULL && (*at)->node != node) {
        at = &(*at)->next;
    }
    return at;
}

/* How far is it behind what this node knows? And the other way round. */
static void compare(struct group_state *g, struct copy_told *c)
{
    struct machine_db *m = machine_find_uuid(&g->machine, &c->copy.db);
    uint64_t there = c->copy.position.txid;

    c->kept = true;
    if (m != NULL && m->position.txid > there) {
        c->lag = m->position.txid - there;
    }
    if (m != NULL && m->local != NULL && c->copy.state == COPY_READY) {
        health_heard(m->local, there);
        if (there > m->position.txid) {
            catalog_activate(g->node, m->local);
        }
    }
}

void copies_heard(struct node *n, uint64_t peer, unsigned group,
                  const void *payload, size_t len)
{
    int count = copies_count(payload, len);
    struct heard **at = find(n, group, peer), *h;

    h = count < 0 ? NULL
                  : calloc(1, sizeof *h + (unsigned)count * sizeof *h->copies);
    if (h == NULL) {
        return; /* it is told again */
    }
    durable_receive_copies(n, peer, group, payload, len);
    h->node = peer;
    h->n = (unsigned)count;
    for (unsigned i = 0; i < h->n; i++) {
        copy_decode(payload, i, &h->copies[i].copy);
        compare(&n->group[group], &h->copies[i]);
    }
    if (*at != NULL) {
        h->next = (*at)->next;
        free(*at);
    }
    *at = h;
}

bool copies_told(struct node *n, unsigned group, uint64_t node,
                 const struct uuid *db, struct copy_told *out)
{
    const struct heard *h = *find(n, group, node);

    *out = (struct copy_told){.kept = false};
    for (unsigned i = 0; h != NULL && i < h->n; i++) {
        if (uuid_equal(&h->copies[i].copy.db, db)) {
            *out = h->copies[i];
        }
    }
    return h != NULL;
}

void copies_forget(struct node *n)
{
    durable_close(n);
    for (unsigned i = 0; i < SHARDS_MAX; i++) {
        struct heard **first = &n->watch.group[i].heard;
        buf_close(&n->watch.group[i].told);
        while (*first != NULL) {
            struct heard *next = (*first)->next;
            free(*first);
            *first = next;
        }
    }
}
