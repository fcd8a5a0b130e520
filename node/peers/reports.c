#include "node/peers/reports.h"

#include <stdlib.h>
#include <string.h>

#include "base/out_of_memory.h"
#include "node/core/group_state.h"
#include "node/core/members.h"
#include "node/core/send.h"
#include "node/node.h"
#include "wire/copies.h"
#include "wire/durable.h"

static const struct {
    uint8_t message; /* It carries the whole list. */
    size_t size;
    int (*count)(const void *bytes, size_t len);
} formats[REPORT_KINDS] = {
    [REPORT_COPIES] = {MESSAGE_COPIES, COPY_BYTES, copies_count},
    [REPORT_DURABLE] = {MESSAGE_DURABLE, DURABLE_BYTES, durable_count}};

static void remove_peer(struct peer_reports **link)
{
    struct peer_reports *peer = *link;

    *link = peer->next;
    for (unsigned kind = 0; kind < REPORT_KINDS; kind++) {
        report_list_close(&peer->lists[kind]);
    }
    free(peer);
}

struct shard_reports *reports_new(void)
{
    return must_alloc(sizeof(struct shard_reports));
}

void reports_free(struct shard_reports *r)
{
    while (r->peers != NULL) {
        remove_peer(&r->peers);
    }
    for (unsigned kind = 0; kind < REPORT_KINDS; kind++) {
        report_list_close(&r->own[kind]);
        report_list_close(&r->unsent[kind]);
    }
    report_list_close(&r->marked);
    report_list_close(&r->unhosted);
    report_list_close(&r->one_copy);
    report_list_close(&r->single_copy);
    free(r);
}

static void add_uuid(struct report_list *set, const void *db)
{
    (void)report_list_put(set, db, sizeof(struct uuid));
}

void reports_mark(struct node *n, unsigned shard, const struct uuid *db)
{
    if (!node_is_follower(n)) {
        add_uuid(&n->group[shard].reports->marked, db);
    }
}

void reports_mark_all(struct node *n, unsigned shard)
{
    struct group_state *g = &n->group[shard];
    const struct report_list *known = &g->reports->own[REPORT_DURABLE];
    const struct list *all = &g->machine.dbs;

    for (unsigned i = 0; i < known->count; i++) {
        reports_mark(n, shard, &known->reports[i].db);
    }
    for (const struct list *l = all->next; l != all; l = l->next) {
        reports_mark(n, shard, &LIST_ENTRY(l, struct machine_db, link)->uuid);
    }
}

/* ---- sending ------------------------------------------------------------- */

void reports_set(struct node *n, unsigned shard, enum report_kind kind,
                 const struct uuid *db, const struct buf *record)
{
    struct shard_reports *r = n->group[shard].reports;

    if (record->len == 0
            ? report_list_remove(&r->own[kind], db)
            : report_list_put(&r->own[kind], record->data, record->len)) {
        add_uuid(&r->unsent[kind], db);
    }
}

static void send_list(struct node *n, uint64_t peer, unsigned shard,
                      enum report_kind kind, bool whole)
{
    const struct shard_reports *r = n->group[shard].reports;
    uint8_t message = formats[kind].message;
    struct buf out;

    buf_init(&out, PACKET_BYTES_MAX);
    if ((whole
             ? report_list_encode(&r->own[kind], formats[kind].size, &out)
             : report_changes_encode(&r->own[kind], message, formats[kind].size,
                                     &r->unsent[kind], &out)) == 0) {
        send_to_node(n, peer, whole ? message : MESSAGE_REPORT_CHANGES, shard,
                     &out);
    }
    buf_close(&out);
}

void reports_send(struct node *n, unsigned shard, enum report_kind kind,
                  bool repeat)
{
    struct shard_reports *r = n->group[shard].reports;

    if (r->unsent[kind].count == 0 && !repeat) {
        return;
    }
    for (unsigned i = 0; i < n->n_members; i++) {
        uint64_t id = n->members[i].id;
        if (id != n->env.node_id &&
            (r->unsent[kind].count > 0 ||
             member_is_due(n, id, r->repeats, REPORTS_AGAIN_US))) {
            send_list(n, id, shard, kind,
                      r->unsent[kind].count >= r->own[kind].count);
        }
    }
    report_list_close(&r->unsent[kind]);
}

/* ---- receiving ----------------------------------------------------------- */

struct peer_reports *reports_of(const struct node *n, unsigned shard,
                                uint64_t member)
{
    struct peer_reports *peer = n->group[shard].reports->peers;

    while (peer != NULL && peer->node != member) {
        peer = peer->next;
    }
    return peer;
}

