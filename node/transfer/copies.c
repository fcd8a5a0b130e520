/* On which nodes is each database, and how far is each copy?
 *
 * The log says who had the content once. What holds now each node tells the
 * others: a list for each group that has databases, when the link comes up,
 * when it has changed, and again after a while in case it was lost. Nodes that
 * know no such list ignore it, and send none: of them the log's word counts. */
#include "node/transfer/copies.h"

#include <stdlib.h>
#include <string.h>

#include "node/copy/durable_reports.h"
#include "node/core/members.h"
#include "node/core/send.h"
#include "node/node.h"
#include "wire/copies.h"

#define AGAIN_US 10000000u

/* ---- what is here -------------------------------------------------------- */

static enum copy_state state_of(const struct database *db)
{
    return database_is_refused(db) || health_fault_of(db) != NULL ? COPY_REFUSED
           : db->copy.state == DB_READY                           ? COPY_READY
                                                                  : COPY_COMING;
}

static struct copy_report copy_here(struct database *db)
{
    struct diagnosis d;
    struct copy_report c = {.position = db->copy.at.position,
                            .state = state_of(db)};

    health_look(db, &d);
    c.db = db->m->uuid;
    c.lag_ms =
        d.lag_us / 1000 > UINT32_MAX ? UINT32_MAX : (uint32_t)(d.lag_us / 1000);
    return c;
}

static void list_here(struct group_state *g, struct buf *out)
{
    struct list *dbs = &g->machine.dbs;

    for (struct list *l = dbs->next; l != dbs; l = l->next) {
        struct machine_db *m = LIST_ENTRY(l, struct machine_db, link);
        struct database *db = m->local;
        if (db != NULL && db->m == m && !copy_is_leaving(db)) {
            struct copy_report c = copy_here(db);
            (void)copy_encode(&c, out);
        }
    }
}

/* ---- telling ------------------------------------------------------------- */

static bool is_news(struct watch_group *w, const struct buf *list, uint64_t now)
{
    struct buf *last = &w->told;
    bool same =
        list->len == last->len &&
        (last->len == 0 || memcmp(list->data, last->data, last->len) == 0);

    if (same && w->told_us != 0 && now - w->told_us < AGAIN_US) {
        return false;
    }
    buf_reset(last);
    (void)buf_append(last, list->data, list->len);
    w->told_us = now;
    return true;
}

static bool was_there(const uint64_t *peers, uint64_t id)
{
    for (unsigned i = 0; i < NODES_MAX && peers[i] != 0; i++) {
        if (peers[i] == id) {
            return true;
        }
    }
    return false;
}

static bool has_new_peer(const struct node *n)
{
    for (unsigned i = 0; i < n->n_members; i++) {
        uint64_t id = n->members[i].id;
        if (member_reached(n, id) && !was_there(n->watch.peers, id)) {
            return true;
        }
    }
    return false;
}

/* A list to those who have heard none yet, or to all. */
static void tell(struct node *n, unsigned group, const struct buf *list,
                 bool all)
{
    const uint64_t *before = n->watch.peers;

    for (unsigned i = 0; i < n->n_members; i++) {
        uint64_t id = n->members[i].id;
        if (id != n->env.node_id && (all || !was_there(before, id))) {
            send_to_node(n, id, MESSAGE_COPIES, group, list);
        }
    }
}

static void note_peers(struct node *n)
{
    uint64_t *peers = n->watch.peers;
    unsigned count = 0;

    memset(peers, 0, NODES_MAX * sizeof *peers);
    for (unsigned i = 0; i < n->n_members; i++) {
        if (member_reached(n, n->members[i].id)) {
            peers[count++] = n->members[i].id;
        }
    }
}

void copies_tell(struct node *n)
{
    struct buf list;

    if (n->groups == NULL || n->stopping) {
        return;
    }
    buf_init(&list, PACKET_BYTES_MAX);
    for (unsigned i = 0; i < n->options->shards; i++) {
        struct group_state *g = &n->group[i];
        if (g->machine.n_dbs == 0) {
            continue;
        }
        buf_reset(&list);
        list_here(g, &list);
        if (list.err == 0) {
            bool news = is_news(&n->watch.group[i], &list, n->env.now_us(n));
            durable_send(n, i, news || g->forgetting || has_new_peer(n));
            tell(n, i, &list, news);
        }
    }
    buf_close(&list);
    note_peers(n);
}

/* ---- showing ------------------------------------------------------------- */

static void fill(struct pane_copy *out, const struct copy_report *c,
                 uint64_t lag)
{
    static const enum pane_copy_state states[] = {
        [COPY_READY] = PANE_COPY_READY,
        [COPY_COMING] = PANE_COPY_COMING,
        [COPY_REFUSED] = PANE_COPY_REFUSED};

    out->state = states[c->state];
    out->told = true;
    out->txid = c->position.txid;
    out->hash = c->position.hash;
    out->lag = lag;
    out->lag_ms = c->lag_ms;
}

static void look_at_peer(struct node *n, const struct database *db,
                         struct pane_copy *out)
{
    struct copy_told told;

    if (!copies_told(n, db->group, out->node, &db->m->uuid, &told)) {
        out->state =
            machine_holds(db->m, out->node) ? PANE_COPY_HELD : PANE_COPY_NONE;
    } else if (told.kept) {
        fill(out, &told.copy, told.lag);
        if (!out->connected && db->m->position.txid > out->txid) {
            out->lag = db->m->position.txid - out->txid;
        }
    }
}

unsigned copies_list(struct node *n, struct database *db,
                     struct pane_copy out[NODES_MAX])
{
    for (unsigned i = 0; db->m != NULL && i < n->n_members; i++) {
        out[i] = (struct pane_copy){.node = n->members[i].id,
                                    .state = PANE_COPY_NONE};
        out[i].connected = member_reached(n, out[i].node);
        out[i].in_step = visibility_in_step(db, out[i].node);
        if (out[i].node == n->env.node_id) {
            struct copy_report c = copy_here(db);
            uint64_t known = db->m->position.txid;
            fill(&out[i], &c,
                 known > c.position.txid ? known - c.position.txid : 0);
        } else {
            look_at_peer(n, db, &out[i]);
        }
    }
    return db->m == NULL ? 0 : n->n_members;
}

unsigned copies_whole(const struct pane_copy *copies, unsigned n, bool in_reach)
{
    unsigned whole = 0;

    for (unsigned i = 0; i < n; i++) {
        whole += (copies[i].connected || !in_reach) &&
                 (copies[i].state == PANE_COPY_READY ||
                  copies[i].state == PANE_COPY_HELD);
    }
    return whole;
}

/* Whichever they are: the voters that are left must be a majority, and one of
 * the copies must be left. */
unsigned copies_may_lose(const struct node *n, const struct database *db,
                         unsigned whole)
{
    uint64_t voters[NODES_MAX];
    unsigned all, needed, here = 0, spare;

    if (n->groups == NULL || whole == 0 || db->m->filed.single_copy) {
        return 0;
    }
    all = groups_voters(n->groups, db->group, voters);
    for (unsigned i = 0; i < all; i++) {
        here += member_reached(n, voters[i]);
    }
    needed = all / 2 + 1;
    spare = here > needed ? here - needed : 0;
    return spare < whole - 1 ? spare : whole - 1;
}
