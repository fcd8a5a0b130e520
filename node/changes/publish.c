#include "node/changes/publish.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "base/err.h"
#include "base/log.h"
#include "base/new_file.h"
#include "cdc/sinks/url.h"
#include "node/changes/capture.h"
#include "node/changes/publish_internal.h"
#include "node/core/catalog.h"
#include "node/core/features.h"
#include "node/core/send.h"
#include "wire/features.h"
#include "wire/publishers.h"

#define SILENT_US 3000000u
#define UPGRADE_WAIT_US 60000000u /* for a publisher that is being upgraded */
#define HOLE_WAIT_US                                         \
    10000000u /* for a node that may have the missing events \
               */

static void path_of(const struct publisher *p, char path[PATH_MAX])
{
    snprintf(path, PATH_MAX, "%.*s/%s/%016" PRIx64 ".sent",
             PATH_MAX - DB_NAME_MAX - 32, p->node->options->changes, p->name,
             p->hash);
}

/* ---- how far it is ------------------------------------------------------- */

static void read_safe(struct publisher *p)
{
    char path[PATH_MAX], history[ROWS_HISTORY_BYTES];
    uint64_t txid;
    FILE *f;

    path_of(p, path);
    f = fopen(path, "re");
    if (f == NULL) {
        return;
    }
    if (fscanf(f, "%16s %" SCNu64, history, &txid) == 2 &&
        strcmp(history, p->history) == 0) {
        p->safe = p->noted = txid;
        p->begun = true;
    }
    fclose(f);
}

static void write_safe(struct publisher *p)
{
    char path[PATH_MAX];
    FILE *f;

    if (p->noted == p->safe) {
        return;
    }
    path_of(p, path);
    f = new_file_begin(path);
    if (f != NULL) {
        fprintf(f, "%s %" PRIu64 "\n", p->history, p->safe);
        if (new_file_end(f, path) == 0) {
            p->noted = p->safe;
        }
    }
}

void publish_is_safe(struct publisher *p, uint64_t txid)
{
    if (!p->begun || txid > p->safe) {
        p->safe = txid;
        p->begun = true;
    }
}

/* ---- who does it --------------------------------------------------------- */

static void note_version(struct publisher *p, uint64_t peer, bool active)
{
    const struct database *db = catalog_find_uuid(p->node, &p->db);
    struct publish_upgrade *u = &p->upgrade;
    uint64_t now = p->node->env.now_us(p->node);

    if (!features_of_member(p->node, peer, FEATURE_KEYED_EVENTS)) {
        u->offered_us = now;
        u->node = active ? peer : u->node;
        u->upgraded = u->upgraded && peer != u->node;
    } else if (peer == u->node && !u->upgraded && db != NULL && db->m != NULL) {
        u->upgraded = true;
        u->upto = db->m->position.txid;
    }
    if (peer == u->node) {
        u->heard_us = now;
    }
}

static bool waits_for_upgrade(const struct publisher *p)
{
    const struct publish_upgrade *u = &p->upgrade;
    uint64_t now = p->node->env.now_us(p->node);

    if (p->sink != NULL) {
        return false;
    }
    if (u->offered_us != 0 && now - u->offered_us <= SILENT_US) {
        return true;
    }
    return u->node != 0 &&
           (u->upgraded ? p->safe < u->upto && now - u->heard_us <= SILENT_US
                        : now - u->heard_us <= UPGRADE_WAIT_US);
}

/* Returns the txid at which the hole ends that comes next, or 0. A running
 * program must first acknowledge the events before the hole, because the next
 * publisher may lack those. */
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
        p->peer_us = now; /* the others may be starting, or waiting for us */
    }
    alone = p->peer_us == 0 || now - p->peer_us > HOLE_WAIT_US;
    p->hole = alone ? 0 : hole;
    if (p->hole != 0) {
        publish_stop(p);
        return;
    }
    if (p->sink == NULL && now - p->lower_us > SILENT_US &&
        now >= p->not_before_us && !waits_for_upgrade(p)) {
        publish_start(p);
    }
    if (p->sink != NULL && alone && (hole != 0 || sink_hole(p->sink) != 0)) {
        publish_pass(p, hole != 0 ? hole : sink_hole(p->sink));
    }
}

