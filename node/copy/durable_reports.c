/* A report is the sender's whole state for one shard, so a lost report is
 * repaired by the next one. The last report of a peer stays valid while the
 * peer is down: a synced file does not move backwards. */
#include "node/copy/durable_reports.h"

#include <stdlib.h>
#include <string.h>

#include "node/core/catalog.h"
#include "node/core/features.h"
#include "node/core/send.h"
#include "wire/copies.h"
#include "wire/features.h"

struct durable_report {
    struct durable_report *next;
    uint64_t node;
    bool from_copies; /* It was made from a MESSAGE_COPIES. */
    unsigned n;
    struct durable records[]; /* These are sorted by database. */
};

static int by_database(const void *a, const void *b)
{
    const struct durable *x = a, *y = b;

    return memcmp(x->db.b, y->db.b, sizeof x->db.b);
}

static struct durable_report *find(const struct node *n, unsigned group,
                                   uint64_t id)
{
    struct durable_report *r = n->watch.group[group].reports;

    while (r != NULL && r->node != id) {
        r = r->next;
    }
    return r;
}

static enum durable_state local_state(const struct node *n, unsigned group,
                                      const struct machine_db *m)
{
    const struct database *db = m->local;

    if (db == NULL) {
        return n->group[group].caught_up && catalog_find(n, m->name) == NULL
                   ? DURABLE_NOT_HOSTED
                   : DURABLE_UNKNOWN;
    }
    if (db->copy.state == DB_REFUSED || db->copy.state == DB_RESTORING ||
        (db->copy.state == DB_FETCHING && !db->copy.located)) {
        return DURABLE_NO_FILE;
    }
    /* After a start, the file is synced before its position is reported. */
    return !db->copy.located ||
                   (db->copy.durable.txid == 0 &&
                    db->copy.at.position.txid > 0 && m->filed.txid > 0)
               ? DURABLE_UNKNOWN
               : DURABLE_SYNCED;
}

static struct durable local_record(const struct node *n, unsigned group,
                                   const struct machine_db *m)
{
    const struct database *db = m->local;
    struct durable d = {.db = m->uuid,
                        .compacted = m->filed.txid,
                        .wanted = m->filed.wanted,
                        .state = local_state(n, group, m)};

    if (d.state == DURABLE_SYNCED &&
        db->copy.durable.txid <= db->copy.at.position.txid) {
        d.synced = db->copy.durable.txid;
    }
    return d;
}

struct durable durable_of(const struct node *n, unsigned group,
                          const struct machine_db *m, uint64_t id)
{
    const struct durable_report *r = find(n, group, id);
    struct durable none = {.db = m->uuid, .state = DURABLE_UNKNOWN};
    const struct durable *d;

    if (id == n->env.node_id) {
        return local_record(n, group, m);
    }
    if (r == NULL) {
        return none;
    }
    d = bsearch(&none, r->records, r->n, sizeof none, by_database);
    if (d == NULL && r->from_copies && !machine_holds(m, id)) {
        none.state = DURABLE_NOT_HOSTED;
    }
    return d != NULL ? *d : none;
}

void durable_send(struct node *n, unsigned group, bool repeat)
{
    const struct list *all = &n->group[group].machine.dbs;
    struct buf list, *last = &n->watch.group[group].reported;

    buf_init(&list, PACKET_BYTES_MAX);
    for (struct list *l = all->next; l != all; l = l->next) {
        struct durable d =
            local_record(n, group, LIST_ENTRY(l, struct machine_db, link));
        (void)durable_encode(&d, &list);
    }
    if (list.err != 0 || list.len == 0 ||
        (!repeat && list.len == last->len &&
         memcmp(list.data, last->data, list.len) == 0)) {
        buf_close(&list);
        return;
    }
    for (unsigned i = 0; i < n->n_members; i++) {
        if (n->members[i].id != n->env.node_id) {
            send_to_node(n, n->members[i].id, MESSAGE_DURABLE, group, &list);
        }
    }
    buf_close(last);
    *last = list;
}

/* Returns NULL if `count` is an error or memory is short. */
static struct durable_report *report_new(uint64_t peer, int count)
{
    struct durable_report *r =
        count < 0 ? NULL
                  : calloc(1, sizeof *r + (unsigned)count * sizeof *r->records);

    if (r != NULL) {
        r->node = peer;
        r->n = (unsigned)count;
    }
    return r;
}

/* Takes `r`, which replaces the previous report of its node. */
static void store(struct node *n, unsigned group, struct durable_report *r)
{
    struct durable_report **at = &n->watch.group[group].reports;

    qsort(r->records, r->n, sizeof *r->records, by_database);
    while (*at != NULL && (*at)->node != r->node) {
        at = &(*at)->next;
    }
    if (*at != NULL) {
        r->next = (*at)->next;
        free(*at);
    }
    *at = r;
}

void durable_receive(struct node *n, uint64_t peer, unsigned group,
                     const void *payload, size_t len)
{
    struct durable_report *r = report_new(peer, durable_count(payload, len));

    if (r == NULL) {
        return;
    }
    for (unsigned i = 0; i < r->n; i++) {
        durable_decode(payload, i, &r->records[i]);
    }
    store(n, group, r);
}

void durable_receive_copies(struct node *n, uint64_t peer, unsigned group,
                            const void *payload, size_t len)
{
    struct durable_report *r;
    struct copy_report c;

    if (n->groups == NULL || features_of_member(n, peer, FEATURE_DURABLE)) {
        return;
    }
    r = report_new(peer, copies_count(payload, len));
    if (r == NULL) {
        return;
    }
    r->from_copies = true;
    for (unsigned i = 0; i < r->n; i++) {
        copy_decode(payload, i, &c);
        r->records[i] = (struct durable){
            .db = c.db,
            .synced = c.position.txid,
            .state = c.state == COPY_READY ? DURABLE_SYNCED : DURABLE_UNKNOWN};
    }
    store(n, group, r);
}

void durable_close(struct node *n)
{
    for (unsigned i = 0; i < SHARDS_MAX; i++) {
        struct watch_group *w = &n->watch.group[i];
        buf_close(&w->reported);
        while (w->reports != NULL) {
            struct durable_report *next = w->reports->next;
            free(w->reports);
            w->reports = next;
        }
    }
}
