/* A receiver is one value of -publish. A publisher is this node's state for one
 * database and one receiver, and it leads while this node delivers the events.
 * A hole is a range of txids whose events this node lacks. A backlog is the
 * undelivered events of a dropped database.
 *
 * Each tick creates the missing publishers, and decides for each that is awake:
 *
 * 1. It stops leading if it is at a hole that a peer may fill, if it keeps
 *    failing, or if an earlier backlog of the same name must be delivered
 *    first.
 * 2. Otherwise it begins to lead if the node is the only member, or if no node
 *    with a lower id has reported for 3 s.
 * 3. If it leads and has events, it asks for a slot, which is the right to open
 *    a sink (sink.h). A hole that no peer can fill, or has offered to fill for
 *    10 s, is sent to the receiver as a gap.
 *
 * The tick then shares out the slots, saves the acknowledged txids, and reports
 * to the peers. */
#include "node/changes/publish.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "base/out_of_memory.h"
#include "changes/sinks/url.h"
#include "node/changes/capture.h"
#include "node/core/catalog.h"
#include "node/core/members.h"

/* Each tick may spend this long writing .sent files. */
#define SAVE_TICK_US 20000u
/* A stopping node may spend this long writing .sent files. */
#define SAVE_STOP_US 2000000u
#define ROUND_STEP 64u /* Each tick checks this many sleeping publishers. */

/* ---- choosing the publishing node ---------------------------------------- */

/* Returns the txid at which the next hole ends, or 0. A running program must
 * first acknowledge the events before the hole, because the next publisher may
 * lack those. */
static uint64_t next_hole(const struct publisher *p, uint64_t oldest)
{
    if (p->sink != NULL) {
        return p->safe >= sink_given(p->sink) || !p->begun ? sink_hole(p->sink)
                                                           : 0;
    }
    if (p->hole > p->safe) {
        return p->hole;
    }
    return p->begun && p->safe + 1 < oldest ? oldest - 1 : 0;
}

/* A node with a hole stops offering to publish, so another node takes over.
 * The receiver gets a gap only if no other node offers. */
static void decide(struct publisher *p, uint64_t oldest)
{
    uint64_t now = p->node->env.now_us(p->node);
    uint64_t hole = next_hole(p, oldest);
    bool alone;

    if (hole != 0 && p->peer_us == 0 && p->begun && p->node->n_members > 1) {
        /* The peers may be starting, or waiting for this node. */
        p->peer_us = now;
    }
    publish_step_handover(p);
    alone = p->peer_us == 0 || publish_is_at_drop(p) ||
            (p->sink != NULL && sink_hole_is_common(p->sink)) ||
            now - p->peer_us > HOLE_WAIT_US;
    p->hole = alone ? 0 : hole;
    if (publish_first_in_line(p) != p) {
        p->lower_us = now; /* The peers are waiting too, and do not offer. */
        publish_hurry_first_in_line(p);
    }
    if (p->hole != 0 || p->handover.declines || publish_first_in_line(p) != p ||
        now < p->held_until_us) {
        publish_stop(p);
        return;
    }
    if (!p->leads &&
        (p->node->n_members == 1 || now - p->lower_us > SILENT_US) &&
        now >= p->not_before_us) {
        publish_lead(p);
        publish_keep_awake(p);
    }
    publish_request(p);
    /* A receiver may refuse the gap of a drop, so no rows share its batch. */
    if (p->sink != NULL && alone &&
        (hole != 0 || (p->backlog == NULL && sink_hole(p->sink) != 0))) {
        p->passed = hole != 0 ? hole : sink_hole(p->sink);
        publish_pass(p, p->passed);
    }
}

static void forget(struct publisher *p)
{
    publish_stop(p);
    publish_leave_backlog(p);
    list_remove(&p->link);
    list_remove(&p->awake);
    list_remove(&p->failed);
    list_remove(&p->unsaved);
    list_remove(&p->round);
    hash_table_remove(&publishing(p->node)->by_database, &p->by_database);
    free(p);
}

static struct publisher *new_publisher(struct receiver *r,
                                       const struct uuid *db,
                                       const char *history)
{
    struct node *n = r->sender.node;
    struct publisher *p = must_alloc(sizeof *p);

    p->node = n;
    p->db = *db;
    p->receiver = r;
    p->url = r->sender.url;
    url_show(p->url, p->shown, sizeof p->shown);
    p->hash = r->hash;
    memcpy(p->history, history, sizeof p->history);
    list_init(&p->awake);
    list_init(&p->failed);
    list_init(&p->unsaved);
    list_init(&p->slot);
    list_push(&publishing(n)->publishers, &p->link);
    list_push(&publishing(n)->round, &p->round);
    hash_table_put(&publishing(n)->by_database, &p->by_database,
                   hash_bytes(db->b, sizeof db->b));
    publish_keep_awake(p);
    return p;
}

static void ensure_publisher(struct node *n, const struct database *db,
                             struct receiver *r)
{
    struct publisher *p = publish_find(n, &db->m->uuid, r->hash);
    bool is_new = p == NULL;

    p = is_new ? new_publisher(r, &db->m->uuid, db->capture->lines.history) : p;
    if (strcmp(p->name, db->capture->name) != 0) {
        publish_close_sink(p);
        publish_keep_awake(p);
        memcpy(p->name, db->capture->name, sizeof p->name);
    }
    if (is_new) {
        publish_read_safe(p);
    }
}

void publish_take_backlog(struct receiver *r, struct backlog *b)
{
    struct publisher *p = publish_find(r->sender.node, &b->db, r->hash);

    p = p != NULL ? p : new_publisher(r, &b->db, b->history);
    publish_close_sink(p);
    publish_leave_backlog(p);
    p->backlog = b;
    snprintf(p->name, sizeof p->name, "%s", b->name);
    publish_read_safe(p);
    publish_keep_awake(p);
    p->end_us = p->sleep_us;
}

