/* On which nodes is each database, and how far is each copy?
 *
 * The log says who had the content once. What holds now, each node reports to
 * the others (node/peers/reports.h). Once a second, a node reviews the active
 * and the marked databases. For a member that sends no reports, the log counts.
 */
#include "node/transfer/copies.h"

#include <stdlib.h>
#include <string.h>

#include "base/hash_table.h"
#include "node/copy/before_forgetting.h"
#include "node/copy/durable_reports.h"
#include "node/core/catalog.h"
#include "node/core/members.h"
#include "node/core/unattached.h"
#include "node/node.h"
#include "node/peers/reports.h"
#include "node/transfer/transfers.h"
#include "wire/copies.h"

/* Two nodes that have connected know each other's lag after this time. */
#define NEWS_MS 3000u
/* A log that was current this recently needs no such news. */
#define CURRENT_US 1000000u

/* ---- what is here -------------------------------------------------------- */

static enum copy_state state_of(const struct database *db)
{
    return database_is_refused(db) || health_fault_of(db) != NULL ? COPY_REFUSED
           : db->copy.state == DB_READY                           ? COPY_READY
                                                                  : COPY_COMING;
}

uint32_t copies_lag_ms(uint64_t lag_us)
{
    return lag_us / 1000 < PANE_LAG_UNKNOWN ? (uint32_t)(lag_us / 1000)
                                            : PANE_LAG_UNKNOWN;
}

static struct copy_report copy_here(struct database *db)
{
    struct diagnosis d;
    struct copy_report c = {.position = db->copy.at.position,
                            .state = state_of(db)};

    health_look(db, &d);
    c.db = db->m->uuid;
    c.lag_ms = copies_lag_ms(d.lag_us);
    return c;
}

/* ---- reviewing ----------------------------------------------------------- */

static struct database *hosted(struct node *n, unsigned group,
                               const struct uuid *uuid)
{
    const struct machine_db *m =
        machine_find_uuid(&n->group[group].machine, uuid);
    struct database *db = m == NULL ? NULL : m->local;

    return db != NULL && db->m == m && !copy_is_leaving(db) ? db : NULL;
}

/* Returns the node that has the only copy, or 0 if there are or will be more.
 */
static uint64_t only_copy(struct node *n, struct database *db)
{
    struct pane_copy copies[NODES_MAX];
    unsigned count = copies_list(n, db, copies);
    uint64_t on = 0;

    if (copies_whole(copies, count, false) != 1) {
        return 0;
    }
    for (unsigned i = 0; i < count; i++) {
        if (copies[i].state == PANE_COPY_COMING) {
            return 0;
        }
        on = copies_whole(&copies[i], 1, false) == 1 ? copies[i].node : on;
    }
    return on;
}

/* A peer's file may have transactions that the log has not brought here. */
static void compare_with_peers(struct node *n, struct database *db)
{
    struct copy_told told;

    for (unsigned i = 0; i < n->n_members; i++) {
        if (member_reached(n, n->members[i].id) &&
            copies_told(n, db->group, n->members[i].id, &db->m->uuid, &told) &&
            told.kept && told.copy.state == COPY_READY) {
            health_heard(db, told.copy.position.txid);
            if (told.copy.position.txid > db->m->position.txid) {
                catalog_activate(n, db);
            }
        }
    }
}

static void count_copies(struct node *n, unsigned group,
                         const struct uuid *uuid)
{
    struct report_list *one_copy = &n->group[group].reports->one_copy;
    struct database *db = hosted(n, group, uuid);

    if (db != NULL && n->n_members > 1 && only_copy(n, db) != 0) {
        (void)report_list_put(one_copy, uuid, sizeof *uuid);
    } else {
        (void)report_list_remove(one_copy, uuid);
    }
}

static void review(struct node *n, unsigned group,
                   const struct report_list *databases)
{
    for (unsigned i = 0; i < databases->count; i++) {
        struct database *db = hosted(n, group, &databases->reports[i].db);
        if (db != NULL) {
            compare_with_peers(n, db);
            catalog_note_change(n, db);
        }
        count_copies(n, group, &databases->reports[i].db);
    }
    forgetting_review(n, group, databases);
}

