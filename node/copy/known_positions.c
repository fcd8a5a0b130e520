/* States of databases that this node's own log names when it starts.
 *
 * A file that was written before the node died shows one of them. Usually the
 * log, as it is read again, comes to it (file_position.c). But when the peers
 * have forgotten that part of it, the rest is replaced by a snapshot before it
 * was read: then these tell that the file is not a stranger's, but only old. */
#include <stdlib.h>

#include "base/out_of_memory.h"
#include "node/copy/known_positions.h"
#include "node/core/unattached.h"
#include "node/node.h"
#include "replication/copy/file_position.h"
#include "wire/snapshot.h"

struct known_position {
    struct list link;
    struct uuid db;
    bool enrolled; /* the first one: it has no base */
    struct position base, position;
    uint64_t checksum;
    uint32_t pages;
    /* A large transaction has `parts` earlier entries with the same token. Such
     * an entry has `is_part` and its `number`, and names no state. */
    struct token token;
    bool is_part;
    uint32_t number, parts;
};

/* The positions of one database, in the order of the log. */
struct known_database {
    struct list link; /* It is in the shard's known_positions. */
    struct hash_link by_uuid;
    struct uuid db;
    struct list positions;
    uint64_t epoch; /* Only a second reading of the log uses it. */
};

static struct known_database *find(const struct group_state *g,
                                   const struct uuid *db)
{
    for_each_hashed (l, &g->known_by_uuid, hash_bytes(db->b, sizeof db->b)) {
        struct known_database *k =
            LIST_ENTRY(l, struct known_database, by_uuid);
        if (uuid_equal(&k->db, db)) {
            return k;
        }
    }
    return NULL;
}

static struct known_database *find_or_add(struct group_state *g,
                                          const struct uuid *db)
{
    struct known_database *k = find(g, db);

    if (k == NULL) {
        k = must_alloc(sizeof *k);
        k->db = *db;
        list_init(&k->positions);
        list_push(&g->known_positions, &k->link);
        hash_table_put(&g->known_by_uuid, &k->by_uuid,
                       hash_bytes(db->b, sizeof db->b));
    }
    return k;
}

static void read_state(struct unpack *u, struct known_position *f)
{
    struct snapshot_db s;

    snapshot_next(u, &s);
    *f = (struct known_position){.db = s.db,
                                 .enrolled = true,
                                 .position = s.position,
                                 .checksum = s.checksum,
                                 .pages = s.pages};
}

static bool read_entry(const struct entry *e, struct known_position *f)
{
    const struct entry_txn *t = &e->txn;

    if (e->kind == ENTRY_ENROLL) {
        *f = (struct known_position){.db = e->enroll.db,
                                     .enrolled = true,
                                     .checksum = e->enroll.checksum,
                                     .pages = e->enroll.pages};
        return true;
    }
    if (e->kind == ENTRY_CHANGE && e->change.action == CHANGE_ENROLL) {
        *f = (struct known_position){.db = e->change.token,
                                     .enrolled = true,
                                     .checksum = e->change.checksum,
                                     .pages = e->change.pages};
        return true;
    }
    if (e->kind == ENTRY_ADOPT) {
        struct unpack u = e->move.state;

        read_state(&u, f);
        return true;
    }
    if (e->kind != ENTRY_TXN && e->kind != ENTRY_PART) {
        return false;
    }
    *f = (struct known_position){
        .db = t->db,
        .base = t->base,
        .position =
            position_next(&t->base, &t->token, t->db_pages, t->checksum),
        .checksum = t->checksum,
        .pages = t->db_pages,
        .token = t->token,
        .is_part = e->kind == ENTRY_PART,
        .number = t->number,
        .parts = t->parts};
    return true;
}

/* Like read_entry(), but skips a transaction whose stamp the shard has
 * rejected.
 * `*epoch` is the least epoch that the earlier entries show. */
static bool read_next(struct piece entry, uint64_t *epoch,
                      struct known_position *f)
{
    struct entry e;