void publish_wake(struct node *n, const struct uuid *db)
{
    if (publishing(n) == NULL || n->sessions_closed) {
        return;
    }
    for (unsigned i = 0; i < publishing(n)->n_receivers; i++) {
        struct publisher *p =
            publish_find(n, db, publishing(n)->receivers[i].hash);
        if (p != NULL) {
            publish_keep_awake(p);
            publish_request(p);
        }
    }
}

/* Samples the newest txid, to measure how long undelivered events have
 * waited. */
static void set_mark(struct publisher *p)
{
    if (p->safe >= p->mark) {
        p->mark = publish_stored(p).last;
        p->mark_us = p->node->env.now_us(p->node);
    }
}

void publish_open(struct node *n)
{
    const struct publish_urls *urls = &n->options->publish;
    struct publishing *all;

    if (publishing(n) != NULL) {
        return;
    }
    all = must_alloc(sizeof *all + urls->n * sizeof *all->receivers);
    uv_timer_init(n->loop, &all->timer);
    all->timer.data = all;
    list_init(&all->publishers);
    list_init(&all->awake);
    list_init(&all->failed);
    list_init(&all->unsaved);
    list_init(&all->round);
    for (; all->n_receivers < urls->n; all->n_receivers++) {
        struct receiver *r = &all->receivers[all->n_receivers];
        r->sender =
            (struct sender){.node = n, .url = urls->list[all->n_receivers]};
        r->hash = XXH3_64bits(r->sender.url, strlen(r->sender.url));
        list_init(&r->open);
        list_init(&r->waiting);
        sender_watch(&r->sender);
    }
    n->changes->publishing = all;
    publish_load_backlogs(n);
}

static void check_sleepers(struct node *n)
{
    struct list *round = &publishing(n)->round, *l;

    if (publishing(n)->epoch != n->peer_epoch) {
        publishing(n)->epoch = n->peer_epoch;
        for (l = round->next; l != round; l = l->next) {
            publish_keep_awake(LIST_ENTRY(l, struct publisher, round));
        }
    }
    for (unsigned i = 0; i < ROUND_STEP && (l = list_pop(round)) != NULL; i++) {
        struct publisher *p = LIST_ENTRY(l, struct publisher, round);
        list_push(round, l);
        if (catalog_find_uuid(n, &p->db) == NULL) {
            publish_keep_awake(p); /* publish_tick() removes the publisher. */
        }
    }
}

static void step(struct publisher *p)
{
    uint64_t oldest = publish_stored(p).oldest;
    uint64_t now = p->node->env.now_us(p->node);

    set_mark(p);
    decide(p, oldest);
    publish_watch(p, oldest);
    publish_save_later(p);
    if (publish_has_events(p) || now < p->not_before_us + SILENT_US) {
        publish_keep_awake(p);
    } else if (now >= p->sleep_us && p->sink == NULL) {
        list_remove(&p->awake);
    }
}

/* After the last acknowledgment, the publisher reports it for some seconds. It
 * then ends, so that a peer with later events takes over. */
static void step_backlog(struct publisher *p)
{
    publish_keep_awake(p);
    if (p->sink == NULL && p->why[0] != '\0') {
        backlog_refresh(p->backlog);
    }
    if (publish_has_events(p)) {
        p->end_us = p->sleep_us;
        step(p);
        return;
    }
    publish_stop(p);
    publish_write_safe(p);
    if (p->node->env.now_us(p->node) >= p->end_us) {
        if (p->backlog->publishers == 1) {
            backlog_finish(p->backlog, p->node->options->changes);
        }
        publish_note_finished(p);
        forget(p);
    }
}

void publish_tick(struct node *n)
{
    struct publishing *all;
    struct list *next;

    if (n->options->publish.n == 0 || n->sessions_closed || n->groups == NULL) {
        return;
    }
    publish_open(n);
    all = publishing(n);
    for_each_active (db, n) {
        bool told = db->m != NULL && db->capture != NULL && db->capture->open &&
                    uuid_equal(&db->capture->of, &db->m->uuid);
        for (unsigned i = 0; told && i < all->n_receivers; i++) {
            ensure_publisher(n, db, &all->receivers[i]);
        }
    }
    check_sleepers(n);
    for (struct list *l = all->awake.next; l != &all->awake; l = next) {
        struct publisher *p = LIST_ENTRY(l, struct publisher, awake);
        const struct database *db = catalog_find_uuid(n, &p->db);
        next = l->next;
        if (p->backlog != NULL) {
            step_backlog(p);
        } else if (db == NULL) {
            publish_write_safe(p);
            forget(p);
        } else {
            step(p);
        }
    }
    for (unsigned i = 0; i < all->n_receivers; i++) {
        publish_share_slots(&all->receivers[i]);
    }
    publish_save_for(n, SAVE_TICK_US);
    publish_report(n);
    publish_step_drain(n);
}

static void on_closed(uv_handle_t *timer)
{
    free(timer->data);
}

void changes_stop(struct node *n)
{
    struct publishing *all = publishing(n);

    if (all == NULL) {
        return;
    }
    publish_save_for(n, SAVE_STOP_US);
    while (!list_empty(&all->publishers)) {
        forget(LIST_ENTRY(all->publishers.next, struct publisher, link));
    }
    for (unsigned i = 0; i < all->n_receivers; i++) {
        sender_close(&all->receivers[i].sender);
    }
    hash_table_close(&all->backlogs);
    hash_table_close(&all->by_database);
    uv_close((uv_handle_t *)&all->timer, on_closed);
    n->changes->publishing = NULL;
}