unsigned copies_on_one_node(struct node *n, const struct database **first,
                            uint64_t *on)
{
    unsigned count = 0;

    for_each_active (db, n) {
        if (db->m != NULL) {
            count_copies(n, db->group, &db->m->uuid);
        }
    }
    *first = NULL;
    for (unsigned i = 0; i < n->options->shards; i++) {
        const struct report_list *set = &n->group[i].reports->one_copy;
        count += set->count;
        for (unsigned k = 0; *first == NULL && k < set->count; k++) {
            struct database *db = hosted(n, i, &set->reports[k].db);
            *on = db == NULL ? 0 : only_copy(n, db);
            *first = *on == 0 ? NULL : db;
            count -= *on == 0;
        }
    }
    return count;
}

/* ---- hearing ------------------------------------------------------------- */

bool copies_told(struct node *n, unsigned group, uint64_t node,
                 const struct uuid *db, struct copy_told *out)
{
    const struct peer_reports *peer = reports_of(n, group, node);
    const struct report *r =
        peer == NULL ? NULL : report_list_find(&peer->lists[REPORT_COPIES], db);

    *out = (struct copy_told){.kept = r != NULL};
    if (r != NULL) {
        copy_decode(r->bytes, 0, &out->copy);
        out->lag = r->note;
    }
    return peer != NULL && peer->has[REPORT_COPIES];
}

/* Notes how far each changed copy is behind at this moment. */
static void note_lags(struct group_state *g, const struct report_list *copies,
                      const struct report_list *changed)
{
    for (unsigned i = 0; i < changed->count; i++) {
        const struct uuid *uuid = &changed->reports[i].db;
        const struct machine_db *m = machine_find_uuid(&g->machine, uuid);
        struct report *r = report_list_find(copies, uuid);
        struct copy_report c;
        if (m != NULL && r != NULL) {
            copy_decode(r->bytes, 0, &c);
            r->note = m->position.txid > c.position.txid
                          ? m->position.txid - c.position.txid
                          : 0;
        }
    }
}

void copies_heard(struct node *n, uint64_t peer, uint8_t message,
                  unsigned group, const void *payload, size_t len)
{
    const struct buf bytes = {.data = (uint8_t *)payload, .len = len};
    struct report_list changed = {0};

    if (reports_receive(n, peer, group, message, &bytes, &changed) ==
        REPORT_COPIES) {
        note_lags(&n->group[group],
                  &reports_of(n, group, peer)->lists[REPORT_COPIES], &changed);
    }
    if (n->groups != NULL) {
        review(n, group, &changed);
    }
    report_list_close(&changed);
}

/* ---- telling ------------------------------------------------------------- */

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
        if (member_reached(n, id) && !was_there(n->transfers->reached, id)) {
            return true;
        }
    }
    return false;
}

static void note_peers(struct node *n)
{
    uint64_t *peers = n->transfers->reached;
    unsigned count = 0;

    memset(peers, 0, NODES_MAX * sizeof *peers);
    for (unsigned i = 0; i < n->n_members; i++) {
        if (member_reached(n, n->members[i].id)) {
            peers[count++] = n->members[i].id;
        }
    }
}

/* A change of the members or voters concerns every database. */
static uint64_t hash_members(const struct node *n, unsigned group)
{
    uint64_t ids[2 * NODES_MAX];
    unsigned count = groups_voters(n->groups, group, ids);

    for (unsigned i = 0; i < n->n_members; i++) {
        ids[count++] = ~n->members[i].id;
    }
    return hash_bytes(ids, count * sizeof *ids);
}

void copies_note_unhosted(struct node *n, const char *name)
{
    struct shard_match found = shard_search(n, NULL, name);

    if (found.m != NULL && found.m->local == NULL) {
        (void)report_list_put(&found.shard->reports->unhosted, &found.m->uuid,
                              sizeof found.m->uuid);
        reports_mark(n, found.shard->group, &found.m->uuid);
    }
}

/* The next tick withdraws each of these reports, unless it is noted again. */
static void expire_unhosted(struct node *n, unsigned group)
{
    struct report_list *unhosted = &n->group[group].reports->unhosted;

    for (unsigned i = 0; i < unhosted->count; i++) {
        reports_mark(n, group, &unhosted->reports[i].db);
    }
    report_list_close(unhosted);
}

static void update_records(struct node *n, unsigned group)
{
    const struct report_list *marked = &n->group[group].reports->marked;
    struct buf record;

    buf_init(&record, PACKET_BYTES_MAX);
    for (unsigned i = 0; i < marked->count; i++) {
        struct database *db = hosted(n, group, &marked->reports[i].db);
        buf_reset(&record);
        if (db != NULL) {
            struct copy_report c = copy_here(db);
            (void)copy_encode(&c, &record);
        } else if (report_list_find(&n->group[group].reports->unhosted,
                                    &marked->reports[i].db) != NULL) {
            struct copy_report c = {.db = marked->reports[i].db,
                                    .state = COPY_REFUSED};
            (void)copy_encode(&c, &record);
        }
        reports_set(n, group, REPORT_COPIES, &marked->reports[i].db, &record);
    }
    buf_close(&record);
}