    if (entry_decode(entry.bytes, entry.len, &e) != 0) {
        return false;
    }
    if (e.kind == ENTRY_EPOCH && e.epoch.least > *epoch) {
        *epoch = e.epoch.least;
    }
    return (e.stamp == 0 || e.stamp >= *epoch) && read_entry(&e, f);
}

void known_positions_add(struct group_state *g, const void *bytes, size_t len)
{
    struct known_position found, *f;

    if (!read_next(piece_of(bytes, len), &g->known_epoch, &found)) {
        return;
    }
    f = malloc(sizeof *f);
    if (f == NULL) {
        return; /* the file will be taken for a stranger's, and kept aside */
    }
    *f = found;
    list_init(&f->link);
    list_push(&find_or_add(g, &f->db)->positions, &f->link);
}

void known_positions_add_unattached(struct group_state *g)
{
    const struct list *all = &g->machine.dbs;

    for (struct list *l = all->next; !g->caught_up && l != all; l = l->next) {
        const struct machine_db *m = LIST_ENTRY(l, struct machine_db, link);

        if (unattached_may_include(g->node, m)) {
            struct known_position *f = must_alloc(sizeof *f);

            *f = (struct known_position){.db = m->uuid,
                                         .enrolled = true,
                                         .position = m->position,
                                         .checksum = m->checksum,
                                         .pages = m->pages};
            list_init(&f->link);
            list_push_front(&find_or_add(g, &m->uuid)->positions, &f->link);
        }
    }
}

static bool has_part(const struct known_database *k,
                     const struct known_position *txn, uint32_t number)
{
    for (struct list *l = txn->link.prev; l != &k->positions; l = l->prev) {
        const struct known_position *f =
            LIST_ENTRY(l, struct known_position, link);
        if (f->is_part && f->number == number &&
            token_equal(&f->token, &txn->token)) {
            return true;
        }
    }
    return false;
}

/* The state machine rejects a transaction if one of its parts was lost. */
static bool continues(const struct known_database *k,
                      const struct known_position *f, const struct position *at)
{
    bool accepted = !f->is_part && position_equal(&f->base, at);

    for (uint32_t i = 0; accepted && i < f->parts; i++) {
        accepted = has_part(k, f, i);
    }
    return accepted;
}

/* Nobody knows which of the last entries were committed, and some that were
 * had another base than the database's position: those happened nowhere. So the
 * bases are followed from one that is known, and the first state that fits is
 * the file's: an entry behind it that leaves the pages as they are, a fence for
 * one, may never have been accepted. Where the database came from another
 * group, perhaps not for the first time, its state was certain. */
static const struct known_position *next_state(
    const struct known_database *k, const struct known_position *previous,
    const struct position *from)
{
    const struct position *at = previous != NULL ? &previous->position : from;

    for (struct list *l = previous != NULL ? previous->link.next
                                           : k->positions.next;
         l != &k->positions; l = l->next) {
        const struct known_position *f =
            LIST_ENTRY(l, struct known_position, link);
        if (f->enrolled || (at != NULL && continues(k, f, at))) {
            return f;
        }
    }
    return NULL;
}

/* The importer has the content before the shard accepts it, so its file does
 * not prove that the import was committed. The same holds for a later entry
 * that leaves the content unchanged. */
static bool is_unconfirmed_import(const struct database *db,
                                  const struct known_position *f)
{
    struct token token;
    uint64_t hash;

    return token_of_order(&f->token, db->env->node_id, f->token.start) &&
           !machine_token(db->m, f->position.txid, &token, &hash);
}

static void place(const struct known_database *k, struct database *db,
                  const struct position *from)
{
    const struct known_position *f = NULL;

    while (k != NULL && (f = next_state(k, f, from)) != NULL) {
        /* Once the log is read, an entry beyond its end was never committed. */
        if (db->caught_up && !db->m->frozen &&
            f->position.txid > db->m->position.txid) {
            continue;
        }
        if (is_unconfirmed_import(db, f) && db->checksum.sum == f->checksum) {
            return;
        }
        if (file_position_claim(db, &f->position, f->checksum, f->pages)) {
            return;
        }
    }
}

