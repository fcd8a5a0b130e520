/* Describes the receivers of -publish for the control pane. */
#include "changes/sinks/url.h"
#include "node/changes/publish.h"
#include "node/core/catalog.h"
#include "node/core/members.h"

/* A publishing node reports each second, and a report is valid for this
 * long. */
#define TOLD_US 5000000u

/* Returns false if publish_tick is going to remove the publisher, or if an
 * earlier backlog represents its name. */
static bool describe(const struct publisher *p, struct pane_sink *s)
{
    struct node *n = p->node;
    const struct database *db = catalog_find_uuid(n, &p->db);
    uint64_t now = n->env.now_us(n);
    uint64_t last;

    if ((p->backlog != NULL ? !publish_has_events(p) : db == NULL) ||
        publish_first_in_line(p) != p) {
        return false;
    }
    last = p->backlog != NULL ? p->backlog->shown.last : db->m->position.txid;
    *s = (struct pane_sink){.db = p->name,
                            .url = p->shown,
                            .id = url_public_id(p->url),
                            .known = p->begun,
                            .txid = p->safe,
                            .lost = p->lost,
                            .lacks_only_drop = publish_lacks_only_drop(p),
                            .why = p->why};
    if (p->leads) {
        s->node = n->env.node_id;
    } else if (p->other != 0 &&
               (list_empty(&p->awake) ? member_reached(n, p->other)
                                      : now - p->other_us < TOLD_US)) {
        s->node = p->other;
        s->why = "";
    }
    if (last > p->safe) {
        s->behind = last - p->safe;
    }
    if (p->safe < p->mark) {
        s->behind_ms = (now - p->mark_us) / 1000;
    }
    return true;
}

typedef void (*sink_cb)(void *arg, const struct pane_sink *sink);

static void see_of_database(struct node *n, const char *name, sink_cb each,
                            void *arg)
{
    const struct database *db = catalog_find(n, name);
    struct pane_sink s;

    for (unsigned i = 0;
         db != NULL && db->m != NULL && i < publishing(n)->n_receivers; i++) {
        const struct publisher *p =
            publish_find(n, &db->m->uuid, publishing(n)->receivers[i].hash);

        if (p != NULL && describe(publish_first_in_line(p), &s)) {
            each(arg, &s);
        }
    }
}

/* A publisher that is behind is awake, and one that has failed is listed. */
static void see_problems(struct publishing *all, sink_cb each, void *arg)
{
    struct pane_sink s;
    struct list *next;

    for (struct list *l = all->failed.next; l != &all->failed; l = next) {
        const struct publisher *p = LIST_ENTRY(l, struct publisher, failed);

        next = l->next;
        if (p->why[0] == '\0' && p->lost == 0) {
            list_remove(l);
        } else if (describe(p, &s) && sink_has_problem(&s)) {
            each(arg, &s);
        }
    }
    for (struct list *l = all->awake.next; l != &all->awake; l = l->next) {
        const struct publisher *p = LIST_ENTRY(l, struct publisher, awake);

        if (list_empty(&p->failed) && describe(p, &s) && sink_has_problem(&s)) {
            each(arg, &s);
        }
    }
}

void publish_status(struct node *n, const char *name, uint32_t limit,
                    sink_cb each, void *arg)
{
    struct pane_sink s;
    bool all;

    if (publishing(n) == NULL) {
        return;
    }
    if (name[0] != '\0') {
        see_of_database(n, name, each, arg);
        return;
    }
    all = publishing(n)->by_database.count <= limit;
    if (!all) {
        see_problems(publishing(n), each, arg);
    }
    for (struct list *l = publishing(n)->publishers.next;
         l != &publishing(n)->publishers && limit > 0; l = l->next) {
        if (describe(LIST_ENTRY(l, struct publisher, link), &s) &&
            (all || !sink_has_problem(&s))) {
            each(arg, &s);
            limit--;
        }
    }
}