static struct peer_reports *add_peer(struct node *n, unsigned shard,
                                     uint64_t member)
{
    struct peer_reports *peer = reports_of(n, shard, member);

    if (peer == NULL) {
        peer = must_alloc(sizeof *peer);
        peer->node = member;
        peer->next = n->group[shard].reports->peers;
        n->group[shard].reports->peers = peer;
    }
    return peer;
}

uint64_t reports_awaited_us(struct node *n, unsigned shard, uint64_t member)
{
    struct peer_reports *peer = add_peer(n, shard, member);
    uint64_t now = n->env.now_us(n->env.data);

    if (peer->awaited_us == 0) {
        peer->awaited_us = now;
    }
    return now - peer->awaited_us;
}

void reports_forget(struct node *n, uint64_t member)
{
    for (unsigned shard = 0; shard < n->options->shards; shard++) {
        struct peer_reports **link = &n->group[shard].reports->peers;

        while (*link != NULL && (*link)->node != member) {
            link = &(*link)->next;
        }
        if (*link != NULL) {
            remove_peer(link);
        }
    }
}

static void put_records(struct report_list *list, const uint8_t *records,
                        unsigned count, size_t size,
                        struct report_list *changed)
{
    for (unsigned i = 0; i < count; i++) {
        if (report_list_put(list, records + i * size, size)) {
            add_uuid(changed, records + i * size);
        }
    }
}

static void take_whole(struct peer_reports *peer, enum report_kind kind,
                       const struct buf *payload, struct report_list *changed)
{
    struct report_list *list = &peer->lists[kind], present = {0};
    int count = formats[kind].count(payload->data, payload->len);

    if (count < 0) {
        return;
    }
    put_records(list, payload->data, (unsigned)count, formats[kind].size,
                changed);
    for (unsigned i = 0; i < (unsigned)count; i++) {
        add_uuid(&present, payload->data + i * formats[kind].size);
    }
    for (unsigned i = list->count; i > 0; i--) {
        struct uuid db = list->reports[i - 1].db;
        if (report_list_find(&present, &db) == NULL) {
            (void)report_list_remove(list, &db);
            add_uuid(changed, &db);
        }
    }
    report_list_close(&present);
    peer->has[kind] = true;
}

/* Returns false if the updated list differs from the sender's. */
static bool take_changes(struct report_list *list, enum report_kind kind,
                         const struct report_changes *c,
                         struct report_list *changed)
{
    if (c->size != formats[kind].size || list->count > GROUP_DATABASES_MAX ||
        formats[kind].count(c->records, c->n_records * c->size) < 0) {
        return false;
    }
    put_records(list, c->records, c->n_records, c->size, changed);
    for (unsigned i = 0; i < c->n_removed; i++) {
        struct uuid db;
        memcpy(&db, c->removed + i * sizeof db, sizeof db);
        if (report_list_remove(list, &db)) {
            add_uuid(changed, &db);
        }
    }
    return list->digest == c->digest;
}

static enum report_kind kind_of(uint8_t message)
{
    return message == MESSAGE_COPIES    ? REPORT_COPIES
           : message == MESSAGE_DURABLE ? REPORT_DURABLE
                                        : REPORT_KINDS;
}

enum report_kind reports_receive(struct node *n, uint64_t peer, unsigned shard,
                                 uint8_t message, const struct buf *payload,
                                 struct report_list *changed)
{
    struct peer_reports *from = add_peer(n, shard, peer);
    enum report_kind kind = kind_of(message);
    bool first[REPORT_KINDS] = {!from->has[0], !from->has[1]};
    struct report_changes c;

    if (kind != REPORT_KINDS) {
        take_whole(from, kind, payload, changed);
        if (first[kind]) {
            reports_mark_all(n,
                             shard); /* A missing record now has a meaning. */
        }
    } else if (message == MESSAGE_REPORT_ASK) {
        if (payload->len == 1 && kind_of(payload->data[0]) != REPORT_KINDS) {
            send_list(n, peer, shard, kind_of(payload->data[0]), true);
        }
    } else if (report_changes_decode(payload->data, payload->len, &c) == 0 &&
               (kind = kind_of(c.kind)) != REPORT_KINDS &&
               (first[kind] ||
                !take_changes(&from->lists[kind], kind, &c, changed))) {
        send_to_node(n, peer, MESSAGE_REPORT_ASK, shard,
                     &(struct buf){.data = &c.kind, .len = 1});
    }
    return kind;
}