void known_positions_place(struct group_state *g, struct database *db,
                           const struct position *from)
{
    if (!db->copy.located && db->copy.scanned && db->m != NULL &&
        !copy_is_importing(&db->copy)) {
        place(find(g, &db->m->uuid), db, from);
    }
}

static void keep_own(struct known_database *k,
                     const struct known_position *found)
{
    if (uuid_equal(&found->db, &k->db)) {
        struct known_position *f = must_alloc(sizeof *f);

        *f = *found;
        list_init(&f->link);
        list_push(&k->positions, &f->link);
    }
}

static void reread_entry(void *arg, struct piece entry)
{
    struct known_database *k = arg;
    struct known_position found;

    if (read_next(entry, &k->epoch, &found)) {
        keep_own(k, &found);
    }
}

static void reread_snapshot(struct known_database *k, struct piece state)
{
    struct known_position found;
    struct snapshot_head head;
    struct unpack u;

    if (state.len == 0 || snapshot_check(state.bytes, state.len) != 0) {
        return;
    }
    snapshot_begin(&u, state.bytes, state.len, &head);
    for (unsigned i = 0; i < head.n_dbs; i++) {
        read_state(&u, &found);
        keep_own(k, &found);
    }
}

static void free_positions(struct known_database *k)
{
    struct list *l;

    while ((l = list_pop(&k->positions)) != NULL) {
        free(LIST_ENTRY(l, struct known_position, link));
    }
}

bool known_positions_reread(const struct node *n, struct database *db)
{
    struct known_database k = {.db = db->m->uuid};

    if (n->groups == NULL) {
        return false;
    }
    list_init(&k.positions);
    reread_snapshot(&k, groups_last_snapshot(n->groups, db->group));
    groups_reread(n->groups, db->group, reread_entry, &k);
    place(&k, db, NULL);
    free_positions(&k);
    return db->copy.located;
}

static bool take_if_equal(const struct database *db, struct db_version version,
                          struct db_version *out)
{
    if (db->checksum.sum != version.checksum ||
        db->checksum.pages != version.pages) {
        return false;
    }
    *out = version;
    return true;
}

bool known_positions_identify(const struct node *n, const struct database *db,
                              struct db_version *out)
{
    const struct copy *c = &db->copy;
    const struct uuid *uuid = db->m != NULL ? &db->m->uuid : &db->follows;
    const struct position *from = db->m != NULL ? &db->m->position : NULL;

    if (c->located) {
        return take_if_equal(db, c->at, out);
    }
    for (unsigned i = 0; i < n->options->shards; i++) {
        const struct known_database *k = find(&n->group[i], uuid);
        const struct known_position *f = NULL;
        while (k != NULL && (f = next_state(k, f, from)) != NULL) {
            if (take_if_equal(
                    db, (struct db_version){f->position, f->checksum, f->pages},
                    out)) {
                return true;
            }
        }
    }
    return (c->record.noted.valid &&
            take_if_equal(db, c->record.noted.version, out)) ||
           (c->record.coming.valid &&
            take_if_equal(db, c->record.coming.version, out));
}

void known_positions_forget_attached(struct group_state *g)
{
    const struct list *all = &g->known_positions;

    for (struct list *l = all->next, *next; l != all; l = next) {
        struct known_database *k = LIST_ENTRY(l, struct known_database, link);
        const struct machine_db *m = machine_find_uuid(&g->machine, &k->db);

        next = l->next;
        if (m == NULL || !unattached_may_include(g->node, m)) {
            list_remove(l);
            hash_table_remove(&g->known_by_uuid, &k->by_uuid);
            free_positions(k);
            free(k);
        }
    }
}

void known_positions_forget(struct group_state *g)
{
    struct list *l;

    while ((l = list_pop(&g->known_positions)) != NULL) {
        struct known_database *k = LIST_ENTRY(l, struct known_database, link);
        free_positions(k);
        free(k);
    }
    hash_table_close(&g->known_by_uuid);
}
