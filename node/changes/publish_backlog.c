/* Delivers the events of dropped databases, in the order of their drops. */
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "node/changes/publish.h"

static void adopt(struct node *n, const struct backlog *found)
{
    struct publishing *all = publishing(n);
    struct backlog *b = must_alloc(sizeof *b);

    *b = *found;
    b->publishers = all->n_receivers;
    hash_table_put(&all->backlogs, &b->by_name, hash_text(b->name));
    all->drops = b->number > all->drops ? b->number : all->drops;
    for (unsigned i = 0; i < all->n_receivers; i++) {
        publish_take_backlog(&all->receivers[i], b);
    }
}

void publish_load_backlogs(struct node *n)
{
    int rv = backlog_scan(n, adopt);

    if (rv != 0) {
        log_error("publish_abandoned",
                  "why=\"cannot read %s/.undelivered: %s. Fix that, and "
                  "restart the node to deliver those events\"",
                  n->options->changes, err_str(rv));
    }
}

int publish_dropped(struct node *n, struct backlog *b)
{
    int rv;

    publish_open(n);
    b->number = publishing(n)->drops + 1;
    rv = backlog_create(b, n->options->changes);
    if (rv == 0) {
        adopt(n, b);
    }
    return rv;
}

void publish_leave_backlog(struct publisher *p)
{
    struct backlog *b = p->backlog;

    if (b != NULL && --b->publishers == 0) {
        hash_table_remove(&publishing(p->node)->backlogs, &b->by_name);
        free(b);
    }
    p->backlog = NULL;
}

const struct publisher *publish_first_in_line(const struct publisher *p)
{
    const struct publisher *first = p;

    for_each_hashed (l, &publishing(p->node)->backlogs, hash_text(p->name)) {
        const struct backlog *b = LIST_ENTRY(l, struct backlog, by_name);
        const struct publisher *other = publish_find(p->node, &b->db, p->hash);
        if (other != NULL && strcmp(b->name, p->name) == 0 &&
            publish_has_events(other) &&
            (first->backlog == NULL || b->number < first->backlog->number)) {
            first = other;
        }
    }
    return first;
}

void publish_hurry_first_in_line(const struct publisher *p)
{
    struct publisher *first =
        publish_find(p->node, &publish_first_in_line(p)->db, p->hash);

    if (publish_has_events(p) && !first->is_awaited) {
        first->is_awaited = true;
        first->not_before_us = first->delay_us = 0;
    }
}