static void tell_shard(struct node *n, struct group_state *g, bool new_peer)
{
    struct shard_reports *r = g->reports;
    uint64_t now = n->env.now_us(n), members = hash_members(n, g->group);
    bool repeat =
        g->machine.n_dbs > 0 && (new_peer || r->repeated_us == 0 ||
                                 now - r->repeated_us >= REPORTS_AGAIN_US);
    struct report_list marked;

    if (r->members != members) {
        r->members = members;
        reports_mark_all(n, g->group);
    }
    r->repeated_us = repeat ? now : r->repeated_us;
    r->repeats += repeat;
    for (struct peer_reports *peer = r->peers; peer != NULL;
         peer = peer->next) {
        peer->was_away = peer->was_away || !member_reached(n, peer->node);
    }
    update_records(n, g->group);
    durable_send(n, g->group, repeat || g->forgetting);
    reports_send(n, g->group, REPORT_COPIES, repeat);
    marked = r->marked; /* The review may mark databases for the next tick. */
    r->marked = (struct report_list){0};
    review(n, g->group, &marked);
    report_list_close(&marked);
    expire_unhosted(n, g->group);
}

/* After a start, all databases are active while they wait to be opened. Their
 * reports were made when the log had been read, and have no news until then. */
static bool waits_for_first_open(const struct database *db)
{
    return !db->health.settled && !db->copy.scanned &&
           db->entry->pace.kind == PACE_OPEN &&
           db->entry->pace.state == PACE_WAITING;
}

void copies_tell(struct node *n)
{
    bool new_peer;

    if (n->groups == NULL || n->stopping) {
        return;
    }
    for_each_active (db, n) {
        const struct machine_db *m = db->m;

        if (waits_for_first_open(db)) {
            continue;
        }
        if (m == NULL) {
            m = machine_find(&n->group[db->group].machine, db->name);
        }
        if (m != NULL) {
            reports_mark(n, db->group, &m->uuid);
        }
    }
    for_each_unattached (f, n) {
        copies_note_unhosted(n, f->name);
    }
    new_peer = has_new_peer(n);
    for (unsigned i = 0; i < n->options->shards; i++) {
        tell_shard(n, &n->group[i], new_peer);
    }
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

bool copies_link_is_new(const struct node *n, uint64_t peer)
{
    return peer != n->env.node_id && member_reached(n, peer) &&
           groups_link_age_ms(n->groups, peer) < NEWS_MS;
}

bool copies_know_lag(const struct node *n, unsigned shard)
{
    return n->groups != NULL && groups_quorum_fresh(n->groups, shard) &&
           n->group[shard].caught_up &&
           (!copies_link_is_new(n, groups_leader(n->groups, shard)) ||
            n->env.now_us(n->env.data) - groups_current_us(n->groups, shard) <
                CURRENT_US);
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
        if (db->m->position.txid <= out->txid) {
            return;
        }
        /* A peer that returns may not know yet what it has missed. */
        out->is_unsettled = reports_of(n, db->group, out->node)->was_away &&
                            copies_link_is_new(n, out->node);
        if (!out->connected) {
            out->lag = db->m->position.txid - out->txid;
        }
        if (!out->connected || out->is_unsettled) {
            out->lag_ms = PANE_LAG_UNKNOWN;
        }
    }
}

unsigned copies_list(struct node *n, struct database *db,
                     struct pane_copy out[NODES_MAX])
{
    unsigned count = 0;

    for (unsigned i = 0; db->m != NULL && i < n->n_members; i++) {
        uint64_t id = n->members[i].id;
        struct pane_copy *copy = &out[count];

        if (n->groups != NULL && groups_is_witness(n->groups, id)) {
            continue;
        }
        count++;
        *copy = (struct pane_copy){.node = id, .state = PANE_COPY_NONE};
        copy->connected = member_reached(n, id);
        copy->in_step = visibility_in_step(db, id);
        if (id == n->env.node_id) {
            struct copy_report c = copy_here(db);
            uint64_t known = db->m->position.txid;
            fill(copy, &c,
                 known > c.position.txid ? known - c.position.txid : 0);
        } else {
            look_at_peer(n, db, copy);
        }
    }
    return count;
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