static struct publisher *find(struct node *n, const struct uuid *db,
                              uint64_t hash)
{
    for (struct list *l = n->publishers.next; l != &n->publishers;
         l = l->next) {
        struct publisher *p = LIST_ENTRY(l, struct publisher, link);
        if (uuid_equal(&p->db, db) && p->hash == hash) {
            return p;
        }
    }
    return NULL;
}

static void meet(struct node *n, const struct database *db, const char *url)
{
    uint64_t hash = XXH3_64bits(url, strlen(url));
    struct publisher *p = find(n, &db->m->uuid, hash);

    if (p == NULL) {
        p = calloc(1, sizeof *p);
        if (p == NULL) {
            return;
        }
        p->node = n;
        p->db = db->m->uuid;
        p->url = url;
        url_show(url, p->shown, sizeof p->shown);
        p->hash = hash;
        p->lower_us = n->env.now_us(n);
        snprintf(p->name, sizeof p->name, "%s", db->name);
        memcpy(p->history, db->capture->lines.history, sizeof p->history);
        read_safe(p);
        list_push(&n->publishers, &p->link);
    }
    snprintf(p->name, sizeof p->name, "%s", db->name);
}

/* How long has what is not sent been waiting? */
static void set_mark(struct publisher *p, const struct database *db)
{
    if (p->safe >= p->mark && db->capture != NULL) {
        p->mark = db->capture->shown.last;
        p->mark_us = p->node->env.now_us(p->node);
    }
}

static void tell(struct node *n)
{
    struct buf out;

    buf_init(&out, PACKET_BYTES_MAX);
    for (struct list *l = n->publishers.next; l != &n->publishers;
         l = l->next) {
        const struct publisher *p = LIST_ENTRY(l, struct publisher, link);
        const struct publisher_told told = {
            p->db, p->hash, p->begun ? p->safe : 0, p->sink != NULL};
        if (p->hole == 0 && !waits_for_upgrade(p)) {
            (void)publisher_encode(&told, &out);
        }
    }
    for (unsigned i = 0; out.err == 0 && out.len > 0 && i < n->n_members; i++) {
        if (n->members[i].id != n->env.node_id) {
            send_to_node(n, n->members[i].id, MESSAGE_PUBLISHERS, 0, &out);
        }
    }
    buf_close(&out);
}

void publish_heard(struct node *n, uint64_t peer, const void *payload,
                   size_t len)
{
    int count = publishers_count(payload, len);

    for (int i = 0; i < count; i++) {
        struct publisher_told told;
        struct publisher *p;
        publisher_decode(payload, (unsigned)i, &told);
        p = find(n, &told.db, told.url);
        if (p == NULL) {
            continue;
        }
        p->peer_us = n->env.now_us(n);
        note_version(p, peer, told.active);
        if (told.txid > 0) {
            publish_is_safe(p, told.txid);
        }
        if (told.active) {
            p->other = peer;
            p->other_us = n->env.now_us(n);
        } else if (p->other == peer) {
            p->other = 0;
        }
        if (peer < n->env.node_id) {
            p->lower_us = n->env.now_us(n);
            if (told.active) {
                publish_stop(p);
            }
        }
    }
}

void publish_tick(struct node *n)
{
    const struct publish_urls *urls = &n->options->publish;
    struct list *next;

    if (urls->n == 0 || n->stopping || n->groups == NULL) {
        return;
    }
    for_each_database (db, n) {
        bool told = db->m != NULL && db->capture != NULL && db->capture->open;
        for (unsigned i = 0; told && i < urls->n; i++) {
            meet(n, db, urls->list[i]);
        }
    }
    for (struct list *l = n->publishers.next; l != &n->publishers; l = next) {
        struct publisher *p = LIST_ENTRY(l, struct publisher, link);
        const struct database *db = catalog_find_uuid(n, &p->db);
        next = l->next;
        if (db == NULL) {
            publish_stop(p);
            list_remove(l);
            free(p);
            continue;
        }
        set_mark(p, db);
        decide(p, db->capture == NULL ? 0 : db->capture->shown.oldest);
        publish_watch(p, db->capture == NULL ? 0 : db->capture->shown.oldest);
        write_safe(p);
    }
    tell(n);
}

void publish_close(struct node *n)
{
    struct list *l;

    while ((l = list_pop(&n->publishers)) != NULL) {
        struct publisher *p = LIST_ENTRY(l, struct publisher, link);
        publish_stop(p);
        write_safe(p);
        free(p);
    }
}
