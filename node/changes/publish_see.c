/* What the pane shows of those who get the lines. */
#include "cdc/sinks/url.h"
#include "node/changes/publish.h"
#include "node/changes/publish_internal.h"
#include "node/core/catalog.h"
#include "node/core/members.h"

#define TOLD_US 5000000u /* a node that sends says so each second */

void publish_see(struct node *n,
                 void (*each)(void *arg, const struct pane_sink *sink),
                 void *arg)
{
    uint64_t now = n->env.now_us(n);

    for (struct list *l = n->publishers.next; l != &n->publishers;
         l = l->next) {
        const struct publisher *p = LIST_ENTRY(l, struct publisher, link);
        const struct database *db = catalog_find_uuid(n, &p->db);
        struct pane_sink s = {.db = p->name,
                              .url = p->shown,
                              .id = url_public_id(p->url),
                              .known = p->begun,
                              .txid = p->safe,
                              .lost = p->lost,
                              .why = p->why};
        if (db == NULL) {
            continue; /* publish_tick is going to remove it. */
        }
        if (p->leads) {
            s.node = n->env.node_id;
        } else if (p->other != 0 &&
                   (list_empty(&p->awake) ? member_reached(n, p->other)
                                          : now - p->other_us < TOLD_US)) {
            s.node = p->other;
            s.why = "";
        }
        if (db->m->position.txid > p->safe) {
            s.behind = db->m->position.txid - p->safe;
        }
        if (p->safe < p->mark) {
            s.behind_ms = (now - p->mark_us) / 1000;
        }
        each(arg, &s);
    }
}
